/**
 * Decides whether a sealed segment needs a replica added or dropped. Pure.
 *
 * Rules V4 and V5 are defined in docs/internals/placement.md.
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
import { BUCKET, FREE_DISK_RATIO_MIN, SLOTS_PER_NODE } from "../../replication/mod.ts";
import { FREE_RATIO_FLOOR } from "./move_plan.ts";
import type { NodeSlots } from "./node_slots.ts";
import { RANK, type RankOf } from "../../common/mod.ts";
import type { RepairStep } from "./repair_step.ts";

/** Minimum number of live replicas that a segment needs to wait for an unresponsive zone. */
const WAITING_REPLICAS_MIN = 2;

/** The state outside metadata on which repair decisions depend. */
export interface RepairView {
  /** Whether the node is connected and has had recent contact. */
  isLive: (node: number) => boolean;
  /** Whether the node has been absent long enough for its replicas to be replaced. */
  isLost: (node: number) => boolean;
  rankOf: RankOf;
  /** Whether the node's entire zone is unresponsive and is expected to return. Default: false. */
  isAwaited?: ((node: number) => boolean) | undefined;
  topology: Topology;
  /**
   * State of the bucket: `failing` if a copy from it has recently failed, `undefined` if there is
   * no bucket.
   */
  bucket?: "good" | "failing" | undefined;
}

type LossView = Pick<RepairView, "isLost">;

/** The segment that a step is planned for. */
export interface StepSubject {
  partition: PartitionInfo;
  segment: SegmentInfo | undefined;
  /** See {@link targetReplicas}. */
  wanted: number;
  /** Number of failed attempts. */
  attempt?: number;
  /** The target node of an attempt that timed out. It has a partial copy. */
  resumesAt?: number | undefined;
  /** The preferred replica to drop from an over-replicated set, if no other choice is better. */
  replaces?: number | undefined;
  /** Used to prefer nodes with a free slot among equally ranked nodes. */
  slots?: NodeSlots | undefined;
}

/**
 * Whether lost nodes have left the segment with at most one replica. False if no replica is on a
 * lost node.
 */
export function hasLastReplica(
  state: MetadataState,
  { replicas }: SegmentInfo,
  view: LossView,
): boolean {
  let lost = 0;
  for (const id of replicas) if (state.nodes.has(id) && view.isLost(id)) lost++;
  return lost > 0 && replicas.length - lost <= 1;
}

/** Whether the segment lacks replicas only because the replication factor was raised. */
export function isBelowRaisedFactor(
  state: MetadataState,
  { partition: { topic }, segment }: { partition: PartitionInfo; segment: SegmentInfo },
  view: LossView,
): boolean {
  return segment.isFactorRaised === true && segment.replicas.length < topic.replicationFactor &&
    segment.replicas.every((id) => isStaying(state, id, view));
}

/**
 * Returns the fraction of the target's volume that a copy of the segment must leave free for
 * appends.
 */
export function freeRatioFloorOf(
  state: MetadataState,
  segment: SegmentInfo,
  view: LossView,
): number {
  return hasLastReplica(state, segment, view) ? FREE_DISK_RATIO_MIN : FREE_RATIO_FLOOR;
}

/** Whether the step is subject to the rate limit for moves. */
export function isThrottled(step: RepairStep): boolean {
  return step.kind !== "drop" && (step.kind === "move" || step.isThrottled === true);
}

/** Returns the target number of replicas for the partition's segments, given the current nodes. */
export function targetReplicas(
  state: MetadataState,
  partition: PartitionInfo,
  view: LossView,
): number {
  return Math.min(partition.topic.replicationFactor, stayingNodes(state, view).length);
}

/**
 * Returns a predicate for whether a segment of the partition is under-replicated. Replicas on lost
 * or draining nodes do not count. A replica counts as missing even if no node is available to host
 * it, for example after a node removal or a restore (`expectedNodes`). Offloaded segments and holes
 * (ranges lost in a restore) are never under-replicated.
 */
export function underReplication(
  state: MetadataState,
  partition: PartitionInfo,
  view: LossView,
): (segment: SegmentInfo) => boolean {
  const wanted = Math.min(
    partition.topic.replicationFactor,
    Math.max(state.expectedNodes, state.nodes.size - state.draining.size),
  );
  const staying = new Set(stayingNodes(state, view));
  return (segment) => {
    if (segment.replicas.length === 0) return false;
    let survivors = 0;
    for (const id of segment.replicas) if (staying.has(id)) survivors++;
    return survivors < wanted;
  };
}

/**
 * Returns the next repair step for a sealed segment: a copy to a new node, or the drop of a
 * replica. Returns `null` if none is needed or possible. Each retry of a copy uses the next source
 * node, and after all sources the next target. So one incomplete replica or one full disk cannot
 * block the repair.
 */
export function stepFor(
  state: MetadataState,
  subject: StepSubject,
  view: RepairView,
): RepairStep | null {
  const { attempt = 0, partition, segment, slots, wanted } = subject;
  if (segment === undefined || segment.count === null) return null;
  // Fast path for healthy segments. After a failover, thousands of them are checked.
  const isKept = (id: number) => isStaying(state, id, view);
  if (segment.replicas.length === wanted && segment.replicas.every(isKept)) return null;
  // Rehydrate only if the topic has no local retention. Otherwise copying and offloading would
  // alternate forever.
  if (isOffloaded(segment) && localRetentionOf(partition.topic) !== null) return null;
  const target = { partition: partition.name, segment: segment.number };
  const survivors = segment.replicas.filter(isKept);
  const awaited = awaitedReplicas(state, { segment, survivors }, view);
  if (survivors.length + awaited.length < wanted) {
    const rotation = Math.floor(attempt / Math.max(1, allSourcesOf(segment, view).length));
    const staying = [...survivors, ...awaited];
    const node = targetFor(state, { ...subject, segment, staying, rotation }, view);
    if (node === undefined) return null;
    const from = sourceFor(state, { segment, node, attempt, slots }, view);
    if (from === undefined) return null;
    const isRaised = isBelowRaisedFactor(state, { partition, segment }, view);
    return { kind: "copy", ...target, node, from, ...isRaised && { isThrottled: true } };
  }
  const gone = goneReplica(state, { partition, segment, survivors }, view);
  const node = gone ?? surplusReplica({ ...subject, segment, survivors }, view);
  if (node === undefined) return null;
  // `others` are the replicas that must vouch for the drop: a majority of them must be complete.
  // Include the unresponsive ones. After a pause of its own, this node may wrongly consider all
  // other nodes lost. If only responsive replicas counted, it could then drop all the rest.
  const others = segment.replicas.filter((id) => id !== node);
  const drop = { kind: "drop" as const, ...target, node, survivors: others };
  return gone === undefined ? { ...drop, isSurplus: true } : drop;
}

/**
 * Returns the lost replicas whose replacement is deferred because their entire zone is
 * unresponsive. Zones usually return, and with three zones repair would add 50% more data to each
 * remaining disk. ⛔ Nothing is deferred if the segment has only one live replica (rule V5 in
 * docs/internals/placement.md).
 */
function awaitedReplicas(
  state: MetadataState,
  { survivors, segment }: { segment: SegmentInfo; survivors: readonly number[] },
  { isAwaited, isLive, isLost }: RepairView,
): number[] {
  if (survivors.filter(isLive).length < WAITING_REPLICAS_MIN) return [];
  return segment.replicas.filter((id) => isLost(id) && isAwaited?.(id) && !isLeaving(state, id));
}

/**
 * Whether the node is draining or removed. A leader with stale metadata can put a removed node in a
 * replica set.
 */
function isLeaving(state: MetadataState, node: number): boolean {
  return state.draining.has(node) || !state.nodes.has(node);
}

/** Returns a lost or draining node whose replica is no longer needed. */
function goneReplica(
  state: MetadataState,
  subject: { partition: PartitionInfo; segment: SegmentInfo; survivors: readonly number[] },
  view: LossView,
): number | undefined {
  const { survivors, segment, partition: { topic: { replicationFactor } } } = subject;
  // ⛔ Drop a lost replica only after it has been replaced, because its node may still return with
  // all the records.
  if (survivors.length >= replicationFactor) {
    const lost = segment.replicas.find((id) => view.isLost(id) && !isLeaving(state, id));
    if (lost !== undefined) return lost;
  }
  // Drop lost nodes first. They do not respond, and a drop needs responses from a majority of the
  // remaining replicas.
  const leaving = segment.replicas.filter((id) => isLeaving(state, id));
  return leaving.find(view.isLost) ?? leaving[0];
}

/**
 * Returns the replica to drop if a segment has more than its replication factor, and all of them
 * are live. A move, a returning node or a reduced factor causes that. ⛔ The remaining replicas must
 * span as many zones and hosts as possible (rule V4 in docs/internals/placement.md).
 */
function surplusReplica(
  subject: StepSubject & { segment: SegmentInfo; survivors: readonly number[] },
  { isLive, topology }: RepairView,
): number | undefined {
  const { survivors, partition: { assigned, name, topic }, replaces, segment } = subject;
  if (survivors.length <= topic.replicationFactor || !survivors.every(isLive)) return undefined;
  const worst = topology.surplus({ partition: name, segment: segment.number }, survivors)!;
  const best = survivors.filter((id) => id !== worst);
  const preferred = [
    ...survivors.filter((id) => id === replaces),
    ...survivors.filter((id) => assigned !== undefined && !assigned.includes(id)),
  ];
  return preferred.find((from) =>
    from === worst || topology.keepsSpread(best, { from, to: worst })
  ) ??
    worst;
}

/** Whether the node is a member that is neither draining nor lost. */
function isStaying(state: MetadataState, node: number, view: LossView): boolean {
  return !isLeaving(state, node) && !view.isLost(node);
}

function stayingNodes(state: MetadataState, view: LossView): number[] {
  return [...state.nodes.keys()].filter((id) => isStaying(state, id, view));
}

/**
 * Chooses a live node for a new replica, ranked against the remaining replicas. If the best node is
 * busy, an equally ranked node with a free slot is used, so that all nodes share the work. If no
 * node has enough free space, a full node is returned anyway. The step then fails before copying,
 * and its error informs the operator.
 */
function targetFor(
  state: MetadataState,
  subject: StepSubject & { segment: SegmentInfo; staying: readonly number[]; rotation: number },
  view: RepairView,
): number | undefined {
  const { isLive, rankOf, topology } = view;
  const { partition: { assigned, name }, resumesAt, rotation, segment, slots, staying } = subject;
  const live = [...state.nodes.keys()].filter((id) =>
    isLive(id) && !state.draining.has(id) && !segment.replicas.includes(id)
  );
  const floor = freeRatioFloorOf(state, segment, view);
  const withSpace = live.filter((id) => topology.freeRatioOf(id, segment.bytes ?? 0) >= floor);
  const candidates = withSpace.length > 0 ? withSpace : live;
  const rankMin = Math.min(...candidates.map(rankOf));
  if (resumesAt !== undefined && candidates.includes(resumesAt) && rankOf(resumesAt) === rankMin) {
    return resumesAt;
  }
  const isAssigned = (id: number) => assigned?.includes(id) === true;
  const key = { partition: name, segment: segment.number };
  // ⛔ A verdict must not leave all replicas in one zone.
  const isConfined = (id: number) => topology.mostInOneZone([...staying, id]) > staying.length;
  const ordered = topology.targets(key, { staying, candidates }).sort((a, b) =>
    Number(isAssigned(b)) - Number(isAssigned(a)) ||
    Number(isConfined(a)) - Number(isConfined(b)) || rankOf(a) - rankOf(b)
  );
  const first = ordered[rotation % Math.max(1, ordered.length)];
  if (first === undefined || slots === undefined || rotation > 0) return first;
  return ordered.find((to) =>
    slots.inbound(to) < SLOTS_PER_NODE && isAssigned(to) === isAssigned(first) &&
    rankOf(to) === rankOf(first) &&
    topology.isLowOnSpace(to) === topology.isLowOnSpace(first) &&
    topology.keepsSpread([...staying, first], { from: first, to })
  ) ?? first;
}

/**
 * Chooses the source of a copy to `node`: by rank, cost and load, and a different one per retry.
 */
export function sourceFor(
  state: MetadataState,
  subject: { segment: SegmentInfo; node: number; attempt: number; slots?: NodeSlots | undefined },
  view: RepairView,
): number | undefined {
  const { attempt, node, segment, slots } = subject;
  // Cross-zone traffic is billed, but traffic from a bucket in the same region is not.
  const zoneOf = (id: number) => state.nodes.get(id)?.zone;
  // Try a failing bucket last. Otherwise thousands of segments would each wait for it before trying
  // a node.
  const bucketCost = view.bucket === "good" ? 1 : 3;
  const costOf = (id: number) => id === BUCKET ? bucketCost : zoneOf(id) === zoneOf(node) ? 0 : 2;
  // Retries need a stable order, so that every source is tried.
  const loadOf = (id: number) => attempt === 0 ? slots?.outbound(id) ?? 0 : 0;
  const bucketRank = view.bucket === "good" ? RANK.healthy : RANK.impaired;
  const rankOf = (id: number) => id === BUCKET ? bucketRank : view.rankOf(id);
  const sources = allSourcesOf(segment, view)
    .sort((a, b) => rankOf(a) - rankOf(b) || costOf(a) - costOf(b) || loadOf(a) - loadOf(b));
  return sources[attempt % Math.max(1, sources.length)];
}

function allSourcesOf(segment: SegmentInfo, view: RepairView): number[] {
  const sources = segment.replicas.filter(view.isLive);
  if (segment.stored !== null && view.bucket !== undefined) sources.push(BUCKET);
  return sources;
}
