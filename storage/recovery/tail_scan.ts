/**
 * Finds where a log ends. Reads its frames from the known end on, through later extents, and decides what
 * a bad frame means.
 *
 * ⛔ *Torn*: no later frame of the log was written after the bad one had been synced. So the bad frame was
 * never acknowledged as durable, and the log is cut there. *Corrupt*: there is such a frame. Then nothing is
 * cut: the range is noted as damage, and the log continues after it.
 *
 * @module
 */

import {
  copyPoint,
  cursorOver,
  dataFileName,
  type DataFiles,
  type ExtentCursor,
  type ExtentImage,
  type FrameSource,
  isSectorStart,
  type LogImage,
  type LogPoint,
  LOOK_AHEAD_BYTES,
  type StorageLimits,
} from "../layout/mod.ts";
import { UnsyncedFrames } from "./unsynced_frames.ts";

/** What of a store is known before its state is. */
export interface RecoveryParts extends FrameSource {
  readonly files: DataFiles;
  readonly limits: StorageLimits;
}

/** How a log ended. */
export interface TailFinding {
  /** Where the log was cut; `null` if it ended properly. */
  torn: FileLocation | null;
  /** Set if the log ends in zeroes that may be a lost sector (`storage/layout/lost_sector.ts`). */
  lostFrom: FileLocation | null;
}

/** A place in a file. */
interface FileLocation {
  file: string;
  fileOffset: number;
}

/** The first valid frame after a bad one, and how far all valid frames after it say that the log was synced. */
interface LaterFrame {
  extentIndex: number;
  place: number;
  first: LogPoint;
  syncedPosition: number;
}

/** Where the scan of an extent stopped. */
interface ExtentStop {
  isGood: boolean;
  /** There are bytes that are neither a frame nor zeroes. */
  hasSomething: boolean;
  cursor: ExtentCursor;
  lostFrom: FileLocation | null;
}

/** The beginning of a batch whose last frame was not found yet. */
interface OpenBatch {
  extentIndex: number;
  place: number;
  at: LogPoint;
  lastControl: number;
}

/** Called with each frame's packed records and its journal epoch. */
type OnFrame = (body: Uint8Array, journalEpoch: number) => void;

/** The largest window. A larger frame gets a window of its own size. */
const WINDOW_BYTES_MAX = 1 << 20;

/** Scans one log's tail and updates its image. */
export class TailScan {
  bytesScanned = 0;
  /** Valid frames that no sync is known to cover. */
  readonly unsyncedFrames: UnsyncedFrames;
  /** Extents after the place where the log was cut. Their frames may be the only sign of the cut. */
  readonly cutOff: ExtentImage[] = [];
  readonly #log: LogImage;
  readonly #store: RecoveryParts;
  readonly #at: LogPoint = { position: 0, offset: 0, payload: 0 };
  #openBatch: OpenBatch | null = null;

  constructor(log: LogImage, store: RecoveryParts) {
    this.unsyncedFrames = new UnsyncedFrames(log.id);
    this.#log = log;
    this.#store = store;
  }

  async run(onFrame: OnFrame): Promise<TailFinding> {
    const { extents, known } = this.#log;
    copyPoint(this.#at, known);
    let index = extents.length - 1;
    while (index > 0 && extents[index]!.first.position > known.position) index--;
    let place = extents[index]?.usedBytes ?? 0;
    let torn: TailFinding["torn"] = null;
    let lostFrom: TailFinding["lostFrom"] = null;
    while (index >= 0 && index < extents.length) {
      const stop = await this.#scanExtent(index, { place, onFrame });
      if (stop.isGood) {
        index++;
        place = 0;
        lostFrom = stop.lostFrom;
        continue;
      }
      const later = await this.#findAfter(index, stop.cursor);
      if (later !== null && later.syncedPosition > this.#at.position) {
        this.#openBatch = null; // an acknowledged batch is not cut, even if a part of it is corrupt
        this.#recordCorruptRange(index, { place: stop.cursor.place, next: later.first });
        copyPoint(this.#at, later.first);
        ({ extentIndex: index, place } = later);
        continue;
      }
      const extent = extents[index]!;
      if (stop.hasSomething || later !== null) {
        const fileOffset = extent.start + stop.cursor.place;
        torn = { file: dataFileName(extent.fileNumber), fileOffset };
      }
      lostFrom = stop.lostFrom;
      this.#cutAfter(index);
      break;
    }
    this.#cutOpenBatch();
    copyPoint(known, this.#at);
    return { torn, lostFrom };
  }

  /** Cuts a batch whose last frame is missing. It was never acknowledged. */
  #cutOpenBatch(): void {
    const batch = this.#openBatch;
    if (batch === null) return;
    this.#cutAfter(batch.extentIndex);
    const last = this.#log.extents[batch.extentIndex]!;
    last.usedBytes = batch.place;
    last.lastControl = batch.lastControl;
    copyPoint(this.#at, batch.at);
  }

  #cutAfter(index: number): void {
    for (const extent of this.#log.extents.splice(index + 1)) this.cutOff.push(extent);
  }

  /**
   * Walks over an extent's frames. `isGood`: the frames end here, and this is the last extent, or the next one
   * begins at the same record.
   */
  async #scanExtent(
    index: number,
    { place, onFrame }: { place: number; onFrame: OnFrame },
  ): Promise<ExtentStop> {
    const image = this.#log.extents[index]!;
    const cursor = this.#cursor(image, place);
    for (;;) {
      const next = this.#log.extents[index + 1];
      if (next !== undefined && next.first.position === cursor.at.position) {
        return { isGood: true, hasSomething: false, cursor, lostFrom: null };
      }
      const verdict = cursor.tryJudge() ?? await this.#judge(cursor);
      if (verdict !== "frame") {
        const isEnd = verdict === "empty" && next === undefined;
        const fileOffset = image.start + cursor.place;
        const mayBeLost = isEnd && isSectorStart(fileOffset);
        // Zeroes mark the end, unless they are a lost sector.
        const isGood = isEnd && !(mayBeLost && await cursor.hasMoreWithin(LOOK_AHEAD_BYTES));
        const lostFrom = mayBeLost ? { file: dataFileName(image.fileNumber), fileOffset } : null;
        return { isGood, hasSomething: verdict === "bad", cursor, lostFrom };
      }
      const { header, at } = cursor;
      if (!header.isContinued) this.#openBatch = null;
      else {
        const { place } = cursor;
        const { lastControl } = image;
        this.#openBatch ??= { extentIndex: index, place, at: { ...at }, lastControl };
      }
      if (header.count > header.entryCount) image.lastControl = at.position;
      this.unsyncedFrames.add(image, cursor);
      onFrame(cursor.body(), image.journalEpoch);
      cursor.advance();
      image.usedBytes = cursor.place;
      copyPoint(this.#at, cursor.at);
    }
  }

  /** The first valid frame after a bad one, in its extent or later ones. */
  async #findAfter(index: number, cursor: ExtentCursor): Promise<LaterFrame | null> {
    let later: LaterFrame | null = null;
    const add = (extentIndex: number, found: Omit<LaterFrame, "extentIndex"> | null) => {
      if (found === null) return;
      later ??= { extentIndex, ...found };
      later.syncedPosition = Math.max(later.syncedPosition, found.syncedPosition);
    };
    add(index, await cursor.findAfter());
    for (let next = index + 1; next < this.#log.extents.length; next++) {
      add(next, await this.#firstIn(next));
    }
    return later;
  }

  /** An extent's first valid frame, at its beginning or later. */
  async #firstIn(index: number): Promise<Omit<LaterFrame, "extentIndex"> | null> {
    const image = this.#log.extents[index]!;
    const cursor = this.#cursor(image, 0);
    copyPoint(cursor.at, image.first);
    if (await cursor.judge() !== "frame") return await cursor.findAfter();
    const { firstPosition, lag } = cursor.header;
    const found = { place: 0, first: { ...image.first }, syncedPosition: firstPosition - lag };
    const later = await cursor.findAfter();
    if (later !== null) {
      found.syncedPosition = Math.max(found.syncedPosition, later.syncedPosition);
    }
    return found;
  }

  #recordCorruptRange(index: number, { place, next }: { place: number; next: LogPoint }): void {
    if (next.position <= this.#log.start.position) return; // trimmed
    const extent = this.#log.extents[index]!;
    this.#log.damage.push({
      fileNumber: extent.fileNumber,
      fileOffset: extent.start + place,
      first: { ...this.#at },
      next: { ...next },
    });
    this.#log.isUncertain = true;
  }

  async #judge(cursor: ExtentCursor): Promise<"frame" | "empty" | "bad"> {
    const verdict = await cursor.judge();
    this.bytesScanned += cursor.windowBytes;
    cursor.growWindow(WINDOW_BYTES_MAX);
    return verdict;
  }

  #cursor(image: ExtentImage, place: number): ExtentCursor {
    const windowBytes = this.#store.limits.recoveryProbeBytes;
    return cursorOver(image, this.#store, {
      logId: this.#log.id,
      at: this.#at,
      place,
      windowBytes,
    });
  }
}
