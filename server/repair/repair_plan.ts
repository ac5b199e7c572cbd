/**
 * Decides what a sealed segment needs: a further replica, or one less. Pure.
 *
 * @module
 */

import {
  isReleased,
  localRetentionOf,
  type MetadataState,
  type PartitionInfo,
  type SegmentInfo,
} from "../metadata/mod.ts";
import { BUCKET } from "../replication/mod.ts";

/** What the plan needs to know besides metadata. */
export interface RepairView {
  /** The node was heard recently, and is connected. */
  isLive: (node: number) => boolean;
  /** The node has been silent for so long that others replace it. */
  isLost: (node: number) => boolean;
  /** `failing`: a copy from it has just failed. Default: there is none. */
  bucket?: "good" | "failing" | undefined;
}

/** One thing to do for one segment. */
export type RepairStep =
  | { kind: "copy"; partition: string; segment: number; node: number; from: number }
  /** Drop the replica on `node`, but only if a majority of `keepers` (all other replicas) have the segment whole. */
  | { kind: "drop"; partition: string; segment: number; node: number; keepers: number[] };

/** How many replicas a segment of the partition should have with the present nodes. */
export function wantedReplicas(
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
 * What a segment needs next. Nothing while it isn't sealed. `wanted`: see {@link wantedReplicas}. `attempt`: how often
 * that has failed. Each new attempt copies from another node, and after all of them to another node. So one incomplete
 * replica, or one full disk, doesn't block the repair.
 */
export function stepFor(
  state: MetadataState,
  subject: {
    partition: PartitionInfo;
    segment: SegmentInfo | undefined;
    wanted: number;
    attempt?: number;
  },
  view: RepairView,
): RepairStep | null {
  const { attempt = 0, partition, segment, wanted } = subject;
  if (segment === undefined || segment.count === null) return null;
  // Mostly nothing is to be done. After a failover that is so for thousands of segments.
  const isKept = (id: number) => state.nodes.has(id) && !state.draining.has(id) && !view.isLost(id);
  if (segment.replicas.length === wanted && segment.replicas.every(isKept)) return null;
  // ⛔ Otherwise it would be copied and released in turn. Without a local retention, this is its way back.
  if (isReleased(segment) && localRetentionOf(partition.topic) !== null) return null;
  const target = { partition: partition.name, segment: segment.number };
  const keepers = remainingReplicas(state, segment, view);
  if (keepers.length < wanted) {
    const sources = segment.replicas.filter(view.isLive);
    if (segment.stored !== null && view.bucket !== undefined) sources.push(BUCKET);
    const round = Math.floor(attempt / Math.max(1, sources.length));
    const node = candidateFor(state, { segment, round }, view);
    if (node === undefined || sources.length === 0) return null;
    // Traffic between zones costs money, and that with a bucket in the same region doesn't.
    const zoneOf = (id: number) => state.nodes.get(id)?.zone;
    // ⛔ While it is down, each of thousands of segments would wait for it first, before any is tried at another node.
    const bucketCost = view.bucket === "good" ? 1 : 3;
    const costOf = (id: number) => id === BUCKET ? bucketCost : zoneOf(id) === zoneOf(node) ? 0 : 2;
    const from = sources.sort((a, b) => costOf(a) - costOf(b))[attempt % sources.length]!;
    return { kind: "copy", ...target, node, from };
  }
  const node = replicaToDrop(state, { partition, segment, keepers }, view);
  if (node === undefined) return null;
  // ⛔ Including the silent ones: a node that was paused takes all others for lost, and doesn't know that it was
  // paused.
  return { kind: "drop", ...target, node, keepers: segment.replicas.filter((id) => id !== node) };
}

/** The node whose replica isn't needed. */
function replicaToDrop(
  state: MetadataState,
  subject: { partition: PartitionInfo; segment: SegmentInfo; keepers: readonly number[] },
  view: Pick<RepairView, "isLost">,
): number | undefined {
  const { keepers, segment, partition: { topic: { replicationFactor } } } = subject;
  // A removed node may still be in a replica set that was chosen by a leader which hadn't heard of the removal.
  const isLeaving = (id: number) => state.draining.has(id) || !state.nodes.has(id);
  // ⛔ Drop a lost replica only after others have replaced it. Until then it may return with all its records.
  if (keepers.length >= replicationFactor) {
    const lost = segment.replicas.find((id) => view.isLost(id) && !isLeaving(id));
    if (lost !== undefined) return lost;
  }
  // There are too many when a lost node returns after others have replaced it.
  const surplus = keepers.length > replicationFactor ? keepers.at(-1) : undefined;
  // Drop lost ones first. They don't answer, but a majority of the remaining replicas must.
  return segment.replicas.find((id) => isLeaving(id) && view.isLost(id)) ??
    segment.replicas.find(isLeaving) ?? surplus;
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
 * A live node without a replica, at first one in a zone without any. Which one depends on the segment, so that copies
 * spread over the nodes.
 */
function candidateFor(
  state: MetadataState,
  { segment, round }: { segment: SegmentInfo; round: number },
  view: RepairView,
): number | undefined {
  const candidates = [...state.nodes.keys()].filter((id) =>
    view.isLive(id) && !state.draining.has(id) && !segment.replicas.includes(id)
  );
  const zones = new Set(segment.replicas.map((id) => state.nodes.get(id)?.zone));
  const inOtherZones = candidates.filter((id) => !zones.has(state.nodes.get(id)!.zone));
  const preferred = round < inOtherZones.length ? inOtherZones : candidates;
  return preferred[(segment.number + round) % Math.max(1, preferred.length)];
}
