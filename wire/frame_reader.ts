/**
 * Splits a byte stream into frames without copying them. See mod.ts for the layout.
 *
 * @module
 */

import { assertLocal } from "../world/assert.ts";
import { getInt32 } from "../world/big_endian.ts";
import { getU32 } from "../world/bytes.ts";
import { wrapU32 } from "../world/fixed_width.ts";

/** Size of a frame's length prefix. */
export const FRAME_HEADER_BYTES = 4;
/** Default limit for the size of a frame's content. */
export const MAX_FRAME_BYTES_DEFAULT = 16 * 1024 * 1024;

/** Buffer size of an idle connection. It is small because a node can have 10,000 connections. */
export const IDLE_BUFFER_BYTES = 4 * 1024;
/**
 * A read that fills the buffer doubles it, up to this size. It grows further only for large frames.
 */
const BUSY_BUFFER_BYTES = 64 * 1024;
/**
 * A retained buffer grows to hold this many frames of the latest size. Kafka producers pipeline
 * five requests.
 */
const BUSY_FRAMES = 5;
/**
 * A full buffer grows by at most this factor at a time, whatever length the frame announces. A peer
 * that announces 16 MiB and sends only 64 KiB thus makes the reader allocate at most 512 KiB.
 */
const GROWTH_MAX = 8;

/**
 * Result of {@link FrameReader.next}. `frame`: a complete frame is available. `more`: more bytes
 * are needed. `impossible`: the frame exceeds the size limit, so the remainder of the stream can't
 * be parsed.
 */
export type FrameStatus = "frame" | "more" | "impossible";

/**
 * Owns the read buffer of a connection. Usage:
 *
 * ```ts
 * import { deepStrictEqual } from "node:assert/strict";
 * import { FrameReader } from "./mod.ts";
 *
 * const reads = [Uint8Array.of(2, 0, 0), Uint8Array.of(0, 7, 8, 1, 0, 0, 0, 9)]; // from a socket
 * const reader = new FrameReader();
 * const frames: number[][] = [];
 * for (const read of reads) {
 *   reader.space().set(read); // with a real socket, read into reader.space()
 *   reader.filled(read.length);
 *   let status;
 *   while ((status = reader.next()) === "frame") {
 *     frames.push([...reader.bytes.subarray(reader.start, reader.end)]);
 *   }
 *   if (status === "impossible") break; // reader.announcedBytes is the length
 * }
 * deepStrictEqual(frames, [[7, 8], [9]]);
 * ```
 *
 * The buffer grows with the bytes actually received, not with a frame's announced length.
 */
export class FrameReader {
  /**
   * The buffer. It is valid until the next `space()`, which may move the bytes or replace the
   * buffer.
   */
  bytes: Uint8Array = new Uint8Array(IDLE_BUFFER_BYTES);
  /** The current frame's content is `bytes[start, end)`, without its header. */
  start = 0;
  end = 0;
  /** Maximum size of a frame's content. The owner may change it between frames. */
  maxFrameBytes: number;
  /** Announced length of the last frame that exceeded the limit. */
  announcedBytes = 0;
  /** A retained buffer grows up to this size while reads fill it. The owner may change it. */
  readAheadBytes = 0;

  readonly #isBigEndian: boolean;
  readonly #mayRetain: (bytes: number) => boolean;
  /** End of the frames that have already been returned. */
  #consumed = 0;
  /** End of the received bytes. */
  #filled = 0;
  #lastReadFilledBuffer = false;
  #lastFrameBytes = 0;

  /**
   * @param options.isBigEndian Whether length prefixes are big-endian, as in the Kafka protocol.
   * @param options.retainBytes Maximum size of a buffer that is retained while empty.
   * @param options.mayRetain Overrides `retainBytes`. Returns whether to retain a buffer of the
   * given size.
   */
  constructor(
    options: {
      maxFrameBytes?: number;
      isBigEndian?: boolean;
      retainBytes?: number;
      mayRetain?: (bytes: number) => boolean;
    } = {},
  ) {
    const { maxFrameBytes = MAX_FRAME_BYTES_DEFAULT, retainBytes = BUSY_BUFFER_BYTES } = options;
    this.maxFrameBytes = maxFrameBytes;
    this.#isBigEndian = options.isBigEndian ?? false;
    this.#mayRetain = options.mayRetain ?? ((bytes) => bytes <= retainBytes);
  }

  /** Number of bytes received after the last returned frame. */
  get bufferedBytes(): number {
    return this.#filled - this.#consumed;
  }

  /** Whether a frame has been partly received. */
  get isMidFrame(): boolean {
    return this.bufferedBytes > 0;
  }

  /** Announced length of the partly received frame, or 0 if its prefix is incomplete. */
  get pendingBytes(): number {
    return this.#filled - this.#consumed < FRAME_HEADER_BYTES ? 0 : this.#announcedLength();
  }

  /** Upper bound of the buffer's size after the next {@link space}. */
  get nextBufferBytes(): number {
    return this.#lastReadFilledBuffer ? this.#nextCapacity() : this.bytes.length;
  }

  /**
   * Returns the buffer slice for the next read, which is never empty. Invalidates previously
   * returned frames.
   */
  space(): Uint8Array {
    this.#compactBuffer();
    const capacity = this.bytes.length;
    if (this.#filled === capacity || (this.#lastReadFilledBuffer && this.#isTooSmall)) {
      this.#resize(this.#nextCapacity());
    } else if (this.#filled === 0 && this.#isOversized && !this.#mayRetain(capacity)) {
      this.#resize(IDLE_BUFFER_BYTES);
    }
    return this.#filled === 0 ? this.bytes : this.bytes.subarray(this.#filled);
  }

  /** Whether a larger buffer would reduce the number of reads. */
  get #isTooSmall(): boolean {
    const capacity = this.bytes.length;
    if (capacity < BUSY_BUFFER_BYTES) return true;
    if (capacity >= BUSY_FRAMES * this.#lastFrameBytes && 2 * capacity > this.readAheadBytes) {
      return false;
    }
    if (this.#mayRetain(this.#nextCapacity())) return true;
    // By returning false, `mayRetain` removed this reader from the memory budget. Register the
    // current buffer again.
    this.#mayRetain(capacity);
    return false;
  }

  /** Whether the buffer is larger than currently needed. */
  get #isOversized(): boolean {
    const capacity = this.bytes.length;
    return capacity > (this.#lastReadFilledBuffer ? BUSY_BUFFER_BYTES : IDLE_BUFFER_BYTES);
  }

  /** Records that a read has filled the first `countBytes` of the last `space()`. */
  filled(countBytes: number): void {
    assertLocal(this.#filled + countBytes <= this.bytes.length, "a read must fit in the buffer");
    this.#filled += countBytes;
    this.#lastReadFilledBuffer = this.#filled === this.bytes.length;
  }

  /** Advances to the next frame, and sets `start` and `end` to the range of its content. */
  next(): FrameStatus {
    const headerEnd = this.#consumed + FRAME_HEADER_BYTES;
    if (headerEnd > this.#filled) return "more";
    const length = this.#announcedLength();
    if (length > this.maxFrameBytes) {
      this.announcedBytes = length;
      return "impossible";
    }
    if (headerEnd + length > this.#filled) return "more";
    this.#lastFrameBytes = length;
    this.start = headerEnd;
    this.#consumed = headerEnd + length;
    this.end = this.#consumed;
    return "frame";
  }

  /** Makes {@link next} return the current frame again. */
  unread(): void {
    this.#consumed = this.start - FRAME_HEADER_BYTES;
  }

  /**
   * Removes and returns the bytes after the last frame, so that another reader can take over the
   * stream.
   */
  takeRemainder(): Uint8Array {
    const rest = this.bytes.slice(this.#consumed, this.#filled);
    this.#filled = this.#consumed;
    return rest;
  }

  /**
   * Frees the memory of the returned frames, even if views of them remain. No read may be pending.
   */
  freeFrames(): void {
    const { buffer, length } = this.bytes;
    if (length === IDLE_BUFFER_BYTES) return;
    this.#compactBuffer();
    this.#resize(IDLE_BUFFER_BYTES + this.#filled);
    (buffer as ArrayBuffer).transfer(0);
  }

  /** Returns the next buffer size: double the current one, or more if a large frame is pending. */
  #nextCapacity(): number {
    const capacity = this.bytes.length;
    const frame = FRAME_HEADER_BYTES + this.pendingBytes;
    let newCapacity = capacity * 2;
    while (newCapacity < frame && newCapacity < capacity * GROWTH_MAX) newCapacity *= 2;
    return newCapacity;
  }

  /** Reads the length prefix of the pending frame. */
  #announcedLength(): number {
    const { bytes } = this;
    const at = this.#consumed;
    if (!this.#isBigEndian) return getU32(bytes, at);
    return wrapU32(getInt32(bytes, at));
  }

  #compactBuffer(): void {
    if (this.#consumed === 0) return;
    if (this.#consumed < this.#filled) {
      this.bytes.copyWithin(0, this.#consumed, this.#filled);
    }
    this.#filled -= this.#consumed;
    this.#consumed = 0;
    this.start = 0;
    this.end = 0;
  }

  #resize(capacityBytes: number): void {
    const resized = new Uint8Array(capacityBytes);
    resized.set(this.bytes.subarray(0, this.#filled));
    this.bytes = resized;
    this.#lastReadFilledBuffer = false;
  }
}
