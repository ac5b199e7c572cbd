/**
 * Moves journaled records to their logs' extents, a limited amount (a *slice*) per commit cycle.
 * The move overlaps with the cycle, because the CPU is idle during the journal sync, and the disk
 * is idle while appends are acknowledged.
 *
 * The records stay in the journal and in memory until their frames are written. The next cycle
 * writes the catalog records of new extents. If a crash loses those, the extents count as free, and
 * the journal still has all the data.
 *
 * ⛔ The next cycle is laid out only after {@link RecordMover.finish}. This ensures that nothing
 * else allocates frames in these logs' extents during the move, and that freed space has no write
 * in flight.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import type { ByteRange } from "../layout/mod.ts";
import type { Cycle } from "./cycle.ts";
import { type ExtentPlacement, type ExtentPlacer, isNoSpace } from "./extent_placer.ts";
import type { Journal } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import { NO_STAGED_FRAMES, Staging } from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";

/** Runs one move at a time, with its own buffers and placer. Called by the group commit. */
export class RecordMover {
  /** Record bytes that the last slice moved, and frame bytes that it wrote. */
  movedBytes = 0;
  writtenBytes = 0;
  /** Whether the last slice skipped logs because there was no free space. */
  wasOutOfSpace = false;
  readonly #store: StoreDeps;
  readonly #journal: Journal;
  readonly #placer: ExtentPlacer;
  readonly #staging: Staging;
  /** The slice in flight. Never rejects. */
  #moving: Promise<{ error: unknown } | null> | null = null;

  constructor(store: StoreDeps, journal: Journal, placer: ExtentPlacer) {
    this.#store = store;
    this.#journal = journal;
    this.#placer = placer;
    this.#staging = new Staging(store.pool);
  }

  get isMoving(): boolean {
    return this.#moving !== null;
  }

  /**
   * Starts copying records from the journal to the extents of `logs`, up to about `bytesMax`,
   * log by log. `next` is the next commit cycle. If the copy allocates extents, that cycle writes
   * the catalog records that assign them to their logs.
   */
  start(logs: ReadonlySet<LogState>, { bytesMax, next }: { bytesMax: number; next: Cycle }): void {
    assert(!this.isMoving, "a move starts only after the last one has finished");
    this.movedBytes = 0;
    this.wasOutOfSpace = false;
    const moving = this.#move(logs, { bytesMax, next });
    this.#moving = moving.then(() => null, (error) => ({ error }));
  }

  /**
   * Waits for the copy from the journal to the logs' extents, and resolves with one entry per log
   * that was copied. The copies are not synced. Call it exactly once per {@link start}. The result
   * is valid until the next start.
   *
   * @throws {DiskError} No records were moved. Frames may be on disk, so the caller must start a
   * new journal, which makes recovery ignore them.
   */
  async finish(): Promise<readonly ExtentPlacement[]> {
    assert(this.isMoving, "each move is finished once");
    const failure = await this.#moving;
    this.#moving = null;
    const { list, placements } = this.#placer;
    for (const file of list.touched) file.recordWrite();
    this.writtenBytes = list.lengthBytes;
    // Release the buffers now, because the next slice may start much later.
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
    // Copying records out of the journal may add extents, and the journal must record each one.
    // Reserve space for those entries first. The journal is written in order, so entries that don't
    // fit on a full disk would block all later deletions, which are the only way to free space.
    const logsMax = logs.size;
    const length = this.#journal.bytesToReserveFor(logsMax);
    let reservedRange: ByteRange | null = null;
    try {
      const { files } = this.#store;
      if (length > 0) {
        reservedRange = files.withhold(await files.allocateOrGrow(length), "record mover");
      }
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.wasOutOfSpace = true;
      return;
    }
    try {
      await this.#place(logs, { bytesMax, logsMax, next });
    } finally {
      if (reservedRange !== null) this.#store.files.release(reservedRange);
    }
    const { writes, touched } = this.#placer.list;
    for (const file of touched) file.recordWrite();
    if (writes.length > 0) await this.#store.disk.write(writes);
  }

  /**
   * `logsMax` bounds the loop, because the commit may add logs for which no journal space was
   * reserved.
   */
  async #place(
    logs: ReadonlySet<LogState>,
    { bytesMax, logsMax, next }: { bytesMax: number; logsMax: number; next: Cycle },
  ): Promise<void> {
    const { records } = next;
    for (const log of logs) {
      if (this.movedBytes >= bytesMax || this.#placer.placements.length >= logsMax) break;
      // Skip logs whose extents the in-flight commit is writing.
      const isPlaced = log.laidOut.position > log.extentsWritten.position;
      if (!log.hasJournaled || log.isClosed || isPlaced) continue;
      const { journaledOnlyBytes } = log;
      if (await this.#placer.tryPlace(log, NO_STAGED_FRAMES, { staging: this.#staging, records })) {
        this.movedBytes += journaledOnlyBytes;
      } else this.wasOutOfSpace = true;
    }
    next.hasNewExtents ||= records.some(({ kind }) => kind === "extent");
  }
}
