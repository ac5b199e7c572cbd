/**
 * Finds the end of a log. Scans its frames from the known end through all later extents, and classifies bad frames.
 *
 * ⛔ A bad frame is *torn* if no later frame shows that it had been synced. It was then never acknowledged as durable,
 * and the log is truncated there. If it had been synced, it is *corrupt*. Nothing is truncated then: the range is
 * recorded as corrupt, and the log continues after it.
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

/** The store components that are available during recovery. */
export interface RecoveryDeps extends FrameSource {
  readonly files: DataFiles;
  readonly limits: StorageLimits;
}

/** The result of a tail scan. */
export interface TailFinding {
  /** Location at which the log was truncated, or `null` if it ended normally. */
  torn: FileLocation | null;
  /** Set if the log ends in zeroes that may be a lost sector (`storage/layout/lost_sector.ts`). */
  lostFrom: FileLocation | null;
}

/** A location in a data file. */
interface FileLocation {
  file: string;
  fileOffset: number;
}

/** The first valid frame after a bad one, and the highest synced position that any later frame records. */
interface LaterFrame {
  extentIndex: number;
  location: number;
  first: LogPoint;
  syncedPosition: number;
}

/** The state in which the scan of an extent stopped. */
interface ExtentStop {
  isCleanEnd: boolean;
  /** Whether the scan stopped at bytes that are neither a valid frame nor zeroes. */
  hasInvalidBytes: boolean;
  cursor: ExtentCursor;
  lostFrom: FileLocation | null;
}

/** The start of a multi-frame append whose last frame has not been found yet. */
interface OpenBatch {
  extentIndex: number;
  location: number;
  at: LogPoint;
  lastControl: number;
}

/** Called with each frame's encoded records and journal epoch. */
type OnFrame = (body: Uint8Array, journalEpoch: number) => void;

/** Maximum read size, in bytes. A larger frame is still loaded in one read. */
const WINDOW_BYTES_MAX = 1 << 20;

/** Scans one log's tail and updates its image. */
export class TailScan {
  bytesScanned = 0;
  /** Valid frames that no sync is known to cover. */
  readonly unsyncedFrames: UnsyncedFrames;
  /** Extents after the truncation point. Their frames may be the only evidence of the torn write. */
  readonly truncatedExtents: ExtentImage[] = [];
  readonly #log: LogImage;
  readonly #store: RecoveryDeps;
  readonly #at: LogPoint = { position: 0, offset: 0, payload: 0 };
  #openBatch: OpenBatch | null = null;

  constructor(log: LogImage, store: RecoveryDeps) {
    this.unsyncedFrames = new UnsyncedFrames(log.id);
    this.#log = log;
    this.#store = store;
  }

  async run(onFrame: OnFrame): Promise<TailFinding> {
    const { extents, knownEnd } = this.#log;
    copyPoint(this.#at, knownEnd);
    let index = extents.length - 1;
    while (index > 0 && extents[index]!.first.position > knownEnd.position) index--;
    let location = extents[index]?.usedBytes ?? 0;
    let torn: TailFinding["torn"] = null;
    let lostFrom: TailFinding["lostFrom"] = null;
    while (index >= 0 && index < extents.length) {
      const stop = await this.#scanExtent(index, { location, onFrame });
      if (stop.isCleanEnd) {
        index++;
        location = 0;
        lostFrom = stop.lostFrom;
        continue;
      }
      const later = await this.#findAfter(index, stop.cursor);
      if (later !== null && later.syncedPosition > this.#at.position) {
        this.#openBatch = null; // Never truncate an acknowledged append, even if it is partly corrupt.
        this.#recordCorruptRange(index, { location: stop.cursor.location, next: later.first });
        copyPoint(this.#at, later.first);
        ({ extentIndex: index, location } = later);
        continue;
      }
      const extent = extents[index]!;
      if (stop.hasInvalidBytes || later !== null) {
        const fileOffset = extent.start + stop.cursor.location;
        torn = { file: dataFileName(extent.fileNumber), fileOffset };
      }
      lostFrom = stop.lostFrom;
      this.#truncateAfter(index);
      break;
    }
    this.#truncateOpenBatch();
    copyPoint(knownEnd, this.#at);
    return { torn, lostFrom };
  }

  /** Truncates a multi-frame append whose last frame is missing. It was never acknowledged. */
  #truncateOpenBatch(): void {
    const batch = this.#openBatch;
    if (batch === null) return;
    this.#truncateAfter(batch.extentIndex);
    const last = this.#log.extents[batch.extentIndex]!;
    last.usedBytes = batch.location;
    last.lastControl = batch.lastControl;
    copyPoint(this.#at, batch.at);
  }

  #truncateAfter(index: number): void {
    for (const extent of this.#log.extents.splice(index + 1)) this.truncatedExtents.push(extent);
  }

  /**
   * Scans the frames of one extent. `isCleanEnd` is set if they end normally: either this is the last extent,
   * or the next extent starts where they end.
   */
  async #scanExtent(
    index: number,
    { location, onFrame }: { location: number; onFrame: OnFrame },
  ): Promise<ExtentStop> {
    const image = this.#log.extents[index]!;
    const cursor = this.#cursor(image, location);
    for (;;) {
      const next = this.#log.extents[index + 1];
      if (next !== undefined && next.first.position === cursor.at.position) {
        return { isCleanEnd: true, hasInvalidBytes: false, cursor, lostFrom: null };
      }
      const verdict = cursor.tryValidate() ?? await this.#validate(cursor);
      if (verdict !== "frame") {
        const isEnd = verdict === "empty" && next === undefined;
        const fileOffset = image.start + cursor.location;
        const isAmbiguous = isEnd && isSectorStart(fileOffset);
        // Zeroes mark the end, unless they are a lost sector.
        const isCleanEnd = isEnd && !(isAmbiguous && await cursor.hasMoreWithin(LOOK_AHEAD_BYTES));
        const lostFrom = isAmbiguous ? { file: dataFileName(image.fileNumber), fileOffset } : null;
        return { isCleanEnd, hasInvalidBytes: verdict === "bad", cursor, lostFrom };
      }
      const { header, at } = cursor;
      if (!header.isContinued) this.#openBatch = null;
      else {
        const { location } = cursor;
        const { lastControl } = image;
        this.#openBatch ??= { extentIndex: index, location, at: { ...at }, lastControl };
      }
      if (header.count > header.entryCount) image.lastControl = at.position;
      this.unsyncedFrames.add(image, cursor);
      onFrame(cursor.body(), image.journalEpoch);
      cursor.advance();
      image.usedBytes = cursor.location;
      copyPoint(this.#at, cursor.at);
    }
  }

  /** Finds the first valid frame after a bad one, in the same extent or a later one. */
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

  /** Finds the first valid frame in an extent. */
  async #firstIn(index: number): Promise<Omit<LaterFrame, "extentIndex"> | null> {
    const image = this.#log.extents[index]!;
    const cursor = this.#cursor(image, 0);
    copyPoint(cursor.at, image.first);
    if (await cursor.validate() !== "frame") return await cursor.findAfter();
    const { firstPosition, unsyncedPositions } = cursor.header;
    const found = {
      location: 0,
      first: { ...image.first },
      syncedPosition: firstPosition - unsyncedPositions,
    };
    const later = await cursor.findAfter();
    if (later !== null) {
      found.syncedPosition = Math.max(found.syncedPosition, later.syncedPosition);
    }
    return found;
  }

  #recordCorruptRange(
    index: number,
    { location, next }: { location: number; next: LogPoint },
  ): void {
    if (next.position <= this.#log.start.position) return; // The range was trimmed.
    const extent = this.#log.extents[index]!;
    this.#log.damage.push({
      fileNumber: extent.fileNumber,
      fileOffset: extent.start + location,
      first: { ...this.#at },
      next: { ...next },
    });
    this.#log.isUncertain = true;
  }

  async #validate(cursor: ExtentCursor): Promise<"frame" | "empty" | "bad"> {
    const verdict = await cursor.validate();
    this.bytesScanned += cursor.windowBytes;
    cursor.growWindow(WINDOW_BYTES_MAX);
    return verdict;
  }

  #cursor(image: ExtentImage, location: number): ExtentCursor {
    const windowBytes = this.#store.limits.recoveryProbeBytes;
    return cursorOver(image, this.#store, {
      logId: this.#log.id,
      at: this.#at,
      location,
      windowBytes,
    });
  }
}
