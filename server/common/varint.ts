/**
 * Variable-length unsigned integers (LEB128), up to 2^53 − 1. Each byte holds seven bits, least
 * significant first. The high bit is the continuation flag.
 *
 * @module
 */

import { type ByteReader, type ByteWriter, MalformedError } from "../../world/mod.ts";

/** Maximum length of one integer. */
export const VARINT_BYTES_MAX = 8;

/** Appends `value` in its shortest encoding. */
export function writeVarint(writer: ByteWriter, value: number): void {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) writer.u8(rest % 128 + 128);
  writer.u8(rest);
}

/** @throws {MalformedError} if the integer is too large or truncated. */
export function readVarint(reader: ByteReader): number {
  for (let bytes = 0, unit = 1, value = 0; bytes < VARINT_BYTES_MAX; bytes++, unit *= 128) {
    const byte = reader.u8();
    value += (byte & 0x7f) * unit;
    if (!Number.isSafeInteger(value)) break;
    if (byte < 0x80) return value;
  }
  throw new MalformedError("A varint exceeds 2^53 − 1.");
}
