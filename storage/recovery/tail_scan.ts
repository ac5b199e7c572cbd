/**
 * Finds the end of a log. Scans its frames from the known end through all later extents, and
 * classifies bad frames.
 *
 * ⛔ A bad or absent frame is *corrupt* if the checkpoint, the commit record or a later frame shows
 * that it had been synced. Nothing is truncated then: the range is recorded as corrupt, and the log
 * continues after it. Any other bad frame is *torn*, and the log is truncated there.
 *
 * @module
 */

import {
  type CommittedEnd,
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
  type StorageLimits,
} from "../layout/mod.ts";
import { UnsyncedFrames } from "./unsynced_frames.ts";

/** The store components that are available during recovery. */
export interface RecoveryDeps extends FrameSource {
  readonly files: DataFiles;
  readonly limits: StorageLimits;
}

/** What the checkpoint, the commit record and the journal say about a log. */
interface ExpectedEnd {
  /** See `RecoveryReport.areEndsProven`. */
  isEndProven: boolean;
  /** The end of the last synced write to the log's extents. */
  synced?: CommittedEnd | undefined;
  /**
   * Whether the journal has all of the log's records from a position on. Its frames there are only
   * copies.
   */
  isJournaledFrom?: (position: number) => boolean;
}

/** A location in a data file. */
export interface FileLocation {
  file: string;
  fileOffset: number;
}

/**
 * The end of a corrupt range: a location in its extent, and the point at which the log continues.
 */
interface Continuation {
  location: number;
  first: LogPoint;
}

/** The state in which the scan of an extent stopped. */
interface ExtentStop {
  isCleanEnd: boolean;
  /** Whether the scan stopped at bytes that are neither a valid frame nor zeroes. */
  hasInvalidBytes: boolean;
  cursor: ExtentCursor;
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
  /**
   * Extents after the truncation point. Their frames may be the only evidence of the torn write.
   */
  readonly truncatedExtents: ExtentImage[] = [];
  readonly #log: LogImage;
  readonly #store: RecoveryDeps;
  readonly #expected: ExpectedEnd;
  readonly #at: LogPoint = { position: 0, offset: 0, payload: 0 };
  #openBatch: OpenBatch | null = null;

  constructor(log: LogImage, store: RecoveryDeps, expected: ExpectedEnd) {
    this.#expected = expected;
    this.unsyncedFrames = new UnsyncedFrames(log.id);
    this.#log = log;
    this.#store = store;
  }

  /** Returns the location at which the log was truncated, or `null` if it ended normally. */
  async run(onFrame: OnFrame): Promise<FileLocation | null> {
    const { extents, knownEnd } = this.#log;
    copyPoint(this.#at, knownEnd);
    let index = extents.length - 1;
    while (index > 0 && extents[index]!.first.position > knownEnd.position) index--;
    let location = extents[index]?.usedBytes ?? 0;
    let torn: FileLocation | null = null;
    while (index >= 0 && index < extents.length) {
      const stop = await this.#scanExtent(index, { location, onFrame });
      if (stop.isCleanEnd) {
        index++;
        location = 0;
        continue;
      }
      if (this.#expected.isJournaledFrom?.(this.#at.position)) {
        this.#truncateAfter(index);
        break;
      }
      const extent = extents[index]!;
      const nextFrame = await stop.cursor.findAfter();
      const evidence = await this.#findEvidence(index, nextFrame);
      if (evidence === "synced") {
        const next = nextFrame ?? this.#endOfFrames(index);
        this.#skipCorruptRange(extent, { location: stop.cursor.location, next });
        location = next.location;
        continue;
      }
      if (stop.hasInvalidBytes || evidence === "written") {
        const fileOffset = extent.start + stop.cursor.location;
        torn = { file: dataFileName(extent.fileNumber), fileOffset };
      }
      this.#truncateAfter(index);
      break;
    }
    this.#truncateOpenBatch();
    copyPoint(knownEnd, this.#at);
    return torn;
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
   * Scans the frames of one extent, up to the first invalid one. `isCleanEnd` is set if the next
   * extent starts where they end. In the last extent, it is set if zeroes follow them, unless those
   * zeroes could be frames that the disk has lost.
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
        return { isCleanEnd: true, hasInvalidBytes: false, cursor };
      }
      const verdict = cursor.tryValidate() ?? await this.#validate(cursor);
      if (verdict !== "frame") {
        // A zeroed sector would also have damaged a previous frame that ends inside it.
        const mayHideFrames = this.#isBeforeSyncedEnd ||
          (!this.#expected.isEndProven && isSectorStart(image.start + cursor.location));
        const isCleanEnd = verdict === "empty" && next === undefined && !mayHideFrames;
        return { isCleanEnd, hasInvalidBytes: verdict === "bad", cursor };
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

  get #isBeforeSyncedEnd(): boolean {
    return this.#at.position < (this.#expected.synced?.end.position ?? 0);
  }

  /**
   * Returns what the commit record and later frames show about a bad frame. `nextFrame` is in the
   * same extent.
   */
  async #findEvidence(
    index: number,
    nextFrame: { syncedPosition: number } | null,
  ): Promise<"synced" | "written" | "none"> {
    if (this.#isBeforeSyncedEnd) return "synced";
    let syncedPosition = nextFrame?.syncedPosition ?? -1;
    for (const extent of this.#log.extents.slice(index + 1)) {
      if (syncedPosition > this.#at.position) break;
      syncedPosition = Math.max(syncedPosition, await this.#syncedPositionIn(extent));
    }
    if (syncedPosition > this.#at.position) return "synced";
    return syncedPosition < 0 ? "none" : "written";
  }

  /**
   * Returns the highest synced position that an extent's frames record, or -1 if it has no valid
   * frame.
   */
  async #syncedPositionIn(image: ExtentImage): Promise<number> {
    const cursor = this.#cursor(image, 0);
    copyPoint(cursor.at, image.first);
    const isValid = await cursor.validate() === "frame";
    const first = isValid ? cursor.header.firstPosition - cursor.header.unsyncedPositions : -1;
    return Math.max(first, (await cursor.findAfter())?.syncedPosition ?? -1);
  }

  /**
   * Returns where the synced frames of an extent ended, from the commit record or from the next
   * extent.
   */
  #endOfFrames(index: number): Continuation {
    const { synced } = this.#expected;
    const { closed, generation, sizeBytes } = this.#log.extents[index]!;
    if (synced?.generation === generation && this.#isBeforeSyncedEnd) {
      return { location: synced.usedBytes, first: synced.end };
    }
    return { location: closed?.usedBytes ?? sizeBytes, first: this.#log.extents[index + 1]!.first };
  }

  /** Records a corrupt range, and continues after it. */
  #skipCorruptRange(
    extent: ExtentImage,
    { location, next }: { location: number; next: Continuation },
  ): void {
    const first = { ...this.#at };
    this.#openBatch = null; // Never truncate an acknowledged append, even if it is partly corrupt.
    extent.usedBytes = next.location;
    copyPoint(this.#at, next.first);
    if (next.first.position <= this.#log.start.position) return; // The range was trimmed.
    // ⛔ Control records take a position but no offset, so a corrupt range with more positions than
    // offsets had one. Point `lastControl` at the range, so that reading the log's last control
    // record fails instead of returning an outdated one.
    const hasControl = next.first.position - first.position > next.first.offset - first.offset;
    if (hasControl) extent.lastControl = first.position;
    this.#log.damage.push({
      fileNumber: extent.fileNumber,
      fileOffset: extent.start + location,
      first,
      next: { ...next.first },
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
