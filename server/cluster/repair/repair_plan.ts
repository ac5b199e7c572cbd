/**
 * Decides what a sealed segment needs: a further replica, or one less. Pure.
 *
 * @module
 */

import {
  isOffloaded,
  localRetentionOf,
  type MetadataState,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import type { Topology } from "../placement/mod.ts";
import { BUCKET, FREE_SHARE_FLOOR_MIN, SLOTS_PER_NODE } from "../../replication/mod.ts";
import { FREE_SHARE_FLOOR } from "./move_plan.ts";
import type { NodeSlots } from "./node_slots.ts";
import type { RepairStep } from "./repair_step.ts";

/** Minimum number of live replicas with which a segment waits for a silent zone. */
const WAITING_REPLICAS_MIN = 2;

/** What the plan needs to know besides metadata. */
export interface RepairView {
  /** The node was heard recently, and is connected. */
  isLive: (node: number) => boolean;
  /** The node has been silent for so long that others replace it. */
  isLost: (node: number) => boolean;
  /** The node's whole zone is silent, and is expected back. Default: no node's is. */
  isAwaited?: ((node: number) => boolean) | undefined;
  topology: Topology;
  /** `failing`: a copy from it has just failed. Default: there is none. */
  bucket?: "good" | "failing" | undefined;
}

/** The segment that a step is planned for. */
export interface StepSubject {
  partition: PartitionInfo;
  segment: SegmentInfo | undefined;
  /** See {@link targetReplicas}. */
  wanted: number;
  /** How often the step has failed. */
  attempt?: number;
  /** The target of an attempt that has timed out. It has a part of the copy. */
  resumesAt?: number | undefined;
  /** The replica to drop if there is one too many, and this one is as good as any. */
  replaces?: number | undefined;
  /** Among equally good nodes, those with a free slot come first. */
  slots?: NodeSlots | undefined;
}

/** Whether all replicas of the segment but one are on lost nodes. A segment that never had more doesn't count. */
export function hasLastReplica(
  state: MetadataState,
  { replicas }: SegmentInfo,
  view: Pick<RepairView, "isLost">,
): boolean {
  let lost = 0;
  for (const id of replicas) if (state.nodes.has(id) && view.isLost(id)) lost++;
  return lost > 0 && replicas.length - lost <= 1;
}

/**
 * Whether the segment lacks replicas only because its topic's factor was raised. Metadata doesn't have the former factor.
 * So this holds if the topic was ever reassigned, and no replica is lost or leaving.
 */
export function isBelowRaisedFactor(
  state: MetadataState,
  { partition: { topic }, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  view: Pick<RepairView, "isLost">,
): boolean {
  const { length } = segment.replicas;
  return topic.reassignments > 0 && length > 0 && length < topic.replicationFactor &&
    remainingReplicas(state, segment, view).length === length;
}

/** The share of the target's volume that a copy of the segment leaves free for appends. */
export function freeShareFloorOf(
  state: MetadataState,
  segment: SegmentInfo,
  view: Pick<RepairView, "isLost">,
): number {
  return hasLastReplica(state, segment, view) ? FREE_SHARE_FLOOR_MIN : FREE_SHARE_FLOOR;
}

/** Whether the step copies at the rate of moves. */
export function isThrottled(step: RepairStep): boolean {
  return step.kind !== "drop" && (step.kind === "move" || step.isThrottled === true);
}

/** How many replicas a segment of the partition should have with the present nodes. */
export function targetReplicas(
  state: MetadataState,
  partition: PartitionInfo,
  view: Pick<RepairView, "isLost">,
): number {
  const eligible = [...state.nodes.keys()].filter((id) =>
    !state.draining.has(id) && !view.isLost(id)
  );
  return Math.min(partition.topic.replicationFactor, eligible.length);
}

/**
 * Returns a test for many segments of a partition: whether too few nodes hold the segment, without those that are lost
 * or being drained. A node counts as missing even if there is no other to copy to, also after its removal and after
 * a restore (`expectedNodes`). A released segment needs no replica, and a hole can't get one.
 */
export function underReplication(
  state: MetadataState,
  partition: PartitionInfo,
  view: Pick<RepairView, "isLost">,
): (segment: SegmentInfo) => boolean {
  const wanted = Math.min(
    partition.topic.replicationFactor,
    Math.max(state.expectedNodes, state.nodes.size - state.draining.size),
  );
  const staying = new Set(
    [...state.nodes.keys()].filter((id) => !state.draining.has(id) && !view.isLost(id)),
  );
  return (segment) => {
    if (segment.replicas.length === 0) return false;
    let keepers = 0;
    for (const id of segment.replicas) if (staying.has(id)) keepers++;
    return keepers < wanted;
  };
}

/**
 * What a segment needs next. Nothing while it isn't sealed. Each new attempt copies from another node, and after all of
 * them to another node. So one incomplete replica, or one full disk, doesn't block the repair.
 */
export function stepFor(
  state: MetadataState,
  subject: StepSubject,
  view: RepairView,
): RepairStep | null {
  const { attempt = 0, partition, segment, slots, wanted } = subject;
  if (segment === undefined || segment.count === null) return null;
  // Mostly nothing is to be done. After a failover that is so for thousands of segments.
  const isKept = (id: number) => state.nodes.has(id) && !state.draining.has(id) && !view.isLost(id);
  if (segment.replicas.length === wanted && segment.replicas.every(isKept)) return null;
  // ⛔ Otherwise it would be copied and released in turn. Without a local retention, this is its way back.
  if (isOffloaded(segment) && localRetentionOf(partition.topic) !== null) return null;
  const target = { partition: partition.name, segment: segment.number };
  const keepers = remainingReplicas(state, segment, view);
  const awaited = awaitedReplicas(state, { segment, keepers }, view);
  if (keepers.length + awaited.length < wanted) {
    const round = Math.floor(attempt / Math.max(1, allSourcesOf(segment, view).length));
    const staying = [...keepers, ...awaited];
    const node = targetFor(state, { ...subject, segment, staying, round }, view);
    if (node === undefined) return null;
    const from = sourceFor(state, { segment, node, attempt, slots }, view);
    if (from === undefined) return null;
    const isRaised = isBelowRaisedFactor(state, { partition, segment }, view);
    return { kind: "copy", ...target, node, from, ...isRaised && { isThrottled: true } };
  }
  const gone = goneReplica(state, { partition, segment, keepers }, view);
  const node = gone ?? surplusReplica({ ...subject, segment, keepers }, view);
  if (node === undefined) return null;
  // ⛔ Including the silent ones: a node that was paused takes all others for lost, and doesn't know that it was
  // paused.
  const others = segment.replicas.filter((id) => id !== node);
  const drop = { kind: "drop" as const, ...target, node, keepers: others };
  return gone === undefined ? { ...drop, isSurplus: true } : drop;
}

/**
 * The lost replicas that aren't replaced yet, since their whole zone is silent. Zones mostly return, and meanwhile each
 * other disk would get half as much again. ⛔ V5. A segment with a single live replica never waits.
 */
function awaitedReplicas(
  state: MetadataState,
  { keepers, segment }: { segment: SegmentInfo; keepers: readonly number[] },
  { isAwaited, isLive, isLost }: RepairView,
): number[] {
  if (keepers.filter(isLive).length < WAITING_REPLICAS_MIN) return [];
  return segment.replicas.filter((id) => isLost(id) && isAwaited?.(id) && !isLeaving(state, id));
}

/** A removed node may still be in a replica set that was chosen by a leader which hadn't heard of the removal. */
function isLeaving(state: MetadataState, node: number): boolean {
  return state.draining.has(node) || !state.nodes.has(node);
}

/** A lost or drained node whose replica isn't needed. */
function goneReplica(
  state: MetadataState,
  subject: { partition: PartitionInfo; segment: SegmentInfo; keepers: readonly number[] },
  view: Pick<RepairView, "isLost">,
): number | undefined {
  const { keepers, segment, partition: { topic: { replicationFactor } } } = subject;
  // ⛔ Drop a lost replica only after others have replaced it. Until then it may return with all its records.
  if (keepers.length >= replicationFactor) {
    const lost = segment.replicas.find((id) => view.isLost(id) && !isLeaving(state, id));
    if (lost !== undefined) return lost;
  }
  // Drop lost ones first. They don't answer, but a majority of the remaining replicas must.
  const leaving = segment.replicas.filter((id) => isLeaving(state, id));
  return leaving.find(view.isLost) ?? leaving[0];
}

/**
 * A healthy replica that isn't needed: after a move, after a lost node has returned, or after the replication factor was
 * lowered. ⛔ V4. No other choice would leave the segment in more zones or on more machines.
 */
function surplusReplica(
  subject: StepSubject & { segment: SegmentInfo; keepers: readonly number[] },
  { isLive, topology }: RepairView,
): number | undefined {
  const { keepers, partition: { assigned, name, topic }, replaces, segment } = subject;
  if (keepers.length <= topic.replicationFactor || !keepers.every(isLive)) return undefined;
  const worst = topology.surplus({ partition: name, segment: segment.number }, keepers)!;
  const best = keepers.filter((id) => id !== worst);
  const preferred = [
    ...keepers.filter((id) => id === replaces),
    ...keepers.filter((id) => assigned !== undefined && !assigned.includes(id)),
  ];
  return preferred.find((from) =>
    from === worst || topology.keepsSpread(best, { from, to: worst })
  ) ??
    worst;
}

function remainingReplicas(
  state: MetadataState,
  segment: SegmentInfo,
  view: Pick<RepairView, "isLost">,
): number[] {
  return segment.replicas.filter((id) =>
    state.nodes.has(id) && !state.draining.has(id) && !view.isLost(id)
  );
}

/**
 * A live node without a replica, by the placement's order. Only the replicas that stay count for that. If the first
 * node is busy, the next equally good one with a free slot takes the copy, so that all nodes work. If no node has
 * enough free space, it returns one that hasn't: that step fails before it copies, and its error tells the operator.
 */
function targetFor(
  state: MetadataState,
  subject: StepSubject & { segment: SegmentInfo; staying: readonly number[]; round: number },
  view: RepairView,
): number | undefined {
  const { isLive, topology } = view;
  const { partition: { assigned, name }, resumesAt, round, segment, slots, staying } = subject;
  const live = [...state.nodes.keys()].filter((id) =>
    isLive(id) && !state.draining.has(id) && !segment.replicas.includes(id)
  );
  const floor = freeShareFloorOf(state, segment, view);
  const withSpace = live.filter((id) => topology.freeShareOf(id, segment.bytes ?? 0) >= floor);
  const candidates = withSpace.length > 0 ? withSpace : live;
  if (resumesAt !== undefined && candidates.includes(resumesAt)) return resumesAt;
  const isAssigned = (id: number) => assigned?.includes(id) === true;
  const key = { partition: name, segment: segment.number };
  const ordered = topology.targets(key, { staying, candidates })
    .sort((a, b) => Number(isAssigned(b)) - Number(isAssigned(a)));
  const first = ordered[round % Math.max(1, ordered.length)];
  if (first === undefined || slots === undefined || round > 0) return first;
  return ordered.find((to) =>
    slots.taking(to) < SLOTS_PER_NODE && isAssigned(to) === isAssigned(first) &&
    topology.isLowOnSpace(to) === topology.isLowOnSpace(first) &&
    topology.keepsSpread([...staying, first], { from: first, to })
  ) ?? first;
}

/** The source for a copy to `node`: the cheapest and least busy one, and another one for each further attempt. */
export function sourceFor(
  state: MetadataState,
  subject: { segment: SegmentInfo; node: number; attempt: number; slots?: NodeSlots | undefined },
  view: RepairView,
): number | undefined {
  const { attempt, node, segment, slots } = subject;
  // Traffic between zones costs money, and that with a bucket in the same region doesn't.
  const zoneOf = (id: number) => state.nodes.get(id)?.zone;
  // ⛔ While it is down, each of thousands of segments would wait for it first, before any is tried at another node.
  const bucketCost = view.bucket === "good" ? 1 : 3;
  const costOf = (id: number) => id === BUCKET ? bucketCost : zoneOf(id) === zoneOf(node) ? 0 : 2;
  // Retries need a fixed order, so that each source has its turn.
  const loadOf = (id: number) => attempt === 0 ? slots?.giving(id) ?? 0 : 0;
  const sources = allSourcesOf(segment, view)
    .sort((a, b) => costOf(a) - costOf(b) || loadOf(a) - loadOf(b));
  return sources[attempt % Math.max(1, sources.length)];
}

function allSourcesOf(segment: SegmentInfo, view: RepairView): number[] {
  const sources = segment.replicas.filter(view.isLive);
  if (segment.stored !== null && view.bucket !== undefined) sources.push(BUCKET);
  return sources;
}
