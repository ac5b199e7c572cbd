/**
 * Collects the output of many messages into one write.
 *
 * @module
 */

import { printableJson } from "./printable.ts";

const BUFFER_BYTES = 256 * 1024;
/** JSON escapes a byte as at most six. */
const ESCAPE_BYTES_MAX = 6;
const JSON_SLICE_BYTES = 32 * 1024;
/** Up to this length, a loop copies faster than a call of the runtime. */
const SHORT_BYTES = 32;
const ENCODER = new TextEncoder();
/** 1 for each byte that can start a character that `printableJson` escapes. */
const MAY_NEED_ESCAPE: Readonly<Uint8Array> = Uint8Array.from(
  { length: 256 },
  (_, byte) => Number(byte < 0x20 || [0x22, 0x5c, 0x7f, 0xc2, 0xe2].includes(byte)),
);

/** Takes the buffered bytes, which are valid only during the call. */
interface Sink {
  outBytes(bytes: Uint8Array): void;
}

/** The methods append, and write only when the buffer is full. Call {@link flush} at the end. */
export class OutputBuffer {
  readonly #output: Sink;
  readonly #bytes = new Uint8Array(BUFFER_BYTES);
  /** The JSON of each character that has been met, by its bytes as a number. */
  readonly #escapes: Map<number, Uint8Array> = new Map();
  #at = 0;

  constructor(output: Sink) {
    this.#output = output;
  }

  byte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = byte;
  }

  bytes(source: Uint8Array, start = 0, end: number = source.length): void {
    const bytes = this.#bytes;
    const length = end - start;
    this.#reserve(length);
    if (length > BUFFER_BYTES) return this.#output.outBytes(source.subarray(start, end));
    let at = this.#at;
    this.#at += length;
    if (length > SHORT_BYTES) bytes.set(source.subarray(start, end), at);
    else while (start < end) bytes[at++] = source[start++]!;
  }

  text(text: string): void {
    this.bytes(ENCODER.encode(text));
  }

  /** Appends a short text of ASCII characters. */
  ascii(text: string): void {
    this.#reserve(text.length);
    for (let at = 0; at < text.length; at++) this.#bytes[this.#at++] = text.charCodeAt(at);
  }

  /** Appends valid UTF-8 as a JSON string, as `printableJson` would, but without decoding it. */
  jsonString(source: Uint8Array): void {
    const bytes = this.#bytes;
    this.byte(0x22);
    for (let from = 0; from < source.length;) {
      const end = Math.min(source.length, from + JSON_SLICE_BYTES);
      this.#reserve(ESCAPE_BYTES_MAX * (end - from));
      let at = this.#at;
      while (from < end) {
        const byte = source[from]!;
        if (MAY_NEED_ESCAPE[byte] === 0) {
          bytes[at++] = byte;
          from++;
        } else if (byte === 0x22 || byte === 0x5c) {
          bytes[at++] = 0x5c;
          bytes[at++] = byte;
          from++;
        } else {
          const length = byte < 0x80 ? 1 : byte === 0xc2 ? 2 : 3;
          const escape = this.#escapeOf(source, from, length);
          for (let index = 0; index < escape.length; index++) bytes[at++] = escape[index]!;
          from += length;
        }
      }
      this.#at = at;
    }
    this.byte(0x22);
  }

  flush(): void {
    const length = this.#at;
    this.#at = 0;
    if (length > 0) this.#output.outBytes(this.#bytes.subarray(0, length));
  }

  #reserve(lengthBytes: number): void {
    if (this.#at + lengthBytes > BUFFER_BYTES) this.flush();
  }

  #escapeOf(source: Uint8Array, start: number, length: number): Uint8Array {
    let code = 0;
    for (let at = start; at < start + length; at++) code = code << 8 | source[at]!;
    if (!this.#escapes.has(code)) {
      const character = new TextDecoder().decode(source.subarray(start, start + length));
      this.#escapes.set(code, ENCODER.encode(printableJson(character).slice(1, -1)));
    }
    return this.#escapes.get(code)!;
  }
}
