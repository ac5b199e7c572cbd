/**
 * Finds frames in arbitrary bytes. Pure; used for reads, recovery and verification.
 *
 * @module
 */

import { countRecords } from "../common/mod.ts";
import {
  checksumHolds,
  decodeFrameHeader,
  FRAME_ALIGN_BYTES,
  FRAME_HEADER_BYTES,
  type FrameBuffer,
  frameEnd,
  FrameHeader,
  type FrameKey,
  TERMINATOR_BYTES,
} from "./frame.ts";

/** What identifies an extent. Each of its frames has the same values. */
interface FrameOwner {
  readonly logId: number;
  readonly journalEpoch: number;
  readonly generation: number;
}

/**
 * What is at a place. `frame`: a valid frame of the extent. `empty`: zeroes, frames end here. `bad`:
 * anything else. `short`: perhaps a frame, but there are not enough bytes to say.
 */
export type FrameVerdict = "frame" | "empty" | "bad" | "short";

/** Walks over frames. One scanner is made per extent and window, so nothing is allocated per frame. */
export class FrameScanner {
  /** The header of the last frame that was judged. */
  readonly header: FrameHeader = new FrameHeader();
  readonly #buffer: FrameBuffer;
  readonly #owner: FrameOwner;
  readonly #key: FrameKey;

  constructor(bytes: Uint8Array, owner: FrameOwner, key: FrameKey) {
    this.#buffer = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength) };
    this.#owner = owner;
    this.#key = key;
  }

  /**
   * Judges the bytes at `at`. `extentRest` is the number of bytes from there to the extent's end; the
   * window may hold fewer. After the verdict "frame" `header` has its fields.
   */
  judge(at: number, extentRest: number): FrameVerdict {
    if (extentRest < FRAME_HEADER_BYTES) return "empty";
    const here = this.#buffer.bytes.length - at;
    if (here < FRAME_HEADER_BYTES) return "short";
    const { header } = this;
    decodeFrameHeader(this.#buffer.view, at, header);
    if (!this.#isPlausible(header, extentRest)) return this.#isZero(at) ? "empty" : "bad";
    if (FRAME_HEADER_BYTES + header.bodyBytes > here) return "short";
    const { bodyBytes } = header;
    return checksumHolds(this.#buffer, at, { bodyBytes, key: this.#key }) ? "frame" : "bad";
  }

  /** The first valid frame at or after `at` with a position above `position`; -1 if there is none. */
  findAfter(at: number, position: number): number {
    const { bytes } = this.#buffer;
    const first = Math.ceil(at / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES;
    for (
      let place = first;
      place + FRAME_HEADER_BYTES <= bytes.length;
      place += FRAME_ALIGN_BYTES
    ) {
      if (this.judge(place, bytes.length - place) !== "frame") continue;
      if (this.header.firstPosition > position) return place;
    }
    return -1;
  }

  /** Whether the frame at `at`, just judged, has whole records, and as many as its header says. */
  isBodyComplete(at: number): boolean {
    const start = at + FRAME_HEADER_BYTES;
    const body = this.#buffer.bytes.subarray(start, start + this.header.bodyBytes);
    const counted = countRecords(body);
    return counted !== null && counted.count === this.header.count &&
      counted.entryCount === this.header.entryCount;
  }

  /** Where the frame at `at`, just judged, ends and the next one begins. */
  endOf(at: number): number {
    return frameEnd(at, this.header.bodyBytes);
  }

  /** Cheap checks. Only if they pass is the checksum computed. */
  #isPlausible(header: FrameHeader, extentRest: number): boolean {
    const owner = this.#owner;
    return header.logId === owner.logId && header.journalEpoch === owner.journalEpoch &&
      header.generation === owner.generation && header.count > 0 &&
      header.entryCount <= header.count &&
      FRAME_HEADER_BYTES + header.bodyBytes <= extentRest &&
      header.lag <= header.firstPosition;
  }

  #isZero(at: number): boolean {
    const { view } = this.#buffer;
    for (let word = 0; word < TERMINATOR_BYTES; word += 4) {
      if (view.getUint32(at + word) !== 0) return false;
    }
    return true;
  }
}
