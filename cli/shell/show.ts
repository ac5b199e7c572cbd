/**
 * Formats messages, JSON and lists of numbers for display on a terminal.
 *
 * @module
 */

import { printableJson, printableText } from "../../world/mod.ts";
import type { Paint } from "../common/mod.ts";

/**
 * Converts a message to printable text. Valid UTF-8 is unchanged. Control characters and invalid
 * bytes are escaped (`\r`, `\x1b`, `\xff`).
 */
export function printable(message: Uint8Array): string {
  const decoder = new TextDecoder();
  const textOf = (start: number, end: number) =>
    start === end ? "" : printableText(decoder.decode(message.subarray(start, end)));
  let text = "";
  let start = 0;
  for (let at = 0; at < message.length;) {
    const length = characterBytes(message, at);
    if (length === 0) {
      text += textOf(start, at) + hex(message[at]!);
      start = at + 1;
    }
    at += length || 1;
  }
  return text + textOf(start, message.length);
}

/** Smallest code point for each UTF-8 sequence length, to detect overlong encodings. */
const MIN_CODE_POINT_BY_LENGTH = [0, 0, 0x80, 0x800, 0x10000];

/** Returns the length of the UTF-8 sequence at `at`, or 0 if it is invalid (RFC 3629). */
function characterBytes(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!;
  if (first < 0x80) return 1;
  if (first < 0xc0 || first >= 0xf8) return 0;
  const length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
  let character = first & (0x7f >> length);
  for (let i = 1; i < length; i++) {
    const byte = bytes[at + i] ?? 0;
    if ((byte & 0xc0) !== 0x80) return 0;
    character = (character << 6) | (byte & 0x3f);
  }
  const isSurrogate = character >= 0xd800 && character < 0xe000;
  const isValid = character >= MIN_CODE_POINT_BY_LENGTH[length]! && character <= 0x10ffff;
  return isValid && !isSurrogate ? length : 0;
}

function hex(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}

/** Returns indented JSON with coloured keys. */
export function showJson(value: unknown, paint: Paint): string {
  const text = printableJson(value, { indent: 2 });
  return text.replace(
    /^( *)("(?:[^"\\]|\\.)*")(?=:)/gm,
    (_, indent, key) => indent + paint("cyan", key),
  );
}

/** Groups sorted numbers into inclusive ranges of consecutive numbers. */
export function consecutiveRanges(numbers: readonly number[]): { first: number; last: number }[] {
  const ranges: { first: number; last: number }[] = [];
  for (const number of numbers) {
    const range = ranges.at(-1);
    if (range?.last === number - 1) range.last = number;
    else ranges.push({ first: number, last: number });
  }
  return ranges;
}
