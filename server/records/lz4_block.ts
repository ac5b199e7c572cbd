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
 * The format has two *end-of-block rules*, on which fast decoders rely. In a block with matches,
 * the last 5 bytes are literals, and the last match starts at least 12 bytes before the end.
 *
 * @module
 */

import { MalformedError, wrapInt32 } from "../../world/mod.ts";

const MATCH_BYTES_MIN = 4;
const LAST_LITERALS_MIN = 5;
const BYTES_FROM_LAST_MATCH_MIN = 12;
/** Up to this length, a loop over 4-byte words copies faster than a call of the runtime. */
const SHORT_BYTES = 96;

/**
 * Returns the decompressed length. It may overwrite any part of `target`.
 *
 * @param options.isStrict Whether to refuse a block that is empty or breaks an end-of-block rule.
 * @throws {MalformedError} if the block is corrupt, or doesn't fit.
 */
export function decompressLz4Block(
  source: Uint8Array,
  target: Uint8Array,
  { isStrict = false }: { isStrict?: boolean } = {},
): number {
  const input = new DataView(source.buffer, source.byteOffset, source.length);
  const output = new DataView(target.buffer, target.byteOffset, target.length);
  let at = 0;
  let end = 0;
  let matchStart = 0;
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
    if (at === source.length) {
      if (isStrict) requireValidEnd({ end, lastLiterals: length, matchStart });
      return end;
    }

    matchStart = end;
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

/** @param block `matchStart` is the output position of the last match, or 0 without a match. */
function requireValidEnd(
  { end, lastLiterals, matchStart }: { end: number; lastLiterals: number; matchStart: number },
): void {
  if (end === 0) throw new MalformedError("The LZ4 block is empty.");
  if (matchStart === 0) return;
  if (lastLiterals >= LAST_LITERALS_MIN && end - matchStart >= BYTES_FROM_LAST_MATCH_MIN) return;
  throw new MalformedError("The last match of the LZ4 block is too close to its end.");
}

function corruptAt(at: number): Error {
  return new MalformedError(`The LZ4 block is corrupt or too large near byte ${at}.`);
}
