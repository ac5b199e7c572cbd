/**
 * Encodes the large keys and values of a JSON response incrementally. Encoding a 15 MB value in one
 * step would block the event loop for 100 ms and keep five copies in memory.
 *
 * The response is first serialized with a placeholder for each such value: a lone surrogate
 * followed by a number. No message can contain that, because decoded UTF-8 has no lone surrogates.
 *
 * @module
 */

import { Buffer, isUtf8 } from "node:buffer";
import { assertLocal, characterStart, type Scheduler } from "../../../world/mod.ts";
import { WRITE_CHUNK_BYTES } from "../mod.ts";
import { controlCharsIn, ESCAPED_FRACTION_MAX } from "./common/message_json.ts";

/**
 * Bytes of a large value that are encoded and written per step. It is a multiple of 3, so that
 * Base64 chunks need no padding. Don't make it much smaller than `WRITE_CHUNK_BYTES`. The stall
 * check counts each completed write as progress, so it would miss a very slow client.
 */
const STEP_BYTES = WRITE_CHUNK_BYTES - WRITE_CHUNK_BYTES % 3;
/** Minimum time charged for one step, in milliseconds. */
const STEP_MS_MIN = 2;
const PLACEHOLDER = "\ud800";
/**
 * Prefix of a placeholder in JSON. It cannot occur inside a string, where quotes are always
 * escaped.
 */
const PLACEHOLDER_JSON = ':"\\ud800';
const QUOTE = 0x22;

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** The JSON encoding of each byte in a string. */
const ESCAPED = Array.from(
  { length: 256 },
  (_, byte) =>
    byte < 0x80
      ? ENCODER.encode(JSON.stringify(String.fromCharCode(byte)).slice(1, -1))
      : Uint8Array.of(byte),
);
const ESCAPED_LENGTHS = Uint8Array.from(ESCAPED, ({ length }) => length);

/** Holds the large values of one response until `HttpServer` expands their placeholders. */
export class LargeValues {
  readonly #scheduler: Scheduler;
  readonly #closed: Pick<AbortSignal, "aborted">;
  /** Values by placeholder number. */
  readonly #values: Map<number, Uint8Array<ArrayBuffer>> = new Map();
  #lastNumber = 0;

  /**
   * @param closed Aborts when the client disconnects. Encoding then stops, because the reservation
   * is released.
   */
  constructor(scheduler: Scheduler, closed: Pick<AbortSignal, "aborted">) {
    this.#scheduler = scheduler;
    this.#closed = closed;
  }

  get isEmpty(): boolean {
    return this.#values.size === 0;
  }

  /** Total size of the values that it holds, in bytes. */
  get sizeBytes(): number {
    return this.#values.values().reduce((sum, { length }) => sum + length, 0);
  }

  /** Copies the bytes and returns their placeholder, which must be used as a property value. */
  add(bytes: Uint8Array): string {
    this.#values.set(++this.#lastNumber, new Uint8Array(bytes));
    return `${PLACEHOLDER}${this.#lastNumber}`;
  }

  /**
   * Replaces the placeholders with their encoded values and returns the JSON as chunks. Drops the
   * values.
   */
  async expand(json: Uint8Array): Promise<Uint8Array[]> {
    const chunks: Uint8Array[] = [];
    const haystack = Buffer.from(json.buffer, json.byteOffset, json.length);
    let start = 0;
    while (true) {
      const at = haystack.indexOf(PLACEHOLDER_JSON, start);
      if (at < 0) break;
      const numberAt = at + PLACEHOLDER_JSON.length;
      const end = json.indexOf(QUOTE, numberAt);
      const number = Number(DECODER.decode(json.subarray(numberAt, end)));
      const value = this.#values.get(number);
      this.#values.delete(number);
      assertLocal(value !== undefined, "every placeholder has a value");
      chunks.push(json.subarray(start, at + 1));
      chunks.push(...await this.#asText(value) ?? await this.#asBase64(value));
      // Free the copy now. It has survived several event loop turns, so otherwise only a major GC
      // would free it.
      value.buffer.transfer(0);
      start = end + 1;
    }
    chunks.push(json.subarray(start));
    return chunks;
  }

  /** Encodes the bytes as a JSON string. Returns `null` if they are binary. */
  async #asText(bytes: Uint8Array): Promise<Uint8Array[] | null> {
    const chunks: Uint8Array[] = [Uint8Array.of(QUOTE)];
    for (let at = 0, controls = 0; at < bytes.length && !this.#closed.aborted;) {
      await this.#beginStep();
      const end = characterStart(bytes, at + STEP_BYTES);
      const chunk = bytes.subarray(at, end);
      at = end;
      if (!isUtf8(chunk)) return null;
      const lengthBytes = escapedLengthOf(chunk);
      if (lengthBytes > chunk.length) controls += controlCharsIn(chunk);
      if (controls > ESCAPED_FRACTION_MAX * bytes.length) return null;
      chunks.push(escapedCopyOf(chunk, lengthBytes));
    }
    return [...chunks, Uint8Array.of(QUOTE)];
  }

  async #asBase64(bytes: Uint8Array): Promise<Uint8Array[]> {
    const chunks = [ENCODER.encode('{"base64":"')];
    for (let at = 0; at < bytes.length && !this.#closed.aborted; at += STEP_BYTES) {
      await this.#beginStep();
      chunks.push(ENCODER.encode(bytes.subarray(at, at + STEP_BYTES).toBase64()));
    }
    return [...chunks, ENCODER.encode('"}')];
  }

  async #beginStep(): Promise<void> {
    const scheduler = this.#scheduler;
    if (scheduler.isTimeUp || scheduler.isSpent("encode")) await scheduler.next("encode");
    scheduler.spend("encode", STEP_MS_MIN);
  }
}

function escapedLengthOf(text: Uint8Array): number {
  let lengthBytes = 0;
  for (let at = 0; at < text.length; at++) lengthBytes += ESCAPED_LENGTHS[text[at]!]!;
  return lengthBytes;
}

/**
 * Escapes at the byte level. Decoding and `JSON.stringify` would leave two large strings as
 * garbage.
 */
function escapedCopyOf(text: Uint8Array, lengthBytes: number): Uint8Array {
  if (lengthBytes === text.length) return text.slice();
  const copy = new Uint8Array(lengthBytes);
  for (let from = 0, to = 0; from < text.length; from++) {
    const byte = text[from]!;
    const length = ESCAPED_LENGTHS[byte]!;
    if (length === 1) copy[to++] = byte;
    else for (let at = 0; at < length; at++) copy[to++] = ESCAPED[byte]![at]!;
  }
  return copy;
}
