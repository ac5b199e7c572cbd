/**
 * Rules out most messages of a search without decoding them. One regular expression scans the
 * stored bytes of many messages at once, for byte sequences of which every match must have one.
 * Only a message with such a sequence is passed to the exact filter (message_filter.ts).
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { foldCase } from "../../../world/mod.ts";
import { encodingsOf } from "./bytes_literal.ts";
import type { FilterQuery } from "./message_filter.ts";

/** Number of bytes that are converted and scanned in one step, unless a message is larger. */
const WINDOW_BYTES = 64 * 1024;
/** Maximum length of a sequence. It keeps the regular expression's worst case linear. */
const SEQUENCE_BYTES_MAX = 24;
/** The characters beyond ASCII that can become ASCII when their case is folded, or in NFC. */
export const ASCII_LOOKALIKES = "\xdf\u0130\u0131\u0149\u017f\u01f0\u037e\u1e96\u1e97\u1e98\u1e99" +
  "\u1e9a\u1e9e\u1fef\u212a\ufb00\ufb01\ufb02\ufb03\ufb04\ufb05\ufb06";
/** Runs of printable ASCII, without the characters for which JSON has short escapes. */
const PLAIN_RUN = /[ !#-.0-[\]-~]+/g;

/** Tests the messages of one read, in the order in which they are stored. */
export class Prefilter {
  readonly #pattern: RegExp;
  #bytes: Uint8Array | null = null;
  /** The window's bytes, one in each character. */
  #text = "";
  #windowStart = 0;
  /** Position in the buffer of the next match in the window, or Infinity. */
  #matchAt = -1;

  /** @param pattern A result of {@link prefilterPatternOf}. */
  constructor(pattern: RegExp) {
    this.#pattern = pattern;
  }

  /** Whether the message that is stored from `start` to `end` may match. */
  mayMatch(bytes: Uint8Array, start: number, end: number): boolean {
    if (bytes !== this.#bytes || end > this.#windowStart + this.#text.length) {
      const length = Math.max(end - start, WINDOW_BYTES);
      this.#text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
        .toString("latin1", start, start + length);
      this.#bytes = bytes;
      this.#windowStart = start;
      this.#matchAt = -1;
    }
    if (this.#matchAt < start) {
      this.#pattern.lastIndex = start - this.#windowStart;
      this.#matchAt = this.#windowStart + (this.#pattern.exec(this.#text)?.index ?? Infinity);
    }
    return this.#matchAt <= end;
  }
}

/** Returns `null` if the query has no key, and no search with printable ASCII. */
export function prefilterPatternOf({ key, search = "" }: FilterQuery): RegExp | null {
  if (key !== undefined) return new RegExp(encodingsOf(key).map(patternOf).join("|"), "g");
  const runs = foldCase(search).match(PLAIN_RUN) ?? [];
  const anchor = runs.toSorted((a, b) => b.length - a.length)[0]?.slice(0, SEQUENCE_BYTES_MAX);
  if (anchor === undefined) return null;
  const lookalikes = [...ASCII_LOOKALIKES].filter((each) =>
    [...foldCase(each).normalize("NFD")].some((letter) => anchor.includes(letter))
  );
  // A character of the anchor may also be stored in upper case, as a lookalike, or as an escape.
  const escapes = [...new Set([...anchor, ...anchor.toUpperCase(), ...lookalikes])]
    .map((each) => each.charCodeAt(0).toString(16).padStart(4, "0"));
  const sequences = [anchor, ...lookalikes].map((text) => Buffer.from(text));
  const patterns = [...sequences, ...encodingsOf(search).slice(1)].map(patternOf);
  return new RegExp([...patterns, `\\\\u(?:${escapes.join("|")})`].join("|"), "gi");
}

function patternOf(bytes: Uint8Array): string {
  return bytes.subarray(0, SEQUENCE_BYTES_MAX).toHex().replace(/../g, "\\x$&");
}
