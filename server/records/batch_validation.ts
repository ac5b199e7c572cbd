/**
 * Looks into a batch when it is produced, so that its producer hears of what no reader could read. Nobody is told that a
 * message is stored, and then finds that each consumer stops at it.
 *
 * The frame of a compressed batch is looked at each time. The messages in it are, as long as that takes next to no time: a
 * new client with a fault gets the error for its first message, and thousands of batches a second don't wait for this.
 *
 * @module
 */

import { DECOMPRESSED_BYTES_MAX } from "./decompressed_size.ts";
import {
  BATCH_HEADER_BYTES,
  type Codec,
  codecOf,
  RecordBatchError,
  recordCountOf,
} from "./record_batch.ts";
import { BatchReader } from "./records.ts";
import { decompressedBytesMaxOf } from "./decompressed_size.ts";
import type { DecompressionBudget } from "./decompression_budget.ts";

/** What a check costs besides the bytes and messages, as so many bytes: without a codec, and with one. */
const CHECK_BYTES = 4 * 1024;
const CODEC_BYTES = 32 * 1024;
/** How much longer a codec takes for a byte than the quickest. */
const SLOWNESS: Readonly<Record<Codec, number>> = { none: 1, gzip: 2, snappy: 4, lz4: 4, zstd: 1 };

/** Checks a batch whose header was checked. @throws {RecordBatchError} Clients don't send it again. */
export function mustBeReadable(batch: Uint8Array, unpacking: DecompressionBudget): void {
  const codec = codecOf(batch);
  const bytesMax = codec === "none" ? batch.length : decompressedBytesMax(codec, batch);
  const mayBeTooLong = codec !== "none" && bytesMax > DECOMPRESSED_BYTES_MAX;
  if (mayBeTooLong && unpacking.isSpent) throw tooLong();
  const costBytes = SLOWNESS[codec] * bytesMax + (codec === "none" ? CHECK_BYTES : CODEC_BYTES);
  if (!mayBeTooLong && !unpacking.mayCheck(costBytes, recordCountOf(batch))) return;
  const startMs = unpacking.nowMs();
  let workBytes = 0;
  try {
    checkMessages(batch);
  } catch (error) {
    if (!(error instanceof RecordBatchError) || error.code !== "CORRUPT_MESSAGE") throw error;
    if (mayBeTooLong) {
      // The failed attempt has allocated this much.
      workBytes = DECOMPRESSED_BYTES_MAX;
      throw tooLong();
    }
    // ⛔ The other code says that the batch was damaged on its way. Clients would send it for minutes.
    throw new RecordBatchError("INVALID_RECORD", `No consumer could read this. ${error.message}`);
  } finally {
    unpacking.spendSince(startMs, workBytes);
  }
}

function decompressedBytesMax(codec: Codec, batch: Uint8Array): number {
  try {
    return decompressedBytesMaxOf(codec, batch.subarray(BATCH_HEADER_BYTES));
  } catch (error) {
    const text = `No consumer could unpack this from ${codec}: ${(error as Error).message}`;
    throw new RecordBatchError("INVALID_RECORD", text);
  }
}

function checkMessages(batch: Uint8Array): void {
  const reader = new BatchReader(batch);
  for (let index = 0; reader.next(); index++) {
    if (reader.offsetDelta === index) continue;
    const text = `Message ${index} of the batch says that it is number ${reader.offsetDelta}.`;
    throw new RecordBatchError("INVALID_RECORD", text, [index]);
  }
}

function tooLong(): RecordBatchError {
  // Clients that know this code send the messages in smaller batches.
  const text = `The batch unpacks to more than ${DECOMPRESSED_BYTES_MAX} bytes.`;
  return new RecordBatchError("MESSAGE_TOO_LARGE", text);
}
