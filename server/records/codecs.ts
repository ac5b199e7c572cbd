/**
 * Unpacks the records of compressed batches, and packs them again for compaction. Whatever the bytes are, no more memory is taken than the caller allows,
 * besides what a codec needs to work.
 *
 * gzip and zstd come with the runtime. For snappy and lz4 we take libraries in plain JavaScript that check each length:
 * the quicker ones in WebAssembly stop working, or lose memory, after a batch that is corrupt on purpose.
 *
 * @module
 */

import { gunzipSync, gzipSync, zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { compress } from "@stablelib/snappy";
import { assertLocal } from "../../world/mod.ts";
import { compressLz4Frame, decompressLz4Frame } from "./lz4_frame.ts";
import { type Codec, RecordBatchError } from "./record_batch.ts";
import { decompressSnappy } from "./snappy.ts";
import { DECOMPRESSED_BYTES_MAX, decompressedBytesMaxOf } from "./decompressed_size.ts";

/** Records of at least this size are decompressed into one buffer, in bytes. */
const PRESIZED_BYTES_MIN = 256 * 1024;

type Unpack = (packed: Uint8Array, bytesMax: number) => Uint8Array;

const UNPACK: Readonly<Record<Codec, Unpack>> = {
  none: (records) => records,
  gzip: (packed, bytesMax) => decompressWithZlib("gzip", packed, bytesMax),
  snappy: decompressSnappy,
  lz4: decompressLz4Frame,
  zstd: (packed, bytesMax) => decompressWithZlib("zstd", packed, bytesMax),
};

/**
 * Unpacks what follows the header of a batch.
 *
 * @param bytesMax The most bytes that the result may have.
 * @throws {RecordBatchError} It is corrupt, or has more bytes.
 */
export function decompressRecords(
  codec: Codec,
  packed: Uint8Array,
  bytesMax: number = DECOMPRESSED_BYTES_MAX,
): Uint8Array {
  try {
    return UNPACK[codec](packed, bytesMax);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    const message = `The records can't be unpacked from ${codec} to ${bytesMax} bytes: ${reason}`;
    throw new RecordBatchError("CORRUPT_MESSAGE", message);
  }
}

/**
 * By default the runtime fills chunks of 16 KiB, and then joins them. For a long batch that doubles the garbage, and
 * triples the time. So it gets one chunk of the size that the frame declares.
 */
function decompressWithZlib(
  codec: "gzip" | "zstd",
  packed: Uint8Array,
  bytesMax: number,
): Uint8Array {
  const decompress = codec === "gzip" ? gunzipSync : zstdDecompressSync;
  const declaredBytes = Math.min(decompressedBytesMaxOf(codec, packed), bytesMax);
  if (declaredBytes < PRESIZED_BYTES_MIN) {
    return bytesOf(decompress(packed, { maxOutputLength: bytesMax }));
  }
  // One byte more: the runtime allocates the next chunk when one is full.
  const options = { maxOutputLength: bytesMax, chunkSize: declaredBytes + 1 };
  const records = bytesOf(decompress(packed, options));
  // ⛔ The frame may declare too much. Callers count the length of the result, not that of its buffer.
  return 2 * records.length < records.buffer.byteLength ? records.slice() : records;
}

const PACK: Readonly<Record<Codec, (records: Uint8Array) => Uint8Array>> = {
  none: (records) => records,
  gzip: (records) => bytesOf(gzipSync(records)),
  snappy: (records) => compress(records),
  lz4: compressLz4Frame,
  zstd: (records) => bytesOf(zstdCompressSync(records)),
};

/** Packs records. ⛔ The result is unpacked once: it replaces the only copy of these messages. */
export function compressRecords(codec: Codec, records: Uint8Array): Uint8Array {
  const packed = PACK[codec](records);
  const again = UNPACK[codec](packed, records.length + 1);
  let same = again === records ? records.length : 0;
  while (same < records.length && again[same] === records[same]) same++;
  assertLocal(
    same === again.length && same === records.length,
    `${codec} unpacks what it has packed`,
  );
  return packed;
}

/** `slice()` of a `Buffer` returns a view. Nobody expects that of bytes. */
function bytesOf(buffer: Uint8Array): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}
