/**
 * Finds a partition's segments by number or offset. Pure.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import { bisect, TrimmedError } from "../common/mod.ts";
import type { FoldedRange, PartitionInfo, SegmentInfo } from "./partition_info.ts";

/** Returns the partition's only open segment. A recovery may be sealing it. */
export function openSegmentOf(partition: PartitionInfo): SegmentInfo {
  const last = partition.segments.at(-1);
  assert(last && last.count === null, "the last segment of a partition is open");
  return last;
}

/** Returns the segment with that number, if the partition has it and it isn't folded. */
export function segmentOf(partition: PartitionInfo, number: number): SegmentInfo | undefined {
  const segment = partition.segments[indexFrom(partition, number)];
  return segment?.number === number && segment.manifest === undefined ? segment : undefined;
}

/** Returns the folded range that spans this number. Only its manifest knows whether there is such a segment. */
export function foldedRangeOf(partition: PartitionInfo, number: number): FoldedRange | undefined {
  const entry = partition.segments[indexFrom(partition, number + 1) - 1];
  return (entry?.manifest?.lastNumber ?? -1) >= number ? entry as FoldedRange : undefined;
}

/** The number of the last segment that the entry stands for. */
export function lastNumberOf({ manifest, number }: SegmentInfo): number {
  return manifest?.lastNumber ?? number;
}

/** The index of the first segment with at least that number. */
export function indexFrom({ segments }: Pick<PartitionInfo, "segments">, number: number): number {
  return bisect(segments.length, (at) => segments[at]!.number < number);
}

/**
 * The offset after the segment's last entry, also of one that was dropped without entries; Infinity for the open one.
 * For a folded segment it is the end of its range. `undefined`: it was trimmed, belongs to a deleted topic, or doesn't exist yet.
 */
export function endOfSegment(partition: PartitionInfo, number: number): number | undefined {
  const segment = foldedRangeOf(partition, number) ??
    partition.segments[indexFrom(partition, number)];
  if (segment === undefined || number < partition.segments[0]!.number) return undefined;
  if (segment.number > number) return segment.baseOffset;
  return segment.count === null ? Infinity : segment.baseOffset + segment.count;
}

/** Offset of the first entry that is not trimmed, or of the next one to come. */
export function logStartOffsetOf(partition: PartitionInfo): number {
  return Math.max(partition.segments[0]!.baseOffset, partition.deleteRecordsOffset);
}

/**
 * Returns the segment or the folded range that contains the offset. Future offsets belong to the open one.
 *
 * @throws {TrimmedError} if the entry was trimmed.
 */
export function segmentAt(partition: PartitionInfo, offset: number): SegmentInfo {
  if (offset < logStartOffsetOf(partition)) {
    throw new TrimmedError({
      topic: partition.name,
      offset,
      firstOffset: logStartOffsetOf(partition),
    });
  }
  const { segments } = partition;
  // Empty segments have the same base offset as the next one: the search ends at the last of them.
  return segments[bisect(segments.length, (at) => segments[at]!.baseOffset <= offset) - 1]!;
}
