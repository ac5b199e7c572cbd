/**
 * Encodes frames into one buffer, so that a single write can send many of them. See mod.ts for the
 * layout.
 *
 * @module
 */

import { putU32 } from "../world/bytes.ts";
import { FRAME_HEADER_BYTES } from "./frame_reader.ts";

const INITIAL_BUFFER_BYTES = 1024;
/** Maximum buffer size that `clear()` retains by default. */
const RETAINED_BUFFER_BYTES = 1024 * 1024;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const UTF8_BYTES_PER_UNIT_MAX = 3;

const ENCODER = new TextEncoder();
const NO_PREFIX = new Uint8Array(0);

/** A buffer of complete frames. Don't add frames while a write is using `bytes`. */
export class FrameWriter {
  #buffer = new Uint8Array(INITIAL_BUFFER_BYTES);
  #length = 0;

  /**
   * The buffered frames. The view is valid until the next frame is added or `clear()` is called.
   */
  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  get lengthBytes(): number {
    return this.#length;
  }

  /** Removes all frames. Retains the buffer unless it is larger than `retainBytes`. */
  clear(retainBytes: number = RETAINED_BUFFER_BYTES): void {
    this.#length = 0;
    if (this.#buffer.length > retainBytes) {
      this.#buffer = new Uint8Array(INITIAL_BUFFER_BYTES);
    }
  }

  /** Adds a frame with this content. */
  addFrame(content: Uint8Array): void {
    this.#begin(content.length);
    this.#append(content);
  }

  /** Adds a frame that contains `prefix` followed by `source[start, end)`. */
  addPrefixedFrame(
    prefix: Uint8Array,
    source: Uint8Array,
    start = 0,
    end: number = source.length,
  ): void {
    this.#begin(prefix.length + end - start);
    this.#append(prefix);
    this.#append(start === 0 && end === source.length ? source : source.subarray(start, end));
  }

  /** Adds a frame that contains `prefix` followed by `text` as UTF-8. */
  addTextFrame(text: string, prefix: Uint8Array = NO_PREFIX): void {
    const headBytes = FRAME_HEADER_BYTES + prefix.length;
    this.#reserve(headBytes + text.length * UTF8_BYTES_PER_UNIT_MAX);
    const { written } = ENCODER.encodeInto(text, this.#buffer.subarray(this.#length + headBytes));
    this.#begin(prefix.length + written);
    this.#append(prefix);
    this.#length += written;
  }

  #begin(contentBytes: number): void {
    this.#reserve(FRAME_HEADER_BYTES + contentBytes);
    putU32(this.#buffer, this.#length, contentBytes);
    this.#length += FRAME_HEADER_BYTES;
  }

  #append(source: Uint8Array): void {
    this.#buffer.set(source, this.#length);
    this.#length += source.length;
  }

  #reserve(moreBytes: number): void {
    const requiredBytes = this.#length + moreBytes;
    if (requiredBytes <= this.#buffer.length) return;
    const newBuffer = new Uint8Array(Math.max(requiredBytes, this.#buffer.length * 2));
    newBuffer.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = newBuffer;
  }
}
