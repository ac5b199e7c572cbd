/**
 * Slices the requested records out of a cached range.
 *
 * @module
 */

import { type ReadLimits, type ReadResult, RecordReader } from "../../../storage/mod.ts";
import { assertLocal } from "../../../world/mod.ts";
import type { Entries } from "../../replication/mod.ts";

/** Encoded log records, excluding control records, and their base offset. */
export interface LocatedMessages extends Entries {
  /** Offset of the first message. It precedes the requested offset if that lies inside a batch. */
  firstOffset: number;
}

/**
 * A request for committed messages of a segment. A read returns complete records, and at least one.
 */
export interface RequestedMessages {
  /** Offset of the first message, relative to the segment's base offset. */
  offset: number;
  count: number;
  /** Maximum size of the encoded records. */
  maxBytes: number;
}

/** A position or an offset in a segment. */
export interface SegmentLocation {
  readonly by: "position" | "offset";
  readonly at: number;
}

/** Returns a view of the requested messages. The input must contain the requested offset. */
export function sliceMessages(
  { bytes, count, firstOffset }: LocatedMessages,
  requested: RequestedMessages,
): LocatedMessages {
  const { maxBytes, offset } = requested;
  const isAll = offset === firstOffset && count <= requested.count && bytes.length <= maxBytes;
  if (isAll) return { bytes, count, firstOffset };
  const records = { bytes, firstOffset, firstPosition: firstOffset };
  const limits = { maxBytes, maxRecords: requested.count };
  const slice = sliceRecords(records, { by: "offset", at: offset }, limits);
  return { bytes: slice.bytes, count: slice.entryCount, firstOffset: slice.firstOffset };
}

/**
 * Returns a view that starts with the record at the location. Only that first record may exceed the
 * limits.
 */
export function sliceRecords(
  { bytes, firstOffset, firstPosition }: Pick<
    ReadResult,
    "bytes" | "firstOffset" | "firstPosition"
  >,
  { at, by }: SegmentLocation,
  { maxBytes, maxRecords = Infinity }: ReadLimits,
): ReadResult {
  const reader = new RecordReader(bytes);
  const isByOffset = by === "offset";
  let next = isByOffset ? firstOffset : firstPosition;
  let startAt = 0;
  let endAt = 0;
  let count = 0;
  let entryCount = 0;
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
  assertLocal(count > 0, "a read must start inside the segment");
  const place = { firstPosition, firstOffset, isContinued: false };
  return { bytes: bytes.subarray(startAt, endAt), count, entryCount, ...place };
}
