/**
 * Applies the commands that seal, trim and move segments. Each returns the reason for a
 * rejection, or `null` on success.
 *
 * @module
 */

import type { Change } from "./outcome.ts";
import {
  endOfSegment,
  foldedRangeOf,
  indexFrom,
  logStartOffsetOf,
  openSegmentOf,
  segmentOf,
} from "./segment_lookup.ts";
import { SEGMENT_NUMBER_MAX } from "./segment_numbers.ts";
import type { CommandOf } from "./command.ts";
import { withEpochStart } from "./leader_epochs.ts";
import { mayReuseOffsets, type PartitionInfo, type SegmentInfo } from "./partition_info.ts";
import { isMostlyState } from "./queues/queue_state_bytes.ts";
import type { MetadataState } from "./state.ts";

/** The rejection of a segment that its leader would not store. */
export const LEADER_NOT_REPLICA = "the leader of a segment must be one of its replicas";

/** Starts the recovery of an open segment. Its leader can no longer seal it. */
export function beginSeal(
  state: MetadataState,
  command: CommandOf<"beginSeal">,
  changes: Change[],
): string | null {
  const segment = segmentToSeal(state, command);
  if (typeof segment === "string") return segment;
  if (segment.isSealing) return null;
  segment.isSealing = true;
  changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
  return null;
}

/** Fixes the length of the open segment, and opens the next one. */
export function sealSegment(
  state: MetadataState,
  command: CommandOf<"sealSegment">,
  changes: Change[],
): string | null {
  const segment = segmentToSeal(state, command);
  if (typeof segment === "string") return segment;
  const problem = sealProblem(segment, command.expectedNodeEpoch);
  if (problem !== null) {
    return `segment ${segment.number} of ${command.partition} ${problem}`;
  }
  if (!command.nextReplicas.includes(command.nextLeader)) return LEADER_NOT_REPLICA;
  const partition = state.partitions.get(command.partition)!;
  segment.isSealing = false;
  segment.count = command.count;
  segment.length = command.length;
  segment.bytes = command.bytes;
  if (isMostlyState(command)) segment.stateBytes = command.extraBytes;
  segment.mayHaveLost = command.mayHaveLost;
  if (command.isPresumed) segment.isPresumed = true;
  segment.sealedMs = command.sealedMs;
  segment.timestampMsMax = command.timestampMsMax;
  if (command.hasProducers) recordProducers(partition, command, segment.baseOffset);
  const isDropped = command.hasQueues && recordQueues(partition, command);
  // A seal with data loss may end below `deleteRecordsOffset`. Lower that offset, so that new
  // messages are readable.
  const baseOffset = segment.baseOffset + command.count;
  partition.deleteRecordsOffset = Math.min(partition.deleteRecordsOffset, baseOffset);
  partition.cursor = Math.max(command.cursor, logStartOffsetOf(partition));
  if (mayReuseOffsets(segment)) {
    const start = { leaderEpoch: segment.number + 1, offset: baseOffset };
    partition.epochStarts = withEpochStart(partition, start);
  }
  partition.segments.push(openSegment(state, segment.number + 1, {
    baseOffset,
    leader: command.nextLeader,
    replicas: state.shared(command.nextReplicas),
  }));
  if (command.advertisedLeader === undefined) delete partition.advertisedLeader;
  else partition.advertisedLeader = command.advertisedLeader;
  if (isUnneeded(partition, segment)) partition.segments.splice(-2, 1);
  state.countLeader(partition, segment.leader, -1);
  state.countLeader(partition, command.nextLeader, 1);
  changes.push({ kind: "partition", partition: command.partition, segment: segment.number });
  if (isDropped) changes.push({ kind: "gone", partition: partition.name });
  return null;
}

/** Returns the segment to seal, or the reason why it can't be sealed. */
function segmentToSeal(
  state: MetadataState,
  command: { partition: string; segment: number },
): SegmentInfo | string {
  const partition = state.partitions.get(command.partition);
  if (!partition) return `partition ${command.partition} doesn't exist`;
  const segment = segmentOf(partition, command.segment);
  if (!segment) return `${command.partition} has no segment ${command.segment}`;
  if (segment.count === null) return segment;
  return `segment ${command.segment} of ${command.partition} is already sealed`;
}

/** Creates an open segment. `replicas` must be interned by `MetadataState.shared`. */
export function openSegment(
  state: MetadataState,
  number: number,
  fields: { baseOffset: number; leader: number; replicas: readonly number[] },
): SegmentInfo {
  return {
    number,
    generation: 0,
    leader: fields.leader,
    leaderNodeEpoch: state.nodes.get(fields.leader)?.nodeEpoch ?? "",
    replicas: fields.replicas,
    stored: null,
    sha256: null,
    baseOffset: fields.baseOffset,
    isSealing: false,
    count: null,
    length: null,
    bytes: null,
    mayHaveLost: false,
    sealedMs: 0,
    replicaChanges: 0,
    timestampMsMax: -1,
  };
}

/** Deletes the oldest segments, and advances the log start offset. */
export function trimPartition(
  state: MetadataState,
  command: CommandOf<"trimPartition">,
  changes: Change[],
): string | null {
  const partition = state.partitions.get(command.partition);
  if (!partition) return `partition ${command.partition} doesn't exist`;
  const { firstOffset, firstSegment } = command;
  // ⛔ The offset is valid only within its segment. The topic may have been re-created since the
  // command was proposed.
  const end = firstOffset > 0 ? endOfSegment(partition, firstSegment) : undefined;
  const advancesLogStart = end !== undefined && firstOffset > logStartOffsetOf(partition);
  if (advancesLogStart) partition.deleteRecordsOffset = Math.min(firstOffset, end);
  // A client's DeleteRecords request (`firstOffset` > 0) must not delete the segment with the
  // latest producer state, or a retried batch would be stored twice. It must not delete the one
  // with the queue state either. Retention (`firstOffset` 0) may delete both, because the leader
  // first copies that state to the open segment.
  const { producersSegment, queuesSegment } = partition;
  const stateSegment = firstOffset > 0
    ? Math.min(producersSegment ?? Infinity, queuesSegment ?? Infinity)
    : null;
  const bounded = Math.min(
    firstSegment,
    stateSegment ?? Infinity,
    openSegmentOf(partition).number,
  );
  // ⛔ The first retained segment may have been folded with earlier ones. Only `trimFolded`
  // deletes part of a range.
  const firstRetained = foldedRangeOf(partition, bounded)?.number ?? bounded;
  let deletedCount = indexFrom(partition, firstRetained);
  // ⛔ Compaction may have merged the first retained segment with earlier ones since the command
  // was proposed.
  const isJoined = partition.segments[deletedCount]!.number > firstRetained &&
    (partition.segments[deletedCount - 1]?.generation ?? 0) > 0;
  if (isJoined) deletedCount--;
  if (deletedCount === 0 && !advancesLogStart) return null;
  partition.segments.splice(0, deletedCount);
  if ((partition.aborted[0]?.segment ?? firstRetained) < firstRetained) {
    partition.aborted = partition.aborted.filter(({ segment }) => segment >= firstRetained);
  }
  if ((partition.producersSegment ?? firstRetained) < firstRetained) {
    partition.producersSegment = null;
  }
  if ((queuesSegment ?? firstRetained) < firstRetained) partition.queuesSegment = null;
  partition.cursor = Math.max(partition.cursor, logStartOffsetOf(partition));
  changes.push({ kind: "partition", partition: partition.name, segment: null });
  if (deletedCount > 0) changes.push({ kind: "gone", partition: partition.name });
  return null;
}

/** Adds or drops one replica of a sealed segment. */
export function changeReplica(
  state: MetadataState,
  command: CommandOf<"addReplica" | "dropReplica">,
  changes: Change[],
): string | null {
  const { partition, node } = command;
  const found = state.partitions.get(partition);
  const segment = found && segmentOf(found, command.segment);
  if (!segment) return `${partition} has no segment ${command.segment}`;
  if (segment.count === null) {
    return `segment ${segment.number} of ${partition} is not sealed`;
  }
  const isReplica = segment.replicas.includes(node);
  if (isReplica === (command.kind === "addReplica")) return null;
  if (command.expectedChanges !== segment.replicaChanges) {
    return `the replicas of segment ${segment.number} of ${partition} were modified concurrently`;
  }
  if (command.kind === "addReplica") {
    if (!state.nodes.has(node)) return `node ${node} is not in the cluster`;
    segment.replicas = state.shared([...segment.replicas, node]);
  } else {
    if (segment.replicas.length === 1) {
      return `node ${node} holds the only replica of segment ${segment.number} of ${partition}`;
    }
    segment.replicas = state.shared(segment.replicas.filter((id) => id !== node));
    delete segment.isFactorRaised;
  }
  segment.replicaChanges++;
  changes.push({ kind: "partition", partition, segment: segment.number });
  return null;
}

/**
 * Records the seal of a segment with producer state. Other segments don't affect transaction state.
 */
function recordProducers(
  partition: PartitionInfo,
  seal: CommandOf<"sealSegment">,
  baseOffset: number,
): void {
  const { abortedFrom, count, segment, firstUnstableOffset } = seal;
  partition.producersSegment = segment;
  partition.firstUnstableOffset = firstUnstableOffset;
  if (abortedFrom === null || count === 0) return;
  partition.aborted = [...partition.aborted, {
    segment,
    abortedFrom,
    endOffset: baseOffset + count,
  }];
}

/**
 * Notes that the segment being sealed now has the partition's latest queue state. Earlier segments
 * that have no messages, and were kept only for their queue state, are dropped. Returns whether
 * there were any.
 */
function recordQueues(
  partition: PartitionInfo,
  { listsFrom, segment }: CommandOf<"sealSegment">,
): boolean {
  const { segments } = partition;
  const { length } = segments;
  const from = indexFrom(partition, partition.listsFrom ?? partition.queuesSegment ?? segment);
  partition.queuesSegment = segment;
  partition.listsFrom = listsFrom;
  // ⛔ An empty segment is retained while one of its delay lists (indexes of delayed messages) may
  // be in use.
  for (let index = indexFrom(partition, listsFrom ?? segment) - 1; index >= from; index--) {
    if (isUnneeded(partition, segments[index]!)) segments.splice(index, 1);
  }
  return segments.length < length;
}

/** Returns the reason why the segment can't be sealed in its current state, or `null`. */
function sealProblem(segment: SegmentInfo, expectedNodeEpoch: string | null): string | null {
  if (segment.number >= SEGMENT_NUMBER_MAX) return "has the maximum segment number";
  if (expectedNodeEpoch === null) {
    return segment.isSealing ? null : "is open, and no recovery has started";
  }
  if (segment.isSealing) return "is being sealed by a recovery";
  return segment.leaderNodeEpoch === expectedNodeEpoch
    ? null
    : `is led by node epoch ${segment.leaderNodeEpoch}`;
}

/**
 * Whether a sealed segment is empty and can be dropped. Leader changes often leave such segments.
 * It is retained if it records possible data loss, or if the next leader must read producer or
 * queue state from it.
 */
function isUnneeded(partition: PartitionInfo, segment: SegmentInfo): boolean {
  return segment.count === 0 && !mayReuseOffsets(segment) &&
    segment.number !== partition.producersSegment && segment.number !== partition.queuesSegment;
}
