/**
 * The unit on disk. A frame holds adjacent records of one log. An append that is too large for one frame
 * takes several, and all but the last are marked as continued: recovery keeps all of them or none.
 * Frames start on multiples of 8 bytes.
 *
 * | at | bytes | field (little-endian) |
 * | -- | ----- | --------------------- |
 * | 0 | 4 | CRC-32C of the rest of the header and the body, seeded with the store's salt |
 * | 4 | 4 | bits 0–29: body length in bytes; bit 30: it has records of several messages; bit 31: the last append continues in the next frame |
 * | 8 | 4 | log id |
 * | 12 | 4 | journal epoch: a random number, drawn when the epoch begins |
 * | 16 | 4 | generation of the frame's extent |
 * | 20 | 4 | number of positions that its records take |
 * | 24 | 4 | number of offsets that they take |
 * | 28 | 4 | lag: position of the first record minus the position up to which the log was synced when this was written |
 * | 32 | 8 | bits 0–52: position of the first record; the others: the lag's higher bits, which only batches need |
 * | 40 | 8 | offset of the first message (of the next one, if there is none) |
 * | 48 | n | body: packed records (record_batch.ts) |
 *
 * Why these fields are needed:
 *
 * - _Journal epoch and generation_: space is reused and files are preallocated. So an old frame with a
 *   valid checksum may be where the next frame is expected. Only frames of this very extent count.
 * - _Lag_: of frames that were written without a sync between them, a crash may keep a later one and
 *   lose an earlier one. That is a torn tail. A bad frame is corrupt only if a frame after it was
 *   written when the bad one had already been synced.
 * - _Salt_: a client that does not know it can't send a payload that looks like a frame of this store.
 *   So payloads can't mislead a search for frames after a bad one.
 *
 * @module
 */

import { assert, asU32, asU53, getU64, joinHalves, putU64, wrapU32 } from "../../world/mod.ts";
import type { Crc32c } from "../common/mod.ts";

/** Bytes of a frame's header. */
export const FRAME_HEADER_BYTES = 48;
/** Frames start on multiples of this. */
export const FRAME_ALIGN_BYTES = 8;
/** Zeroes after the last frame of a write. No frame begins like that: a journal epoch is never 0. */
export const TERMINATOR_BYTES = 16;

const LENGTH_AT = 4;
const LENGTH_MASK = 0x3fffffff;
const BATCHES_BIT = 0x40000000;
const CONTINUED_BIT = 0x80000000;
const POSITION_AT = 32;
/** A position has so many bits in its higher word. The lag's higher bits follow them. */
const POSITION_HIGH_BITS = 21;
const POSITION_HIGH_MASK = 2 ** POSITION_HIGH_BITS - 1;
const TWO_32 = 2 ** 32;
/** The number of positions that may be written to a log without a sync. */
const LAG_MAX = 2 ** (64 - POSITION_HIGH_BITS) - 1;

/** A decoded frame header. It is reused for frame after frame. */
export class FrameHeader {
  bodyBytes = 0;
  isContinued = false;
  /** It has records of several messages, so `count` doesn't tell how many bytes are payload. */
  hasBatches = false;
  logId = 0;
  journalEpoch = 0;
  generation = 0;
  count = 0;
  entryCount = 0;
  lag = 0;
  firstPosition = 0;
  firstOffset = 0;
}

/** Where the next frame starts after one that starts at `at`. */
export function frameEnd(at: number, bodyBytes: number): number {
  const end = at + FRAME_HEADER_BYTES + bodyBytes;
  return Math.ceil(end / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES;
}

/** The bytes that a frame with such a body takes on disk. */
export function frameBytes(bodyBytes: number): number {
  return frameEnd(0, bodyBytes);
}

/** A buffer with its view, so that the hot path creates neither. */
export interface FrameBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** What it takes to check and seal the frames of one store. */
export interface FrameKey {
  readonly crc: Crc32c;
  readonly salt: number;
}

/** Writes the header of a frame whose body is already at `at + 48`, and the checksum over both. */
export function sealFrame(
  { bytes, view }: FrameBuffer,
  at: number,
  { header, key }: { header: FrameHeader; key: FrameKey },
): void {
  const word = header.bodyBytes | (header.isContinued ? CONTINUED_BIT : 0) |
    (header.hasBatches ? BATCHES_BIT : 0);
  assert(header.bodyBytes <= LENGTH_MASK, "a frame is shorter than 1 GiB");
  view.setUint32(at + LENGTH_AT, wrapU32(word), true);
  view.setUint32(at + 8, asU32(header.logId), true);
  view.setUint32(at + 12, asU32(header.journalEpoch), true);
  view.setUint32(at + 16, asU32(header.generation), true);
  view.setUint32(at + 20, asU32(header.count), true);
  view.setUint32(at + 24, asU32(header.entryCount), true);
  view.setUint32(at + 28, wrapU32(header.lag), true);
  assert(header.lag >= 0 && header.lag <= LAG_MAX, "a log is synced before its lag overflows");
  const positionHigh = Math.floor(asU53(header.firstPosition) / TWO_32);
  const lagHigh = Math.floor(header.lag / TWO_32);
  view.setUint32(at + POSITION_AT, wrapU32(header.firstPosition), true);
  view.setUint32(at + POSITION_AT + 4, wrapU32(positionHigh | lagHigh << POSITION_HIGH_BITS), true);
  putU64(view, at + 40, header.firstOffset);
  const end = at + FRAME_HEADER_BYTES + header.bodyBytes;
  view.setUint32(at, asU32(key.crc(bytes, at + LENGTH_AT, end, key.salt)), true);
}

/** Decodes a header. Does not check it. */
export function decodeFrameHeader(view: DataView, at: number, into: FrameHeader): void {
  const word = view.getUint32(at + LENGTH_AT, true);
  into.bodyBytes = word & LENGTH_MASK;
  into.isContinued = word >= CONTINUED_BIT;
  into.hasBatches = (word & BATCHES_BIT) !== 0;
  into.logId = view.getUint32(at + 8, true);
  into.journalEpoch = view.getUint32(at + 12, true);
  into.generation = view.getUint32(at + 16, true);
  into.count = view.getUint32(at + 20, true);
  into.entryCount = view.getUint32(at + 24, true);
  const high = view.getUint32(at + POSITION_AT + 4, true);
  into.lag = joinHalves(view.getUint32(at + 28, true), high >>> POSITION_HIGH_BITS);
  into.firstPosition = joinHalves(
    view.getUint32(at + POSITION_AT, true),
    high & POSITION_HIGH_MASK,
  );
  into.firstOffset = getU64(view, at + 40);
}

/** Whether the checksum of the frame at `at` is right. Its body must be within the buffer. */
export function checksumHolds(
  { bytes, view }: FrameBuffer,
  at: number,
  { bodyBytes, key }: { bodyBytes: number; key: FrameKey },
): boolean {
  const end = at + FRAME_HEADER_BYTES + bodyBytes;
  return view.getUint32(at, true) === key.crc(bytes, at + LENGTH_AT, end, key.salt);
}
