/**
 * Makes the batches of a compacted log from those that clients have sent.
 *
 * ⛔ They are plain: no producer, no transaction. The markers of transactions are gone there. A consumer that is told of a
 * producer's aborted transaction would drop that producer's committed batches, too.
 *
 * @module
 */

import { putSigned, signedBytes } from "../../client/wire/varint.ts";
import type { Crc32c } from "../../storage/mod.ts";
import { assertLocal } from "../../world/mod.ts";
import { compressRecords } from "./codecs.ts";
import { BATCH_HEADER_BYTES, decodeBatchHeader, finishBatch, makePlain } from "./record_batch.ts";
import { BatchReader } from "./records.ts";

/** What is left of a batch. */
export interface FilteredBatch {
  readonly bytes: Uint8Array;
  /** Its first offset, and the one after its last, counted from the first one of the old batch. */
  readonly start: number;
  readonly end: number;
  /** Whether it has all messages of the old one. */
  readonly isWhole: boolean;
}

/** Numbers that are noted for each message that stays. */
const NOTED = 5;

/**
 * Returns a batch of the messages that `stays` chooses; `null`: there are none. Their offsets, times, keys, values and
 * headers are as before, and so is the codec.
 *
 * ⛔ It begins and ends with a message. Some clients go through offsets at the end of a batch one request at a time.
 *
 * @throws {RecordBatchError} It can't be read.
 */
export function filterBatch(
  batch: Uint8Array,
  { crc32c, stays }: { crc32c: Crc32c; stays: (reader: BatchReader) => boolean },
): FilteredBatch | null {
  const reader = new BatchReader(batch);
  const { header } = reader;
  const kept: number[] = [];
  let maxTimestampMs = -1;
  while (reader.next()) {
    if (!stays(reader)) continue;
    kept.push(
      reader.place,
      reader.attributesAt,
      reader.offsetAt,
      reader.fieldsAt,
      reader.recordEnd,
    );
    maxTimestampMs = Math.max(maxTimestampMs, reader.timestampMs);
  }
  const recordCount = kept.length / NOTED;
  if (recordCount === 0) return null;
  const start = kept[0]!, end = kept.at(-NOTED)! + 1;
  if (recordCount === header.recordCount) {
    return { bytes: plainBatch(batch, crc32c), start, end, isWhole: true };
  }
  const records = compressRecords(header.codec, recordsOf(reader.bytes, kept));
  const bytes = new Uint8Array(BATCH_HEADER_BYTES + records.length);
  bytes.set(batch.subarray(0, BATCH_HEADER_BYTES));
  bytes.set(records, BATCH_HEADER_BYTES);
  makePlain(bytes);
  const lastOffsetDelta = end - start - 1;
  finishBatch(
    bytes,
    { at: 0, end: bytes.length, lastOffsetDelta, maxTimestampMs, recordCount },
    crc32c,
  );
  return { bytes, start, end, isWhole: false };
}

/** The same batch without its producer. Its records stay as they are, also compressed. Changes the bytes. */
export function plainBatch(batch: Uint8Array, crc32c: Crc32c): Uint8Array {
  const header = decodeBatchHeader(batch);
  if (header.producerId < 0n && !header.isTransactional) return batch;
  makePlain(batch);
  finishBatch(batch, { ...header, at: 0, end: batch.length }, crc32c);
  return batch;
}

/** Copies records, with offsets that count from the first of them. Their times still count from the batch's base. */
function recordsOf(source: Uint8Array, kept: readonly number[]): Uint8Array {
  const bodyBytes = (i: number) =>
    kept[i + 2]! - kept[i + 1]! + signedBytes(kept[i]! - kept[0]!) + kept[i + 4]! - kept[i + 3]!;
  let lengthBytes = 0;
  for (let i = 0; i < kept.length; i += NOTED) {
    lengthBytes += signedBytes(bodyBytes(i)) + bodyBytes(i);
  }
  const records = new Uint8Array(lengthBytes);
  let at = 0;
  for (let i = 0; i < kept.length; i += NOTED) {
    at = putSigned(records, at, bodyBytes(i));
    for (let from = kept[i + 1]!; from < kept[i + 2]!; from++) records[at++] = source[from]!;
    at = putSigned(records, at, kept[i]! - kept[0]!);
    records.set(source.subarray(kept[i + 3]!, kept[i + 4]!), at);
    at += kept[i + 4]! - kept[i + 3]!;
  }
  assertLocal(at === lengthBytes, "the records are as long as computed");
  return records;
}
