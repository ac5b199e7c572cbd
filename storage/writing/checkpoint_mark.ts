/**
 * The point of the journal from which the next checkpoint will be replayed.
 *
 * A checkpoint needs all records before that point in their logs' extents. They move there a few at a time, while
 * appends go on, and that changes the logs. So when the last one has moved, the checkpoint must not say what the logs
 * are, but what they were at the mark: replay applies every catalog record after it.
 *
 * - Extents that a log got since the mark are left out. Their generations tell.
 * - Records that were written to the other extents since then may be included: replay finds them either way.
 * - Where extents were removed since the mark, the log's image from before that counts.
 *
 * @module
 */

import { copyLogImage, type LogImage } from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";

/** Every frame of this process carries these numbers. */
export interface JournalEpoch {
  number: number;
  nextGeneration: number;
}

/** The mark of one store. */
export class CheckpointMark {
  readonly #epoch: JournalEpoch;
  /** Generations of extents that were added since the mark begin with this one. `Infinity`: there is no mark. */
  #generation = Infinity;
  #nextLogId = 0;
  readonly #images = new Map<number, LogImage>();

  constructor(epoch: JournalEpoch) {
    this.#epoch = epoch;
  }

  /** Sets the mark at the journal's present end. `nextLogId`: logs from this id on don't exist yet. */
  set(nextLogId: number): void {
    this.#generation = this.#epoch.nextGeneration;
    this.#nextLogId = nextLogId;
  }

  /** Removes the mark. */
  clear(): void {
    this.#generation = Infinity;
    this.#images.clear();
  }

  /** ⛔ Call it before extents of a log are removed, or end earlier. */
  keep(log: LogState): void {
    if (this.#generation === Infinity || log.id >= this.#nextLogId) return;
    if (!this.#images.has(log.id)) this.#images.set(log.id, copyLogImage(this.#imageOf(log)));
  }

  /**
   * What `logs`, those of now, were at the mark. Without a mark: what they are. Each is described when it is asked for,
   * and the logs may change in between. ⛔ So encode each one before anything else runs.
   *
   * Logs that were deleted since the mark are left out, because not all of their records were moved to their extents.
   * Replay ignores what it finds of them.
   */
  *images(logs: Iterable<LogState>): Generator<LogImage> {
    for (const log of logs) {
      const isLater = this.#generation !== Infinity && log.id >= this.#nextLogId;
      if (!isLater && !log.isClosed) yield this.#images.get(log.id) ?? this.#imageOf(log);
    }
  }

  /** Whether the log existed at the mark, and has neither got nor lost extents since. */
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
