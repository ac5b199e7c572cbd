/**
 * A frame is the checksummed unit on disk, and holds consecutive records of one log. An append that
 * is too large for one frame spans several, and all but the last are flagged as continued. Recovery
 * retains such a multi-frame append completely or not at all. Frames are aligned to 8 bytes.
 *
 * | at | bytes | field (little-endian) |
 * | -- | ----- | --------------------- |
 * | 0 | 4 | CRC-32C of the rest of the header and the body, seeded with the store's salt |
 * | 4 | 4 | bits 0–29: body length in bytes; bit 30: contains batch records; bit 31: continued in the next frame |
 * | 8 | 4 | log id |
 * | 12 | 4 | journal epoch: a random number that is chosen when the epoch starts |
 * | 16 | 4 | generation of the frame's extent |
 * | 20 | 4 | `count`: number of positions in the frame (one per message or control record) |
 * | 24 | 4 | `entryCount`: number of offsets in the frame (one per message) |
 * | 28 | 4 | low bits of `unsyncedPositions`: the first position minus the log's synced position at write time |
 * | 32 | 8 | bits 0–52: position of the first record; bits 53–63: high bits of `unsyncedPositions` |
 * | 40 | 8 | offset of the first message, or of the next message if the frame has none |
 * | 48 | n | body: encoded records (record_batch.ts) |
 *
 * Why these fields are needed:
 *
 * - _Journal epoch and generation_: space is reused and files are preallocated, so a stale frame
 *   with a valid checksum may lie where the next frame is expected. Only frames that match the
 *   current extent are valid.
 * - _Unsynced positions_: if frames are written with no sync between them, a crash may persist a
 *   later frame and lose an earlier frame. That is a torn write. An invalid frame is corrupt only
 *   if a later frame shows that it was synced.
 * - _Salt_: without the salt, a client cannot forge a payload that looks like a frame of this
 *   store. Payloads therefore cannot mislead the search for the next frame after a bad one.
 *
 * @module
 */

import {
  assert,
  asU32,
  asU53,
  getU32,
  getU64,
  joinHalves,
  putU64,
  wrapU32,
} from "../../world/mod.ts";
import type { Crc32c } from "../common/mod.ts";

/** Size of a frame header, in bytes. */
export const FRAME_HEADER_BYTES = 48;
/** Frame alignment, in bytes. */
export const FRAME_ALIGN_BYTES = 8;
/**
 * Number of zero bytes after the last frame of a write. No frame starts with them, because an epoch
 * is never 0.
 */
export const TERMINATOR_BYTES = 16;

/** Location of the journal epoch in a frame header. */
export const FRAME_EPOCH_AT = 12;

const LENGTH_AT = 4;
const LENGTH_MASK = 0x3fffffff;
const BATCHES_BIT = 0x40000000;
const CONTINUED_BIT = 0x80000000;
const POSITION_AT = 32;
/**
 * Number of position bits in the high word. The remaining bits hold the high bits of
 * `unsyncedPositions`.
 */
const POSITION_HIGH_BITS = 21;
const POSITION_HIGH_MASK = 2 ** POSITION_HIGH_BITS - 1;
const TWO_32 = 2 ** 32;
/** Maximum number of unsynced positions in a log. */
const UNSYNCED_POSITIONS_MAX = 2 ** (64 - POSITION_HIGH_BITS) - 1;

/** A decoded frame header. Mutable, so that one instance can be reused for many frames. */
export class FrameHeader {
  bodyBytes = 0;
  isContinued = false;
  /**
   * Whether the frame contains batch records. If so, the payload size cannot be derived from
   * `count`.
   */
  hasBatches = false;
  logId = 0;
  journalEpoch = 0;
  generation = 0;
  count = 0;
  entryCount = 0;
  unsyncedPositions = 0;
  firstPosition = 0;
  firstOffset = 0;
}

/** Returns the aligned end of a frame that starts at `at`. */
export function frameEnd(at: number, bodyBytes: number): number {
  const end = at + FRAME_HEADER_BYTES + bodyBytes;
  return Math.ceil(end / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES;
}

/** Returns the on-disk size of a frame with the given body size. */
export function frameBytes(bodyBytes: number): number {
  return frameEnd(0, bodyBytes);
}

/** A buffer and its `DataView`, so that the hot path allocates neither. */
export interface FrameBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** The checksum function and salt of one store's frames. */
export interface FrameKey {
  readonly crc: Crc32c;
  readonly salt: number;
  /**
   * If set, a reader corrects one flipped bit per frame in its buffer, and reports an id of that
   * frame.
   */
  readonly onCorrected?: ((frame: string) => void) | undefined;
}

/** Writes the header and checksum of a frame whose body is already at `at + 48`. */
export function sealFrame(
  { bytes, view }: FrameBuffer,
  at: number,
  { header, key }: { header: FrameHeader; key: FrameKey },
): void {
  const word = header.bodyBytes | (header.isContinued ? CONTINUED_BIT : 0) |
    (header.hasBatches ? BATCHES_BIT : 0);
  assert(header.bodyBytes <= LENGTH_MASK, "a frame must be smaller than 1 GiB");
  view.setUint32(at + LENGTH_AT, wrapU32(word), true);
  view.setUint32(at + 8, asU32(header.logId), true);
  view.setUint32(at + FRAME_EPOCH_AT, asU32(header.journalEpoch), true);
  view.setUint32(at + 16, asU32(header.generation), true);
  view.setUint32(at + 20, asU32(header.count), true);
  view.setUint32(at + 24, asU32(header.entryCount), true);
  view.setUint32(at + 28, wrapU32(header.unsyncedPositions), true);
  assert(
    header.unsyncedPositions >= 0 && header.unsyncedPositions <= UNSYNCED_POSITIONS_MAX,
    "the number of unsynced positions must fit in the frame header",
  );
  const positionHigh = Math.floor(asU53(header.firstPosition) / TWO_32);
  const unsyncedHigh = Math.floor(header.unsyncedPositions / TWO_32);
  view.setUint32(at + POSITION_AT, wrapU32(header.firstPosition), true);
  view.setUint32(
    at + POSITION_AT + 4,
    wrapU32(positionHigh | unsyncedHigh << POSITION_HIGH_BITS),
    true,
  );
  putU64(view, at + 40, header.firstOffset);
  const end = at + FRAME_HEADER_BYTES + header.bodyBytes;
  view.setUint32(at, asU32(key.crc(bytes, at + LENGTH_AT, end, key.salt)), true);
}

/** Decodes a header without validating it. */
export function decodeFrameHeader(view: DataView, at: number, into: FrameHeader): void {
  const word = view.getUint32(at + LENGTH_AT, true);
  into.bodyBytes = word & LENGTH_MASK;
  into.isContinued = word >= CONTINUED_BIT;
  into.hasBatches = (word & BATCHES_BIT) !== 0;
  into.logId = view.getUint32(at + 8, true);
  into.journalEpoch = view.getUint32(at + FRAME_EPOCH_AT, true);
  into.generation = view.getUint32(at + 16, true);
  into.count = view.getUint32(at + 20, true);
  into.entryCount = view.getUint32(at + 24, true);
  const high = view.getUint32(at + POSITION_AT + 4, true);
  into.unsyncedPositions = joinHalves(view.getUint32(at + 28, true), high >>> POSITION_HIGH_BITS);
  into.firstPosition = joinHalves(
    view.getUint32(at + POSITION_AT, true),
    high & POSITION_HIGH_MASK,
  );
  into.firstOffset = getU64(view, at + 40);
}

/**
 * Returns whether the checksum of the frame at `at` is valid. The body must be within the buffer.
 */
export function isChecksumValid(
  { bytes, view }: FrameBuffer,
  at: number,
  { bodyBytes, key }: { bodyBytes: number; key: FrameKey },
): boolean {
  const end = at + FRAME_HEADER_BYTES + bodyBytes;
  return view.getUint32(at, true) === key.crc(bytes, at + LENGTH_AT, end, key.salt);
}

/**
 * Reads the body size and the checksum from a frame header, without verifying them. Also returns
 * `seed`, the CRC of the header. The frame is intact if the body's CRC, continued from `seed`,
 * equals the checksum.
 */
export function claimsOfHeader(
  bytes: Uint8Array,
  key: FrameKey,
): { bodyBytes: number; seed: number; checksum: number } {
  return {
    bodyBytes: getU32(bytes, LENGTH_AT) & LENGTH_MASK,
    seed: key.crc(bytes, LENGTH_AT, FRAME_HEADER_BYTES, key.salt),
    checksum: getU32(bytes, 0),
  };
}
