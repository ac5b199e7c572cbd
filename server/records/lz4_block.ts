/**
 * Decompresses one block of an LZ4 frame. A block is a list of *sequences*:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1     | the high four bits are the number of literals, the low four the match length minus 4 |
 * | 0..   | if the first is 15: bytes to add to it, up to one that is not 255 |
 * | n     | the literals. The last sequence ends here |
 * | 2     | the distance back to the match in the output, little-endian |
 * | 0..   | if the second is 15: bytes to add to it, up to one that is not 255 |
 *
 * @module
 */

import { MalformedError, wrapInt32 } from "../../world/mod.ts";

const MATCH_BYTES_MIN = 4;
/** Up to this length, a loop over 4-byte words copies faster than a call of the runtime. */
const SHORT_BYTES = 96;

/**
 * Returns the decompressed length. It may overwrite any part of `target`.
 * @throws {MalformedError} if the block is corrupt, or doesn't fit.
 */
export function decompressLz4Block(source: Uint8Array, target: Uint8Array): number {
  const input = new DataView(source.buffer, source.byteOffset, source.length);
  const output = new DataView(target.buffer, target.byteOffset, target.length);
  let at = 0;
  let end = 0;
  while (at < source.length) {
    const token = source[at++]!;
    let length = token >> 4;
    for (let more = length === 15 ? 255 : 0; more === 255; length += more) more = source[at++] ?? 0;
    const spareBytes = Math.min(source.length - at, target.length - end) - length;
    if (spareBytes < 0) throw corruptAt(at);
    if (length <= SHORT_BYTES && spareBytes >= 4) {
      for (let i = 0; i < length; i += 4) {
        output.setInt32(end + i, wrapInt32(input.getInt32(at + i, true)), true);
      }
    } else target.set(source.subarray(at, at + length), end);
    at += length;
    end += length;
    if (at === source.length) return end;

    const distance = source[at]! | source[at + 1]! << 8;
    at += 2;
    length = token & 15;
    for (let more = length === 15 ? 255 : 0; more === 255; length += more) more = source[at++] ?? 0;
    const matchEnd = end + length + MATCH_BYTES_MIN;
    if (at >= source.length || distance === 0 || distance > end || matchEnd > target.length) {
      throw corruptAt(at);
    }
    if (length <= SHORT_BYTES && distance >= 4 && matchEnd + 4 <= target.length) {
      for (; end < matchEnd; end += 4) {
        output.setInt32(end, wrapInt32(output.getInt32(end - distance, true)), true);
      }
    } else {
      // A match may overlap its copy. It then repeats, and each step can copy twice as much.
      for (const start = end - distance; end < matchEnd; end += end - start) {
        target.copyWithin(end, start, Math.min(end, start + matchEnd - end));
      }
    }
    end = matchEnd;
  }
  return end;
}

function corruptAt(at: number): Error {
  return new MalformedError(`The LZ4 block is corrupt or too large near byte ${at}.`);
}
