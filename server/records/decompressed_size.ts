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

/**
 * Maximum decompressed size of a batch's records. It equals the limit for an uncompressed batch.
 */
export const DECOMPRESSED_BYTES_MAX = 16 * 1024 * 1024;

/** Size of the gzip trailer field that holds the uncompressed length. */
const GZIP_LENGTH_BYTES = 4;
/** Maximum compression ratio of gzip. */
const GZIP_RATIO_MAX = 1032;

const ZSTD_MAGIC = 0xfd2fb528;
const ZSTD_BLOCK_BYTES_MAX = 128 * 1024;
const ZSTD_BLOCK_HEADER_BYTES = 3;
const ZSTD_DICTIONARY_BYTES = [0, 1, 2, 4] as const;
/**
 * Maximum header size: magic, descriptor, window, dictionary id and content size. Shorter frames
 * are negligible.
 */
const ZSTD_HEADER_BYTES_MAX = 18;
/** The zstd block types RLE and compressed. Type 0 is raw. */
const ZSTD_REPEATED = 1;
const ZSTD_COMPRESSED = 2;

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
      return zstdBytesMax(compressed);
  }
}

function lengthOfGzip(compressed: Uint8Array): number {
  if (compressed.length < GZIP_LENGTH_BYTES) return 0;
  return viewOf(compressed).getUint32(compressed.length - GZIP_LENGTH_BYTES, true);
}

/**
 * Returns the frame's content size (RFC 8878), or else sums its blocks. Compressed blocks count as
 * maximum size.
 */
function zstdBytesMax(compressed: Uint8Array): number {
  const view = viewOf(compressed);
  if (compressed.length < ZSTD_HEADER_BYTES_MAX || view.getUint32(0, true) !== ZSTD_MAGIC) return 0;
  const descriptor = compressed[4]!;
  const isSingle = (descriptor & 0x20) !== 0;
  let at = 5 + Number(!isSingle) + ZSTD_DICTIONARY_BYTES[descriptor & 3]!;
  if (descriptor >>> 6 === 1) return view.getUint16(at, true) + 256;
  if (descriptor >>> 6 === 2) return view.getUint32(at, true);
  if (descriptor >>> 6 === 3) return Number(view.getBigUint64(at, true));
  if (isSingle) return compressed[at]!;
  for (let bytes = 0;;) {
    if (at + ZSTD_BLOCK_HEADER_BYTES > compressed.length) return bytes;
    const word = compressed[at]! | compressed[at + 1]! << 8 | compressed[at + 2]! << 16;
    const kind = word >>> 1 & 3;
    const length = word >>> 3;
    bytes += kind === ZSTD_COMPRESSED ? ZSTD_BLOCK_BYTES_MAX : length;
    at += ZSTD_BLOCK_HEADER_BYTES + (kind === ZSTD_REPEATED ? 1 : length);
    if ((word & 1) === 1) return bytes;
  }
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
