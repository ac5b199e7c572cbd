/**
 * The checkpoint mark: the journal position at which replay of the next checkpoint starts.
 *
 * A checkpoint requires all records before the mark to be in their logs' extents. They move there incrementally while
 * appends continue to modify the logs. Replay applies every catalog record after the mark, so the checkpoint must
 * describe the logs as of the mark, not as of the time it is written:
 *
 * - Extents allocated after the mark are omitted. Their generations identify them.
 * - Records written to older extents after the mark may be included, because recovery finds them in either case.
 * - If extents were removed after the mark, the checkpoint uses the log's image from before the removal.
 *
 * @module
 */

import { copyLogImage, type LogImage } from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";

/** The current journal epoch and its extent generation counter. Every frame carries an epoch and a generation. */
export interface JournalEpoch {
  number: number;
  nextGeneration: number;
}

/** Tracks the mark, and retains the images of logs that lose extents after it. Set by the checkpoint manager. */
export class CheckpointMark {
  readonly #epoch: JournalEpoch;
  /** The first extent generation after the mark, or `Infinity` if no mark is set. */
  #generation = Infinity;
  #nextLogId = 0;
  readonly #images = new Map<number, LogImage>();

  constructor(epoch: JournalEpoch) {
    this.#epoch = epoch;
  }

  /** Sets the mark at the journal's current end. Logs with an id of `nextLogId` or higher are created after it. */
  set(nextLogId: number): void {
    this.#generation = this.#epoch.nextGeneration;
    this.#nextLogId = nextLogId;
  }

  /** Removes the mark. */
  clear(): void {
    this.#generation = Infinity;
    this.#images.clear();
  }

  /** ⛔ Saves the log's image as of the mark. Call it before removing or truncating any of the log's extents. */
  preserve(log: LogState): void {
    if (this.#generation === Infinity || log.id >= this.#nextLogId) return;
    if (!this.#images.has(log.id)) this.#images.set(log.id, copyLogImage(this.#imageOf(log)));
  }

  /**
   * Yields the images of `logs` as of the mark, or their current images if no mark is set. Images are created lazily,
   * and logs may change in between. ⛔ Encode each image before yielding to the event loop.
   *
   * Logs that were deleted after the mark are omitted, because not all of their records were moved to their extents.
   * Replay ignores their journal records.
   */
  *images(logs: Iterable<LogState>): Generator<LogImage> {
    for (const log of logs) {
      const isLater = this.#generation !== Infinity && log.id >= this.#nextLogId;
      if (!isLater && !log.isClosed) yield this.#images.get(log.id) ?? this.#imageOf(log);
    }
  }

  /** Returns whether the log existed at the mark and has neither gained nor lost extents since. */
  isUnchanged(log: LogState): boolean {
    return log.id < this.#nextLogId && !this.#images.has(log.id) && this.#firstNewExtent(log) < 0;
  }

  #imageOf(log: LogState): LogImage {
    const from = this.#firstNewExtent(log);
    return log.image(from < 0 ? log.extents.length : from);
  }

  #firstNewExtent(log: LogState): number {
    const { number } = this.#epoch;
    return log.extents.findIndex(({ journalEpoch, generation }) =>
      journalEpoch === number && generation >= this.#generation
    );
  }
}
