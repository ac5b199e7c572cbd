/**
 * Estimates the decompressed size of a batch from its compression frame. That is cheap enough to do
 * for every produced batch.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { decompressedLz4BytesMax, requireIndependentBlocks } from "./lz4_frame.ts";
import { BATCH_HEADER_BYTES, type Codec, codecOf } from "./record_batch.ts";
import { decompressedSnappyBytes } from "./snappy.ts";
import { zstdFramesOf } from "./zstd_frames.ts";

/**
 * Maximum decompressed size of a batch's records. It equals the limit for an uncompressed batch.
 */
export const DECOMPRESSED_BYTES_MAX = 16 * 1024 * 1024;

/** Size of the gzip trailer field that holds the uncompressed length. */
const GZIP_LENGTH_BYTES = 4;
/** Maximum compression ratio of gzip. */
const GZIP_RATIO_MAX = 1032;

/**
 * Returns an upper bound for the decompressed size, according to the frame. A corrupt frame may
 * declare any size, but {@link decompressRecords} still enforces its limit.
 *
 * @throws {Error} if no Kafka client could decompress the data.
 */
export function decompressedBytesMaxOf(codec: Codec, compressed: Uint8Array): number {
  switch (codec) {
    case "none":
      return compressed.length;
    case "gzip":
      return Math.min(lengthOfGzip(compressed), GZIP_RATIO_MAX * compressed.length);
    case "snappy":
      return decompressedSnappyBytes(compressed);
    case "lz4":
      requireIndependentBlocks(compressed);
      return decompressedLz4BytesMax(compressed);
    case "zstd":
      return zstdFramesOf(compressed).reduce((sum, { bytesMax }) => sum + bytesMax, 0);
  }
}

function lengthOfGzip(compressed: Uint8Array): number {
  if (compressed.length < GZIP_LENGTH_BYTES) return 0;
  return viewOf(compressed).getUint32(compressed.length - GZIP_LENGTH_BYTES, true);
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Returns the largest decompressed size of any batch in these log records, according to the frames.
 */
export function largestDecompressedBytes(records: Uint8Array): number {
  let largest = 0;
  for (const reader = new RecordReader(records); reader.next();) {
    if (!reader.isBatch) continue;
    const batch = reader.payload();
    try {
      const bytes = decompressedBytesMaxOf(codecOf(batch), batch.subarray(BATCH_HEADER_BYTES));
      largest = Math.max(largest, bytes);
    } catch {
      // The batch can't be decompressed, so it needs no memory.
    }
  }
  return Math.min(largest, DECOMPRESSED_BYTES_MAX);
}
