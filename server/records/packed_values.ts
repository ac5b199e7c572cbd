/**
 * Stored messages as `GET` returns them: the values of adjacent messages, packed.
 *
 * @module
 */

import { putU32 } from "../../world/mod.ts";
import { RECORD_HEADER_BYTES, RecordBatchBuilder, RecordReader } from "../../storage/mod.ts";
import { MessageReader, type MessageReaderOptions, type StoredRecords } from "./message_reader.ts";
import { BATCH_HEADER_BYTES, codecOf, recordCountOf } from "./record_batch.ts";

/** Which values to pack. */
export interface ValueRange extends MessageReaderOptions {
  readonly offset: number;
  readonly count: number;
  /** At least one value is packed if there is one, even if it is longer. */
  readonly maxBytes: number;
}

/** The values of adjacent messages. */
export interface PackedValues {
  readonly bytes: Uint8Array;
  readonly count: number;
  /** Offset of the first one. Without any, the offset after everything that was skipped. */
  readonly firstOffset: number;
  /** There are none, since a batch must wait for `DecompressionBudget.next()`. Go on from `firstOffset` then. */
  readonly mustWait: boolean;
}

/**
 * Packs the values of messages from an offset on. Ends where messages are missing, and may end where a batch is
 * compressed: call it again for those that follow.
 *
 * @param records ⛔ Their bytes are changed.
 */
export function encodeValues(records: StoredRecords, wanted: ValueRange): PackedValues {
  const packed = packPlain(records, wanted);
  if (packed.count > 0) return packed;
  const reader = new MessageReader(records, wanted);
  const values = new RecordBatchBuilder(0);
  let count = 0, first = -1;
  while (count < wanted.count && reader.next()) {
    if (count === 0) first = reader.offset;
    const lengthBytes = values.lengthBytes + RECORD_HEADER_BYTES + reader.end - reader.start;
    if (reader.offset !== first + count || (count > 0 && lengthBytes > wanted.maxBytes)) break;
    values.add(reader.bytes, reader.start, reader.end);
    count++;
  }
  const firstOffset = Math.max(count === 0 ? reader.endOffset : first, wanted.offset);
  return { bytes: values.bytes, count, firstOffset, mustWait: count === 0 && reader.isCut };
}

/**
 * Packs the messages of plain batches that have only a value, as text clients send them. Ends before any other. They
 * take less room than before, so they stay in their buffer.
 */
function packPlain({ bytes, firstOffset }: StoredRecords, wanted: ValueRange): PackedValues {
  const { count: countMax, maxBytes, offset: requestedOffset } = wanted;
  const records = new RecordReader(bytes);
  let start = 0, to = 0, count = 0, first = -1;
  let offset = firstOffset;
  pack:
  while (records.next()) {
    const { end, positions } = records;
    offset += records.offsets;
    if (records.isControl || offset <= requestedOffset) continue;
    if (records.isBlank) {
      // Text clients get adjacent messages.
      if (count > 0) break;
      continue;
    }
    if (!records.isBatch) break;
    const batch = records.payload();
    // Compaction may have removed some of its messages.
    if (codecOf(batch) !== "none" || recordCountOf(batch) !== positions) break;
    let at = records.start + BATCH_HEADER_BYTES;
    if (count === 0) start = to = at;
    for (let message = offset - positions; message < offset; message++) {
      // The length of the message, up to its value, is in a number of one to five bytes.
      let byte = bytes[at++]!, rest = byte & 127;
      for (let shift = 7; byte >= 128 && shift < 35; shift += 7) {
        byte = bytes[at++]!;
        rest |= (byte & 127) << shift;
      }
      const next = at + (rest >>> 1);
      at++; // the attributes
      while (bytes[at++]! >= 128); // its time
      while (bytes[at++]! >= 128); // its offset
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
