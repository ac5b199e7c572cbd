/**
 * The checkpoint mark: the journal position at which replay of the next checkpoint starts.
 *
 * A checkpoint requires all records before the mark to be in their logs' extents. They move there
 * incrementally while appends continue to modify the logs. Replay applies every catalog record
 * after the mark, so the checkpoint must describe the logs as of the mark, not as of the time it is
 * written:
 *
 * - Extents allocated after the mark are omitted. Their generations identify them.
 * - Records written to older extents after the mark may be included, because recovery finds them in
 *   either case.
 * - If extents were removed after the mark, the checkpoint uses the log's image from before the
 *   removal.
 *
 * ⛔ Such an image may end before records that have moved, and replay skips their copies in the
 * journal. It therefore also has the log's synced end. Otherwise recovery would take the corruption
 * of those records for a torn write.
 *
 * @module
 */

import { type CommittedEnd, copyLogImage, type LogImage } from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";

/**
 * The current journal epoch and its extent generation counter. Every frame carries an epoch and a
 * generation.
 */
export interface JournalEpoch {
  number: number;
  nextGeneration: number;
}

/**
 * Tracks the mark, and retains the images of logs that lose extents after it. Set by the checkpoint
 * manager.
 */
export class CheckpointMark {
  readonly #epoch: JournalEpoch;
  /** The first extent generation after the mark, or `Infinity` if no mark is set. */
  #generation = Infinity;
  /** The first extent generation that the checkpoint's sync of the journal may not cover. */
  #unrecordedGeneration = Infinity;
  #nextLogId = 0;
  readonly #images = new Map<number, LogImage>();
  /** The ends of logs before they lost extents. A crash may undo the removal. */
  readonly #preservedEnds = new Map<number, CommittedEnd>();

  constructor(epoch: JournalEpoch) {
    this.#epoch = epoch;
  }

  /**
   * Sets the mark at the journal's current end. Logs with an id of `nextLogId` or higher are
   * created after it.
   */
  set(nextLogId: number): void {
    this.#generation = this.#epoch.nextGeneration;
    this.#nextLogId = nextLogId;
  }

  /**
   * Call it when all records before the mark have moved, and the journal has recorded all extents.
   */
  finishMoving(): void {
    this.#unrecordedGeneration = this.#epoch.nextGeneration;
  }

  /** Removes the mark. */
  clear(): void {
    this.#generation = Infinity;
    this.#unrecordedGeneration = Infinity;
    this.#images.clear();
    this.#preservedEnds.clear();
  }

  /**
   * ⛔ Saves the log's image as of the mark. Call it before removing or truncating any of the log's
   * extents.
   */
  preserve(log: LogState): void {
    if (this.#generation === Infinity || log.id >= this.#nextLogId) return;
    if (!this.#images.has(log.id)) this.#images.set(log.id, copyLogImage(this.#imageOf(log)));
    const end = this.writtenEndOf(log);
    if (end !== undefined) this.#preservedEnds.set(log.id, end);
  }

  /**
   * Yields the images of `logs` as of the mark, or their current images if no mark is set. Images
   * are created lazily, and logs may change in between. ⛔ Encode each image before yielding to the
   * event loop.
   *
   * Logs that were deleted after the mark are omitted, because not all of their records were moved
   * to their extents. Replay ignores their journal records.
   */
  *images(logs: Iterable<LogState>): Generator<LogImage> {
    for (const log of logs) {
      const isLater = this.#generation !== Infinity && log.id >= this.#nextLogId;
      if (isLater || log.isClosed) continue;
      const image = this.#images.get(log.id) ?? this.#imageOf(log);
      if (this.#generation !== Infinity && !this.isUnchanged(log)) {
        image.syncedEnd = this.writtenEndOf(log) ?? this.#preservedEnds.get(log.id);
      }
      yield image;
    }
  }

  /** Returns whether the log existed at the mark and has neither gained nor lost extents since. */
  isUnchanged(log: LogState): boolean {
    return log.id < this.#nextLogId && !this.#images.has(log.id) && this.#firstNewExtent(log) < 0;
  }

  /**
   * Returns the end of the log's frames in the recorded extents of this epoch, if there are any.
   * ⛔ It counts as synced, so call it before the checkpoint's sync.
   */
  writtenEndOf(log: LogState): CommittedEnd | undefined {
    const index = log.extents.findLastIndex(({ generation, isNew, journalEpoch }) =>
      journalEpoch === this.#epoch.number && generation < this.#unrecordedGeneration && !isNew
    );
    if (index < 0) return undefined;
    const { generation, usedBytes } = log.extents[index]!;
    const end = { ...log.image(index + 1).knownEnd };
    return { logId: log.id, generation, usedBytes, end, isSynced: true };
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
