/**
 * Finds frames in arbitrary bytes, without I/O. Used for reads, recovery and verification.
 *
 * @module
 */

import { findFlippedBit, payloadBytesOf } from "../common/mod.ts";
import {
  claimsOfHeader,
  decodeFrameHeader,
  FRAME_ALIGN_BYTES,
  FRAME_EPOCH_AT,
  FRAME_HEADER_BYTES,
  type FrameBuffer,
  frameEnd,
  FrameHeader,
  type FrameKey,
  isChecksumValid,
  TERMINATOR_BYTES,
} from "./frame.ts";

const OWNER_FIELDS = ["logId", "journalEpoch", "generation"] as const;

/** The identity of an extent, which each of its frames repeats. */
interface FrameOwner {
  readonly logId: number;
  readonly journalEpoch: number;
  readonly generation: number;
}

/**
 * The result of validating a location. `frame`: a valid frame of the extent. `empty`: zeroes, as
 * after the last frame. `bad`: anything else. `short`: more bytes are needed to decide.
 */
export type FrameVerdict = "frame" | "empty" | "bad" | "short";

/** Validates the frames in one read window of an extent. Allocates nothing per frame. */
export class FrameScanner {
  /** Header of the most recently validated frame. */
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
   * Checks whether a valid frame starts at index `at` of the loaded bytes. `extentBytesLeft` is the
   * distance from there to the extent's end, which may be beyond the loaded bytes. After the
   * verdict "frame", `header` holds the frame's fields.
   */
  validate(at: number, extentBytesLeft: number): FrameVerdict {
    const verdict = this.#check(at, extentBytesLeft);
    if (verdict !== "bad" || this.#key.onCorrected === undefined) return verdict;
    return this.#correct(at, extentBytesLeft);
  }

  /** Tries the bit of the body that the checksum points to, and each bit of the header. */
  #correct(at: number, extentBytesLeft: number): FrameVerdict {
    const differences = OWNER_FIELDS.filter((field) => this.header[field] !== this.#owner[field]);
    if (differences.length > 1) return "bad";
    const frame = this.#buffer.bytes.subarray(at);
    const { bodyBytes, checksum, seed } = claimsOfHeader(frame, this.#key);
    const end = FRAME_HEADER_BYTES + bodyBytes;
    const bits = Array.from({ length: 8 * FRAME_HEADER_BYTES }, (_, bit) => bit);
    if (end <= frame.length) {
      const bit = findFlippedBit(
        this.#key.crc(frame, FRAME_HEADER_BYTES, end, seed) ^ checksum,
        bodyBytes,
      );
      if (bit !== null) bits.unshift(8 * FRAME_HEADER_BYTES + bit);
    }
    for (const bit of bits) {
      const byte = Math.floor(bit / 8);
      frame[byte]! ^= 1 << bit % 8;
      if (this.#check(at, extentBytesLeft) === "frame" && this.isBodyComplete(at)) {
        this.#key.onCorrected!(`${this.header.logId} ${this.header.firstPosition}`);
        return "frame";
      }
      frame[byte]! ^= 1 << bit % 8;
    }
    return "bad";
  }

  #check(at: number, extentBytesLeft: number): FrameVerdict {
    if (extentBytesLeft < FRAME_HEADER_BYTES) return "empty";
    const availableBytes = this.#buffer.bytes.length - at;
    if (availableBytes < FRAME_HEADER_BYTES) return "short";
    const { header } = this;
    decodeFrameHeader(this.#buffer.view, at, header);
    if (!this.#isPlausible(header, extentBytesLeft)) return this.#isZero(at) ? "empty" : "bad";
    if (FRAME_HEADER_BYTES + header.bodyBytes > availableBytes) return "short";
    const { bodyBytes } = header;
    return isChecksumValid(this.#buffer, at, { bodyBytes, key: this.#key }) ? "frame" : "bad";
  }

  /**
   * Returns the index of the first valid frame at or after `at` that starts beyond `position`, or
   * -1.
   */
  findAfter(at: number, position: number): number {
    const { bytes, view } = this.#buffer;
    const first = Math.ceil(at / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES;
    for (
      let location = first;
      location + FRAME_HEADER_BYTES <= bytes.length;
      location += FRAME_ALIGN_BYTES
    ) {
      if (view.getUint32(location + FRAME_EPOCH_AT, true) !== this.#owner.journalEpoch) continue;
      if (this.validate(location, bytes.length - location) !== "frame") continue;
      if (this.header.firstPosition > position) return location;
    }
    return -1;
  }

  /**
   * Returns whether the records of the just-validated frame at `at` are complete and match its
   * header's counts.
   */
  isBodyComplete(at: number): boolean {
    const start = at + FRAME_HEADER_BYTES;
    const body = this.#buffer.bytes.subarray(start, start + this.header.bodyBytes);
    return payloadBytesOf({ ...this.header, bytes: body }) !== null;
  }

  /** Returns the aligned end of the just-validated frame at `at`. */
  endOf(at: number): number {
    return frameEnd(at, this.header.bodyBytes);
  }

  /** Cheap checks that run before the checksum is computed. */
  #isPlausible(header: FrameHeader, extentBytesLeft: number): boolean {
    const owner = this.#owner;
    return header.logId === owner.logId && header.journalEpoch === owner.journalEpoch &&
      header.generation === owner.generation && header.count > 0 &&
      header.entryCount <= header.count &&
      FRAME_HEADER_BYTES + header.bodyBytes <= extentBytesLeft &&
      header.unsyncedPositions <= header.firstPosition;
  }

  #isZero(at: number): boolean {
    const { view } = this.#buffer;
    for (let word = 0; word < TERMINATOR_BYTES; word += 4) {
      if (view.getUint32(at + word) !== 0) return false;
    }
    return true;
  }
}
