/**
 * Compression and decompression of the records in a batch. For any input, decompression uses no
 * more memory than the caller's limit plus the codec's working memory.
 *
 * gzip and zstd come from the runtime. snappy and lz4 use bounds-checked JavaScript,
 * because the faster WebAssembly ones stop working or leak memory after a maliciously corrupt
 * batch.
 *
 * @module
 */

import { gunzipSync, gzipSync, zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { compress } from "@stablelib/snappy";
import { assertLocal, concatBytes, runSync, type Steps } from "../../world/mod.ts";
import { compressLz4Frame, decompressLz4Frame } from "./lz4_frame.ts";
import { type Codec, RecordBatchError } from "./record_batch.ts";
import { decompressSnappy } from "./snappy.ts";
import { DECOMPRESSED_BYTES_MAX, decompressedBytesMaxOf } from "./decompressed_size.ts";
import { zstdFramesOf } from "./zstd_frames.ts";

/** Records that decompress to at least this many bytes are written into one preallocated buffer. */
const PRESIZED_BYTES_MIN = 256 * 1024;

/**
 * Decompresses the records that follow a batch header.
 *
 * @param bytesMax Maximum size of the result.
 * @throws {RecordBatchError} if the data is corrupt or the result exceeds `bytesMax`.
 */
export function decompressRecords(
  codec: Codec,
  compressed: Uint8Array,
  bytesMax: number = DECOMPRESSED_BYTES_MAX,
): Uint8Array {
  return codec === "none"
    ? compressed
    : runSync(decompressInSteps(codec, compressed, { bytesMax }));
}

/**
 * Decompresses the records of a batch as a generator, so that the caller can pause between steps.
 * lz4 and snappy take one step for each block. gzip and zstd take a single step.
 *
 * @param options.allocate Provides the memory for the blocks.
 * @param options.isStrict Whether to refuse data at which Kafka's consumers stop. Readers accept
 * it, because earlier releases have stored it.
 */
export function* decompressInSteps(
  codec: Codec,
  compressed: Uint8Array,
  options: {
    allocate?: ((lengthBytes: number) => Uint8Array) | undefined;
    bytesMax?: number;
    isStrict?: boolean;
  },
): Steps<Uint8Array> {
  const { allocate = (length) => new Uint8Array(length), bytesMax = DECOMPRESSED_BYTES_MAX } =
    options;
  const { isStrict = false } = options;
  try {
    switch (codec) {
      case "none":
        return compressed;
      case "lz4":
        return yield* decompressLz4Frame(compressed, { allocate, bytesMax, isStrict });
      case "snappy":
        return yield* decompressSnappy(compressed, bytesMax, allocate);
      case "gzip":
        return decompressWithZlib(codec, compressed, bytesMax);
      case "zstd":
        return decompressZstd(compressed, bytesMax);
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    const message = `Failed to decompress ${codec} records (limit ${bytesMax} bytes): ${reason}`;
    throw new RecordBatchError("CORRUPT_MESSAGE", message);
  }
}

function decompressZstd(compressed: Uint8Array, bytesMax: number): Uint8Array {
  const parts: Uint8Array[] = [];
  // Earlier releases stored batches with other bytes after the first frame.
  const frames = zstdFramesOf(compressed).filter(({ isWhole }, at) => isWhole || at === 0);
  for (const { bytes } of frames) {
    parts.push(decompressWithZlib("zstd", bytes, bytesMax));
    bytesMax -= parts.at(-1)!.length;
  }
  return parts.length === 1 ? parts[0]! : concatBytes(parts);
}

/**
 * Decompresses a large batch into a single chunk of the size that the frame declares. By default
 * the runtime fills 16 KiB chunks and concatenates them, which doubles the garbage and triples the
 * time.
 */
function decompressWithZlib(
  codec: "gzip" | "zstd",
  compressed: Uint8Array,
  bytesMax: number,
): Uint8Array {
  const decompress = codec === "gzip" ? gunzipSync : zstdDecompressSync;
  const declaredBytes = Math.min(decompressedBytesMaxOf(codec, compressed), bytesMax);
  if (declaredBytes < PRESIZED_BYTES_MIN) {
    return bytesOf(decompress(compressed, { maxOutputLength: bytesMax }));
  }
  // Add one byte, because the runtime allocates another chunk as soon as one is full.
  const options = { maxOutputLength: bytesMax, chunkSize: declaredBytes + 1 };
  const records = bytesOf(decompress(compressed, options));
  // Copy if the frame overstated its size. Callers account for the length of the result, not of its
  // buffer.
  return 2 * records.length < records.buffer.byteLength ? records.slice() : records;
}

const COMPRESSORS: Readonly<Record<Codec, (records: Uint8Array) => Uint8Array>> = {
  none: (records) => records,
  gzip: (records) => bytesOf(gzipSync(records)),
  snappy: (records) => compress(records),
  lz4: compressLz4Frame,
  zstd: (records) => bytesOf(zstdCompressSync(records)),
};

/**
 * Compresses records. ⛔ It verifies the result by decompressing it, because it replaces the only
 * copy of the data.
 */
export function compressRecords(codec: Codec, records: Uint8Array): Uint8Array {
  const compressed = COMPRESSORS[codec](records);
  const decompressed = decompressRecords(codec, compressed, records.length + 1);
  let at = decompressed === records ? records.length : 0;
  while (at < records.length && decompressed[at] === records[at]) at++;
  assertLocal(
    at === decompressed.length && at === records.length,
    `${codec} compression must round-trip`,
  );
  return compressed;
}

/**
 * Converts a `Buffer` to a plain `Uint8Array`. `Buffer.slice()` returns a view, and callers expect
 * a copy.
 */
function bytesOf(buffer: Uint8Array): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}
