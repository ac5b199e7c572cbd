/**
 * Determines whether an apparently torn journal continues in another extent.
 *
 * Each journal extent ends with a link, which is the catalog record of the next extent. If the link is corrupt, the
 * journal appears to end there, and all later acknowledged data would be truncated as a torn tail. Before truncating,
 * recovery therefore searches the free space for later extents of the same journal.
 *
 * @module
 */

import type { RecoveryDeps } from "./tail_scan.ts";
import { assert, type DiskFile, type Logger, MalformedError } from "../../world/mod.ts";
import {
  alignExtent,
  type ByteRange,
  CATALOG_LOG_ID,
  cursorOver,
  type DataFile,
  decodeCatalogRecord,
  decodeFrameHeader,
  EXTENT_ALIGN_BYTES,
  type ExtentImage,
  type ExtentLocation,
  FRAME_ALIGN_BYTES,
  FRAME_HEADER_BYTES,
  frameBytes,
  frameEnd,
  FrameHeader,
  FreeSpace,
  isLostSector,
  type LogPoint,
  type StorageLimits,
  type StoreImage,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import { LINK_BODY_BYTES, LINK_BYTES, RECORDS_RESERVE_BYTES } from "../writing/mod.ts";
import { RECORD_HEADER_BYTES } from "../common/mod.ts";

/** Read size for the search of free space, in bytes. */
const SEARCH_BYTES = 4 << 20;
/** Bytes searched between progress log lines. */
const PROGRESS_BYTES = 1 << 30;
/** Size of the first read of a candidate journal extent, in bytes. */
const WINDOW_BYTES = 1 << 16;

/** Dependencies of the search. */
type ContinuationWorld = RecoveryDeps & {
  logger: Logger;
  /** Space of the cold logs, whose images list no extents. */
  coldRanges: readonly ExtentLocation[];
};

/**
 * The result of the search. `synced`: a later frame of this epoch shows that records after the apparent end were
 * synced. `unsynced`: later frames exist, but none shows such a sync. `no`: no later frames exist.
 */
type Continuation = "synced" | "unsynced" | "no";

/** Searches for frames after the journal's apparent end, and returns that `position`. `image` is the state there. */
export async function findContinuation(
  image: StoreImage,
  world: ContinuationWorld,
): Promise<{ isContinued: Continuation; position: number }> {
  const journal = image.logs.find(({ id }) => id === CATALOG_LOG_ID);
  const last = journal?.extents.at(-1);
  if (journal === undefined || last === undefined) return { isContinued: "no", position: 0 };
  const { position } = journal.knownEnd;
  const mayContinue = isNearExtentEnd(last, world.limits) &&
    await isPossibleLink(last, { world, position });
  if (!mayContinue) return { isContinued: "no", position };
  const search = new ContinuationSearch(last, { world, end: journal.knownEnd });
  return { isContinued: await search.searchFreeSpace(freeRanges(image, world)), position };
}

/** Returns whether the extent is full enough that the bad frame, or the one after it, could be a link. */
function isNearExtentEnd({ sizeBytes, usedBytes }: ExtentImage, limits: StorageLimits): boolean {
  const { frameBytesTarget, extentWriteBytesMin } = limits;
  const frameBytesMax = frameBytes(frameBytesTarget + extentWriteBytesMin);
  return sizeBytes - usedBytes <= 2 * LINK_BYTES + RECORDS_RESERVE_BYTES + 2 * frameBytesMax;
}

/**
 * Returns whether the bad frame could be a link or precede one. The search is skipped only for an evident torn write:
 * the header fields are all valid, neither the length nor the record matches a link, and only zeroes follow the frame.
 * If the frame also ends in zeroes, a lost sector may have contained a link.
 */
async function isPossibleLink(
  { journalEpoch, generation, fileNumber, start, sizeBytes, usedBytes }: ExtentImage,
  { world, position }: { world: ContinuationWorld; position: number },
): Promise<boolean> {
  const file = world.files.get(fileNumber).disk;
  if (file === null) return true;
  const length = FRAME_HEADER_BYTES + LINK_BODY_BYTES;
  const buffer = new Uint8Array(length);
  const read = { file, fileOffset: start + usedBytes, buffer, bufferOffset: 0, length, got: 0 };
  await world.disk.read([read]);
  if (read.got < length) return true;
  const header = new FrameHeader();
  decodeFrameHeader(new DataView(buffer.buffer), 0, header);
  const end = frameEnd(usedBytes, header.bodyBytes);
  const isHeaderComplete = header.logId === CATALOG_LOG_ID &&
    header.journalEpoch === journalEpoch &&
    header.generation === generation && header.count > 0 && header.entryCount === 0 &&
    header.firstPosition === position && header.firstOffset === 0 &&
    header.unsyncedPositions <= position &&
    !header.isContinued && end <= sizeBytes;
  if (!isHeaderComplete || header.bodyBytes === LINK_BODY_BYTES) return true;
  if (isLinkRecord(buffer.subarray(FRAME_HEADER_BYTES + RECORD_HEADER_BYTES))) return true;
  const around = FRAME_ALIGN_BYTES + Math.min(TERMINATOR_BYTES, sizeBytes - end);
  const ends = { ...read, fileOffset: start + end - FRAME_ALIGN_BYTES, length: around, got: 0 };
  await world.disk.read([ends]);
  if (ends.got < around) return true;
  const isZero = (from: number, to: number) =>
    buffer.subarray(from, to).every((byte) => byte === 0);
  return isZero(0, FRAME_ALIGN_BYTES) || !isZero(FRAME_ALIGN_BYTES, around);
}

function isLinkRecord(bytes: Uint8Array): boolean {
  try {
    const { kind, logId } = decodeCatalogRecord(bytes);
    return kind === "extent" && logId === CATALOG_LOG_ID;
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    return false;
  }
}

/** Returns the ranges of each file that no known log owns, in ascending order and with aligned starts. */
function freeRanges({ logs }: StoreImage, { coldRanges, files }: ContinuationWorld): ByteRange[] {
  const all = [...files.all()];
  const free = new Map(all.map(({ number, sizeBytes }) => [number, new FreeSpace(sizeBytes)]));
  for (const { extents } of [...logs, { extents: coldRanges }]) {
    for (const { fileNumber, start, sizeBytes } of extents) {
      free.get(fileNumber)?.remove(start, start + alignExtent(sizeBytes));
    }
  }
  return all.flatMap((file) =>
    [...free.get(file.number)!.within(0, Infinity)].map((span) => ({ file, ...span }))
  );
}

class ContinuationSearch {
  readonly #last: ExtentImage;
  readonly #world: ContinuationWorld;
  readonly #end: Readonly<LogPoint>;
  readonly #header: FrameHeader = new FrameHeader();
  readonly #buffer: Uint8Array;
  readonly #view: DataView;
  /** Whether frames were found after the journal's end, none of which shows a sync beyond that end. */
  #hasUnsynced = false;

  constructor(
    last: ExtentImage,
    { world, end }: { world: ContinuationWorld; end: Readonly<LogPoint> },
  ) {
    assert(SEARCH_BYTES % EXTENT_ALIGN_BYTES === 0, "each window starts on an extent boundary");
    this.#last = last;
    this.#world = world;
    this.#end = end;
    this.#buffer = new Uint8Array(SEARCH_BYTES);
    this.#view = new DataView(this.#buffer.buffer);
  }

  /** Checks every aligned location at which an extent could start. */
  async searchFreeSpace(free: readonly ByteRange[]): Promise<Continuation> {
    const { logger } = this.#world;
    const bytes = free.reduce((sum, { length }) => sum + length, 0);
    const text = "journal ends in an invalid frame; searching free space for later journal frames";
    logger.log("info", text, { bytes });
    let searchedBytes = 0, loggedBytes = 0;
    for (const { file, length: rangeBytes, start } of free) {
      const end = start + rangeBytes;
      for (let at = start; at < end; at += SEARCH_BYTES) {
        const length = Math.min(SEARCH_BYTES, end - at);
        if (await this.#hasContinuationIn(file, at, length)) return "synced";
        searchedBytes += length;
        if (searchedBytes - loggedBytes < PROGRESS_BYTES) continue;
        loggedBytes = searchedBytes;
        logger.log("info", "searching free space for later journal frames", {
          searchedBytes,
          bytes,
        });
      }
    }
    logger.log("info", "found no later synced journal frames in free space", { bytes });
    return this.#hasUnsynced ? "unsynced" : "no";
  }

  async #hasContinuationIn(file: DataFile, start: number, length: number): Promise<boolean> {
    if (file.disk === null) return false;
    const got = await this.#tryRead(file.disk, start, length);
    if (got === null) return await this.#hasContinuationInBlocks(file, start, length);
    for (let at = 0; at + FRAME_HEADER_BYTES <= got; at += EXTENT_ALIGN_BYTES) {
      if (this.#isLaterJournalHeader(at) && await this.#hasContinuationAt(file, start + at)) {
        return true;
      }
    }
    return false;
  }

  /** Searches block by block, and skips unreadable blocks. The journal's known extents are read separately. */
  async #hasContinuationInBlocks(file: DataFile, start: number, length: number): Promise<boolean> {
    let badBlocks = 0, firstBadOffset = 0;
    for (let at = start; at < start + length; at += EXTENT_ALIGN_BYTES) {
      const got = await this.#tryRead(file.disk!, at, FRAME_HEADER_BYTES);
      if (got === null && badBlocks++ === 0) firstBadOffset = at;
      if (got !== FRAME_HEADER_BYTES || !this.#isLaterJournalHeader(0)) continue;
      if (await this.#hasContinuationAt(file, at)) return true;
    }
    const text = "failed to read free space; it may contain later journal frames";
    const where = { file: file.name, fileOffset: firstBadOffset, blocks: badBlocks };
    this.#world.logger.log("warn", text, where);
    return false;
  }

  /** Returns the number of bytes read into the buffer, or `null` after a media error. */
  async #tryRead(file: DiskFile, fileOffset: number, length: number): Promise<number | null> {
    const read = { file, fileOffset, buffer: this.#buffer, bufferOffset: 0, length, got: 0 };
    try {
      await this.#world.disk.read([read]);
      return read.got;
    } catch (error) {
      if (isLostSector(error)) return null;
      throw error;
    }
  }

  /** Returns whether the buffer at `at` holds a frame header of a later journal extent. */
  #isLaterJournalHeader(at: number): boolean {
    const header = this.#header;
    decodeFrameHeader(this.#view, at, header);
    const { journalEpoch, generation } = this.#last;
    return header.logId === CATALOG_LOG_ID && header.journalEpoch === journalEpoch &&
      header.generation > generation && header.firstPosition > this.#end.position &&
      Number.isSafeInteger(header.firstPosition);
  }

  /** Returns whether the frames starting at this header show that records after the journal's end were synced. */
  async #hasContinuationAt(file: DataFile, start: number): Promise<boolean> {
    const header = this.#header;
    const at = { position: header.firstPosition, offset: header.firstOffset, payload: 0 };
    const sizeBytes = file.sizeBytes - start;
    const location = { fileNumber: file.number, start, sizeBytes };
    const image = { ...this.#last, ...location, generation: header.generation, first: at };
    const cursor = cursorOver(image, this.#world, {
      logId: CATALOG_LOG_ID,
      at,
      location: 0,
      windowBytes: WINDOW_BYTES,
    });
    while (await cursor.validate() === "frame") {
      const { firstPosition, unsyncedPositions } = cursor.header;
      if (firstPosition - unsyncedPositions > this.#end.position) return true;
      this.#hasUnsynced = true;
      cursor.advance();
    }
    return false;
  }
}
