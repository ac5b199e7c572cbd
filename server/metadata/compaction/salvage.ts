/**
 * The metadata of salvaged segments (docs/internals/placement.md). No I/O.
 *
 * @module
 */

import type { CommandOf } from "../command.ts";
import type { Change } from "../outcome.ts";
import type { PartitionInfo, SegmentInfo } from "../partition_info.ts";
import { segmentOf } from "../segment_lookup.ts";
import type { MetadataState } from "../state.ts";

/**
 * Whether a segment's log still has the control records (internal state, such as the outcomes of
 * transactions) that its leader wrote, if any. That depends on what wrote the log:
 *
 * - The original log (generation 0) has them.
 * - Compaction drops them, so the record count (`length`) equals the message count (`count`).
 * - A salvage, which rewrites a damaged segment, keeps them. It ensures that the two counts differ.
 */
export function hasControlRecords(segment: SegmentInfo | undefined): boolean {
  return segment !== undefined && (segment.generation === 0 || segment.length !== segment.count);
}

/** Applies `salvageSegment`. Returns the rejection reason, or `null` on success. */
export function applySalvage(
  state: MetadataState,
  command: CommandOf<"salvageSegment">,
  changes: Change[],
): string | null {
  const { bytes, generation, length, partition: name, segment: number, timestampMsMax } = command;
  const partition = state.partitions.get(name);
  const old = partition && segmentOf(partition, number);
  if (!partition || !old || old.count === null) return `${name} has no sealed segment ${number}`;
  if (old.generation === generation) return null; // duplicate
  const { compaction, segments } = partition;
  // ⛔ If the rewrite is superseded, nodes may already have deleted the new log.
  if (compaction.rewrite?.segment !== number || compaction.generation !== generation) {
    return `the salvage of ${name} was superseded by another rewrite`;
  }
  const replicas = command.replicas.filter((id) => state.nodes.has(id));
  // ⛔ A replica that was added meanwhile is complete, so nothing is lost.
  if (old.replicaChanges !== command.expectedChanges || replicas.length === 0) {
    return `the replicas of segment ${number} of ${name} were modified concurrently`;
  }
  const { isFactorRaised: _, ...retained } = old;
  segments[segments.indexOf(old)] = {
    ...retained,
    generation,
    length,
    bytes,
    timestampMsMax,
    replicas: state.shared(replicas),
    replicaChanges: old.replicaChanges + 1,
    stored: null,
    sha256: null,
  };
  partition.compaction = { ...compaction, rewrite: null };
  recordSalvageOutcome(partition, { ...command, endOffset: old.baseOffset + old.count });
  changes.push(
    { kind: "partition", partition: name, segment: number },
    { kind: "gone", partition: name },
  );
  return null;
}

/** Records the aborted transactions and the lost offsets of a salvaged segment. */
export function recordSalvageOutcome(
  partition: PartitionInfo,
  { abortedFrom, endOffset, lost, segment }:
    & Pick<CommandOf<"salvageSegment">, "abortedFrom" | "lost" | "segment">
    & { endOffset: number },
): void {
  const aborted = partition.aborted.filter((each) => each.segment !== segment);
  if (abortedFrom !== null) aborted.push({ segment, abortedFrom, endOffset });
  partition.aborted = aborted.sort((a, b) => a.segment - b.segment);
  if (lost === null) return;
  const { end, first } = partition.lost ?? lost;
  partition.lost = { first: Math.min(first, lost.first), end: Math.max(end, lost.end) };
}
