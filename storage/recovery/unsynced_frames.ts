/**
 * Tracks which of the recovered frames may exist only in the page cache.
 *
 * Each frame records its log's synced position at write time (`unsyncedPositions` in frame.ts). In
 * the journal, all frames before that position are on disk. write_back.ts rewrites the remainder,
 * usually the last cycle's frames.
 *
 * ⛔ This does not hold for the extents of other logs, whose records may have been synced only in
 * the journal:
 *
 * 1. A record moves from the journal to its log's extents. The device fails that write, and no sync
 *    reports it.
 * 2. The log's next frame marks the record as synced, which is true only of its copy in the
 *    journal.
 * 3. The process is killed. The next process finds the record in the page cache, and frees the old
 *    journal.
 * 4. A power loss destroys the only copy.
 *
 * For those logs, all frames since the last checkpoint therefore count as unsynced.
 *
 * @module
 */

import {
  CATALOG_LOG_ID,
  type ExtentImage,
  type FrameHeader,
  type LogPoint,
} from "../layout/mod.ts";

/** Adjacent valid frames in one extent. */
export interface UnsyncedFrameRange {
  readonly logId: number;
  readonly extent: ExtentImage;
  /** Location of the first frame in the extent, and the log point at which it starts. */
  readonly location: number;
  readonly at: LogPoint;
  /** Exclusive end of the range. */
  endPosition: number;
}

/** Collects the possibly unsynced frames of one log. The tail scan adds frames in log order. */
export class UnsyncedFrames {
  ranges: UnsyncedFrameRange[] = [];
  readonly #logId: number;
  #syncedPosition = -1;

  constructor(logId: number) {
    this.#logId = logId;
  }

  /** Adds the next valid frame. */
  add(
    extent: ExtentImage,
    { location, at, header }: { location: number; at: LogPoint; header: FrameHeader },
  ): void {
    const isJournal = this.#logId === CATALOG_LOG_ID;
    const syncedPosition = isJournal ? header.firstPosition - header.unsyncedPositions : -1;
    const endPosition = header.firstPosition + header.count;
    const last = this.ranges.at(-1);
    const isContinued = last !== undefined && last.extent === extent &&
      last.endPosition === header.firstPosition && syncedPosition <= this.#syncedPosition;
    if (isContinued) {
      last.endPosition = endPosition;
      return;
    }
    if (syncedPosition > this.#syncedPosition) {
      this.#syncedPosition = syncedPosition;
      this.ranges = this.ranges.filter((range) => range.endPosition > syncedPosition);
    }
    this.ranges.push({ logId: this.#logId, extent, location, at: { ...at }, endPosition });
  }
}
