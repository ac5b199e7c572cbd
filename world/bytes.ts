/**
 * Little-endian encoding primitives: a writer with a growable buffer, and a reader with bounds
 * checks. All on-disk and inter-node formats consist of these fields. Each format documents its own
 * layout.
 *
 * | field | bytes |
 * | ----- | ----- |
 * | u8, bool | 1 |
 * | u16 | 2 |
 * | u32 | 4 |
 * | u64 | 8: low word, high word; a number of at most 2^53 − 1 |
 * | uuid | 16 |
 * | bytes | a u32 length, then the bytes |
 * | string | UTF-8, encoded as `bytes` |
 * | raw | the bytes, without a length prefix |
 *
 * @module
 */

import { asInt32, asU16, asU32, asU53, asU8, wrapU32 } from "./fixed_width.ts";
import { assertLocal } from "./assert.ts";

const TWO_32 = 2 ** 32;
/** The high half of `Number.MAX_SAFE_INTEGER`. */
const HIGH_MAX = 2 ** 21 - 1;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const UTF8_BYTES_MAX = 3;
const UUID_BYTES = 16;
const UUID_PATTERN = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;
/** The character that the decoder substitutes for invalid UTF-8. */
const REPLACEMENT = "\ufffd";
/** Shared, because they are stateless. Creating one costs more than encoding a typical string. */
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

/** Default limit for a string's length. */
const STRING_BYTES_MAX = 64 * 1024;
/**
 * Longer strings use the native decoder, whose call overhead equals about 20 characters of the
 * inline loop.
 */
const SHORT_TEXT_BYTES = 24;
/** Initial capacity of a writer, which suffices for most messages. */
const WRITER_BYTES = 128;

/**
 * A slab allocator for small arrays. Allocating an array and collecting it each take over a
 * microsecond, regardless of its size. Creating a view of an existing buffer takes a fifth of that.
 *
 * No byte is allocated twice, so callers cannot observe the shared state.
 */
class SmallArrayAllocator {
  /** Slab size. It is small because each live array pins its entire slab. */
  static readonly BLOCK_BYTES = 2048;
  static readonly SHORT_BYTES = 256;
  #block = new ArrayBuffer(0);
  #at = 0;

  /** Allocates a zeroed array. */
  take(lengthBytes: number): Uint8Array {
    if (lengthBytes > SmallArrayAllocator.SHORT_BYTES) return new Uint8Array(lengthBytes);
    if (this.#at + lengthBytes > this.#block.byteLength) {
      this.#block = new ArrayBuffer(SmallArrayAllocator.BLOCK_BYTES);
      this.#at = 0;
    }
    const at = this.#at;
    this.#at = at + lengthBytes;
    return new Uint8Array(this.#block, at, lengthBytes);
  }
}

const ARRAYS: Readonly<SmallArrayAllocator> = new SmallArrayAllocator();

/**
 * Copies bytes that are usually small and short-lived. The copy may share its buffer with other
 * arrays.
 */
export function copyShort(bytes: Uint8Array): Uint8Array {
  const copy = ARRAYS.take(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Bytes from a disk or another node are malformed. */
export class MalformedError extends Error {
  override readonly name = "MalformedError";
}

/** Writes a safe integer as 8 bytes, in two's complement if it is negative. */
export function putU64(view: DataView, at: number, value: number): void {
  view.setUint32(at, wrapU32(value), true);
  view.setInt32(at + 4, asInt32(Math.floor(value / TWO_32)), true);
}

/**
 * Combines two 32-bit halves into one number. If `high` is 0, it returns `low` without any
 * arithmetic. V8 would treat the computed sum as a double, which takes 16 bytes on the heap, and
 * thousands of logs and segments each store several such numbers.
 */
export function joinHalves(low: number, high: number): number {
  return high === 0 ? low : low + high * TWO_32;
}

/** Reads a value written by {@link putU64}. Arbitrary bytes may yield a number above 2^53. */
export function getU64(view: DataView, at: number): number {
  return joinHalves(view.getUint32(at, true), view.getUint32(at + 4, true));
}

/** Reads a u32. This is cheaper than creating a `DataView` per array. */
export function getU32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | bytes[at + 1]! << 8 | bytes[at + 2]! << 16 | bytes[at + 3]! << 24) >>> 0;
}

/** Writes a u32. @throws {AssertionError} if the value does not fit. */
export function putU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = asU32(value);
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** Writes a lowercase UUID string as 16 bytes. */
export function putUuid(bytes: Uint8Array, at: number, value: string): void {
  assertLocal(UUID_PATTERN.test(value), `"${value}" is a lowercase UUID`);
  const digits = value.replaceAll("-", "");
  for (let i = 0; i < UUID_BYTES; i++) {
    bytes[at + i] = Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  }
}

/** Appends fields to a growable buffer. Reusable after `clear`. Calls can be chained. */
export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(capacityBytes: number = WRITER_BYTES) {
    this.#bytes = ARRAYS.take(capacityBytes);
  }

  /** The written bytes. This is a view, valid until the next write or `clear`. */
  get view(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  get lengthBytes(): number {
    return this.#length;
  }

  /** A copy of the written bytes. */
  copy(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }

  clear(): this {
    this.#length = 0;
    return this;
  }

  /** Truncates the written bytes to `lengthBytes`. */
  truncate(lengthBytes: number): void {
    assertLocal(lengthBytes <= this.#length, "truncation does not increase the length");
    this.#length = lengthBytes;
  }

  u8(value: number): this {
    asU8(value);
    const at = this.#reserve(1); // a separate statement, because it may replace the buffer
    this.#bytes[at] = value;
    return this;
  }

  bool(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  u16(value: number): this {
    asU16(value);
    const at = this.#reserve(2);
    this.#bytes[at] = value;
    this.#bytes[at + 1] = value >>> 8;
    return this;
  }

  u32(value: number): this {
    const at = this.#reserve(4);
    putU32(this.#bytes, at, value);
    return this;
  }

  u64(value: number): this {
    asU53(value);
    const at = this.#reserve(8);
    putU32(this.#bytes, at, wrapU32(value));
    putU32(this.#bytes, at + 4, Math.floor(value / TWO_32));
    return this;
  }

  /** Writes a lowercase UUID string as 16 bytes. */
  uuid(value: string): this {
    const at = this.#reserve(UUID_BYTES);
    putUuid(this.#bytes, at, value);
    return this;
  }

  bytes(value: Uint8Array): this {
    return this.u32(value.length).raw(value);
  }

  string(value: string): this {
    const at = this.#reserve(4 + value.length * UTF8_BYTES_MAX);
    const written = this.#putText(value, at + 4);
    putU32(this.#bytes, at, written);
    this.#length = at + 4 + written;
    return this;
  }

  raw(value: Uint8Array): this {
    const at = this.#reserve(value.length);
    this.#bytes.set(value, at);
    return this;
  }

  /**
   * Encodes a string, with a fast path for ASCII, because most are short names. Returns the number
   * of bytes written.
   */
  #putText(text: string, at: number): number {
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index);
      if (code >= 128) return ENCODER.encodeInto(text, this.#bytes.subarray(at)).written;
      this.#bytes[at + index] = code;
    }
    return text.length;
  }

  /** Reserves `count` bytes and returns their position. May replace the buffer. */
  #reserve(count: number): number {
    const at = this.#length;
    if (at + count > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(at + count, this.#bytes.length * 2));
      grown.set(this.#bytes.subarray(0, at));
      this.#bytes = grown;
    }
    this.#length = at + count;
    return at;
  }
}

/**
 * Reads fields written by {@link ByteWriter}. Every method throws {@link MalformedError} on
 * truncated input.
 */
export class ByteReader {
  protected source: Uint8Array;
  /** Position of the next byte. */
  protected place = 0;

  constructor(bytes: Uint8Array) {
    this.source = bytes;
  }

  /** Number of unread bytes. */
  get remainingBytes(): number {
    return this.source.length - this.place;
  }

  u8(): number {
    return this.source[this.take(1)]!;
  }

  bool(): boolean {
    const value = this.u8();
    if (value > 1) {
      throw new MalformedError(`Invalid boolean ${value} at byte ${this.place - 1}.`);
    }
    return value === 1;
  }

  u16(): number {
    const at = this.take(2);
    return this.source[at]! | this.source[at + 1]! << 8;
  }

  u32(): number {
    return getU32(this.source, this.take(4));
  }

  u64(): number {
    const at = this.take(8);
    const high = getU32(this.source, at + 4);
    if (high > HIGH_MAX) {
      throw new MalformedError(`The number at byte ${at} exceeds 2^53 − 1.`);
    }
    return joinHalves(getU32(this.source, at), high);
  }

  uuid(): string {
    const at = this.take(UUID_BYTES);
    let text = "";
    for (let i = 0; i < UUID_BYTES; i++) {
      if (i === 4 || i === 6 || i === 8 || i === 10) text += "-";
      text += this.source[at + i]!.toString(16).padStart(2, "0");
    }
    return text;
  }

  /** Returns a view of the reader's buffer. Copy it if it must outlive the buffer. */
  bytes(maxBytes = Number.MAX_SAFE_INTEGER): Uint8Array {
    const length = this.u32();
    if (length > maxBytes) {
      throw new MalformedError(
        `The length ${length} at byte ${this.place} exceeds the limit of ${maxBytes} bytes.`,
      );
    }
    return this.raw(length);
  }

  string(maxBytes = STRING_BYTES_MAX): string {
    const short = this.#shortAscii(maxBytes);
    if (short !== null) return short;
    const bytes = this.bytes(maxBytes);
    const text = DECODER.decode(bytes);
    // Strict decoding is three times slower, so validate only strings that contain the replacement
    // character.
    if (text.includes(REPLACEMENT) && !isUtf8(bytes)) {
      throw new MalformedError(`The string near byte ${this.place} is not valid UTF-8.`);
    }
    return text;
  }

  /**
   * Fast path for a short ASCII string. Returns `null` for any other input, including invalid
   * input.
   */
  #shortAscii(maxBytes: number): string | null {
    const bytes = this.source;
    const start = this.place + 4;
    if (start > bytes.length) return null;
    const length = getU32(bytes, this.place);
    const end = start + length;
    if (length > SHORT_TEXT_BYTES || length > maxBytes || end > bytes.length) return null;
    let text = "";
    for (let at = start; at < end; at++) {
      const code = bytes[at]!;
      if (code >= 128) return null;
      text += String.fromCharCode(code);
    }
    this.place = end;
    return text;
  }

  /** Returns a view of exactly `count` bytes that have no length prefix. */
  raw(count: number): Uint8Array {
    const at = this.take(count);
    return this.source.subarray(at, at + count);
  }

  /** A view of all remaining bytes. */
  rest(): Uint8Array {
    return this.raw(this.remainingBytes);
  }

  /** Checks that no bytes are left. */
  end(): void {
    if (this.remainingBytes > 0) {
      throw new MalformedError(`${this.remainingBytes} trailing bytes after byte ${this.place}.`);
    }
  }

  /** Advances by `count` bytes, and returns their start position. */
  protected take(count: number): number {
    const at = this.place;
    if (count > this.source.length - at) {
      throw new MalformedError(
        `Truncated input: expected ${count} bytes at byte ${at} of ${this.source.length}.`,
      );
    }
    this.place = at + count;
    return at;
  }
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

/** Copies all parts into one new buffer, and returns a view of each. */
export function copyToSharedBuffer(parts: readonly Uint8Array[]): Uint8Array[] {
  const combined = concatBytes(parts);
  let at = 0;
  return parts.map(({ length }) => {
    const start = at;
    at += length;
    return combined.subarray(start, at);
  });
}

/** Concatenates all parts into one new buffer. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  const combined = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    combined.set(part, at);
    at += part.length;
  }
  return combined;
}

/** Like {@link concatBytes}, but returns a single part without copying it. */
export function joinBytes(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? parts[0]! : concatBytes(parts);
}
