/**
 * Converts log records to concatenated, decompressed batches of committed messages, for clients
 * that support neither transactions nor compression. An uncompressed batch costs one copy and no
 * per-message work.
 *
 * @module
 */

import { withRecords } from "../../wire/batch_header.ts";
import { type Crc32c, RecordReader } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { decompressRecords } from "./codecs.ts";
import type { StoredRecords } from "./message_reader.ts";
import { assignBatch, codecOf, decodeBatchHeader, RecordBatchError } from "./record_batch.ts";
import type { DecompressionBudget } from "./decompression_budget.ts";

/** Options of {@link committedBatchesOf}. */
export interface BatchReadOptions {
  /** The first requested offset. The first batch may start before it. */
  readonly offset: number;
  /** No further batch is added once the result has reached this size. */
  readonly maxBytes: number;
  readonly crc32c: Crc32c;
  readonly decompression: DecompressionBudget;
}

/** A new buffer of this size costs more in page faults than its read did. */
const IN_PLACE_BYTES_MIN = 512 * 1024;

/** Batches in a new buffer, or, from {@link IN_PLACE_BYTES_MIN} on, in that of the fetch. */
export interface CommittedBatches {
  readonly bytes: Uint8Array;
  /** The offset after the last batch that was returned or skipped. */
  readonly nextOffset: number;
}

/**
 * Returns the message batches of a fetch, decompressed. It skips transaction markers, gaps, and the
 * aborted batches, which the fetch has already blanked. It stops early at `maxBytes`, or when the
 * decompression budget is spent. A batch that fails to decompress is returned still compressed, so
 * that the client can report it.
 *
 * @param records The result of a `read_committed` fetch. Its bytes are modified in place.
 */
export async function committedBatchesOf(
  { bytes, firstOffset, leaderEpoch }: StoredRecords & { leaderEpoch: number },
  options: BatchReadOptions,
): Promise<CommittedBatches> {
  const { maxBytes, offset, decompression } = options;
  const batches: Uint8Array[] = [];
  let lengthBytes = 0;
  let baseOffset = firstOffset;
  const reader = new RecordReader(bytes);
  for (; lengthBytes < maxBytes && reader.next(); baseOffset += reader.offsets) {
    if (!reader.isBatch || baseOffset + reader.offsets <= offset) continue;
    let batch = reader.payload();
    if (codecOf(batch) !== "none") {
      if (decompression.isSpent && batches.length > 0) break;
      if (decompression.mustWait(batch.length)) await decompression.next();
      batch = decompress(batch, options);
    }
    assignBatch(batch, { baseOffset, leaderEpoch });
    batches.push(batch);
    lengthBytes += batch.length;
  }
  const nextOffset = Math.max(offset, baseOffset);
  const isInPlace = lengthBytes >= IN_PLACE_BYTES_MIN &&
    batches.every(({ buffer }) => buffer === bytes.buffer);
  if (!isInPlace) {
    // A decompressed batch already has a buffer of its own.
    const isOwn = batches.length === 1 && batches[0]!.buffer !== bytes.buffer;
    return { bytes: isOwn ? batches[0]! : concatBytes(batches), nextOffset };
  }
  let end = batches[0]!.byteOffset - bytes.byteOffset + batches[0]!.length;
  for (const { byteOffset, length } of batches.slice(1)) {
    const start = byteOffset - bytes.byteOffset;
    bytes.copyWithin(end, start, start + length);
    end += length;
  }
  return { bytes: bytes.subarray(end - lengthBytes, end), nextOffset };
}

function decompress(batch: Uint8Array, { crc32c, decompression }: BatchReadOptions): Uint8Array {
  const header = decodeBatchHeader(batch);
  const startMs = decompression.nowMs();
  let plain = batch;
  try {
    const convert = (records: Uint8Array) => decompressRecords(header.codec, records);
    plain = withRecords(batch, { codec: "none", convert, crc32c });
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
    decompression.unreadable += header.recordCount;
  }
  decompression.spendSince(startMs, plain.length);
  return plain;
}
