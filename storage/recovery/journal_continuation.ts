/**
 * Finds out whether a journal that looks torn continues elsewhere.
 *
 * Each journal extent ends with a link: the record of the next one. If the link is corrupt, the journal
 * seems to end there, and everything acknowledged since would be cut as a torn tail. So before a cut,
 * recovery searches the free space for further extents of this journal.
 *
 * @module
 */

import type { RecoveryParts } from "./tail_scan.ts";
import { assert, type DiskFile, type Logger, MalformedError } from "../../world/mod.ts";
import {
  alignExtent,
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
  isLostSector,
  type LogPoint,
  type StorageLimits,
  type StoreImage,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import { LINK_BODY_BYTES, LINK_BYTES, RECORDS_RESERVE_BYTES } from "../writing/mod.ts";
import { RECORD_HEADER_BYTES } from "../common/mod.ts";

/** Bytes of free space to read at a time. */
const SEARCH_BYTES = 4 << 20;
/** One progress line is logged per this many bytes. */
const PROGRESS_BYTES = 1 << 30;
/** Bytes to read first where a journal extent seems to begin. */
const WINDOW_BYTES = 1 << 16;

/** What the search works with. */
type ContinuationWorld = RecoveryParts & {
  logger: Logger;
  /** The space of the logs whose images have no extents. */
  coldRanges: readonly ExtentLocation[];
};

/** A range of bytes in a file. */
interface Range {
  start: number;
  end: number;
}

/**
 * Whether later frames of this journal epoch were found elsewhere. `synced`: one of them was written after
 * records behind the seeming end had been synced. `unsynced`: there are some, but none shows that.
 */
type Continuation = "synced" | "unsynced" | "no";

/** Searches for frames after the journal's seeming end, `position`. `image` is the state up to there. */
export async function findContinuation(
  image: StoreImage,
  world: ContinuationWorld,
): Promise<{ isContinued: Continuation; position: number }> {
  const journal = image.logs.find(({ id }) => id === CATALOG_LOG_ID);
  const last = journal?.extents.at(-1);
  if (journal === undefined || last === undefined) return { isContinued: "no", position: 0 };
  const { position } = journal.known;
  const mayGoOn = endsWhereLinkMayBe(last, world.limits) &&
    await mayBeLink(last, { world, position });
  if (!mayGoOn) return { isContinued: "no", position };
  const search = new ContinuationSearch(last, { world, end: journal.known });
  return { isContinued: await search.searchFreeSpace(unclaimed(image, world)), position };
}

/** A link is written when the next frame does not fit. It may be the bad frame, or follow it. */
function endsWhereLinkMayBe({ sizeBytes, usedBytes }: ExtentImage, limits: StorageLimits): boolean {
  const { frameBytesTarget, extentWriteBytesMin } = limits;
  const longest = frameBytes(frameBytesTarget + extentWriteBytesMin);
  return sizeBytes - usedBytes <= 2 * LINK_BYTES + RECORDS_RESERVE_BYTES + 2 * longest;
}

/**
 * Whether the bad frame may be a link, or may have one after it. A corrupt frame may have any content. But
 * suppose that all its header fields are right, it has neither a link's length nor a link's record, and only
 * zeroes follow it: then it is a frame whose write was cut short, and the free space need not be searched.
 * If the end of the frame is zeroes too, a lost sector may have been a link.
 */
async function mayBeLink(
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
    header.firstPosition === position && header.firstOffset === 0 && header.lag <= position &&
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

/** Space in the files that no known log has: ascending ranges, with aligned starts. */
function unclaimed(
  { logs }: StoreImage,
  { coldRanges, files }: ContinuationWorld,
): Map<DataFile, Range[]> {
  const claimed = new Map<number, Range[]>();
  for (const { extents } of [...logs, { extents: coldRanges }]) {
    for (const { fileNumber, start, sizeBytes } of extents) {
      const range = { start, end: start + alignExtent(sizeBytes) };
      const ranges = claimed.get(fileNumber);
      if (ranges === undefined) claimed.set(fileNumber, [range]);
      else ranges.push(range);
    }
  }
  const free = new Map<DataFile, Range[]>();
  for (const file of files.all()) {
    const ranges: Range[] = [];
    let start = 0;
    const taken = (claimed.get(file.number) ?? []).sort((a, b) => a.start - b.start);
    for (const range of [...taken, { start: file.sizeBytes, end: file.sizeBytes }]) {
      const end = Math.min(range.start, file.sizeBytes);
      if (end > start) ranges.push({ start, end });
      start = Math.max(start, range.end);
    }
    free.set(file, ranges);
  }
  return free;
}

class ContinuationSearch {
  readonly #last: ExtentImage;
  readonly #world: ContinuationWorld;
  readonly #end: Readonly<LogPoint>;
  readonly #header: FrameHeader = new FrameHeader();
  readonly #buffer: Uint8Array;
  readonly #view: DataView;
  /** Frames after the journal's end were found, but none shows that anything there was synced. */
  #hasUnsynced = false;

  constructor(
    last: ExtentImage,
    { world, end }: { world: ContinuationWorld; end: Readonly<LogPoint> },
  ) {
    assert(SEARCH_BYTES % EXTENT_ALIGN_BYTES === 0, "each window begins where an extent may begin");
    this.#last = last;
    this.#world = world;
    this.#end = end;
    this.#buffer = new Uint8Array(SEARCH_BYTES);
    this.#view = new DataView(this.#buffer.buffer);
  }

  /** Checks each place where an extent may begin. */
  async searchFreeSpace(free: ReadonlyMap<DataFile, readonly Range[]>): Promise<Continuation> {
    const { logger } = this.#world;
    let bytes = 0;
    for (const { start, end } of [...free.values()].flat()) bytes += end - start;
    const text = "the journal ends in a bad frame: searching the free space for its continuation";
    logger.log("info", text, { bytes });
    let looked = 0, told = 0;
    for (const [file, ranges] of free) {
      for (const { start, end } of ranges) {
        for (let at = start; at < end; at += SEARCH_BYTES) {
          const length = Math.min(SEARCH_BYTES, end - at);
          if (await this.#isBetween(file, at, length)) return "synced";
          looked += length;
          if (looked - told < PROGRESS_BYTES) continue;
          told = looked;
          logger.log("info", "searching the free space for the journal's continuation", {
            looked,
            bytes,
          });
        }
      }
    }
    logger.log("info", "the free space has no continuation of the journal", { bytes });
    return this.#hasUnsynced ? "unsynced" : "no";
  }

  async #isBetween(file: DataFile, start: number, length: number): Promise<boolean> {
    if (file.disk === null) return false;
    const got = await this.#tryRead(file.disk, start, length);
    if (got === null) return await this.#isInAnyBlock(file, start, length);
    for (let at = 0; at + FRAME_HEADER_BYTES <= got; at += EXTENT_ALIGN_BYTES) {
      if (this.#isNext(at) && await this.#isAt(file, start + at)) return true;
    }
    return false;
  }

  /** Skips blocks that can't be read. Recovery reads the journal's own extents elsewhere. */
  async #isInAnyBlock(file: DataFile, start: number, length: number): Promise<boolean> {
    let bad = 0, firstBad = 0;
    for (let at = start; at < start + length; at += EXTENT_ALIGN_BYTES) {
      const got = await this.#tryRead(file.disk!, at, FRAME_HEADER_BYTES);
      if (got === null && bad++ === 0) firstBad = at;
      if (got !== FRAME_HEADER_BYTES || !this.#isNext(0)) continue;
      if (await this.#isAt(file, at)) return true;
    }
    const text = "free space can't be read: it may hold a continuation of the journal";
    const where = { file: file.name, fileOffset: firstBad, blocks: bad };
    this.#world.logger.log("warn", text, where);
    return false;
  }

  /** Returns the number of bytes read into the buffer; `null` after a read error. */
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

  /** Whether the loaded bytes at `at` begin like a later extent of the journal. */
  #isNext(at: number): boolean {
    const header = this.#header;
    decodeFrameHeader(this.#view, at, header);
    const { journalEpoch, generation } = this.#last;
    return header.logId === CATALOG_LOG_ID && header.journalEpoch === journalEpoch &&
      header.generation > generation && header.firstPosition > this.#end.position &&
      Number.isSafeInteger(header.firstPosition);
  }

  /** Whether the frames from this header on show that records after the journal's end were synced. */
  async #isAt(file: DataFile, start: number): Promise<boolean> {
    const header = this.#header;
    const at = { position: header.firstPosition, offset: header.firstOffset, payload: 0 };
    const sizeBytes = file.sizeBytes - start;
    const place = { fileNumber: file.number, start, sizeBytes };
    const image = { ...this.#last, ...place, generation: header.generation, first: at };
    const cursor = cursorOver(image, this.#world, {
      logId: CATALOG_LOG_ID,
      at,
      place: 0,
      windowBytes: WINDOW_BYTES,
    });
    while (await cursor.judge() === "frame") {
      const { firstPosition, lag } = cursor.header;
      if (firstPosition - lag > this.#end.position) return true;
      this.#hasUnsynced = true;
      cursor.advance();
    }
    return false;
  }
}
