/**
 * The frame format of LZ4, as far as Kafka's clients use it. The batch's checksum covers it, so the frame's own ones are
 * skipped.
 *
 * | bytes  | field                                                                                          |
 * | ------ | ---------------------------------------------------------------------------------------------- |
 * | 4      | 0x184D2204; this and all numbers are little-endian                                             |
 * | 1      | flags: bits 6–7 version 1, 5 independent blocks, 4 checksums of blocks, 3 content size, 2 checksum, 0 dictionary |
 * | 1      | bits 4–6: a block has at most 64 KiB (4), 256 KiB (5), 1 MiB (6) or 4 MiB (7)                  |
 * | 0 or 8 | content size                                                                                   |
 * | 0 or 4 | number of the dictionary                                                                       |
 * | 1      | checksum of the header                                                                         |
 * | 4      | n, the length of a block; 0: the end. The highest bit says that the block is not compressed    |
 * | n      | the block                                                                                      |
 * | 0 or 4 | its checksum                                                                                   |
 *
 * … the last three repeated. Blocks that refer to earlier ones are corrupt, as they are for Kafka.
 *
 * @module
 */

import { compressBlock, compressBlockBound, uncompressBlock } from "@rinsuki/lz4-ts";
import { asU32, MalformedError } from "../../world/mod.ts";

const MAGIC = 0x184d2204;
const FLAGS_AT = 4;
const BLOCK_SIZE_AT = 5;
const HEADER_BYTES = 7;
const IS_INDEPENDENT = 0x20;
const HAS_BLOCK_CHECKSUM = 0x10;
const HAS_CONTENT_SIZE = 0x08;
const HAS_DICTIONARY = 0x01;
const CHECKSUM_BYTES = 4;
const LENGTH_BYTES = 4;
const IS_PLAIN = 0x80000000;
const BLOCK_BYTES_MAX: readonly (number | undefined)[] = [
  undefined,
  undefined,
  undefined,
  undefined,
  64 * 1024,
  256 * 1024,
  1024 * 1024,
  4 * 1024 * 1024,
];
/** Clients fill their blocks. Millions of tiny ones would take much more memory than the batch. */
const BLOCKS_MAX = 2 ** 16;
/** One byte stands for at most so many. */
const RATIO_MAX = 255;

/** Flags, size of blocks and checksum of the frames that are written here: independent blocks of 64 KiB. */
const WRITTEN_HEADER: readonly number[] = [0x60, 0x40, 0x82];
const WRITTEN_BLOCK_BYTES = 64 * 1024;
/** The compressor makes a table of 256 KiB for each block, which a shorter one isn't worth. */
const COMPRESSED_BYTES_MIN = 256;

interface Block {
  readonly bytes: Uint8Array;
  readonly isPlain: boolean;
  /** The most bytes that it can unpack to. */
  readonly bytesMax: number;
}

/** Refuses a frame that no client of Kafka can unpack: Java's take only independent blocks. */
export function mustBeKafkasLz4(packed: Uint8Array): void {
  if (packed.length < HEADER_BYTES || (packed[FLAGS_AT]! & IS_INDEPENDENT) === 0) {
    throw new MalformedError(
      "Its blocks refer to earlier ones. Use a newer version of the client.",
    );
  }
}

/** Returns how many bytes can come out of a frame. Clients fill all blocks but the last. */
export function decompressedLz4BytesMax(packed: Uint8Array): number {
  return blocksOf(packed).reduce((sum, { bytesMax }) => sum + bytesMax, 0);
}

/** Unpacks a frame. @throws {Error} It is corrupt, or has more than `bytesMax` bytes. */
export function decompressLz4Frame(packed: Uint8Array, bytesMax: number): Uint8Array {
  mustBeKafkasLz4(packed);
  const blocks = blocksOf(packed);
  const most = blocks.reduce((sum, block) => sum + block.bytesMax, 0);
  const unpacked = new Uint8Array(Math.min(most, bytesMax));
  let at = 0;
  for (const { bytes, isPlain, bytesMax } of blocks) {
    // An overlong block doesn't fit into the view: both ways then throw.
    const target = unpacked.subarray(at, at + bytesMax);
    if (isPlain) target.set(bytes);
    at += isPlain ? bytes.length : uncompressBlock(bytes, target);
  }
  return unpacked.subarray(0, at);
}

/** Packs bytes into a frame. */
export function compressLz4Frame(bytes: Uint8Array): Uint8Array {
  const blocks = Math.ceil(bytes.length / WRITTEN_BLOCK_BYTES);
  const frame = new Uint8Array(HEADER_BYTES + bytes.length + LENGTH_BYTES * (blocks + 1));
  const view = new DataView(frame.buffer);
  const packed = new Uint8Array(compressBlockBound(Math.min(bytes.length, WRITTEN_BLOCK_BYTES)));
  view.setUint32(0, asU32(MAGIC), true);
  frame.set(WRITTEN_HEADER, FLAGS_AT);
  let at = HEADER_BYTES;
  for (let from = 0; from < bytes.length; from += WRITTEN_BLOCK_BYTES) {
    const plain = bytes.subarray(from, from + WRITTEN_BLOCK_BYTES);
    // 0: it would not be shorter.
    const length = plain.length < COMPRESSED_BYTES_MIN ? 0 : compressBlock(plain, packed, 0);
    const block = length === 0 ? plain : packed.subarray(0, length);
    view.setUint32(at, asU32(length === 0 ? IS_PLAIN + plain.length : length), true);
    frame.set(block, at + LENGTH_BYTES);
    at += LENGTH_BYTES + block.length;
  }
  return frame.subarray(0, at + LENGTH_BYTES);
}

function blocksOf(packed: Uint8Array): Block[] {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.byteLength);
  const flags = view.getUint8(FLAGS_AT);
  const blockBytesMax = BLOCK_BYTES_MAX[view.getUint8(BLOCK_SIZE_AT) >>> 4];
  if (view.getUint32(0, true) !== MAGIC || flags >>> 6 !== 1 || blockBytesMax === undefined) {
    throw new MalformedError("It doesn't begin like an LZ4 frame.");
  }
  const blocks: Block[] = [];
  let at = HEADER_BYTES + (flags & HAS_CONTENT_SIZE ? 8 : 0) + (flags & HAS_DICTIONARY ? 4 : 0);
  for (;;) {
    const word = view.getUint32(at, true);
    if (word === 0) return blocks;
    const isPlain = word >= IS_PLAIN;
    const start = at + LENGTH_BYTES;
    const end = start + (isPlain ? word - IS_PLAIN : word);
    if (end > packed.length) throw new MalformedError(`A block ends at byte ${end}.`);
    if (blocks.length === BLOCKS_MAX) throw new MalformedError(`More than ${BLOCKS_MAX} blocks.`);
    const bytes = packed.subarray(start, end);
    const most = isPlain ? bytes.length : Math.min(bytes.length * RATIO_MAX, blockBytesMax);
    blocks.push({ bytes, isPlain, bytesMax: most });
    at = end + (flags & HAS_BLOCK_CHECKSUM ? CHECKSUM_BYTES : 0);
  }
}
