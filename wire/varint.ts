/**
 * The zigzag varints in Kafka records. See `record_reader.ts` for the layout.
 *
 * @module
 */

import { INT32_MAX } from "../world/fixed_width.ts";

/** Returns the encoded size of a key, value or header field, including its length prefix. */
export function fieldBytes(value: Uint8Array | null): number {
  return value === null ? 1 : signedBytes(value.length) + value.length;
}

/** Writes a zigzag varint, and returns the position after it. */
export function putSigned(bytes: Uint8Array, at: number, value: number): number {
  let rest = unsignedOf(value);
  // Division is slow, so it is used only beyond the range of the bit operators.
  for (; rest > INT32_MAX; rest = Math.floor(rest / 128)) bytes[at++] = rest % 128 + 128;
  for (; rest >= 128; rest >>= 7) bytes[at++] = rest & 127 | 128;
  bytes[at++] = rest;
  return at;
}

/** Returns the encoded size of a zigzag varint. */
export function signedBytes(value: number): number {
  const unsigned = unsignedOf(value);
  if (unsigned < 1 << 14) return unsigned < 128 ? 1 : 2;
  let bytes = 3;
  for (let limit = 1 << 21; unsigned >= limit; limit *= 128) bytes++;
  return bytes;
}

function unsignedOf(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value;
}
