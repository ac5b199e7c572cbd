/**
 * Signed big-endian integers, as in Kafka's protocol. They are read and written byte by byte, which
 * is cheaper than creating a `DataView` per message. The `put…` functions assert that the value
 * fits.
 *
 * @module
 */

import { asInt16, asInt32, asInt64, INT32_MAX, wrapInt32 } from "./fixed_width.ts";
import { joinHalves } from "./bytes.ts";

const TWO_32 = 2 ** 32;
const TWO_63 = 2 ** 63;

export function getInt16(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24 | bytes[at + 1]! << 16) >> 16;
}

export function getInt32(bytes: Uint8Array, at: number): number {
  return bytes[at]! << 24 | bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!;
}

/** Values beyond ±2^53 are rounded. */
export function getInt64(bytes: Uint8Array, at: number): number {
  return joinHalves(getInt32(bytes, at + 4) >>> 0, getInt32(bytes, at));
}

export function putInt16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = asInt16(value) >>> 8;
  bytes[at + 1] = value;
}

export function putInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = asInt32(value) >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Writes an integer. 2^63 is written as 2^63 − 1, which {@link getInt64} rounds back to 2^63. */
export function putInt64(bytes: Uint8Array, at: number, value: number): void {
  const overflows = asInt64(value) === TWO_63;
  putInt32(bytes, at, overflows ? INT32_MAX : Math.floor(value / TWO_32));
  putInt32(bytes, at + 4, overflows ? -1 : wrapInt32(value));
}
