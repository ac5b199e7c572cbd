/**
 * Exact conversions of integers and decimals. A decimal is an unscaled integer in big-endian two's
 * complement.
 *
 * @module
 */

import { decimalFrom, ExactNumber } from "../../../world/exact_json.ts";

/** Maximum number of digits. It keeps the arithmetic fast. */
const DIGITS_MAX = 1000;
/** The largest 32-bit float. Protobuf refuses a larger number, even one that rounds to it. */
const FLOAT_MAX = 3.4028234663852886e38;

/** Whether a result of `parseExactJson()` is a number. */
export function isNumber(json: unknown): boolean {
  return typeof json === "number" || json instanceof ExactNumber;
}

/** Returns the number times 10^`scale`, or `undefined` if that is no integer. */
export function unscaledOf(json: unknown, scale = 0): bigint | undefined {
  const decimal = isNumber(json) ? decimalFrom(`${json}`) : null;
  if (decimal === null) return undefined;
  const { digits, place, sign } = decimal;
  const length = place + scale;
  return length < digits.length || length > DIGITS_MAX
    ? undefined
    : BigInt(sign) * BigInt(digits.padEnd(length, "0"));
}

/** Returns a decimal as a JSON number. */
export function decimalText(bytes: Uint8Array, scale: number): string {
  if (bytes.length > DIGITS_MAX || scale > DIGITS_MAX) {
    throw new Error(`a decimal exceeds ${DIGITS_MAX} digits`);
  }
  const unscaled = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toHex()}`));
  if (scale <= 0) return scale === 0 ? `${unscaled}` : `${unscaled}e${-scale}`;
  const digits = `${unscaled}`.replace("-", "").padStart(scale + 1, "0");
  return `${unscaled < 0n ? "-" : ""}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/** Returns the shortest encoding with at least `lengthBytes` bytes. */
export function decimalBytes(unscaled: bigint, lengthBytes = 1): Uint8Array {
  while (BigInt.asIntN(8 * lengthBytes, unscaled) !== unscaled) lengthBytes++;
  return Uint8Array.fromHex(
    BigInt.asUintN(8 * lengthBytes, unscaled).toString(16).padStart(2 * lengthBytes, "0"),
  );
}

/**
 * Returns the shortest decimal that stands for the same 32-bit float, so that 0.1 isn't shown as
 * 0.10000000149.
 */
export function shortFloat(value: number): number {
  return [6, 7, 8].map((digits) => Number(value.toPrecision(digits))).find((each) =>
    Object.is(Math.fround(each), value) && Math.abs(each) <= FLOAT_MAX
  ) ?? value;
}
