/**
 * Writes the JSON of many messages as bytes, exactly as `JSON.stringify(messageJson(…))` would. It
 * copies ordinary text without decoding it, which takes a quarter of the time.
 *
 * @module
 */

import { isUtf8 } from "node:buffer";
import { concatBytes } from "../../../../world/bytes.ts";
import { wrapInt32 } from "../../../../world/fixed_width.ts";
import { READ_BYTES_MAX } from "../../../common/mod.ts";
import type { Message } from "../../../records/mod.ts";
import { bytesJson, type DecodedParts, type LargeValueSink, timeText } from "./message_json.ts";

/** Each chunk is twice as large as the one before, within these bounds. */
const CHUNK_BYTES = { min: 1024, max: 512 * 1024 } as const;
/** Shorter text is copied byte by byte, because a `DataView` would cost more than it saves. */
const WORDWISE_BYTES_MIN = 64;
const BACKSLASH = 0x5c;
const QUOTE = 0x22;
/** For each byte: 0 if it is copied, its letter after a backslash, or `u` for a longer escape. */
const ESCAPES: Readonly<Uint8Array> = Uint8Array.from(
  { length: 256 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).slice(1, -1).codePointAt(1) ?? 0,
);
const LONG_ESCAPE = 0x75;
const ENCODER = new TextEncoder();
const COMMA: Readonly<Uint8Array> = ENCODER.encode(",");

/** Appends to a result, until {@link take} returns it. Results share chunks of memory. */
export class MessageWriter {
  readonly #largeValues: LargeValueSink | undefined;
  #chunk = new Uint8Array(0);
  #words = new DataView(this.#chunk.buffer);
  /** Start and end of the current result in the chunk. */
  #start = 0;
  #at = 0;
  #lastMs = -1;
  #lastTime = "null";

  constructor(largeValues?: LargeValueSink) {
    this.#largeValues = largeValues;
  }

  /** Length of the current result, in bytes. */
  get length(): number {
    return this.#at - this.#start;
  }

  take(): Uint8Array {
    const result = this.#chunk.subarray(this.#start, this.#at);
    this.#start = this.#at;
    return result;
  }

  message(partition: number, message: Message, decoded?: DecodedParts): this {
    this.openMessage(partition, message);
    return decoded ? this.ascii(',"decoded":').json(decoded).ascii("}") : this.ascii("}");
  }

  /** Writes a message without its closing brace, so that more fields can follow. */
  openMessage(partition: number, message: Message): this {
    const { headers, key, offset, timestampMs, value } = message;
    if (timestampMs !== this.#lastMs) this.#lastTime = JSON.stringify(timeText(timestampMs));
    this.#lastMs = timestampMs;
    this.ascii('{"partition":').ascii(`${partition}`).ascii(',"offset":').ascii(`${offset}`);
    this.ascii(',"timestamp":').ascii(this.#lastTime).ascii(',"key":').#field(key);
    this.ascii(',"value":').#field(value).ascii(',"headers":[');
    for (let index = 0; index < headers.length; index++) {
      const { name, value } = headers[index]!;
      this.ascii(index === 0 ? '{"name":' : ',{"name":').json(name);
      this.ascii(',"value":').#field(value).ascii("}");
    }
    return this.ascii("]");
  }

  ascii(text: string): this {
    const chunk = this.#reserve(text.length);
    let at = this.#at;
    for (let index = 0; index < text.length; index++) chunk[at++] = text.charCodeAt(index);
    this.#at = at;
    return this;
  }

  bytes(bytes: Uint8Array): this {
    this.#reserve(bytes.length).set(bytes, this.#at);
    this.#at += bytes.length;
    return this;
  }

  json(value: unknown): this {
    const text = JSON.stringify(value);
    const isShortAscii = text.length < WORDWISE_BYTES_MIN && !/\P{ASCII}/u.test(text);
    return isShortAscii ? this.ascii(text) : this.bytes(ENCODER.encode(text));
  }

  #field(bytes: Uint8Array | null): this {
    if (bytes === null) return this.ascii("null");
    if (bytes.length <= READ_BYTES_MAX && this.#maybeString(bytes)) return this;
    return this.json(bytesJson(bytes, this.#largeValues));
  }

  /** Writes nothing and returns false, if the bytes aren't UTF-8 or need a long escape. */
  #maybeString(source: Uint8Array): boolean {
    const { length } = source;
    const chunk = this.#reserve(2 * length + 2);
    const target = this.#words;
    const words = length < WORDWISE_BYTES_MIN
      ? null
      : new DataView(source.buffer, source.byteOffset, length);
    let at = this.#at;
    let allBits = 0;
    chunk[at++] = QUOTE;
    for (let from = 0; from < length;) {
      for (; words !== null && from + 4 <= length; from += 4, at += 4) {
        const word = words.getInt32(from, true);
        if (mayNeedEscape(word)) break;
        target.setInt32(at, wrapInt32(word), true);
        allBits |= word;
      }
      for (const end = Math.min(length, from + 4); from < end; from++) {
        const byte = source[from]!;
        const escape = ESCAPES[byte]!;
        if (escape === LONG_ESCAPE) return false;
        if (escape !== 0) chunk[at++] = BACKSLASH;
        chunk[at++] = escape || byte;
        allBits |= byte;
      }
    }
    if ((allBits & 0x8080_8080) !== 0 && !isUtf8(source)) return false;
    chunk[at++] = QUOTE;
    this.#at = at;
    return true;
  }

  /** Returns a chunk with room for `lengthBytes` after the current result. */
  #reserve(lengthBytes: number): Uint8Array {
    if (this.#at + lengthBytes <= this.#chunk.length) return this.#chunk;
    const begun = this.take();
    const usual = Math.min(Math.max(2 * this.#chunk.length, CHUNK_BYTES.min), CHUNK_BYTES.max);
    this.#chunk = new Uint8Array(Math.max(usual, 2 * begun.length + lengthBytes));
    this.#words = new DataView(this.#chunk.buffer);
    this.#chunk.set(begun);
    this.#start = 0;
    this.#at = begun.length;
    return this.#chunk;
  }
}

/**
 * Returns a line of JSON: an object with a list of encoded items, and then the fields of `rest`.
 */
export function objectWithList(
  name: string,
  items: readonly Uint8Array[],
  rest: object,
): Uint8Array {
  const parts = items.flatMap((json) => [COMMA, json]).slice(1);
  const tail = ENCODER.encode(`],${JSON.stringify(rest).slice(1)}\n`);
  return concatBytes([ENCODER.encode(`{"${name}":[`), ...parts, tail]);
}

/**
 * Whether one of four bytes is a control character, a quote or a backslash. Subtracting n from a
 * byte below n sets its top bit, and XOR turns the wanted byte into 0.
 */
function mayNeedEscape(word: number): boolean {
  const quotes = word ^ 0x2222_2222;
  const backslashes = word ^ 0x5c5c_5c5c;
  const borrows = (word - 0x2020_2020) | (quotes - 0x0101_0101) | (backslashes - 0x0101_0101);
  return (borrows & ~word & 0x8080_8080) !== 0;
}
