/**
 * Moves journaled records to their logs' extents, a slice beside each commit: while the disk syncs the journal, the
 * processor has time, and while appends are acknowledged, the disk has.
 *
 * The records stay in the journal and in memory until their frames are written. The records of new extents are in the
 * next cycle: if a crash loses them, the extents are free, and the journal still has everything.
 *
 * ⛔ The next cycle is laid out only after {@link RecordMover.finish}. So nobody else has placed frames in these logs'
 * extents meanwhile, and space that is freed has no write in flight.
 *
 * @module
 */

import type { ByteRange } from "../layout/mod.ts";
import type { Cycle } from "./cycle.ts";
import { type ExtentPlacement, type ExtentPlacer, isNoSpace } from "./extent_placer.ts";
import type { Journal } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import { NO_PIECES, Staging } from "./staging.ts";
import type { StoreParts } from "./store_parts.ts";

/** Moves the records of one store. */
export class RecordMover {
  /** Bytes of records that the last slice moved, and of the frames that it wrote. */
  movedBytes = 0;
  writtenBytes = 0;
  /** The last slice left out logs for which there was no room. */
  wasOutOfSpace = false;
  readonly #store: StoreParts;
  readonly #journal: Journal;
  readonly #placer: ExtentPlacer;
  readonly #staging: Staging;
  /** The slice in flight. Never rejects. */
  #moving: Promise<{ error: unknown } | null> | null = null;

  constructor(store: StoreParts, journal: Journal, placer: ExtentPlacer) {
    this.#store = store;
    this.#journal = journal;
    this.#placer = placer;
    this.#staging = new Staging(store.pool);
  }

  get isMoving(): boolean {
    return this.#moving !== null;
  }

  /** Starts to move the records of `logs`, in order, until it has moved `bytesMax`. `next`: the next cycle. */
  start(logs: ReadonlySet<LogState>, { bytesMax, next }: { bytesMax: number; next: Cycle }): void {
    this.movedBytes = 0;
    this.wasOutOfSpace = false;
    this.#moving = this.#move(logs, { bytesMax, next }).then(() => null, (error) => ({ error }));
  }

  /**
   * Resolves with the logs whose records were moved, without a sync. The result is valid until the next start. Call it
   * once for each start.
   *
   * @throws {DiskError} Nothing has moved. Frames may be on disk, so a new journal epoch must begin.
   */
  async finish(): Promise<readonly ExtentPlacement[]> {
    const failure = await this.#moving;
    this.#moving = null;
    const { list, placements } = this.#placer;
    for (const file of list.touched) file.recordWrite();
    this.writtenBytes = list.lengthBytes;
    // The next slice may come much later. Until then the list would keep the buffers from the garbage collector.
    list.clear();
    this.#staging.clear();
    if (failure === null) return placements;
    this.#placer.undo({ isUntouched: false });
    throw failure.error;
  }

  async #move(
    logs: ReadonlySet<LogState>,
    { bytesMax, next }: { bytesMax: number; next: Cycle },
  ): Promise<void> {
    this.#placer.begin();
    // ⛔ If the disk is full, the next cycles must still find room in the journal for the records of the new extents.
    // Those of deleted logs come after them, and only these make room again.
    const logsMax = logs.size;
    const length = this.#journal.bytesToHoldFor(logsMax);
    let held: ByteRange | null = null;
    try {
      if (length > 0) held = await this.#store.files.takeOrGrow(length);
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.wasOutOfSpace = true;
      return;
    }
    try {
      await this.#place(logs, { bytesMax, logsMax, next });
    } finally {
      if (held !== null) this.#store.files.give(held);
    }
    const { writes, touched } = this.#placer.list;
    for (const file of touched) file.recordWrite();
    if (writes.length > 0) await this.#store.disk.write(writes);
  }

  /** ⛔ `logsMax`: the commit may add logs while this waits for a file, and there may be no room for their records. */
  async #place(
    logs: ReadonlySet<LogState>,
    { bytesMax, logsMax, next }: { bytesMax: number; logsMax: number; next: Cycle },
  ): Promise<void> {
    const { records } = next;
    for (const log of logs) {
      if (this.movedBytes >= bytesMax || this.#placer.placements.length >= logsMax) break;
      // The commit in flight may write to the log's extents.
      const isPlaced = log.laidOut.position > log.extentsWritten.position;
      if (!log.hasJournaled || log.isClosed || isPlaced) continue;
      const { journaledOnlyBytes } = log;
      if (await this.#placer.tryPlace(log, NO_PIECES, { staging: this.#staging, records })) {
        this.movedBytes += journaledOnlyBytes;
      } else this.wasOutOfSpace = true;
    }
    next.hasNewExtents ||= records.some(({ kind }) => kind === "extent");
  }
}
