/**
 * The subset of the LZ4 frame format that Kafka clients use. Only validation verifies its
 * checksums. Reads rely on the batch checksum, which covers the same bytes.
 *
 * | bytes  | field                                                                                          |
 * | ------ | ---------------------------------------------------------------------------------------------- |
 * | 4      | magic number 0x184D2204. All numbers are little-endian                                         |
 * | 1      | flags: bits 6–7 version, 5 independent blocks, 4 block checksums, 3 size, 2 checksum, 0 dictionary |
 * | 1      | bits 4–6: maximum block size of 64 KiB (4), 256 KiB (5), 1 MiB (6) or 4 MiB (7)                |
 * | 0 or 8 | content size                                                                                   |
 * | 0 or 4 | dictionary id                                                                                  |
 * | 1      | header checksum                                                                                |
 * | 4      | block size n, or 0 at the end. The highest bit marks an uncompressed block                     |
 * | n      | block data                                                                                     |
 * | 0 or 4 | block checksum                                                                                 |
 *
 * The last three fields repeat for each block. Dependent blocks are rejected as corrupt, as in
 * Kafka.
 *
 * @module
 */

import { compressBlock, compressBlockBound } from "@rinsuki/lz4-ts";
import { asU32, MalformedError, type Steps } from "../../world/mod.ts";
import { decompressLz4Block } from "./lz4_block.ts";

const MAGIC = 0x184d2204;
const FLAGS_AT = 4;
const BLOCK_SIZE_AT = 5;
const HEADER_BYTES = 7;
const IS_INDEPENDENT = 0x20;
const HAS_BLOCK_CHECKSUM = 0x10;
const HAS_CONTENT_SIZE = 0x08;
const HAS_CONTENT_CHECKSUM = 0x04;
const HAS_DICTIONARY = 0x01;
const RESERVED_FLAG = 0x02;
const RESERVED_SIZE_BITS = 0x8f;
const CHECKSUM_BYTES = 4;
const LENGTH_BYTES = 4;
const IS_PLAIN = 0x80000000;
/** Maximum block sizes, by their code in the frame header. */
const BLOCK_BYTES_MAX: Readonly<Record<number, number>> = {
  4: 64 * 1024,
  5: 256 * 1024,
  6: 1024 * 1024,
  7: 4 * 1024 * 1024,
};
/**
 * Maximum number of blocks. Clients fill their blocks, and millions of tiny ones would use
 * excessive memory.
 */
const BLOCKS_MAX = 2 ** 16;
/** Maximum compression ratio of LZ4. */
const RATIO_MAX = 255;
const XXHASH_PRIMES = [0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f, 0x165667b1] as const;

/**
 * The flags, block size and header checksum of the frames that this module writes: independent 64
 * KiB blocks.
 */
const WRITTEN_HEADER: readonly number[] = [0x60, 0x40, 0x82];
const WRITTEN_BLOCK_BYTES = 64 * 1024;
/**
 * Minimum size of a block to compress, in bytes. The compressor allocates a 256 KiB table per
 * block.
 */
const COMPRESSED_BYTES_MIN = 256;

interface Block {
  readonly bytes: Uint8Array;
  readonly isPlain: boolean;
  /** Upper bound for the block's decompressed size. */
  readonly bytesMax: number;
}

/** Rejects a frame with dependent blocks, which Kafka's Java client can't decompress. */
export function requireIndependentBlocks(compressed: Uint8Array): void {
  if (compressed.length < HEADER_BYTES || (compressed[FLAGS_AT]! & IS_INDEPENDENT) === 0) {
    throw new MalformedError(
      "Dependent LZ4 blocks are not supported. Upgrade the client.",
    );
  }
}

/**
 * Rejects a frame at which Kafka's clients stop. Our readers accept such frames, because earlier
 * releases have stored them.
 *
 * @throws {Error}
 */
export function requireStrictLz4Frame(compressed: Uint8Array): void {
  const flags = compressed[FLAGS_AT]!;
  const checksumAt = headerBytesOf(flags) - 1;
  // The checksum is the second byte of the header's xxHash32.
  if (
    (xxHash32(compressed.subarray(FLAGS_AT, checksumAt)) >>> 8 & 255) !== compressed[checksumAt]
  ) {
    throw new MalformedError("the checksum of the frame's header is wrong.");
  }
  if (flags & RESERVED_FLAG || compressed[BLOCK_SIZE_AT]! & RESERVED_SIZE_BITS) {
    throw new MalformedError("the frame's header has a reserved bit set.");
  }
  if (flags & HAS_DICTIONARY) throw new MalformedError("the frame names a dictionary.");
  const blockBytesMax = BLOCK_BYTES_MAX[compressed[BLOCK_SIZE_AT]! >>> 4]!;
  let end = checksumAt + 1 + LENGTH_BYTES + (flags & HAS_CONTENT_CHECKSUM ? CHECKSUM_BYTES : 0);
  for (const { bytes: { length } } of blocksOf(compressed)) {
    if (length === 0) throw new MalformedError("the frame has an empty block.");
    if (length > blockBytesMax) {
      throw new MalformedError(
        `a block has ${length} bytes, but the frame allows ${blockBytesMax}.`,
      );
    }
    end += LENGTH_BYTES + length + (flags & HAS_BLOCK_CHECKSUM ? CHECKSUM_BYTES : 0);
  }
  if (end !== compressed.length) {
    throw new MalformedError(`the frame ends at byte ${end} of ${compressed.length}.`);
  }
}

/** Returns the content size in the frame's header, or `null` if it has none. */
export function lz4ContentBytesOf(compressed: Uint8Array): number | null {
  const flags = compressed[FLAGS_AT]!;
  if ((flags & HAS_CONTENT_SIZE) === 0 || compressed.length < headerBytesOf(flags)) return null;
  return Number(viewOf(compressed).getBigUint64(BLOCK_SIZE_AT + 1, true));
}

/** Whether the frame's optional checksums of its blocks and its `content` are right. */
export function hasLz4Checksums(compressed: Uint8Array, content: Uint8Array): boolean {
  const flags = compressed[FLAGS_AT]!;
  const isAt = (at: number, bytes: Uint8Array) =>
    at + CHECKSUM_BYTES <= compressed.length &&
    viewOf(compressed).getInt32(at, true) === xxHash32(bytes);
  let at = headerBytesOf(flags);
  for (const { bytes } of blocksOf(compressed)) {
    at += LENGTH_BYTES + bytes.length;
    if ((flags & HAS_BLOCK_CHECKSUM) === 0) continue;
    if (!isAt(at, bytes)) return false;
    at += CHECKSUM_BYTES;
  }
  return (flags & HAS_CONTENT_CHECKSUM) === 0 || isAt(at + LENGTH_BYTES, content);
}

/** Returns XXH32 with seed 0, as a signed integer. */
export function xxHash32(bytes: Uint8Array): number {
  const view = viewOf(bytes);
  const [p1, p2, p3, p4, p5] = XXHASH_PRIMES;
  const { imul } = Math;
  const rotated = (value: number, bits: number) => value << bits | value >>> 32 - bits;
  const lanes = Int32Array.of(p1 + p2, p2, 0, -p1);
  let at = 0;
  for (const end = bytes.length & ~15; at < end; at += 4) {
    const lane = at >> 2 & 3;
    lanes[lane] = imul(rotated(lanes[lane]! + imul(view.getInt32(at, true), p2), 13), p1);
  }
  const merged = [1, 7, 12, 18].reduce((sum, bits, lane) => sum + rotated(lanes[lane]!, bits), 0);
  let hash = (at === 0 ? p5 : merged) + bytes.length;
  for (; at + 4 <= bytes.length; at += 4) {
    hash = imul(rotated(hash + imul(view.getInt32(at, true), p3), 17), p4);
  }
  for (; at < bytes.length; at++) hash = imul(rotated(hash + imul(bytes[at]!, p5), 11), p1);
  hash = imul(hash ^ hash >>> 15, p2);
  hash = imul(hash ^ hash >>> 13, p3);
  return hash ^ hash >>> 16;
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function headerBytesOf(flags: number): number {
  return HEADER_BYTES + (flags & HAS_CONTENT_SIZE ? 8 : 0) + (flags & HAS_DICTIONARY ? 4 : 0);
}

/**
 * Returns an upper bound for a frame's decompressed size. It is tight, since clients fill all
 * blocks but the last.
 */
export function decompressedLz4BytesMax(compressed: Uint8Array): number {
  return blocksOf(compressed).reduce((sum, { bytesMax }) => sum + bytesMax, 0);
}

/**
 * Decompresses a frame, one block per step.
 * @throws {Error} if it is corrupt or the result exceeds `bytesMax`.
 */
export function* decompressLz4Frame(
  compressed: Uint8Array,
  { allocate, bytesMax, isStrict }: {
    allocate: (lengthBytes: number) => Uint8Array;
    bytesMax: number;
    isStrict: boolean;
  },
): Steps<Uint8Array> {
  requireIndependentBlocks(compressed);
  const blocks = blocksOf(compressed);
  const upperBound = blocks.reduce((sum, block) => sum + block.bytesMax, 0);
  const decompressed = allocate(Math.min(upperBound, bytesMax));
  let at = 0;
  for (const { bytes, isPlain, bytesMax } of blocks) {
    // An oversized block doesn't fit into the view, so both branches throw.
    const target = decompressed.subarray(at, at + bytesMax);
    if (isPlain) target.set(bytes);
    at += isPlain ? bytes.length : decompressLz4Block(bytes, target, { isStrict });
    yield;
  }
  return decompressed.subarray(0, at);
}

/** Compresses bytes into a frame. */
export function compressLz4Frame(bytes: Uint8Array): Uint8Array {
  const blocks = Math.ceil(bytes.length / WRITTEN_BLOCK_BYTES);
  const frame = new Uint8Array(HEADER_BYTES + bytes.length + LENGTH_BYTES * (blocks + 1));
  const view = new DataView(frame.buffer);
  const compressed = new Uint8Array(
    compressBlockBound(Math.min(bytes.length, WRITTEN_BLOCK_BYTES)),
  );
  view.setUint32(0, asU32(MAGIC), true);
  frame.set(WRITTEN_HEADER, FLAGS_AT);
  let at = HEADER_BYTES;
  for (let from = 0; from < bytes.length; from += WRITTEN_BLOCK_BYTES) {
    const plain = bytes.subarray(from, from + WRITTEN_BLOCK_BYTES);
    // A length of 0 means that compression doesn't reduce the size.
    const length = plain.length < COMPRESSED_BYTES_MIN ? 0 : compressBlock(plain, compressed, 0);
    const block = length === 0 ? plain : compressed.subarray(0, length);
    view.setUint32(at, asU32(length === 0 ? IS_PLAIN + plain.length : length), true);
    frame.set(block, at + LENGTH_BYTES);
    at += LENGTH_BYTES + block.length;
  }
  return frame.subarray(0, at + LENGTH_BYTES);
}

function blocksOf(compressed: Uint8Array): Block[] {
  const view = viewOf(compressed);
  const flags = view.getUint8(FLAGS_AT);
  const blockBytesMax = BLOCK_BYTES_MAX[view.getUint8(BLOCK_SIZE_AT) >>> 4];
  if (view.getUint32(0, true) !== MAGIC || flags >>> 6 !== 1 || blockBytesMax === undefined) {
    throw new MalformedError("Invalid LZ4 frame header.");
  }
  const blocks: Block[] = [];
  let at = headerBytesOf(flags);
  for (;;) {
    const word = view.getUint32(at, true);
    if (word === 0) return blocks;
    const isPlain = word >= IS_PLAIN;
    const start = at + LENGTH_BYTES;
    const end = start + (isPlain ? word - IS_PLAIN : word);
    if (end > compressed.length) {
      throw new MalformedError(
        `Truncated LZ4 block: it ends at byte ${end} of ${compressed.length}.`,
      );
    }
    if (blocks.length === BLOCKS_MAX) {
      throw new MalformedError(`The LZ4 frame has more than ${BLOCKS_MAX} blocks.`);
    }
    const bytes = compressed.subarray(start, end);
    const upperBound = isPlain ? bytes.length : Math.min(bytes.length * RATIO_MAX, blockBytesMax);
    blocks.push({ bytes, isPlain, bytesMax: upperBound });
    at = end + (flags & HAS_BLOCK_CHECKSUM ? CHECKSUM_BYTES : 0);
  }
}
