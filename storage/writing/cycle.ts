/**
 * Prepares a commit cycle (`group_commit.ts`). {@link Cycle} collects appends and their waiters.
 * {@link CycleLayout} decides where each frame goes, and produces a {@link WriteList} for the disk.
 *
 * A log's frames belong in its own extents. But with thousands of logs, one small write per log
 * would exhaust the disk's IOPS. The shared journal takes them all in one write, at the cost of
 * copying them to the extents later. So a log's new frames go to the journal, unless one of these
 * cases applies. The sizes are the defaults in `layout/limits.ts`.
 *
 * | the log writes to its extents if | decided by |
 * | -------------------------------- | ---------- |
 * | It has been the only writer for the last 64 KiB. | `single_log_writes.ts` |
 * | It is *busy*, and bypassing the journal is faster on this disk. | `journal_bypass.ts` |
 * | Its new data and its records in the journal add up to 512 KiB. | `extentWriteBytesMin` |
 * | A caller needs its records there, for example to truncate it. | `Cycle.movingToExtents` |
 *
 * Here, a log is *busy* if it has at least 12 KiB in a cycle that syncs, and all such logs together
 * have at least 128 KiB. A log that writes to its extents first copies its records from the journal
 * there, so that its extents have no gap. If there is no space for an extent, it uses the journal.
 *
 * For example, a cycle has 80 KiB for each of two logs, and 200 bytes for each of 1,000 others.
 * While the bypass is active, that makes three writes: one per busy log, and one to the journal.
 *
 * @module
 */

import { assert, DiskError } from "../../world/mod.ts";
import type { ByteRange, CatalogRecord } from "../layout/mod.ts";
import {
  type AppendWaiter,
  emptyList,
  FRAME_POSITIONS_MAX,
  type RecordBatch,
  RecordReader,
  ReusedList,
} from "../common/mod.ts";
import type { ExtentPlacement, ExtentPlacer } from "./extent_placer.ts";
import type { Journal, JournalData } from "./journal.ts";
import { JournalBypass } from "./journal_bypass.ts";
import type { LogState } from "./log_state.ts";
import { Prefill } from "./prefill.ts";
import type { Reserve } from "./reserve.ts";
import { SingleLogWrites } from "./single_log_writes.ts";
import {
  bodyBytesOf,
  type BufferedRecords,
  type ChunkPool,
  copyBodies,
  NO_STAGED_FRAMES,
  positionsOf,
  type StagedFrame,
  Staging,
} from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";
import type { WriteList } from "./write_list.ts";

/**
 * Logs may bypass the journal in a commit whose large appends total `bypassCycleBytesMin`, and in
 * this many commits after it. A producer's requests often arrive as one large commit and one small
 * one. If the small one used the journal, the next large one would first have to copy those records
 * to the log's extents, which writes them twice.
 */
const BUSY_GRACE_CYCLES = 8;

/**
 * The appends, catalog records and waiters of one commit cycle. The group commit fills, commits and
 * reuses it.
 */
export class Cycle {
  readonly staging: Staging;
  /** Logs that have data in this cycle. */
  readonly dirty: LogState[] = [];
  readonly records: CatalogRecord[] = [];
  /** Space to free once the catalog records are synced. */
  readonly releases: ByteRange[] = [];
  /** Logs whose journaled records must move to their extents in this cycle. */
  readonly movingToExtents = new Set<LogState>();
  /**
   * Approximate bytes of journaled records to move to their extents concurrently with this cycle,
   * oldest first.
   */
  moveBytes = 0;
  /** Whether to sync all data written so far, regardless of the logs' durability. */
  mustSync = false;
  /**
   * Whether `records`, this cycle's metadata entries for the journal, announce extents that were
   * just allocated for data copied out of the journal. The logs already have these extents in
   * memory, but the journal doesn't until this cycle commits. ⛔ No checkpoint may start or be
   * written before that. Otherwise recovery would add the extents twice, or miss them.
   */
  hasNewExtents = false;
  /**
   * Whether this commit cycle has inherited metadata changes (catalog records) from one that ran
   * out of disk space. They wait until something else starts the cycle. Retrying them at once would
   * be a busy loop on a full disk.
   */
  hasRejectedRecords = false;
  pendingBytes = 0;
  /** Whether any of its logs requires a sync before acknowledgement. */
  isAnySynced = false;
  /** Whether any of its logs also requires a sync of the commit record. */
  needsProvenEnd = false;
  /** Whether the cycle meets its logs' durability modes. Its appends can no longer be rejected. */
  isDurable = false;
  /** Whether {@link rejectAll} was called. */
  isRejected = false;
  /** The data of each dirty log after {@link close}. */
  readonly #stagedFrames = new ReusedList<readonly StagedFrame[]>();

  // Parallel arrays, because allocating an object per waiter would dominate the cost of an append.
  readonly #waiters = new ReusedList<AppendWaiter>();
  readonly #positions = new ReusedList<number>();
  /** The log of each append, or `null` if the append was already rejected. */
  readonly #logs = new ReusedList<LogState>();
  readonly #watchers: { resolve: () => void; reject: (error: Error) => void }[] = [];

  constructor(pool: ChunkPool) {
    this.staging = new Staging(pool);
  }

  get hasWork(): boolean {
    return this.dirty.length > 0 || this.mustSync || this.moveBytes > 0 ||
      (this.hasNewExtents && !this.hasRejectedRecords) || this.#watchers.length > 0;
  }

  /** Number of appends that wait for this cycle. */
  get waiters(): number {
    return this.#waiters.length;
  }

  /** Copies a batch into the cycle. */
  add(log: LogState, batch: RecordBatch, payloadBytes: number): void {
    this.pendingBytes += batch.bytes.length;
    if (!log.isDirty) {
      log.dirtyIndex = this.dirty.push(log) - 1;
      this.isAnySynced ||= log.durability === "each";
      this.needsProvenEnd ||= log.needsProvenEnd;
    }
    this.staging.add(log, batch, payloadBytes);
  }

  /** Closes the cycle to appends. Later appends go to the next cycle. */
  close(): void {
    for (let index = 0; index < this.dirty.length; index++) {
      const log = this.dirty[index]!;
      this.#stagedFrames.push(log.stagedFrames);
      log.stagedFrames = NO_STAGED_FRAMES;
      log.dirtyIndex = -1;
    }
  }

  /** Returns the data of a dirty log after {@link close}. */
  stagedFramesAt(index: number): readonly StagedFrame[] {
    return this.#stagedFrames.items[index]!;
  }

  /** Registers the waiter of the log's newest batch. */
  addWaiter(log: LogState, position: number, waiter: AppendWaiter): void {
    this.#waiters.push(waiter);
    this.#positions.push(position);
    this.#logs.push(log);
  }

  /**
   * Prepends the catalog records of a rejected cycle. Avoids spread arguments, which could overflow
   * the stack.
   */
  prependRecords(records: readonly CatalogRecord[]): void {
    this.hasRejectedRecords = true;
    const newerRecords = this.records.splice(0);
    for (const record of records) this.records.push(record);
    for (const record of newerRecords) this.records.push(record);
  }

  /** Removes the records of new extents, which are either invalid or already in a checkpoint. */
  dropNewExtents(): void {
    if (!this.hasNewExtents) return;
    this.hasNewExtents = false;
    const others = this.records.filter(({ kind }) => kind !== "extent");
    emptyList(this.records);
    for (const record of others) this.records.push(record);
  }

  /** Resolves when the cycle is acknowledged, and rejects if it fails. */
  done(): Promise<void> {
    return new Promise((resolve, reject) => this.#watchers.push({ resolve, reject }));
  }

  /** Resolves all appends, in order. */
  resolveAll(): void {
    for (let index = 0; index < this.#waiters.length; index++) this.#resolve(index);
    for (const { resolve } of this.#watchers) resolve();
  }

  rejectAll(error: Error): void {
    this.isRejected = true;
    for (let index = 0; index < this.#waiters.length; index++) this.#reject(index, error);
    for (const { reject } of this.#watchers) reject(error);
  }

  /** Rejects all appends of one log. */
  rejectLog(log: LogState, error: Error): void {
    for (let index = 0; index < this.#logs.length; index++) {
      if (this.#logs.items[index] === log) this.#reject(index, error);
    }
  }

  /**
   * Calls `AppendWaiter.takeBack` for the appends of the given logs, before a full disk rejects
   * them. Waiters without that method stay in the cycle.
   */
  returnBatches(framesByLog: ReadonlyMap<LogState, readonly StagedFrame[]>): void {
    const cursors = new Map<LogState, { reader: RecordReader | null; position: number }>();
    for (let index = 0; index < this.#waiters.length; index++) {
      const log = this.#logs.items[index];
      if (!log || !framesByLog.has(log)) continue;
      const position = this.#positions.items[index]!;
      // The log's frames start with the records of its first waiter.
      const cursor = cursors.get(log) ?? { reader: null, position };
      cursors.set(log, cursor);
      const waiter = this.#waiters.items[index]!;
      if (waiter.takeBack === undefined) continue;
      const reader = cursor.reader ??= new RecordReader(copyBodies(framesByLog.get(log)!));
      while (cursor.position < position && reader.next()) cursor.position += reader.positions;
      this.#logs.items[index] = null;
      waiter.takeBack(reader.bytes.subarray(reader.end));
    }
  }

  #resolve(index: number): void {
    const log = this.#logs.items[index];
    const position = this.#positions.items[index]!;
    if (!log) return;
    assert(
      position < (log.durability === "each" ? log.durablePosition : log.writtenPosition),
      "an append meets its log's durability mode before it is acknowledged",
    );
    try {
      this.#waiters.items[index]!.resolve(position);
    } catch (bug) {
      // Report it as an unhandled rejection, and continue to resolve the cycle's other waiters.
      void Promise.reject(bug);
    }
  }

  #reject(index: number, error: Error): void {
    if (this.#logs.items[index] === null) return;
    this.#logs.items[index] = null;
    rejectLater(this.#waiters.items[index]!, error);
  }

  /** Removes a log's data from a cycle that is still being filled. */
  dropLog(log: LogState): void {
    if (!log.isDirty) return;
    const index = log.dirtyIndex;
    this.pendingBytes -= bodyBytesOf(log.stagedFrames);
    // Move the last log into the vacated slot.
    const last = this.dirty.at(-1)!;
    last.dirtyIndex = index;
    this.dirty[last.dirtyIndex] = last;
    this.dirty.pop();
    log.dirtyIndex = -1;
    log.stagedFrames = NO_STAGED_FRAMES;
    this.staging.closeOpen();
  }

  /** Resets the cycle for reuse. */
  clear(): void {
    this.staging.clear();
    for (let index = 0; index < this.#stagedFrames.length; index++) {
      this.staging.recycle(this.#stagedFrames.items[index]!);
    }
    emptyList(this.dirty);
    this.#stagedFrames.clear();
    emptyList(this.records);
    emptyList(this.releases);
    this.#waiters.clear();
    this.#positions.clear();
    this.#logs.clear();
    emptyList(this.#watchers);
    if (this.movingToExtents.size > 0) this.movingToExtents.clear();
    this.mustSync = false;
    this.needsProvenEnd = false;
    this.hasNewExtents = false;
    this.hasRejectedRecords = false;
    this.moveBytes = 0;
    this.pendingBytes = 0;
    this.isAnySynced = false;
    this.isDurable = false;
    this.isRejected = false;
  }
}

/**
 * Rejects asynchronously, so that the log has rolled back its records before the waiter reads the
 * log's end.
 */
export function rejectLater(waiter: AppendWaiter, error: Error): void {
  // Not `queueMicrotask`, which Jest's and Sinon's fake timers replace.
  void Promise.resolve().then(() => waiter.reject(error));
}

/** Resolves an empty append asynchronously. */
export function resolveLater(waiter: AppendWaiter, position: number): void {
  void Promise.resolve().then(() => waiter.resolve(position));
}

/**
 * Allocates a cycle's frames in log extents or the journal. The group commit reuses one instance
 * for all cycles.
 */
export class CycleLayout {
  /** The logs of this cycle that write to the journal. */
  data: JournalData[] = [];
  /** For each item in `data`, the number of its in-memory copy (`journaled_records.ts`). */
  journaled: number[] = [];
  /** Whether this cycle writes to the journal. */
  journalMoved = false;
  readonly prefill: Prefill;
  readonly #store: StoreDeps;
  readonly #placer: ExtentPlacer;
  readonly #journal: Journal;
  readonly #reserve: Reserve;
  readonly #singleLog: SingleLogWrites;
  /** Whether this cycle is a single-log write, which goes directly to the log's extents. */
  #isSingleLog = false;
  readonly #bypass: JournalBypass;
  #busyCount = 0;
  #graceCycles = 0;
  /** Number of catalog records in the cycle before the layout added its own. */
  #originalRecordCount = 0;

  constructor(
    store: StoreDeps,
    { journal, placer, reserve }: { journal: Journal; placer: ExtentPlacer; reserve: Reserve },
  ) {
    this.#store = store;
    this.#journal = journal;
    this.#placer = placer;
    this.#reserve = reserve;
    this.#singleLog = new SingleLogWrites(store.limits);
    this.prefill = new Prefill(store.disk, store.limits);
    this.#bypass = new JournalBypass(store.limits.bypassSampleCommits);
  }

  /** Number of logs in this cycle that have enough data to bypass the journal. */
  get busyCount(): number {
    return this.#busyCount;
  }
  /** Number of logs in this cycle that may bypass the journal. */
  get bypassingCount(): number {
    return this.#bypass.isActive ? this.#busyCount : 0;
  }
  /** The writes of this cycle. */
  get list(): WriteList {
    return this.#placer.list;
  }
  /** The logs of this cycle that write to their own extents. */
  get placements(): readonly ExtentPlacement[] {
    return this.#placer.placements;
  }

  /**
   * Assigns each frame of a commit cycle its place on disk, in its log's extents or in the journal.
   * Returns `undefined` if that completes synchronously, which is the common case.
   *
   * @throws {DiskError} `NoSpace` if even the journal has no free space.
   */
  layOut(cycle: Cycle): Promise<void> | undefined {
    this.begin();
    this.#originalRecordCount = cycle.records.length;
    const { dirty, pendingBytes } = cycle;
    this.#isSingleLog = dirty.length > 0 &&
      this.#singleLog.accepts(dirty.length === 1 ? dirty[0]! : null, pendingBytes);
    this.#busyCount = this.#countBusyLogs(cycle);
    this.#store.tails.begin();
    return this.#layOutFrom(cycle, 0);
  }

  /** Called before the cycle is written. See {@link ExtentPlacer.confirm}. */
  confirm(): void {
    this.#placer.confirm();
  }

  /** Called when a cycle and its concurrent move have completed. */
  recordDuration(durationMs: number): void {
    if (this.#busyCount > 0) this.#bypass.record(durationMs);
  }

  #countBusyLogs(cycle: Cycle): number {
    const { bypassCycleBytesMin, bypassLogBytesMin } = this.#store.limits;
    const { dirty, isAnySynced, pendingBytes } = cycle;
    const bytesMin = this.#graceCycles > 0 ? 0 : bypassCycleBytesMin;
    if (this.#graceCycles > 0) this.#graceCycles--;
    if (this.#isSingleLog || !isAnySynced || pendingBytes < bytesMin) return 0;
    let count = 0;
    let busyBytes = 0;
    for (let index = 0; index < dirty.length; index++) {
      const bytes = bodyBytesOf(cycle.stagedFramesAt(index));
      if (bytes < bypassLogBytesMin) continue;
      count++;
      busyBytes += bytes;
    }
    if (busyBytes >= bypassCycleBytesMin) this.#graceCycles = BUSY_GRACE_CYCLES;
    return busyBytes >= bytesMin ? count : 0;
  }

  /** Whether a log writes to its extents through the tail cache. */
  #bypassesJournal(cycle: Cycle, index: number): boolean {
    if (this.bypassingCount === 0) return false;
    const { limits, tails } = this.#store;
    const bytes = bodyBytesOf(cycle.stagedFramesAt(index));
    return bytes >= limits.bypassLogBytesMin &&
      tails.hasCapacityFor(cycle.dirty[index]!.journaledOnlyBytes + bytes);
  }

  /** Lays out the dirty logs, starting at index `first`. */
  #layOutFrom(cycle: Cycle, first: number): Promise<void> | undefined {
    for (let index = first; index < cycle.dirty.length; index++) {
      const log = cycle.dirty[index]!;
      const isCached = this.#bypassesJournal(cycle, index);
      const { records, staging } = cycle;
      const placed = (isCached || this.#writesToExtents(cycle, index)) &&
        this.#placer.tryPlace(log, cycle.stagedFramesAt(index), { isCached, records, staging });
      if (typeof placed !== "boolean") return this.#layOutAfter(placed, { cycle, index });
      this.#recordPlacement(cycle, { index, isPlaced: placed });
    }
    if (cycle.movingToExtents.size > 0) return this.#layOutMoving(cycle);
    const isOnlyWrite = cycle.dirty.length === 1 && this.data.length === 0 &&
      this.bypassingCount === 0;
    if (isOnlyWrite) this.#singleLog.widen(cycle.dirty[0]!, this.list.writes);
    const hasWaited = first > 0;
    if (cycle.isAnySynced && !hasWaited) this.prefill.maybeAdd(this.placements, this.list);
    return this.#reserveAndLayOutJournal(cycle);
  }

  async #layOutAfter(
    placed: Promise<boolean>,
    { cycle, index }: { cycle: Cycle; index: number },
  ): Promise<void> {
    this.#recordPlacement(cycle, { index, isPlaced: await placed });
    await this.#layOutFrom(cycle, index + 1);
  }

  /** A log that was not placed in its extents writes to the journal. */
  #recordPlacement(cycle: Cycle, { index, isPlaced }: { index: number; isPlaced: boolean }): void {
    const log = cycle.dirty[index]!;
    const parts = cycle.stagedFramesAt(index);
    if (isPlaced) {
      if (!log.writesToExtents) cycle.records.push(writtenRecord(log));
    } else if (fitsJournalRecord(parts)) {
      this.data.push({ log, position: log.writtenPosition, offset: log.writtenOffset, parts });
    } else {
      const text = `Failed to allocate space for log ${log.name}: the disk is full.`;
      throw new DiskError("allocate", "NoSpace", "", text);
    }
  }

  /**
   * Finishes assigning disk space to a commit cycle, whose new appends are already handled. The
   * logs in `movingToExtents` get space in their extents for the records that are only in the
   * journal. Then the journal's own frames get their space.
   */
  async #layOutMoving(cycle: Cycle): Promise<void> {
    for (const log of cycle.movingToExtents) {
      const isPlaced = log.laidOut.position > log.extentsWritten.position;
      if (!log.hasJournaled || log.isClosed || isPlaced) continue;
      await this.#placer.tryPlace(log, NO_STAGED_FRAMES, cycle);
    }
    await this.#reserveAndLayOutJournal(cycle);
  }

  #reserveAndLayOutJournal(cycle: Cycle): Promise<void> | undefined {
    const growing = this.#reserve.growForJournal(this.data, this.#store.journaled.bytes);
    if (growing === undefined) return this.layOutJournal(cycle);
    return growing.then(() => this.layOutJournal(cycle));
  }

  /** Resets the layout for a new cycle. */
  begin(): void {
    this.#placer.begin();
    this.prefill.begin();
    this.data = [];
    this.journaled = [];
    this.journalMoved = false;
    this.#busyCount = 0;
  }

  /** Lays out the journal's frames for the catalog records and for `data`. */
  layOutJournal({ dirty, records }: Pick<Cycle, "dirty" | "records">): Promise<void> | undefined {
    this.journalMoved = records.length > 0 || this.data.length > 0;
    if (!this.journalMoved) return undefined;
    const options = { hasAppends: dirty.length + this.data.length > 0 };
    const layOut = () => {
      this.journaled = this.#journal.layOut(records, this.data, options);
    };
    return this.#placer.tryLayOut(layOut) ? undefined : this.#placer.layOutOrGrow(layOut);
  }

  /**
   * Undoes a commit cycle's allocations after it ran out of disk space. If nothing was written and
   * the logs are exactly as before, returns the cycle's original metadata changes, for the next
   * cycle to write. Otherwise returns `null`. The caller must then start a new journal (an
   * *epoch*), so that recovery ignores any rejected frames on disk.
   */
  undo(cycle: Cycle, { hasWritten }: { hasWritten: boolean }): CatalogRecord[] | null {
    const isUntouched = !hasWritten && cycle.releases.length === 0 &&
      this.#journal.log.laidOut.position === this.#journal.log.extentsWritten.position &&
      this.placements.every(({ log, tail, wasPopped }) =>
        // False if the log was truncated or trimmed while the layout waited for a new file.
        tail === undefined || (wasPopped ? tail.isFreed : log.extents.includes(tail))
      );
    this.#singleLog.invalidate();
    this.prefill.onCommitFailed();
    for (const extent of this.#journal.log.rollBack()) this.#store.files.release(extent.range);
    this.#placer.undo({ isUntouched });
    return isUntouched ? cycle.records.slice(0, this.#originalRecordCount) : null;
  }

  #writesToExtents(cycle: Cycle, index: number): boolean {
    const log = cycle.dirty[index]!;
    if (this.#isSingleLog) return true;
    if (cycle.movingToExtents.size > 0 && cycle.movingToExtents.has(log)) return true;
    const parts = cycle.stagedFramesAt(index);
    const bytes = log.journaledOnlyBytes + bodyBytesOf(parts);
    return bytes >= this.#store.limits.extentWriteBytesMin || !fitsJournalRecord(parts);
  }
}

/**
 * Returns whether a log's data in a cycle fits into one journal record. A single part always fits.
 */
function fitsJournalRecord(parts: readonly BufferedRecords[]): boolean {
  return parts.length === 1 || positionsOf(parts) <= FRAME_POSITIONS_MAX;
}

/**
 * ⛔ Returns a journal record without data, which says how far the log's extents are written. It is
 * needed when a log switches from the journal to its extents. If the disk later loses the new
 * frames, this record shows that they existed. Without it, recovery would silently end the log at
 * its last record in the journal.
 */
function writtenRecord({ id, laidOut, extentsSyncedPosition }: LogState): CatalogRecord {
  const { offset, position } = laidOut;
  const zeroCounts = { count: 0, entryCount: 0 };
  return { kind: "data", logId: id, position, offset, ...zeroCounts, extentsSyncedPosition };
}
