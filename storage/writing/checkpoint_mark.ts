/**
 * The checkpoint *mark*: the journal position at which replay of the next checkpoint starts.
 *
 * ## The problem
 *
 * Recovery reads a checkpoint, and then replays the journal from its mark. All records before the
 * mark must therefore move to their logs' extents before the checkpoint is written. That takes many
 * cycles, during which logs are created, gain extents and lose extents. Each of these changes has a
 * catalog record after the mark. If the checkpoint described the logs as they are when it is
 * written, replay would apply those changes a second time.
 *
 * ## The mechanism
 *
 * The checkpoint stores each log's *image* (its extents and ends) as of the mark. A copy of all
 * images at the mark would block the store, so they are derived when they are encoded:
 *
 * | change after the mark | what the checkpoint stores |
 * | --------------------- | -------------------------- |
 * | The log is created. | Nothing. Its id is at least the `nextLogId` of the mark. |
 * | The log gains an extent. | The log without it. Its generation is at least that of the mark. |
 * | Its last extent is cut for one that is not written yet. | The size before: see {@link CheckpointMark.preserveSize}. |
 * | Records are written to an older extent. | They may be included. Recovery finds them in either case. |
 * | The log loses extents. | The image that {@link CheckpointMark.preserve} copied before. |
 * | The log is deleted. | Nothing. Replay ignores its records. |
 *
 * ⛔ Such an image may end before records that have moved, and replay skips their copies in the
 * journal. It therefore also has the log's *synced end*: the end of the frames that the
 * checkpoint's sync makes durable. Otherwise recovery would take the corruption of those records
 * for a torn write.
 *
 * | state | entered by | meaning |
 * | ----- | ---------- | ------- |
 * | `unset` | `clear` | There is no mark. A checkpoint describes the logs as they are, without yielding. |
 * | `moving` | `set` | Records before the mark are moving. No image may be encoded. |
 * | `encoding` | `finishMoving` | The journal has recorded the extents of those records. Images are encoded, with their synced ends. |
 * | `syncing` | `startSync` | The sync has started. It may miss later frames, so no more ends may be taken. |
 *
 * The states follow in this order. `clear` ends or abandons a checkpoint in any of them.
 *
 * ## An example
 *
 * 1. Log 7 has records 0 to 7 in extents A and B. Records 8 and 9 are only in the journal. The mark
 *    is set, and the next extent will have generation 40.
 * 2. Records 8 and 9 move to the new extent C, of generation 40. The journal records C after the
 *    mark.
 * 3. A trim removes A. Before that, `preserve` copies the image with A and B.
 * 4. The checkpoint stores A and B, and the synced end 10 in generation 40.
 * 5. After a crash, replay adds C and removes A, once each. If the frame in C is unreadable, the
 *    synced end shows that records 8 and 9 are lost, and recovery reports corruption.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import { type CommittedEnd, copyLogImage, type Extent, type LogImage } from "../layout/mod.ts";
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
 * Tracks the *mark*: the point in the journal at which the checkpoint in progress started. The
 * checkpoint must describe the logs as of then, so this class saves the state of logs that lose
 * extents later. The checkpoint manager sets the mark.
 */
export class CheckpointMark {
  readonly #epoch: JournalEpoch;
  /** See the table at the top of this file. */
  #state: "unset" | "moving" | "encoding" | "syncing" = "unset";
  /** The first extent generation after the mark, or `Infinity` if no mark is set. */
  #generation = Infinity;
  /** The first extent generation that the checkpoint's sync of the journal may not cover. */
  #unrecordedGeneration = Infinity;
  #nextLogId = 0;
  readonly #images = new Map<number, LogImage>();
  /** The ends of logs before they lost extents. A crash may undo the removal. */
  readonly #preservedEnds = new Map<number, CommittedEnd>();
  /** See {@link preserveSize}. */
  readonly #uncutSizes = new Map<Extent, number>();

  constructor(epoch: JournalEpoch) {
    this.#epoch = epoch;
  }

  /**
   * Sets the mark at the journal's current end. Logs with an id of `nextLogId` or higher are
   * created after it.
   */
  set(nextLogId: number): void {
    assert(this.#state === "unset", "only one checkpoint at a time has a mark");
    this.#state = "moving";
    this.#generation = this.#epoch.nextGeneration;
    this.#nextLogId = nextLogId;
  }

  /**
   * Call it when all records before the mark have moved, and the journal has recorded all extents.
   */
  finishMoving(): void {
    assert(this.#state === "moving", "the move of a checkpoint finishes once, after its mark");
    this.#state = "encoding";
    this.#unrecordedGeneration = this.#epoch.nextGeneration;
  }

  /** Call it when all images are encoded, before the files are synced. */
  startSync(): void {
    assert(this.#state === "encoding", "a checkpoint is encoded before its sync");
    this.#state = "syncing";
  }

  /** Removes the mark. */
  clear(): void {
    this.#state = "unset";
    this.#generation = Infinity;
    this.#unrecordedGeneration = Infinity;
    this.#images.clear();
    this.#uncutSizes.clear();
    this.#preservedEnds.clear();
  }

  /**
   * ⛔ Saves the log's extents and ends as they were when the checkpoint in progress started,
   * because the checkpoint must store that state. Call it before removing or truncating any of the
   * log's extents. The store asserts {@link mayLoseExtents} when it releases them.
   */
  preserve(log: LogState): void {
    if (!this.#needsImageOf(log)) return;
    if (!this.#images.has(log.id)) this.#images.set(log.id, copyLogImage(this.#imageOf(log)));
    const end = this.#writtenEndOf(log);
    if (end !== undefined) this.#preservedEnds.set(log.id, end);
  }

  /**
   * ⛔ Saves the size of the log's last extent. Call it before a new extent cuts off its unused end.
   *
   * A full disk can undo that cut, and no catalog record says so. A checkpoint with the smaller
   * size would then lose acknowledged records:
   *
   * 1. A cycle gives log A a new extent, and cuts its last one from 64 to 32 KiB.
   * 2. The cycle waits for a new data file, for log B. Meanwhile, the checkpoint encodes A.
   * 3. The file doesn't fit on the disk. The undo gives A its 64 KiB back.
   * 4. A writes records beyond 32 KiB. After a crash, recovery would not look for them there.
   *
   * If the cut stays, replay repeats it from the catalog record of the new extent.
   */
  preserveSize(log: LogState, tail: Extent): void {
    if (this.#needsImageOf(log)) this.#uncutSizes.set(tail, tail.sizeBytes);
  }

  /** Returns whether the checkpoint in progress, if any, no longer depends on the log's extents. */
  mayLoseExtents(log: LogState): boolean {
    return !this.#needsImageOf(log) || log.isClosed || this.#images.has(log.id);
  }

  /**
   * Yields the *image* (extents and ends) of each log as it was at the *mark*, the start of the
   * checkpoint in progress. Without a mark, it yields the current images. Images are created
   * lazily, and logs may change in between. ⛔ Encode each image before yielding to the event loop.
   *
   * Logs that were deleted after the mark are omitted, because not all of their records were moved
   * to their extents. Replay ignores their journal records.
   */
  *images(logs: Iterable<LogState>): Generator<LogImage> {
    for (const log of logs) {
      const hasMark = this.#state !== "unset";
      assert(
        !hasMark || this.#state === "encoding",
        "a checkpoint's logs are encoded after its move and before its sync",
      );
      if ((hasMark && log.id >= this.#nextLogId) || log.isClosed) continue;
      const image = this.#images.get(log.id) ?? this.#imageOf(log);
      if (hasMark && !this.isUnchanged(log)) {
        image.syncedEnd = this.syncedEndOf(log) ?? this.#preservedEnds.get(log.id);
      }
      yield image;
    }
  }

  /** Returns whether the log existed at the mark and has neither gained nor lost extents since. */
  isUnchanged(log: LogState): boolean {
    return log.id < this.#nextLogId && !this.#images.has(log.id) && this.#firstNewExtent(log) < 0;
  }

  /**
   * Returns where the log's written frames end. It considers only the extents whose allocation the
   * current journal has already recorded, and returns `undefined` if the log has none.
   *
   * ⛔ The checkpoint stores this end as synced. That is true only if the checkpoint's sync starts
   * after this call. Otherwise a power loss could tear a frame before the end, and recovery would
   * report corruption.
   */
  syncedEndOf(log: LogState): CommittedEnd | undefined {
    assert(this.#state === "encoding", "a synced end is taken after the move and before the sync");
    return this.#writtenEndOf(log);
  }

  #needsImageOf(log: LogState): boolean {
    return (this.#state === "moving" || this.#state === "encoding") && log.id < this.#nextLogId;
  }

  #writtenEndOf(log: LogState): CommittedEnd | undefined {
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
    const image = log.image(from < 0 ? log.extents.length : from);
    const isCutRevocable = from > 0 && log.extents[from]!.isNew;
    const uncutBytes = isCutRevocable ? this.#uncutSizes.get(log.extents[from - 1]!) : undefined;
    if (uncutBytes === undefined) return image;
    const copy = copyLogImage(image);
    // The extent no longer knows whether the part that was cut off has deleted data.
    Object.assign(copy.extents.at(-1)!, { sizeBytes: uncutBytes, hasStaleTail: true });
    return copy;
  }

  #firstNewExtent(log: LogState): number {
    const { number } = this.#epoch;
    return log.extents.findIndex(({ journalEpoch, generation }) =>
      journalEpoch === number && generation >= this.#generation
    );
  }
}
