/**
 * Kafka's basic types on the wire, big-endian: a reader that checks bounds, and a writer that doesn't copy large data.
 *
 * | type         | bytes                                                                           |
 * | ------------ | ------------------------------------------------------------------------------- |
 * | bool         | 1: 0 is false                                                                   |
 * | int8 … int64 | 1, 2, 4, 8: signed                                                              |
 * | float64      | 8                                                                               |
 * | uuid         | 16                                                                              |
 * | unsigned     | 1 to 5: groups of 7 bits, the lowest first; the high bit says that more follow  |
 *
 * @module
 */

import {
  asBigInt64,
  asInt8,
  asU32,
  ByteReader,
  getInt16,
  getInt32,
  getInt64,
  MalformedError,
  putInt16,
  putInt32,
  putInt64,
  putUuid,
  wrapU32,
} from "../../../../world/mod.ts";

const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
/** Data from this size on is handed on as it is; what is smaller is copied, which is cheaper than a part of its own. */
const OWN_PART_BYTES_MIN = 4096;
const FIRST_BUFFER_BYTES = 256;
/** A longer buffer isn't kept for the next message. */
const KEPT_BUFFER_BYTES = 4096;

/** Reads basic types. Every method throws {@link MalformedError} where bytes are missing. */
export class WireReader extends ByteReader {
  /** How many bytes were read. */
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

  /** Rounded if it is beyond 2^53. */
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
    throw new MalformedError(`The number before byte ${this.place} has more than 5 bytes.`);
  }

  /** UTF-8. Bytes that aren't become U+FFFD, as in Kafka. */
  text(lengthBytes: number): string {
    return DECODER.decode(this.raw(lengthBytes));
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Writes basic types into parts: buffers of its own, and large data between them as it was given. */
export class WireWriter {
  readonly #parts: Uint8Array[] = [];
  #partsBytes = 0;
  #buffer = new Uint8Array(FIRST_BUFFER_BYTES);
  /** Where the part that is being written begins and ends in the buffer. */
  #start = 0;
  #end = 0;

  get lengthBytes(): number {
    return this.#partsBytes + this.#end - this.#start;
  }

  /** Everything written so far. Write no more after this, unless it is {@link clear}ed. */
  parts(): readonly Uint8Array[] {
    this.#closePart();
    return this.#parts;
  }

  /** Begins again. The parts so far must no longer be in use. */
  clear(): void {
    this.#parts.length =
      this.#partsBytes =
      this.#start =
      this.#end =
        0;
    if (this.#buffer.length > KEPT_BUFFER_BYTES) this.#buffer = new Uint8Array(FIRST_BUFFER_BYTES);
  }

  bool(value: boolean): void {
    this.int8(value ? 1 : 0);
  }

  int8(value: number): void {
    const at = this.#take(1); // first: it may replace the buffer
    this.#buffer[at] = asInt8(value);
  }

  int16(value: number): void {
    const at = this.#take(2);
    putInt16(this.#buffer, at, value);
  }

  /** Drops a fraction, which durations may have. */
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
      this.int8((rest & 0x7f) - 0x80); // the highest bit is set
      rest >>>= 7;
    }
    this.int8(rest);
  }

  /** Don't change `bytes` before the message is sent. */
  raw(bytes: Uint8Array): void {
    if (bytes.length >= OWN_PART_BYTES_MIN) {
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

  /** Moves the part that is being written to a larger buffer. Closed parts keep the old one. */
  #grow(lengthBytes: number): void {
    const written = this.#buffer.subarray(this.#start, this.#end);
    this.#buffer = new Uint8Array(Math.max(2 * this.#buffer.length, written.length + lengthBytes));
    this.#buffer.set(written);
    this.#end -= this.#start;
    this.#start = 0;
  }
}

/** Bytes of all parts together. */
export function lengthOf(parts: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const part of parts) bytes += part.length;
  return bytes;
}
