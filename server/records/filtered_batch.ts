/**
 * Filters the records of a produced batch, to build the batches of a compacted segment.
 *
 * The results have no producer id and are not transactional, because compaction removes transaction
 * markers. A consumer that learns of a producer's aborted transaction would otherwise drop its
 * committed batches too.
 *
 * @module
 */

import type { RecordMark } from "../../wire/record_reader.ts";
import { putSigned, signedBytes } from "../../wire/varint.ts";
import type { Crc32c } from "../../storage/mod.ts";
import { assertLocal } from "../../world/mod.ts";
import { compressRecords } from "./codecs.ts";
import {
  BATCH_HEADER_BYTES,
  clearProducerFields,
  decodeBatchHeader,
  finishBatch,
} from "./record_batch.ts";
import { BatchReader } from "./records.ts";

/** The result of filtering a batch. */
export interface FilteredBatch {
  readonly bytes: Uint8Array;
  /** The offset range `[start, end)`, relative to the base offset of the original batch. */
  readonly start: number;
  readonly end: number;
  /** Whether all messages were retained. */
  readonly isWhole: boolean;
}

/** Number of array elements per retained message. */
const FIELDS_PER_RECORD = 5;

/**
 * Returns a batch with the messages for which `stays` is true, or `null` if there are none. It
 * preserves offsets, timestamps, keys, values, headers and the codec.
 *
 * The new batch's offset range is narrowed to its first and last retained message. If it ended with
 * offsets that have no message, some clients would skip them one request at a time.
 *
 * @throws {RecordBatchError} if the batch is unreadable.
 */
export function filterBatch(
  batch: Uint8Array,
  { crc32c, from, stays, until = Infinity }: {
    crc32c: Crc32c;
    stays: (reader: BatchReader) => boolean;
    /** No message stays before this mark, or from this relative offset on. */
    from?: RecordMark | undefined;
    until?: number;
  },
): FilteredBatch | null {
  const reader = new BatchReader(batch);
  const { header } = reader;
  const kept: number[] = [];
  let maxTimestampMs = -1;
  if (from !== undefined) reader.seek(from);
  while (reader.next() && reader.relativeOffset < until) {
    if (!stays(reader)) continue;
    kept.push(
      reader.relativeOffset,
      reader.attributesAt,
      reader.offsetAt,
      reader.fieldsAt,
      reader.recordEnd,
    );
    maxTimestampMs = Math.max(maxTimestampMs, reader.timestampMs);
  }
  const recordCount = kept.length / FIELDS_PER_RECORD;
  if (recordCount === 0) return null;
  const start = kept[0]!;
  const end = kept.at(-FIELDS_PER_RECORD)! + 1;
  // Kafka's compaction leaves empty offsets at both ends of a batch.
  if (recordCount === header.recordCount && end - start === header.lastOffsetDelta + 1) {
    return { bytes: plainBatch(batch, crc32c), start, end, isWhole: true };
  }
  const records = compressRecords(header.codec, recordsOf(reader.bytes, kept));
  const bytes = new Uint8Array(BATCH_HEADER_BYTES + records.length);
  bytes.set(batch.subarray(0, BATCH_HEADER_BYTES));
  bytes.set(records, BATCH_HEADER_BYTES);
  clearProducerFields(bytes);
  const lastOffsetDelta = end - start - 1;
  finishBatch(
    bytes,
    { at: 0, end: bytes.length, lastOffsetDelta, maxTimestampMs, recordCount },
    crc32c,
  );
  return { bytes, start, end, isWhole: false };
}

/**
 * Removes the producer fields from a batch in place. The records are not touched or decompressed.
 */
export function plainBatch(batch: Uint8Array, crc32c: Crc32c): Uint8Array {
  const header = decodeBatchHeader(batch);
  if (header.producerId < 0n && !header.isTransactional) return batch;
  clearProducerFields(batch);
  finishBatch(batch, { ...header, at: 0, end: batch.length }, crc32c);
  return batch;
}

/**
 * Copies records, and rebases their offset deltas on the first one. Timestamp deltas are unchanged.
 */
function recordsOf(source: Uint8Array, kept: readonly number[]): Uint8Array {
  const bodyBytes = (i: number) =>
    kept[i + 2]! - kept[i + 1]! + signedBytes(kept[i]! - kept[0]!) + kept[i + 4]! - kept[i + 3]!;
  let lengthBytes = 0;
  for (let i = 0; i < kept.length; i += FIELDS_PER_RECORD) {
    lengthBytes += signedBytes(bodyBytes(i)) + bodyBytes(i);
  }
  const records = new Uint8Array(lengthBytes);
  let at = 0;
  for (let i = 0; i < kept.length; i += FIELDS_PER_RECORD) {
    at = putSigned(records, at, bodyBytes(i));
    for (let from = kept[i + 1]!; from < kept[i + 2]!; from++) records[at++] = source[from]!;
    at = putSigned(records, at, kept[i]! - kept[0]!);
    records.set(source.subarray(kept[i + 3]!, kept[i + 4]!), at);
    at += kept[i + 4]! - kept[i + 3]!;
  }
  assertLocal(at === lengthBytes, "the records must have the computed size");
  return records;
}
