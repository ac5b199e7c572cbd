/**
 * Group commit: the appends of all logs share their writes and syncs.
 *
 * A sync can take milliseconds. With one sync per append, a store would manage only a few hundred
 * appends per second. So appends collect in a *cycle* (`cycle.ts`) while the disk works on the
 * previous one. Only one cycle is in flight at a time, and {@link GroupCommit} takes it through
 * these steps:
 *
 * 1. **Close.** Later appends go to the next cycle, which is called the *filling* cycle.
 * 2. **Lay out.** Each frame gets a place in its log's extents or in the journal (`CycleLayout`).
 * 3. **Commit.** One disk call writes all frames, and syncs their files if a log requires that.
 *    Meanwhile, `record_mover.ts` may *move* older records: it copies them from the journal to
 *    their logs' extents.
 * 4. **Record.** The commit record stores the new ends of the logs (`commit_recorder.ts`).
 * 5. **Acknowledge.** The appends resolve, in order.
 * 6. **Clean up.** When the move has finished too, the checkpoint manager frees deleted space and
 *    advances a checkpoint.
 *
 * For example, a commit takes 2 ms. An append reaches an idle store, and starts cycle 1 alone.
 * During that cycle, 500 more appends arrive for 100 logs. They form cycle 2, which writes them to
 * the journal with one write and one sync. The busier the store is, the more appends share a sync.
 *
 * If steps 2 to 4 run out of disk space, the cycle's appends are rejected, and the store continues.
 * Any other error fails the store until it is reopened (docs/internals/storage.md).
 *
 * @module
 */

import { assert, hasSlowAssertions, nextTurn, type Timer } from "../../world/mod.ts";
import type { CheckpointManager } from "./checkpoint_manager.ts";
import type { CommitCycles } from "./commit_cycles.ts";
import { CommitDelay } from "./commit_delay.ts";
import type { CommitRecorder } from "./commit_recorder.ts";
import { Cycle, type CycleLayout } from "./cycle.ts";
import { isNoSpace } from "./extent_placer.ts";
import type { ByteRange, DataFile } from "../layout/mod.ts";
import {
  DiskFullError,
  emptyList,
  LatencyBuckets,
  LogClosedError,
  type RecordBatch,
  storeFailure,
} from "../common/mod.ts";
import type { Journal } from "./journal.ts";
import type { JournaledRecords } from "./journaled_records.ts";
import type { LogState } from "./log_state.ts";
import type { RecordMover } from "./record_mover.ts";
import type { StoreDeps } from "./store_parts.ts";

/** The next cycle syncs when a log has more unsynced records than this. */
const UNSYNCED_RECORDS_MAX = 2 ** 30;

/**
 * Maximum number of waiters that are acknowledged without yielding to the event loop, which costs
 * about 4 µs.
 */
const FEW_WAITERS = 4;

/**
 * Runs the commit cycles of one store, and owns its failure state. The store submits all appends
 * and syncs to it.
 */
export class GroupCommit implements CommitCycles {
  readonly latency = new LatencyBuckets();
  readonly counts = { appends: 0, records: 0, payloadBytes: 0, commits: 0, syncs: 0 };
  /** Bytes of frames written since the store was opened. */
  frameBytes = 0;
  /** Bytes of records written to the journal since the store was opened. */
  journalBytes = 0;
  /** Bytes that the last cycle's move copied from the journal to the logs' extents. */
  movedBytes = 0;
  /** Whether that move ran out of disk space. */
  wasOutOfSpace = false;
  /** The records that are in the journal but not yet in their logs' extents. */
  readonly journaled: JournaledRecords;
  /**
   * Whether {@link syncWritten} has made records durable that the commit record doesn't show as
   * synced.
   */
  hasUnrecordedSync = false;
  failure: Error | null = null;
  readonly failed: Promise<Error>;
  readonly #store: StoreDeps;
  readonly #layout: CycleLayout;
  readonly #mover: RecordMover;
  readonly #recorder: CommitRecorder;
  readonly #delay: CommitDelay;
  readonly #checkpoints: CheckpointManager;
  /** The journal's own log. */
  readonly #journal: LogState;
  /**
   * The logs whose `isUnsynced` is set. Not a `Set`, which would allocate megabytes to grow again
   * after each checkpoint.
   */
  #unsyncedLogs: LogState[] = [];
  readonly #dirtyJournalFiles: DataFile[] = [];
  /** The files that the in-flight cycle syncs, and the start time of its commit. */
  readonly #filesToSync: DataFile[] = [];
  #startMs = 0;
  /**
   * Approximate bytes of journaled records to move to the extents of busy logs during the next
   * cycle.
   */
  #busyMoveBytes = 0;
  /** How far the in-flight cycle has come. One that needs no I/O stays `unwritten`. */
  #progress: "unwritten" | "writing" | "written" | "recording" | "recorded" = "unwritten";
  #onFailed!: (error: Error) => void;
  #filling: Cycle;
  readonly #spareCycles: Cycle[] = [];
  #inFlight: Cycle | null = null;

  #isRunning = false;
  #needsNewEpoch = false;
  /** The timer and deadline of the next sync for logs with a durability of `<n>ms`. */
  #syncTimer: Timer | null = null;
  #syncAtMs = 0;
  /** See {@link LogStore.onStalled}. */
  onStalled: ((resumed: Promise<void>) => void) | null = null;
  /** Detects a cycle that the disk does not complete. `null` while the store is idle. */
  #stallTimer: Timer | null = null;
  /**
   * A progress counter, incremented when a commit cycle starts, and when it starts to write its
   * commit record. If it is unchanged for `stallMs` while a cycle is in flight, the disk has
   * stalled.
   */
  #steps = 0;
  #drainWaiters: (() => void)[] = [];
  #idleWaiters: (() => void)[] = [];
  #cycleWaiters: (() => void)[] = [];
  /** See {@link runBetweenCycles}. `run` never rejects. */
  #betweenCyclesTask: { run: () => Promise<void>; reject: (error: Error) => void } | null = null;
  /** The {@link syncWritten} call in progress. Never rejects. */
  #syncingWritten: Promise<void> | null = null;
  /**
   * See {@link releaseLazily}. `serial` is that of the last checkpoint that started before the
   * catalog record was written, or `Infinity` until then.
   */
  #lazyReleases: { ranges: readonly ByteRange[]; serial: number }[] = [];

  constructor(
    store: StoreDeps,
    { checkpoints, journal, layout, mover, recorder }: {
      checkpoints: CheckpointManager;
      journal: Journal;
      layout: CycleLayout;
      mover: RecordMover;
      recorder: CommitRecorder;
    },
  ) {
    this.#store = store;
    this.#checkpoints = checkpoints;
    this.#layout = layout;
    this.#mover = mover;
    this.#recorder = recorder;
    this.#delay = new CommitDelay(store.clock, store.limits);
    this.journaled = store.journaled;
    this.#journal = journal.log;
    this.#filling = new Cycle(store.pool);
    this.failed = new Promise((resolve) => this.#onFailed = resolve);
    // Losing the directory is as fatal as a failed sync. Later writes would succeed but be missing
    // at the next start.
    store.disk.lost.then((error) => this.fail(error));
  }

  /** The cycle that new appends go to. */
  get filling(): Cycle {
    return this.#filling;
  }
  get pendingBytes(): number {
    return this.#filling.pendingBytes + (this.#inFlight?.pendingBytes ?? 0);
  }
  /**
   * Whether the store is between two cycles: one has finished its writes, including the copying of
   * older records out of the journal, and the next has not started. No frame is allocated or being
   * written then.
   */
  get isBetweenCycles(): boolean {
    return this.#inFlight?.isDurable === true && !this.#mover.isMoving;
  }

  /** Whether any data of the in-flight cycle may have reached the disk. */
  get #hasWritten(): boolean {
    return this.#progress !== "unwritten";
  }

  get isBacklogged(): boolean {
    return this.failure === null && this.pendingBytes > this.#store.limits.pendingBytesMax;
  }

  /** Accepts a batch. The caller must synchronously add its waiter to the same cycle. */
  append(log: LogState, batch: RecordBatch, payloadBytes: number): void {
    this.#filling.add(log, batch, payloadBytes);
    log.endPosition += batch.count;
    log.endOffset += batch.entryCount;
    log.endPayload += payloadBytes;
    this.counts.appends++;
    this.counts.records += batch.count;
    this.counts.payloadBytes += payloadBytes;
    if (!this.#isRunning) this.schedule();
    else this.#delay.recordAppend(this.#filling.pendingBytes);
  }

  /** Makes the next cycle start a new journal epoch before it writes. */
  requestNewEpoch(): void {
    this.#needsNewEpoch = true;
  }

  /** Starts the commit loop unless it is already running. */
  schedule(): void {
    if (this.#isRunning || this.failure !== null) return;
    this.#isRunning = true;
    void this.#run();
  }

  /** Forces a cycle, even on an idle store. */
  requestCycle(): void {
    this.#filling.done().catch(() => {});
    this.schedule();
  }

  /** Resolves when everything accepted so far is synced. */
  sync(): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    this.#filling.mustSync = true;
    const done = this.#filling.done();
    this.schedule();
    return done;
  }

  /**
   * Writes the filling cycle, whose catalog records release `ranges`, without a sync. ⛔ E3: until
   * those records are synced, a power loss returns the ranges to their log. So they stay allocated
   * until a cycle syncs all files, or until a checkpoint that started later is written.
   */
  async releaseLazily(ranges: readonly ByteRange[]): Promise<void> {
    if (this.failure !== null) throw this.failure;
    const release = { ranges, serial: Infinity };
    if (ranges.length > 0) this.#lazyReleases.push(release);
    const done = this.#filling.done();
    this.schedule();
    await done;
    release.serial = this.#checkpoints.serial;
  }

  /** Removes and returns the lazy releases that the checkpoint with this serial makes durable. */
  takeReleasesBefore(serial: number): ByteRange[] {
    const durable = this.#lazyReleases.filter((release) => release.serial < serial);
    this.#lazyReleases = this.#lazyReleases.filter((release) => release.serial >= serial);
    return durable.flatMap(({ ranges }) => ranges);
  }

  /** Resolves when all records of the log that were written so far are in its own extents. */
  moveToExtents(log: LogState): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    this.#filling.movingToExtents.add(log);
    return this.sync();
  }

  /**
   * Moves about `bytes` of journaled records to their logs' extents during the next cycle, oldest
   * first.
   */
  moveSomeToExtents(bytes: number): void {
    this.#filling.moveBytes = Math.max(this.#filling.moveBytes, bytes);
    this.schedule();
  }

  /** Like {@link moveSomeToExtents}, but only for busy logs, and without triggering a cycle. */
  moveBusyLogs(bytes: number): void {
    this.#busyMoveBytes = bytes;
  }

  /**
   * Runs `work` at the end of a cycle, when no frame is allocated or in flight. The next cycle
   * waits for it. Only one call may be pending at a time.
   *
   * @throws {DiskFullError} if the store must start a new journal, as after a rejected write, but
   * has no space for it. ⛔ `work` must not run before then, because recovery may still need the
   * data that the old journal describes.
   */
  runBetweenCycles<T>(work: () => T | Promise<T>): Promise<T> {
    if (this.failure !== null) return Promise.reject(this.failure);
    assert(this.#betweenCyclesTask === null, "at most one task waits for the end of a cycle");
    return new Promise((resolve, reject) => {
      const start = () => {
        assert(this.#checkpoints.hasEpochStarted, "no task runs before the journal epoch starts");
        return work();
      };
      const run = () => Promise.try(start).then(resolve, reject);
      this.#betweenCyclesTask = { run, reject };
      this.requestCycle();
    });
  }

  async #runBetween(cycle: Cycle): Promise<void> {
    const { reject, run } = this.#betweenCyclesTask!;
    this.#betweenCyclesTask = null;
    if (cycle.isDurable && !this.#needsNewEpoch) await run();
    else {
      reject(
        new DiskFullError("Failed to write the journal: the disk is full. Free disk space."),
      );
    }
  }

  /** Resolves when the pending bytes are within the limit. Callers resume in call order. */
  drained(): Promise<void> {
    if (!this.isBacklogged && this.#drainWaiters.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push(resolve));
  }

  /** Resolves when no cycle is in flight or pending. */
  idle(): Promise<void> {
    if (!this.#isRunning) return Promise.resolve();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  /** The space that deletions have released, and that is not free yet. */
  get pendingReleases(): ByteRange[] {
    const lazy = this.#lazyReleases.flatMap(({ ranges }) => ranges);
    return this.#filling.releases.concat(this.#inFlight?.releases ?? [], lazy);
  }

  /** Resolves when the in-flight cycle completes, or immediately if there is none. */
  async inFlightDone(): Promise<void> {
    const cycle = this.#inFlight;
    while (cycle !== null && this.#inFlight === cycle) {
      await new Promise<void>((resolve) => this.#cycleWaiters.push(resolve));
    }
  }

  stop(): void {
    this.#syncTimer?.cancel();
    this.#stallTimer?.cancel();
    this.#syncTimer = null;
    this.#stallTimer = null;
  }

  /** Syncs all files with unsynced writes. Must be called between cycles. */
  async syncDirtyFiles(): Promise<void> {
    const dirty = [...this.#store.files.all()].filter((file) => file.isDirty);
    if (dirty.length > 0) {
      await this.#store.disk.commit([], dirty.map((file) => file.disk!));
      this.counts.syncs += dirty.length;
    }
    for (const file of dirty) file.isDirty = false;
    this.#markAllSynced();
  }

  /**
   * Syncs all data written so far, concurrently with cycles. ⛔ Calls run one after another, because
   * they share a file descriptor. The kernel reports a lost write only once per descriptor, so one
   * of two concurrent calls would succeed despite the loss.
   *
   * @throws {DiskError} The error also fails the store.
   */
  syncWritten(): Promise<void> {
    if (this.#syncingWritten !== null) return this.#syncingWritten.then(() => this.syncWritten());
    const syncing = this.#syncWritten();
    const clear = () => {
      this.#syncingWritten = null;
    };
    this.#syncingWritten = syncing.then(clear, clear);
    return syncing;
  }

  async #syncWritten(): Promise<void> {
    assert(this.#syncingWritten === null, "only one background sync is in flight");
    const dirty = [...this.#store.files.all()].filter((file) => file.isDirty);
    const writes = dirty.map((file) => file.writes);
    const logs = [this.#journal].concat(this.#unsyncedLogs);
    const changes = logs.map((log) => log.changes);
    const positions = logs.map((log) => log.extentsWritten.position);
    const offsets = logs.map((log) => log.extentsWritten.offset);
    try {
      await this.#store.disk.sync(dirty.map((file) => file.disk!));
    } catch (error) {
      this.fail(error);
      throw error;
    }
    this.counts.syncs += dirty.length;
    for (const [index, file] of dirty.entries()) {
      if (file.writes === writes[index]) file.isDirty = false;
    }
    for (let index = 0; index < logs.length; index++) {
      const log = logs[index]!;
      const position = positions[index]!;
      if (log.changes !== changes[index] || log.extentsSyncedPosition >= position) continue;
      log.extentsSyncedPosition = position;
      if (log === this.#journal) continue;
      if (log.writtenPosition > position) {
        // A busy log always has newer records. Without this, none of it would ever become durable.
        log.durablePosition = Math.max(log.durablePosition, position);
        log.durableOffset = Math.max(log.durableOffset, offsets[index]!);
        continue;
      }
      this.hasUnrecordedSync ||= log.durablePosition < log.writtenPosition;
      log.markSynced();
      log.isUnsynced = false;
    }
    this.#unsyncedLogs = this.#unsyncedLogs.filter(({ isUnsynced }) => isUnsynced);
  }

  #markAllSynced(): void {
    this.hasUnrecordedSync = false;
    emptyList(this.#dirtyJournalFiles);
    for (const log of this.#unsyncedLogs) {
      log.markSynced();
      log.isUnsynced = false;
    }
    emptyList(this.#unsyncedLogs);
    this.#journal.markSynced();
  }

  /** Fails the store, and rejects all pending and future appends. */
  fail(cause: unknown): void {
    if (this.failure !== null) return;
    this.failure = storeFailure(cause);
    this.stop();
    this.#store.logger.log("error", "log store failed", { error: String(cause) });
    for (const cycle of [this.#inFlight, this.#filling]) {
      if (cycle === null || cycle.isDurable) continue;
      cycle.rejectAll(this.failure);
      for (const log of cycle.dirty) log.rollBackUnwritten();
    }
    this.#filling.close();
    this.#filling.clear();
    this.#betweenCyclesTask?.reject(this.failure);
    this.#betweenCyclesTask = null;
    this.#wake(this.#drainWaiters);
    this.#onFailed(this.failure);
  }

  async #run(): Promise<void> {
    // Wait one microtask, so that appends from the same event loop turn share the first cycle.
    await undefined;
    try {
      while (this.#filling.hasWork && this.failure === null) {
        const delay = this.#delay.wait(this.#filling.pendingBytes);
        if (delay === undefined) await this.#runCycle(this.#takeFilling());
        else await delay;
      }
    } catch (error) {
      this.fail(error);
    }
    this.#inFlight = null;
    this.#isRunning = false;
    this.#wake(this.#cycleWaiters);
    this.#wake(this.#idleWaiters);
  }

  #takeFilling(): Cycle {
    const cycle = this.#filling;
    if (cycle.mustSync && this.#lazyReleases.length > 0) {
      for (const { ranges } of this.#lazyReleases.splice(0)) {
        for (const range of ranges) cycle.releases.push(range);
      }
    }
    this.#filling = this.#spareCycles.pop() ?? new Cycle(this.#store.pool);
    return cycle;
  }

  async #runCycle(cycle: Cycle): Promise<void> {
    this.#inFlight = cycle;
    this.#steps++;
    if (this.#stallTimer === null) this.#watchStall(null);
    this.movedBytes = 0;
    this.wasOutOfSpace = false;
    cycle.close();
    try {
      this.#progress = "unwritten";
      this.#layout.begin();
      if (this.#needsNewEpoch) await this.#startNewEpoch(cycle);
      assert(!this.#mover.isMoving, "a cycle is laid out only after the last move has finished");
      const laidOut = this.#layout.layOut(cycle);
      if (laidOut !== undefined) await laidOut;
      this.#layout.confirm();
      const committed = this.#commit(cycle);
      this.#maybeMove(cycle);
      if (committed !== undefined) {
        await committed;
        this.#progress = "written";
        this.#measureCommit();
      }
      if (this.#needsCommitRecord(cycle)) {
        await this.#writeCommitRecord(cycle);
        this.#progress = "recorded";
      }
      if (committed !== undefined && cycle.isAnySynced) this.#expectAppends(cycle);
      this.#finishCommit(cycle);
    } catch (error) {
      // Fail immediately, because the move in progress may take a long time on a failing disk.
      if (!isNoSpace(error)) this.fail(error);
      if (this.#mover.isMoving) await this.#finishMoving();
      await this.#handleFailure(cycle, error);
    }
    await this.#acknowledge(cycle);
    if (this.#mover.isMoving) await this.#finishMoving();
    if (cycle.isDurable) this.#layout.recordDuration(this.#store.clock.nowMs() - this.#startMs);
    if (this.#betweenCyclesTask !== null) await this.#runBetween(cycle);
    if (this.failure === null) this.#checkpoints.afterCycle(cycle);
    this.#inFlight = null;
    this.#recycle(cycle);
    this.#wake(this.#cycleWaiters);
  }

  #watchStall(previousSteps: number | null): void {
    this.#stallTimer = this.#store.clock.after(this.#store.limits.stallMs, () => {
      this.#stallTimer = null;
      if (this.#inFlight === null) return;
      if (this.#steps === previousSteps) this.onStalled?.(this.inFlightDone());
      else this.#watchStall(this.#steps);
    });
  }

  /**
   * Resolves a cycle's appends, and gives their callers time to append again before the next cycle
   * closes. Some callers need I/O first, so this waits for one event loop turn. It skips the wait
   * if the cycle had only a few appends, or if the next cycle is already large enough.
   */
  async #acknowledge(cycle: Cycle): Promise<void> {
    if (cycle.isRejected) return;
    cycle.resolveAll();
    if (cycle.waiters > FEW_WAITERS && !this.#isNextCycleFull) await nextTurn(this.#store.clock);
  }

  /** Whether the next cycle is large enough to keep the disk busy. */
  get #isNextCycleFull(): boolean {
    const { pendingBytes, isAnySynced, dirty } = this.#filling;
    const { bypassLogBytesMin, cycleBytesMin, syncedCycleBytesMin, cycleLogsMin } =
      this.#store.limits;
    if (dirty.length >= cycleLogsMin) return true;
    // If several logs (`busyCount`) had large appends in the last commit, sending their responses
    // takes long. So start the next commit early, once it has twice `bypassLogBytesMin` per such
    // log. The disk then works while the responses are sent.
    const { busyCount } = this.#layout;
    if (busyCount > 1 && pendingBytes >= 2 * busyCount * bypassLogBytesMin) return true;
    return pendingBytes >= (isAnySynced ? syncedCycleBytesMin : cycleBytesMin);
  }

  /** Starts moving journaled records concurrently with the cycle. */
  #maybeMove({ moveBytes }: Cycle): void {
    const { logs, busyLogs } = this.journaled;
    const next = this.#filling;
    const busyMoveBytes = this.#busyMoveBytes;
    this.#busyMoveBytes = 0;
    if (moveBytes > 0) this.#mover.start(logs, { bytesMax: moveBytes, next });
    else if (busyMoveBytes > 0 && busyLogs.size > 0) {
      this.#mover.start(busyLogs, { bytesMax: busyMoveBytes, next });
    }
  }

  /**
   * Waits for the background copy of records from the journal to their logs' extents, and then
   * drops those records from memory. The copies are not synced yet, so the journal still holds the
   * only durable ones.
   */
  async #finishMoving(): Promise<void> {
    try {
      const logs = (await this.#mover.finish()).map(({ log }) => log);
      for (const log of logs) {
        log.moveToExtents(false);
        this.journaled.dropBefore(log, log.extentsWritten.position);
        this.#markUnsynced(log);
      }
      this.frameBytes += this.#mover.writtenBytes;
      this.movedBytes = this.#mover.movedBytes;
      this.wasOutOfSpace = this.#mover.wasOutOfSpace;
    } catch (error) {
      if (!isNoSpace(error)) return this.fail(error);
      this.#filling.dropNewExtents();
      this.#needsNewEpoch = true;
    }
  }

  #recycle(cycle: Cycle): void {
    cycle.clear();
    this.#spareCycles.push(cycle);
    if (!this.isBacklogged) this.#wake(this.#drainWaiters);
  }

  /** Writes the allocated frames and syncs as required. Returns `undefined` if no I/O is needed. */
  #commit(cycle: Cycle): Promise<void> | undefined {
    const { writes, touched } = this.#layout.list;
    for (const file of touched) file.recordWrite();
    if (this.#layout.journalMoved) {
      for (const { file } of this.#journal.extents) {
        if (touched.includes(file)) addOnce(this.#dirtyJournalFiles, file);
      }
    }
    this.#listFilesToSync(cycle);
    if (writes.length === 0 && this.#filesToSync.length === 0) return undefined;
    this.#startMs = this.#store.clock.nowMs();
    this.#progress = "writing";
    return this.#store.disk.commit(writes, this.#filesToSync.map((file) => file.disk!));
  }

  #measureCommit(): void {
    const durationMs = this.#store.clock.nowMs() - this.#startMs;
    this.latency.add(durationMs);
    this.#layout.prefill.record(durationMs);
    this.counts.commits++;
    this.counts.syncs += this.#filesToSync.length;
  }

  /**
   * Starts the commit delay. Call it after the commit record is written. On a slow disk, that write
   * takes longer than the delay, which would then end before any producer has its response.
   */
  #expectAppends(cycle: Cycle): void {
    this.#delay.recordCommit({
      bytes: cycle.pendingBytes + this.#filling.pendingBytes,
      startMs: this.#startMs,
      endMs: this.#store.clock.nowMs(),
      hasOnlyBusyLogs: this.#layout.data.length === 0,
    });
  }

  /**
   * Returns whether the cycle must write a commit record, which stores the ends of the logs. It
   * must if it wrote data, or if the record is due for a sync. An explicit sync (`mustSync`) also
   * needs one if it declares more records durable. That holds even if a checkpoint has already
   * synced their files.
   */
  #needsCommitRecord({ mustSync }: Cycle): boolean {
    if (this.#hasWritten || this.#recorder.isSyncDue) return true;
    return mustSync && (this.#unsyncedLogs.length > 0 || this.hasUnrecordedSync);
  }

  #writeCommitRecord({ mustSync, needsProvenEnd }: Cycle): Promise<void> {
    this.#steps++;
    assert(this.#progress !== "writing", "the commit record is written after its commit");
    this.#progress = "recording";
    const { serial } = this.#checkpoints;
    if (mustSync) this.#recorder.markAllSynced();
    for (const { log } of this.#layout.placements) {
      this.#recorder.add(log, { isSynced: mustSync || log.durability === "each", serial });
    }
    if (!mustSync && this.#filesToSync.length === 0) return this.#recorder.write("written");
    return this.#recorder.write(needsProvenEnd ? "proven" : "synced");
  }

  #finishCommit(cycle: Cycle): void {
    assert(
      this.#progress === "recorded" || this.#progress === "unwritten",
      "the commit record is written before the acknowledgement",
    );
    for (const file of this.#layout.list.touched) file.recordWrite();
    for (const file of this.#filesToSync) file.isDirty = false;
    this.#applyCommit(cycle);
    cycle.isDurable = true;
    cycle.staging.clear();
  }

  /**
   * Selects the files to sync. Syncing a log also requires syncing the journal, which records the
   * log's extents.
   */
  #listFilesToSync(cycle: Cycle): void {
    const files = this.#filesToSync;
    emptyList(files);
    if (cycle.mustSync) {
      for (const file of this.#store.files.all()) {
        if (file.isDirty) files.push(file);
      }
      return;
    }
    let anyLogSyncsEveryWrite = false;
    for (const { log } of this.#layout.placements) {
      if (log.durability !== "each") continue;
      anyLogSyncsEveryWrite = true;
      // ⛔ Also sync the earlier extents, which may have unsynced records. If those records were
      // lost, recovery would truncate the log before the frames of this cycle.
      for (let index = log.extents.length - 1; index >= 0; index--) {
        const extent = log.extents[index]!;
        // Earlier extents may be in a missing file.
        if (extent.file.disk !== null) addOnce(files, extent.file);
        if (extent.first.position <= log.extentsSyncedPosition) break;
      }
    }
    anyLogSyncsEveryWrite ||= this.#layout.data.some(({ log }) => log.durability === "each");
    if (anyLogSyncsEveryWrite) {
      for (const file of this.#dirtyJournalFiles) addOnce(files, file);
    }
  }

  #applyCommit(cycle: Cycle): void {
    const { placements, journaled, data, list, journalMoved } = this.#layout;
    this.frameBytes += list.lengthBytes;
    let isAnySynced = cycle.mustSync;
    for (const { log } of placements) {
      const isSynced = cycle.mustSync || log.durability === "each";
      isAnySynced ||= isSynced;
      if (hasSlowAssertions() && isSynced && !cycle.mustSync) log.assertFilesSynced();
      log.writesToExtents = !log.hasJournaled;
      log.moveToExtents(isSynced);
      this.journaled.drop(log);
      if (!isSynced) this.#markUnsynced(log);
    }
    for (let index = 0; index < journaled.length; index++) {
      const { log } = data[index]!;
      const frame = journaled[index]!;
      const isSynced = cycle.mustSync || log.durability === "each";
      isAnySynced ||= isSynced;
      this.journaled.add(log, frame, isSynced);
      if (!isSynced) this.#markUnsynced(log);
    }
    if (journalMoved) {
      this.journalBytes += this.#journal.laidOut.payload - this.#journal.extentsWritten.payload;
      this.#journal.moveToExtents(false);
    }
    if (isAnySynced) {
      emptyList(this.#dirtyJournalFiles);
      this.#journal.markSynced();
    }
    if (!cycle.mustSync) return;
    this.#markAllSynced();
    this.stop();
  }

  #markUnsynced(log: LogState): void {
    if (!log.isUnsynced) this.#unsyncedLogs.push(log);
    log.isUnsynced = true;
    if (log.writtenPosition - log.durablePosition > UNSYNCED_RECORDS_MAX) {
      this.#filling.mustSync = true;
    }
    if (typeof log.durability === "object") this.#syncWithin(log.durability.ms);
  }

  #syncWithin(ms: number): void {
    const { clock } = this.#store;
    const atMs = clock.nowMs() + ms;
    if (this.#syncTimer !== null && this.#syncAtMs <= atMs) return;
    this.#syncTimer?.cancel();
    this.#syncAtMs = atMs;
    this.#syncTimer = clock.after(ms, () => {
      this.#syncTimer = null;
      this.#filling.mustSync = true;
      this.schedule();
    });
  }

  async #handleFailure(cycle: Cycle, error: unknown): Promise<void> {
    if (!isNoSpace(error)) return this.fail(error);
    const { journaled } = this.#layout;
    const unwrittenCatalogRecords = this.#layout.undo(cycle, { hasWritten: this.#hasWritten });
    this.journaled.release(journaled);
    emptyList(journaled);
    if (unwrittenCatalogRecords !== null && !this.#needsNewEpoch) {
      // Nothing reached the disk, so the next cycle can write the catalog records.
      this.#filling.prependRecords(unwrittenCatalogRecords);
      this.#filling.hasNewExtents ||= cycle.hasNewExtents;
      // The requested sync must still be performed.
      if (cycle.mustSync) await this.syncDirtyFiles();
    } else {
      this.#needsNewEpoch = true;
      await this.#startNewEpoch(cycle).catch((failure) => {
        if (!isNoSpace(failure)) return this.fail(failure);
        for (const range of cycle.releases.splice(0)) this.#filling.releases.push(range);
      });
    }
    const diskFullError = new DiskFullError(
      `${(error as Error).message} Acknowledged data is safe; fix the cause and retry.`,
      { cause: error },
    );
    diskFullError.mayBeStored = this.#needsNewEpoch && unwrittenCatalogRecords === null;
    cycle.returnBatches(new Map(cycle.dirty.map((log, at) => [log, cycle.stagedFramesAt(at)])));
    this.#filling.returnBatches(new Map(cycle.dirty.map((log) => [log, log.stagedFrames])));
    cycle.rejectAll(diskFullError);
    for (const log of [...cycle.dirty]) this.#rejectFilling(log, diskFullError);
  }

  /**
   * Starts a new journal with a new id, the *epoch*. After a write runs out of space, rejected
   * frames may be on disk with valid checksums. They carry the old epoch, so recovery will ignore
   * them.
   */
  async #startNewEpoch(cycle: Cycle): Promise<void> {
    // ⛔ The new checkpoints contain these extents. Replaying their records would add them again,
    // with the wrong epoch.
    for (const each of [cycle, this.#filling]) each.dropNewExtents();
    await this.#checkpoints.restart(cycle);
    this.#needsNewEpoch = false;
    // Reject this cycle's appends to logs that were deleted meanwhile. The new journal omits the
    // earlier records of those logs, so the appends would not get the positions that they were
    // assigned.
    for (const log of cycle.dirty) {
      if (log.isClosed) cycle.rejectLog(log, new LogClosedError(`Log ${log.name} was deleted.`));
    }
  }

  #rejectFilling(log: LogState, error: Error): void {
    this.#filling.rejectLog(log, error);
    this.#filling.dropLog(log);
    log.rollBackUnwritten();
  }

  #wake(waiters: (() => void)[]): void {
    if (waiters.length === 0) return;
    for (const wake of waiters.splice(0)) wake();
  }
}

/**
 * Adds a file to a list without duplicates. Lists are short, and a set per cycle would create
 * garbage.
 */
function addOnce(files: DataFile[], file: DataFile): void {
  if (!files.includes(file)) files.push(file);
}
