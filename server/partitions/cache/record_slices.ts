/**
 * Cuts the records that a reader wants out of a cached range.
 *
 * @module
 */

import { type ReadLimits, type ReadResult, RecordReader } from "../../../storage/mod.ts";
import { assertLocal } from "../../../world/mod.ts";
import type { Entries } from "../../replication/mod.ts";

/** Packed records without control records, and their offset. */
export interface LocatedMessages extends Entries {
  /** Offset of the first message: before the requested one if that is inside a record. */
  firstOffset: number;
}

/** Committed messages of a segment. A read returns whole records: at least one, otherwise within the limits. */
export interface RequestedMessages {
  /** Offset of the first message, counted from the segment's beginning. */
  offset: number;
  count: number;
  /** Bytes of packed records. */
  maxBytes: number;
}

/** A position or an offset in a segment. */
export interface SegmentLocation {
  readonly by: "position" | "offset";
  readonly at: number;
}

/** Returns a view of the wanted entries. `entries` has their first offset. */
export function sliceMessages(
  { bytes, count, firstOffset }: LocatedMessages,
  wanted: RequestedMessages,
): LocatedMessages {
  const { maxBytes, offset } = wanted;
  const isAll = offset === firstOffset && count <= wanted.count && bytes.length <= maxBytes;
  if (isAll) return { bytes, count, firstOffset };
  const records = { bytes, firstOffset, firstPosition: firstOffset };
  const limits = { maxBytes, maxRecords: wanted.count };
  const slice = sliceRecords(records, { by: "offset", at: offset }, limits);
  return { bytes: slice.bytes, count: slice.entryCount, firstOffset: slice.firstOffset };
}

/** A view of the records from the one with the place on: at least that one, otherwise within the limits. */
export function sliceRecords(
  { bytes, firstOffset, firstPosition }: Pick<
    ReadResult,
    "bytes" | "firstOffset" | "firstPosition"
  >,
  { at, by }: SegmentLocation,
  { maxBytes, maxRecords = Infinity }: ReadLimits,
): ReadResult {
  const reader = new RecordReader(bytes), isByOffset = by === "offset";
  let next = isByOffset ? firstOffset : firstPosition;
  let startAt = 0, endAt = 0, count = 0, entryCount = 0;
  while (reader.next()) {
    next += isByOffset ? reader.offsets : reader.positions;
    if (next <= at) {
      startAt = reader.end;
      firstPosition += reader.positions;
      firstOffset += reader.offsets;
      continue;
    }
    if (count > 0 && (next > at + maxRecords || reader.end - startAt > maxBytes)) break;
    endAt = reader.end;
    count += reader.positions;
    entryCount += reader.offsets;
  }
  assertLocal(count > 0, "a read begins inside the segment");
  const place = { firstPosition, firstOffset, isContinued: false };
  return { bytes: bytes.subarray(startAt, endAt), count, entryCount, ...place };
}
