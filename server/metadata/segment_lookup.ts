/**
 * Finds a partition's segments by number or offset. No I/O.
 *
 * @module
 */

import { assert, bisect } from "../../world/mod.ts";
import { OffsetOutOfRangeError } from "../common/mod.ts";
import type { FoldedRange, PartitionInfo, SegmentInfo } from "./partition_info.ts";

/** Returns the partition's only open segment. A recovery may be sealing it. */
export function openSegmentOf(partition: PartitionInfo): SegmentInfo {
  const last = partition.segments.at(-1);
  assert(last && last.count === null, "the last segment of a partition must be open");
  return last;
}

/**
 * Returns the segment with this number, unless it doesn't exist or is part of a folded range (see
 * `folds.ts`).
 */
export function segmentOf(partition: PartitionInfo, number: number): SegmentInfo | undefined {
  const segment = partition.segments[indexFrom(partition, number)];
  return segment?.number === number && segment.manifest === undefined ? segment : undefined;
}

/**
 * Returns the folded range that spans this number. Only the manifest shows whether the segment
 * itself exists.
 */
export function foldedRangeOf(partition: PartitionInfo, number: number): FoldedRange | undefined {
  const entry = partition.segments[indexFrom(partition, number + 1) - 1];
  return (entry?.manifest?.lastNumber ?? -1) >= number ? entry as FoldedRange : undefined;
}

/** Returns the number of the last segment that the entry represents. */
export function lastNumberOf({ manifest, number }: SegmentInfo): number {
  return manifest?.lastNumber ?? number;
}

/** Returns the index of the first entry whose number is at least `number`. */
export function indexFrom({ segments }: Pick<PartitionInfo, "segments">, number: number): number {
  return bisect(segments.length, (at) => segments[at]!.number < number);
}

/**
 * Returns the exclusive end offset of the segment with this number, even if metadata has dropped it
 * because it was empty. The special cases:
 *
 * - The open segment: Infinity.
 * - A segment that shares one metadata entry with others (a folded range): the end of that range.
 * - A segment that was deleted or doesn't exist yet: `undefined`.
 */
export function endOfSegment(partition: PartitionInfo, number: number): number | undefined {
  const segment = foldedRangeOf(partition, number) ??
    partition.segments[indexFrom(partition, number)];
  if (segment === undefined || number < partition.segments[0]!.number) return undefined;
  if (segment.number > number) return segment.baseOffset;
  return segment.count === null ? Infinity : segment.baseOffset + segment.count;
}

/** Returns the partition's log start offset. */
export function logStartOffsetOf(partition: PartitionInfo): number {
  return Math.max(partition.segments[0]!.baseOffset, partition.deleteRecordsOffset);
}

/** @throws {OffsetOutOfRangeError} if the offset is below the log start offset. */
export function requireRetained(partition: PartitionInfo, offset: number): void {
  const first = logStartOffsetOf(partition);
  if (offset >= first) return;
  throw new OffsetOutOfRangeError(
    `offset ${offset} is below the log start offset ${first} of ${partition.name}`,
  );
}

/**
 * Returns the metadata entry that contains the offset: a segment, or a *folded range*, which stands
 * for many offloaded segments. Future offsets belong to the open segment.
 *
 * @throws {OffsetOutOfRangeError} if the offset is below the log start offset.
 */
export function segmentAt(partition: PartitionInfo, offset: number): SegmentInfo {
  requireRetained(partition, offset);
  const { segments } = partition;
  // An empty segment has the same base offset as its successor, so find the last match.
  return segments[bisect(segments.length, (at) => segments[at]!.baseOffset <= offset) - 1]!;
}

/**
 * Returns the Unix times between which an offset was appended, from the seals of its segment and of
 * the one before. An unknown time is 0 or Infinity.
 */
export function appendTimesOf(
  { segments }: PartitionInfo,
  offset: number,
): { fromMs: number; toMs: number } {
  const index = bisect(segments.length, (at) => segments[at]!.baseOffset <= offset) - 1;
  return {
    fromMs: segments[index - 1]?.sealedMs ?? 0,
    toMs: segments[index]?.sealedMs || Infinity,
  };
}
