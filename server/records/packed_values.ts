/**
 * Encodes the values of consecutive messages for a `GET` response.
 *
 * @module
 */

import { putU32 } from "../../world/mod.ts";
import { RECORD_HEADER_BYTES, RecordBatchBuilder, RecordReader } from "../../storage/mod.ts";
import { MessageReader, type MessageReaderOptions, type StoredRecords } from "./message_reader.ts";
import { BATCH_HEADER_BYTES, codecOf, recordCountOf } from "./record_batch.ts";

/** The range of values to encode. */
export interface ValueRange extends MessageReaderOptions {
  readonly offset: number;
  readonly count: number;
  /** Maximum size of the result. The first value is always included, even if it is larger. */
  readonly maxBytes: number;
}

/** The encoded values of consecutive messages. */
export interface PackedValues {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** Offset of the first value. If there is none, the offset after all skipped records. */
  readonly firstOffset: number;
  /**
   * Whether the result is empty because the caller must wait for `DecompressionBudget.next()`, then
   * retry.
   */
  readonly mustWait: boolean;
}

/**
 * Encodes the values of consecutive messages for a `GET` response, starting at `range.offset`.
 * Stops at an offset that has no message, and may stop at a compressed batch. Call it again for the
 * following messages.
 *
 * @param records Modified in place.
 */
export function encodeValues(records: StoredRecords, range: ValueRange): PackedValues {
  const packed = encodeInPlace(records, range);
  if (packed.count > 0) return packed;
  const reader = new MessageReader(records, range);
  const values = new RecordBatchBuilder(0);
  let count = 0;
  let first = -1;
  while (count < range.count && reader.next()) {
    if (count === 0) first = reader.offset;
    const lengthBytes = values.lengthBytes + RECORD_HEADER_BYTES + reader.end - reader.start;
    if (reader.offset !== first + count || (count > 0 && lengthBytes > range.maxBytes)) break;
    values.add(reader.bytes, reader.start, reader.end);
    count++;
  }
  const firstOffset = Math.max(count === 0 ? reader.endOffset : first, range.offset);
  return { bytes: values.bytes, count, firstOffset, mustWait: count === 0 && reader.isThrottled };
}

/**
 * The fast path for uncompressed messages without key and headers, as text clients produce them.
 * Stops at any other message. The output is smaller than the input, so it is written in place.
 */
function encodeInPlace({ bytes, firstOffset }: StoredRecords, range: ValueRange): PackedValues {
  const { count: countMax, maxBytes, offset: requestedOffset } = range;
  const records = new RecordReader(bytes);
  let start = 0;
  let to = 0;
  let count = 0;
  let first = -1;
  let offset = firstOffset;
  pack:
  while (records.next()) {
    const { end, positions } = records;
    offset += records.offsets;
    if (records.isControl || offset <= requestedOffset) continue;
    if (records.isBlank) {
      // Text clients require consecutive offsets.
      if (count > 0) break;
      continue;
    }
    if (!records.isBatch) break;
    const batch = records.payload();
    // Compaction may have removed messages from the batch.
    if (codecOf(batch) !== "none" || recordCountOf(batch) !== positions) break;
    let at = records.start + BATCH_HEADER_BYTES;
    if (count === 0) {
      start = at;
      to = at;
    }
    for (let message = offset - positions; message < offset; message++) {
      // The record starts with its length, a varint of one to five bytes.
      let byte = bytes[at++]!;
      let rest = byte & 127;
      for (let shift = 7; byte >= 128 && shift < 35; shift += 7) {
        byte = bytes[at++]!;
        rest |= (byte & 127) << shift;
      }
      const next = at + (rest >>> 1);
      at++; // the attributes
      while (bytes[at++]! >= 128); // the timestamp delta
      while (bytes[at++]! >= 128); // the offset delta
      const hasKey = bytes[at++] !== 1;
      byte = bytes[at++]!;
      rest = byte & 127;
      for (let shift = 7; byte >= 128 && shift < 35; shift += 7) {
        byte = bytes[at++]!;
        rest |= (byte & 127) << shift;
      }
      const length = rest >>> 1;
      const isOnlyValue = !hasKey && (rest & 1) === 0 && at + length + 1 === next && next <= end &&
        bytes[next - 1] === 0;
      if (!isOnlyValue) break pack;
      if (message >= requestedOffset) {
        const lengthBytes = RECORD_HEADER_BYTES + length;
        if (count === countMax || (count > 0 && to - start + lengthBytes > maxBytes)) break pack;
        if (count++ === 0) first = message;
        bytes.copyWithin(to + RECORD_HEADER_BYTES, at, at + length);
        putU32(bytes, to, length);
        to += lengthBytes;
      }
      at = next;
    }
  }
  return { bytes: bytes.subarray(start, to), count, firstOffset: first, mustWait: false };
}
