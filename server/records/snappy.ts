/**
 * Snappy decompression for Kafka batches. Some clients send one raw block. Others, including the
 * Java client, use the xerial framing of snappy-java:
 *
 * | bytes | field                                  |
 * | ----- | -------------------------------------- |
 * | 8     | 0x82, `SNAPPY`, 0                      |
 * | 8     | version and minimum compatible version |
 * | 4     | block size n, big-endian               |
 * | n     | block data                             |
 *
 * The last two fields repeat for each block. Another frame may follow.
 *
 * @module
 */

import { decompress, decompressedLength } from "@stablelib/snappy";
import { MalformedError, type Steps } from "../../world/mod.ts";

const FRAME_START: readonly number[] = [0x82, ...new TextEncoder().encode("SNAPPY"), 0];
const FRAME_HEADER_BYTES = 16;
const LENGTH_BYTES = 4;
/**
 * Maximum number of blocks. Clients use 32 KiB blocks, and millions of tiny ones would use
 * excessive memory.
 */
const BLOCKS_MAX = 2 ** 16;

/** Returns the decompressed size. @throws {Error} if the data is corrupt. */
export function decompressedSnappyBytes(compressed: Uint8Array): number {
  return blocksOf(compressed).reduce((sum, block) => sum + decompressedLength(block), 0);
}

/**
 * Decompresses a raw block or a frame, one block per step.
 * @throws {Error} if it is corrupt or exceeds `bytesMax`.
 */
export function* decompressSnappy(
  compressed: Uint8Array,
  bytesMax: number,
  allocate: (lengthBytes: number) => Uint8Array,
): Steps<Uint8Array> {
  const blocks = blocksOf(compressed);
  const lengths = blocks.map((block) => decompressedLength(block));
  const length = lengths.reduce((sum, each) => sum + each, 0);
  if (lengths.some((each) => each < 0) || length > bytesMax) {
    throw new MalformedError(`The decompressed size of ${length} bytes is too large.`);
  }
  const decompressed = allocate(length);
  let at = 0;
  for (const [index, block] of blocks.entries()) {
    const end = at + lengths[index]!;
    decompress(block, decompressed.subarray(at, end));
    at = end;
    yield;
  }
  return decompressed;
}

function blocksOf(compressed: Uint8Array): Uint8Array[] {
  const isFrameAt = (at: number) => FRAME_START.every((byte, i) => compressed[at + i] === byte);
  if (!isFrameAt(0)) return [compressed];
  const view = new DataView(compressed.buffer, compressed.byteOffset, compressed.byteLength);
  const blocks: Uint8Array[] = [];
  for (let at = 0; at < compressed.length;) {
    if (isFrameAt(at)) {
      at += FRAME_HEADER_BYTES;
      continue;
    }
    const start = at + LENGTH_BYTES;
    at = start + view.getUint32(at);
    if (at > compressed.length) {
      throw new MalformedError(
        `Truncated Snappy block: it ends at byte ${at} of ${compressed.length}.`,
      );
    }
    if (blocks.length === BLOCKS_MAX) {
      throw new MalformedError(`The Snappy frame has more than ${BLOCKS_MAX} blocks.`);
    }
    blocks.push(compressed.subarray(start, at));
  }
  return blocks;
}
