/**
 * Stored messages as text clients get them: the values of adjacent messages, packed.
 *
 * @module
 */

import { putU32 } from "../../world/mod.ts";
import { RECORD_HEADER_BYTES, RecordBatchBuilder, RecordReader } from "../../storage/mod.ts";
import { type PackedMessages, type PackLimits, packRun } from "./packed_messages.ts";
import { MessageReader, type MessageReaderOptions, type StoredRecords } from "./message_reader.ts";
import { BATCH_HEADER_BYTES, codecOf, recordCountOf } from "./record_batch.ts";

/** Which values to pack. */
export interface WantedValues extends MessageReaderOptions, PackLimits {
  readonly offset: number;
  /** Others use the records' bytes, too, so they must not change. */
  readonly isShared?: boolean;
}

/**
 * Packs the values of messages from an offset on. Ends where messages are missing, and may end where a batch is
 * compressed: call it again for those that follow.
 *
 * @param records ⛔ Their bytes are changed, unless `isShared` is set.
 */
export function packValues(records: StoredRecords, wanted: WantedValues): PackedMessages {
  const packed = packPlain(records, wanted);
  if (packed.count > 0) return packed;
  const reader = new MessageReader(records, wanted);
  const values = new RecordBatchBuilder(0);
  const run = packRun(reader, wanted, {
    sizeBytes: () => RECORD_HEADER_BYTES + reader.end - reader.start,
    add: () => values.add(reader.bytes, reader.start, reader.end),
  });
  return { ...run, bytes: values.bytes, firstOffset: Math.max(run.firstOffset, wanted.offset) };
}

/**
 * Packs the messages of plain batches that have only a value, as text clients send them. Ends before any other. They
 * take less room than before, so they stay in their buffer.
 */
function packPlain({ bytes, firstOffset }: StoredRecords, wanted: WantedValues): PackedMessages {
  const { count: countMax, isShared, maxBytes, offset: wantedOffset } = wanted;
  const records = new RecordReader(bytes);
  let copies: RecordBatchBuilder | null = null;
  let start = 0, to = 0, count = 0, first = -1;
  let offset = firstOffset;
  pack:
  while (records.next()) {
    const { end, positions } = records;
    offset += records.offsets;
    if (records.isControl || offset <= wantedOffset) continue;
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
    if (count === 0) {
      start = to = at;
      if (isShared) copies = new RecordBatchBuilder(bytes.length - at);
    }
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
      if (message >= wantedOffset) {
        const lengthBytes = RECORD_HEADER_BYTES + length;
        if (count === countMax || (count > 0 && to - start + lengthBytes > maxBytes)) break pack;
        if (count++ === 0) first = message;
        if (copies !== null) copies.add(bytes, at, at + length);
        else {
          bytes.copyWithin(to + RECORD_HEADER_BYTES, at, at + length);
          putU32(bytes, to, length);
        }
        to += lengthBytes;
      }
      at = next;
    }
  }
  const packed = copies?.bytes ?? bytes.subarray(start, to);
  return { bytes: packed, count, firstOffset: first, mustWait: false };
}
