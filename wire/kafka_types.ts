/**
 * Kafka's primitive wire types, in big-endian order: a bounds-checked reader, and a writer that
 * doesn't copy large data.
 *
 * | type         | bytes                                                                           |
 * | ------------ | ------------------------------------------------------------------------------- |
 * | bool         | 1: 0 is false                                                                   |
 * | int8 … int64 | 1, 2, 4, 8: signed                                                              |
 * | float64      | 8                                                                               |
 * | uuid         | 16                                                                              |
 * | string       | an int16 length, or -1 for null, and UTF-8                                      |
 * | unsigned     | 1 to 5: a varint of 7-bit groups, lowest first; the high bit marks continuation |
 *
 * @module
 */

import { getInt16, getInt32, getInt64, putInt16, putInt32, putInt64 } from "../world/big_endian.ts";
import { ByteReader, MalformedError, putUuid } from "../world/bytes.ts";
import { asBigInt64, asInt8, asU32, wrapU32 } from "../world/fixed_width.ts";

const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
/**
 * Minimum size of data that is referenced instead of copied, in bytes. Below it, a copy is cheaper
 * than a slice.
 */
export const ZERO_COPY_BYTES_MIN = 4096;
const FIRST_BUFFER_BYTES = 256;
/** Maximum size of a buffer that is reused for the next message, in bytes. */
const REUSED_BUFFER_BYTES_MAX = 4096;

/** Reads primitive types. Every method throws {@link MalformedError} if the input is truncated. */
export class WireReader extends ByteReader {
  /** The current read position, in bytes. */
  get at(): number {
    return this.place;
  }

  override bool(): boolean {
    return this.u8() !== 0;
  }

  int8(): number {
    return this.u8() << 24 >> 24;
  }

  int16(): number {
    return getInt16(this.source, this.take(2));
  }

  int32(): number {
    return getInt32(this.source, this.take(4));
  }

  /** Rounds values above 2^53. */
  int64(): number {
    return getInt64(this.source, this.take(8));
  }

  float64(): number {
    return viewOf(this.raw(8)).getFloat64(0);
  }

  id64(): bigint {
    return viewOf(this.raw(8)).getBigInt64(0);
  }

  unsigned(): number {
    let value = 0;
    for (let shift = 0; shift <= 28; shift += 7) {
      const byte = this.u8();
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return wrapU32(value);
    }
    throw new MalformedError(`Varint near byte ${this.place} is longer than 5 bytes.`);
  }

  /** Decodes UTF-8. Invalid bytes become U+FFFD, as in Kafka. */
  text(lengthBytes: number): string {
    return DECODER.decode(this.raw(lengthBytes));
  }

  nullableString(): string | null {
    const length = this.int16();
    return length < 0 ? null : this.text(length);
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Writes primitive types to a list of slices. Small values go into its own buffers; large data is
 * only referenced.
 */
export class WireWriter {
  readonly #parts: Uint8Array[] = [];
  #partsBytes = 0;
  #buffer: Uint8Array;
  /** Start and end position of the open slice in the buffer. */
  #start = 0;
  #end = 0;

  /** @param buffer The first buffer. Its contents are irrelevant. */
  constructor(buffer: Uint8Array = new Uint8Array(FIRST_BUFFER_BYTES)) {
    this.#buffer = buffer;
  }

  get lengthBytes(): number {
    return this.#partsBytes + this.#end - this.#start;
  }

  /** Returns all slices written so far. Call {@link clear} before writing again. */
  parts(): readonly Uint8Array[] {
    this.#closePart();
    return this.#parts;
  }

  /** Resets the writer. The slices that it returned must no longer be in use. */
  clear(): void {
    this.#parts.length = 0;
    this.#partsBytes = 0;
    this.#start = 0;
    this.#end = 0;
    if (this.#buffer.length > REUSED_BUFFER_BYTES_MAX) {
      this.#buffer = new Uint8Array(FIRST_BUFFER_BYTES);
    }
  }

  bool(value: boolean): void {
    this.int8(value ? 1 : 0);
  }

  int8(value: number): void {
    const at = this.#take(1); // must run first, because it may replace the buffer
    this.#buffer[at] = asInt8(value);
  }

  int16(value: number): void {
    const at = this.#take(2);
    putInt16(this.#buffer, at, value);
  }

  /** Truncates the value, because durations may be fractional. */
  int32(value: number): void {
    const at = this.#take(4);
    putInt32(this.#buffer, at, Math.trunc(value));
  }

  int64(value: number): void {
    const at = this.#take(8);
    putInt64(this.#buffer, at, value);
  }

  float64(value: number): void {
    const at = this.#take(8);
    viewOf(this.#buffer).setFloat64(at, value);
  }

  id64(value: bigint): void {
    const at = this.#take(8);
    viewOf(this.#buffer).setBigInt64(at, asBigInt64(value));
  }

  uuid(value: string): void {
    const at = this.#take(16);
    putUuid(this.#buffer, at, value);
  }

  unsigned(value: number): void {
    let rest = asU32(value);
    while (rest >= 0x80) {
      this.int8((rest & 0x7f) - 0x80); // sets the continuation bit
      rest >>>= 7;
    }
    this.int8(rest);
  }

  string(value: string | null): void {
    const bytes = Buffer.from(value ?? "");
    this.int16(value === null ? -1 : bytes.length);
    this.raw(bytes);
  }

  /** The caller must not modify `bytes` until the message is sent. */
  raw(bytes: Uint8Array): void {
    if (bytes.length >= ZERO_COPY_BYTES_MIN) {
      this.#closePart();
      this.#parts.push(bytes);
      this.#partsBytes += bytes.length;
    } else {
      const at = this.#take(bytes.length);
      this.#buffer.set(bytes, at);
    }
  }

  #closePart(): void {
    if (this.#end === this.#start) return;
    this.#parts.push(this.#buffer.subarray(this.#start, this.#end));
    this.#partsBytes += this.#end - this.#start;
    this.#start = this.#end;
  }

  #take(lengthBytes: number): number {
    if (this.#end + lengthBytes > this.#buffer.length) this.#grow(lengthBytes);
    const at = this.#end;
    this.#end += lengthBytes;
    return at;
  }

  /** Moves the open slice to a larger buffer. Closed slices still reference the old buffer. */
  #grow(lengthBytes: number): void {
    const written = this.#buffer.subarray(this.#start, this.#end);
    let capacityBytes = 2 * this.#buffer.length;
    while (capacityBytes < written.length + lengthBytes) capacityBytes *= 2;
    this.#buffer = new Uint8Array(capacityBytes);
    this.#buffer.set(written);
    this.#end -= this.#start;
    this.#start = 0;
  }
}

/** Writes the header of a request, without its tagged fields. */
export function writeRequestHeader(
  writer: WireWriter,
  header: { key: number; version: number; correlationId: number; clientId: string | null },
): void {
  writer.int16(header.key);
  writer.int16(header.version);
  writer.int32(header.correlationId);
  writer.string(header.clientId);
}

/** Returns the total length of all slices, in bytes. */
export function lengthOf(parts: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const part of parts) bytes += part.length;
  return bytes;
}
