/**
 * CRC-32C (Castagnoli, RFC 3720 appendix B.4), the checksum of everything that Walrus writes to
 * disk. This is the fallback implementation. When the native shim is available, its faster function
 * is injected instead.
 *
 * @module
 */

import { assert, wrapU32 } from "../../world/mod.ts";

/**
 * Returns the CRC of `bytes[start, end)` as an unsigned 32-bit integer. `seed` is 0, or the CRC of
 * the preceding bytes.
 */
export type Crc32c = (bytes: Uint8Array, start: number, end: number, seed: number) => number;

/** The polynomial with its bits reflected. */
const POLYNOMIAL = 0x82f63b78;
/** Number of bytes processed per step (slicing-by-16). */
const SLICES = 16;

/**
 * Builds the lookup tables. Table k, at [256 k, 256 (k + 1)), holds the CRC of a byte followed by k
 * zero bytes.
 */
function makeTables(): Int32Array {
  const tables = new Int32Array(SLICES * 256);
  for (let value = 0; value < 256; value++) {
    let crc = value;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[value] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256]!;
    tables[at] = tables[before & 255]! ^ (before >>> 8);
  }
  return tables;
}

const TABLES: Int32Array = makeTables();

/**
 * {@link Crc32c} in TypeScript: table-driven, 16 bytes per step.
 *
 * @example
 * ```ts
 * import { crc32cByTables } from "./crc32c.ts";
 * import assert from "node:assert/strict";
 * const bytes = new TextEncoder().encode("123456789");
 * assert.equal(crc32cByTables(bytes, 0, bytes.length, 0), 0xe3069283);
 * ```
 */
export function crc32cByTables(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed: number,
): number {
  assert(start >= 0 && start <= end && end <= bytes.length, "the CRC range must be in bounds");
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let crc = ~seed;
  let at = start;
  for (const stop = end - (SLICES - 1); at < stop; at += SLICES) {
    // Only the last term waits for the previous step.
    crc = crcOfWord(view.getInt32(at + 12, true), 0) ^ crcOfWord(view.getInt32(at + 8, true), 4) ^
      crcOfWord(view.getInt32(at + 4, true), 8) ^ crcOfWord(crc ^ view.getInt32(at, true), 12);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ TABLES[(crc ^ bytes[at]!) & 255]!;
  return wrapU32(~crc);
}

/** Returns the CRC of a little-endian word that is followed by `zeroBytes` zero bytes. */
function crcOfWord(word: number, zeroBytes: number): number {
  const table = 256 * zeroBytes;
  return TABLES[table + 768 + (word & 255)]! ^ TABLES[table + 512 + (word >>> 8 & 255)]! ^
    TABLES[table + 256 + (word >>> 16 & 255)]! ^ TABLES[table + (word >>> 24)]!;
}

/**
 * Returns the checksum of two concatenated byte ranges, given the checksum of each and the length
 * of the second.
 */
export function joinCrc32c(first: number, second: number, secondBytes: number): number {
  // Each byte of the second range multiplies the first checksum by x^8. The highest bit represents
  // x^0.
  for (let power = 0x00800000; secondBytes > 0; secondBytes = Math.floor(secondBytes / 2)) {
    if (secondBytes % 2 === 1) first = productOf(first, power);
    power = productOf(power, power);
  }
  return wrapU32(first ^ second);
}

/**
 * Finds a single flipped bit in `lengthBytes` of data. `difference` is the XOR of the actual and
 * the expected CRC. Returns the bit's index, or `null` if no single bit explains the difference. ⚠
 * Larger damage is mistaken for one bit with a probability of `8 * lengthBytes / 2 ** 32`.
 */
export function findFlippedBit(difference: number, lengthBytes: number): number | null {
  let effect = 1;
  for (let bit = 8 * lengthBytes - 1; bit >= 0; bit--) {
    effect = effect & 1 ? (effect >>> 1) ^ POLYNOMIAL : effect >>> 1;
    if ((effect ^ difference) === 0) return bit;
  }
  return null;
}

/** Multiplies two polynomials modulo the CRC polynomial. */
function productOf(a: number, b: number): number {
  let product = 0;
  for (; a !== 0; a <<= 1) {
    if (a & 0x80000000) product ^= b;
    b = b & 1 ? (b >>> 1) ^ POLYNOMIAL : b >>> 1;
  }
  return product;
}
