/**
 * Builds the result of a read.
 *
 * @module
 */

import { assert, joinBytes, NO_ITEMS, withItem } from "../../world/mod.ts";
import { FRAME_HEADER_BYTES, type LogPoint } from "../layout/mod.ts";
import { type ReadLimits, type ReadResult, RecordReader } from "../common/mod.ts";

/** The contents of a validated frame. */
interface ValidFrame {
  count: number;
  entryCount: number;
  /** Encoded records. */
  body: Uint8Array;
  /** Whether the frame's last append continues in the next frame. */
  isContinued: boolean;
}

/**
 * Collects records from frames into a {@link ReadResult}, up to the read's limits. Frame headers
 * are omitted.
 */
export class ReadBuilder {
  count = 0;
  isFull = false;
  /** See {@link ReadResult}. */
  isCutShort = false;
  readonly #position: number;
  readonly #maxBytes: number;
  readonly #maxRecords: number;
  readonly #wholeFrames: boolean;
  #isContinued = false;
  #slices: readonly Uint8Array[] = NO_ITEMS;
  #bytes = 0;
  #entryCount = 0;
  #firstPosition: number;
  #firstOffset = 0;

  constructor(
    position: number,
    { maxBytes, maxRecords = Infinity, wholeFrames = false }: ReadLimits,
  ) {
    this.#position = position;
    this.#firstPosition = position;
    this.#maxBytes = maxBytes;
    this.#maxRecords = maxRecords;
    this.#wholeFrames = wholeFrames;
  }

  get lengthBytes(): number {
    return this.#bytes;
  }

  /** Adds the requested records of the frame at `at`. Ignores records at or after `validEnd`. */
  take(frame: ValidFrame, { at, validEnd }: { at: Readonly<LogPoint>; validEnd: number }): void {
    const { count, entryCount, body } = frame;
    const end = at.position + count;
    if (end <= this.#position) return;
    if (this.#wholeFrames && this.count > 0 && this.#bytes + body.length > this.#maxBytes) {
      this.isFull = true;
      return;
    }
    this.#isContinued = frame.isContinued;
    const fits = at.position >= this.#position && end <= validEnd &&
      this.#bytes + body.length <= this.#maxBytes && this.count + count <= this.#maxRecords;
    if (fits) {
      if (this.count === 0) this.#firstOffset = at.offset;
      this.#add(body, count, entryCount);
    } else {
      this.#addPartialFrame(body, { at, validEnd });
    }
  }

  /**
   * Returns the result in place. The frames must be in order in one buffer, which may be
   * overwritten.
   */
  finish(): ReadResult {
    return this.#resultOf(this.#slices.length > 1 ? this.#compact() : joinBytes(this.#slices));
  }

  /**
   * Returns the result as a copy: in `window` if it fits. As with a disk read, a header fits in
   * front of it.
   */
  copyTo(window: Uint8Array | undefined): ReadResult {
    const end = FRAME_HEADER_BYTES + this.#bytes;
    const fits = window !== undefined && end <= window.length;
    const bytes = fits ? window.subarray(FRAME_HEADER_BYTES, end) : new Uint8Array(this.#bytes);
    let at = 0;
    for (const slice of this.#slices) {
      bytes.set(slice, at);
      at += slice.length;
    }
    return this.#resultOf(bytes);
  }

  #resultOf(bytes: Uint8Array): ReadResult {
    return {
      bytes,
      count: this.count,
      entryCount: this.#entryCount,
      firstPosition: this.#firstPosition,
      firstOffset: this.#firstOffset,
      isContinued: this.#isContinued,
      isCutShort: this.isCutShort,
    };
  }

  #add(bytes: Uint8Array, count: number, entryCount: number): void {
    this.#slices = withItem(this.#slices, bytes);
    this.#bytes += bytes.length;
    this.count += count;
    this.#entryCount += entryCount;
  }

  #addPartialFrame(
    body: Uint8Array,
    { at, validEnd }: { at: Readonly<LogPoint>; validEnd: number },
  ): void {
    const reader = new RecordReader(body);
    let { position, offset } = at;
    let start = 0;
    let count = 0;
    let entryCount = 0;
    let end = 0;
    while (position + count < validEnd && reader.next()) {
      if (position + count + reader.positions <= this.#position) {
        end = reader.end;
        start = end;
        position += reader.positions;
        offset += reader.offsets;
        continue;
      }
      const isOver = (this.#bytes + (reader.end - start) > this.#maxBytes && !this.#wholeFrames) ||
        this.count + count + reader.positions > this.#maxRecords;
      if (isOver && this.count + count > 0) {
        this.isFull = true;
        this.#isContinued = false;
        break;
      }
      end = reader.end;
      count += reader.positions;
      entryCount += reader.offsets;
    }
    if (count === 0) return;
    if (this.count === 0) {
      this.#firstPosition = position;
      this.#firstOffset = offset;
    }
    this.#add(body.subarray(start, end), count, entryCount);
  }

  /**
   * Compacts the records in place, over the frame headers. This is cheaper than allocating a zeroed
   * buffer.
   */
  #compact(): Uint8Array {
    const { buffer, byteOffset } = this.#slices[0]!;
    const bytes = new Uint8Array(buffer, byteOffset, this.#bytes);
    let at = 0;
    for (const slice of this.#slices) {
      assert(slice.buffer === buffer && slice.byteOffset >= byteOffset + at, "slices are in order");
      if (at > 0) bytes.set(slice, at);
      at += slice.length;
    }
    return bytes;
  }
}
