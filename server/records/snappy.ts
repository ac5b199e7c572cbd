/**
 * Snappy as Kafka's clients write it. Some send one block. Others, the Java client among them, send many in a frame that
 * comes from the library snappy-java:
 *
 * | bytes | field                                             |
 * | ----- | ------------------------------------------------- |
 * | 8     | 0x82, `SNAPPY`, 0                                 |
 * | 8     | the format's version, and the oldest that reads it |
 * | 4     | big-endian: n, the length of a block              |
 * | n     | the block                                         |
 *
 * … the last two repeated.
 *
 * @module
 */

import { decompress, decompressedLength } from "@stablelib/snappy";
import { MalformedError } from "../../world/mod.ts";

const FRAME_START: readonly number[] = [0x82, ...new TextEncoder().encode("SNAPPY"), 0];
const FRAME_HEADER_BYTES = 16;
const LENGTH_BYTES = 4;
/** Clients fill their blocks with 32 KiB each. Millions of tiny ones would take much more memory than the batch. */
const BLOCKS_MAX = 2 ** 16;

/** Returns how many bytes come out of it. @throws {Error} It is corrupt. */
export function decompressedSnappyBytes(packed: Uint8Array): number {
  return blocksOf(packed).reduce((sum, block) => sum + decompressedLength(block), 0);
}

/** Unpacks one block, or a frame of them. @throws {Error} It is corrupt, or has more than `bytesMax` bytes. */
export function decompressSnappy(packed: Uint8Array, bytesMax: number): Uint8Array {
  const blocks = blocksOf(packed);
  const lengths = blocks.map((block) => decompressedLength(block));
  const length = lengths.reduce((sum, each) => sum + each, 0);
  if (lengths.some((each) => each < 0) || length > bytesMax) {
    throw new MalformedError(`Too long: ${length} bytes.`);
  }
  const unpacked = new Uint8Array(length);
  let at = 0;
  blocks.forEach((block, index) => {
    decompress(block, unpacked.subarray(at, at += lengths[index]!));
  });
  return unpacked;
}

function blocksOf(packed: Uint8Array): Uint8Array[] {
  if (FRAME_START.some((byte, index) => packed[index] !== byte)) return [packed];
  const view = new DataView(packed.buffer, packed.byteOffset, packed.byteLength);
  const blocks: Uint8Array[] = [];
  for (let at = FRAME_HEADER_BYTES; at < packed.length;) {
    const start = at + LENGTH_BYTES;
    at = start + view.getUint32(at);
    if (at > packed.length) throw new MalformedError(`A block ends at byte ${at}.`);
    if (blocks.length === BLOCKS_MAX) throw new MalformedError(`More than ${BLOCKS_MAX} blocks.`);
    blocks.push(packed.subarray(start, at));
  }
  return blocks;
}
