/**
 * Tells how much a batch may unpack to, by a look at the frame that its codec has put around it. That costs next to nothing,
 * so each batch is looked at when it is produced.
 *
 * @module
 */

import { RecordReader } from "../../storage/mod.ts";
import { decompressedLz4BytesMax, mustBeKafkasLz4 } from "./lz4_frame.ts";
import { BATCH_HEADER_BYTES, type Codec, codecOf } from "./record_batch.ts";
import { decompressedSnappyBytes } from "./snappy.ts";

/** The most bytes that the records of one batch may have: as many as if they came without a codec. */
export const DECOMPRESSED_BYTES_MAX = 16 * 1024 * 1024;

/** A gzip file ends with its unpacked length. */
const GZIP_LENGTH_BYTES = 4;
/** So many bytes can come from one of gzip. */
const GZIP_RATIO_MAX = 1032;

const ZSTD_MAGIC = 0xfd2fb528;
const ZSTD_BLOCK_BYTES_MAX = 128 * 1024;
const ZSTD_BLOCK_HEADER_BYTES = 3;
const ZSTD_DICTIONARY_BYTES = [0, 1, 2, 4] as const;
/** Magic, descriptor, window, dictionary, length. Shorter frames have a block or two. */
const ZSTD_HEADER_BYTES_MAX = 18;
/** The kinds of blocks: as it is, one byte repeated, compressed. */
const ZSTD_REPEATED = 1;
const ZSTD_COMPRESSED = 2;

/**
 * Returns the most bytes that the records can have, as far as the frame tells. A damaged one may say anything, and no more than
 * the limit of {@link decompressRecords} comes out of it.
 *
 * @throws {Error} No client of Kafka can unpack it.
 */
export function decompressedBytesMaxOf(codec: Codec, packed: Uint8Array): number {
  switch (codec) {
    case "none":
      return packed.length;
    case "gzip":
      return Math.min(lengthOfGzip(packed), GZIP_RATIO_MAX * packed.length);
    case "snappy":
      return decompressedSnappyBytes(packed);
    case "lz4":
      mustBeKafkasLz4(packed);
      return decompressedLz4BytesMax(packed);
    case "zstd":
      return zstdBytesMax(packed);
  }
}

function lengthOfGzip(packed: Uint8Array): number {
  if (packed.length < GZIP_LENGTH_BYTES) return 0;
  return viewOf(packed).getUint32(packed.length - GZIP_LENGTH_BYTES, true);
}

/** Takes the length that the frame names (RFC 8878), or adds up its blocks. Compressed ones count as full. */
function zstdBytesMax(packed: Uint8Array): number {
  const view = viewOf(packed);
  if (packed.length < ZSTD_HEADER_BYTES_MAX || view.getUint32(0, true) !== ZSTD_MAGIC) return 0;
  const descriptor = packed[4]!;
  const isSingle = (descriptor & 0x20) !== 0;
  let at = 5 + Number(!isSingle) + ZSTD_DICTIONARY_BYTES[descriptor & 3]!;
  if (descriptor >>> 6 === 1) return view.getUint16(at, true) + 256;
  if (descriptor >>> 6 === 2) return view.getUint32(at, true);
  if (descriptor >>> 6 === 3) return Number(view.getBigUint64(at, true));
  if (isSingle) return packed[at]!;
  for (let bytes = 0;;) {
    if (at + ZSTD_BLOCK_HEADER_BYTES > packed.length) return bytes;
    const word = packed[at]! | packed[at + 1]! << 8 | packed[at + 2]! << 16;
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

/** Returns the most bytes that one batch among these stored records decompresses to, as far as the frames tell. */
export function largestDecompressedBytes(records: Uint8Array): number {
  let largest = 0;
  for (const reader = new RecordReader(records); reader.next();) {
    if (!reader.isBatch) continue;
    const batch = reader.payload();
    try {
      const bytes = decompressedBytesMaxOf(codecOf(batch), batch.subarray(BATCH_HEADER_BYTES));
      largest = Math.max(largest, bytes);
    } catch {
      // No reader can decompress this batch, so it takes no memory.
    }
  }
  return Math.min(largest, DECOMPRESSED_BYTES_MAX);
}
