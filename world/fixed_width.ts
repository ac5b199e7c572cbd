/**
 * Checked conversions to fixed-width integers. ⛔ `DataView`, typed arrays, bit operators and FFI
 * calls truncate numbers silently. Every value that is written with a fixed width must therefore
 * pass through one of these functions, which `tests/lint_rules/fixed_widths.ts` enforces.
 * `ByteWriter` and the `put…` functions call them.
 *
 * A failed check is a bug. It throws to the caller, and doesn't stop the node by itself. In a
 * request, only that request fails. While the log store commits writes, the whole store fails.
 * Validate client input earlier, and return an error.
 *
 * Each check is one comparison that V8 inlines. The message is built only after a failure.
 *
 * ```ts
 * const view = new DataView(new ArrayBuffer(4));
 * view.setUint32(0, asU32(7), true);
 * ```
 *
 * @module
 */

import { AssertionError } from "./assert.ts";

/** The largest unsigned 32-bit integer. */
export const U32_MAX: number = 2 ** 32 - 1;
/** The largest signed 32-bit integer. */
export const INT32_MAX: number = 2 ** 31 - 1;

/** Returns the value. @throws {AssertionError} unless it is an integer from 0 to 255. */
export function asU8(value: number): number {
  return (value & 0xff) === value ? value : overflow(value, "u8");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from 0 to 2^16 − 1. */
export function asU16(value: number): number {
  return (value & 0xffff) === value ? value : overflow(value, "u16");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from 0 to 2^32 − 1. */
export function asU32(value: number): number {
  return value >>> 0 === value ? value : overflow(value, "u32");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from 0 to 2^53 − 1. */
export function asU53(value: number): number {
  return Number.isSafeInteger(value) && value >= 0 ? value : overflow(value, "u53");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from −128 to 127. */
export function asInt8(value: number): number {
  return value << 24 >> 24 === value ? value : overflow(value, "int8");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from −2^15 to 2^15 − 1. */
export function asInt16(value: number): number {
  return value << 16 >> 16 === value ? value : overflow(value, "int16");
}

/** Returns the value. @throws {AssertionError} unless it is an integer from −2^31 to 2^31 − 1. */
export function asInt32(value: number): number {
  return (value | 0) === value ? value : overflow(value, "int32");
}

/**
 * Returns the value.
 * @throws {AssertionError} unless it is from −2^63 to 2^63. See `putInt64()` for 2^63 itself.
 */
export function asInt64(value: number): number {
  return Math.abs(value) <= 2 ** 63 ? value : overflow(value, "int64");
}

/** Returns the value. @throws {AssertionError} unless it is from −2^63 to 2^63 − 1. */
export function asBigInt64(value: bigint): bigint {
  return BigInt.asIntN(64, value) === value ? value : overflow(value, "int64");
}

/** Returns the value. @throws {AssertionError} unless it is from 0 to 2^64 − 1. */
export function asBigU64(value: bigint): bigint {
  return BigInt.asUintN(64, value) === value ? value : overflow(value, "u64");
}

/**
 * Returns the low 32 bits, unsigned. Truncates deliberately, for hashes, bit fields and halves of
 * wider numbers.
 */
export function wrapU32(value: number): number {
  return value >>> 0;
}

/** Like {@link wrapU32}, but signed. */
export function wrapInt32(value: number): number {
  return value | 0;
}

function overflow(value: number | bigint, type: string): never {
  throw new AssertionError(`Invariant broken: ${value} is an integer that fits in ${type}`);
}
