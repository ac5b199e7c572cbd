/**
 * Stored records for a reader that knows neither transactions nor codecs: the batches of committed messages, side by
 * side, decompressed. An uncompressed batch costs one copy, and no work per message.
 *
 * @module
 */

import { type Crc32c, RecordReader } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { decompressRecords } from "./codecs.ts";
import type { StoredRecords } from "./message_reader.ts";
import {
  assignBatch,
  BATCH_HEADER_BYTES,
  codecOf,
  decodeBatchHeader,
  finishBatch,
  RecordBatchError,
  setCodec,
} from "./record_batch.ts";
import type { DecompressionBudget } from "./decompression_budget.ts";

/** Which batches to return. */
export interface WantedBatches {
  /** The first batch may begin before this offset. */
  readonly offset: number;
  /** No batch is added after this many bytes. */
  readonly maxBytes: number;
  readonly crc32c: Crc32c;
  readonly unpacking: DecompressionBudget;
}

/** Batches in a buffer of their own. */
export interface CommittedBatches {
  readonly bytes: Uint8Array;
  /** The offset after all that was read or skipped. */
  readonly nextOffset: number;
}

/**
 * Leaves out markers, gaps and aborted batches. A batch that can't be decompressed stays compressed, so that its reader
 * can report it.
 *
 * @param records The result of a fetch of committed messages. ⛔ Their bytes are changed.
 */
export async function committedBatchesOf(
  { bytes, firstOffset, leaderEpoch }: StoredRecords & { leaderEpoch: number },
  wanted: WantedBatches,
): Promise<CommittedBatches> {
  const { maxBytes, offset, unpacking } = wanted;
  const batches: Uint8Array[] = [];
  let lengthBytes = 0, baseOffset = firstOffset;
  const reader = new RecordReader(bytes);
  for (; lengthBytes < maxBytes && reader.next(); baseOffset += reader.offsets) {
    if (!reader.isBatch || baseOffset + reader.offsets <= offset) continue;
    let batch = reader.payload();
    if (codecOf(batch) !== "none") {
      if (unpacking.isSpent && batches.length > 0) break;
      if (unpacking.mustWait(batch.length)) await unpacking.next();
      batch = decompress(batch, wanted);
    }
    assignBatch(batch, { baseOffset, leaderEpoch });
    batches.push(batch);
    lengthBytes += batch.length;
  }
  return { bytes: concatBytes(batches), nextOffset: Math.max(offset, baseOffset) };
}

function decompress(batch: Uint8Array, { crc32c, unpacking }: WantedBatches): Uint8Array {
  const header = decodeBatchHeader(batch), startMs = unpacking.nowMs();
  let plain = batch;
  try {
    const records = decompressRecords(header.codec, batch.subarray(BATCH_HEADER_BYTES));
    plain = concatBytes([batch.subarray(0, BATCH_HEADER_BYTES), records]);
    setCodec(plain, "none");
    finishBatch(plain, { ...header, at: 0, end: plain.length }, crc32c);
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
    unpacking.unreadable += header.recordCount;
  }
  unpacking.spendSince(startMs, plain.length);
  return plain;
}
