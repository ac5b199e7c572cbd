/**
 * The log store, which ties together the group commit, the journal, the checkpoints and the data
 * files.
 *
 * @module
 */

import { assert, type Disk, U32_MAX } from "../world/mod.ts";
import {
  CheckpointManager,
  type CheckpointManagerOptions,
  CheckpointMark,
  CheckpointWriter,
  Chunk,
  ChunkPool,
  CommitRecorder,
  CycleLayout,
  Eraser,
  ExtentPlacer,
  type FailStop,
  FrameAllocator,
  GroupCommit,
  isNoSpace,
  Journal,
  JournaledRecords,
  LogState,
  PendingDeletions,
  RecordMover,
  rejectLater,
  Reserve,
  type ReserveOptions,
  resolveLater,
  type StoreDeps,
  TailCache,
  toCorruptRange,
} from "./writing/mod.ts";
import {
  type ByteRange,
  CATALOG_LOG_ID,
  CHECKPOINT_NAMES,
  dataFileNumber,
  type DataFiles,
  type DataRecords,
  type Extent,
  type ExtentLocation,
  findExtentOverlaps,
  FIRST_USER_LOG_ID,
  FrameIndexes,
  isLostSector,
  type LogImage,
  newLogImage,
  type StoreImage,
  validateLogName,
  validateUniqueNames,
  WRITABLE_LOG_ID_MAX,
} from "./layout/mod.ts";
import {
  type AppendWaiter,
  type CorruptBytes,
  type CorruptRange,
  type Crc32c,
  DiskFullError,
  type FsyncPolicy,
  type LocatedFrames,
  type Log,
  LogClosedError,
  LogExistsError,
  type LogOptions,
  type LogStore,
  payloadBytesOf,
  type ReadFile,
  type ReadLimits,
  type ReadResult,
  type RecordBatch,
  type RecoveryReport,
  type StoreStats,
  type TailLimits,
  TooLargeError,
} from "./common/mod.ts";
import { ColdLogs } from "./cold/mod.ts";
import { LogReader } from "./reading/mod.ts";
import type { FoundCheckpoint, Recovered } from "./recovery/mod.ts";
import { LogCutter } from "./log_cutter.ts";

/** Dependencies and recovered state of a store. */
interface WalStoreOptions
  extends Omit<StoreDeps, "epoch" | "indexes" | "journaled" | "key" | "mark" | "pool" | "tails"> {
  crc: Crc32c;
  failStop: FailStop;
  durability: FsyncPolicy;
  bootId: string;
  needsProvenEnd: (name: string) => boolean;
  recovered: Recovered;
  /** Space occupied by the cold logs that recovery found. */
  coldRanges: readonly ExtentLocation[];
  reserve: ReserveOptions | null;
  /** The checkpoint that recovery used, or `null` for a new store. */
  checkpoint: FoundCheckpoint["file"];
  /** The file with the commit record that recovery used. */
  lastCommitFile: string | null;
}

/**
 * Implements {@link LogStore}. Owns all logs and the components that write them. Created by
 * `openLogStore`.
 */
export class WalStore implements LogStore {
  readonly recovery: RecoveryReport;
  /** See {@link LogReader}. */
  readonly reader: LogReader;
  readonly cutter: LogCutter;
  onDamage: LogStore["onDamage"] = null;
  intakeId: number | undefined;
  readonly #deps: StoreDeps;
  readonly #failStop: FailStop;
  /** Store-wide fields of every checkpoint. */
  readonly #identity: Pick<StoreImage, "storeId" | "salt" | "bootId" | "durability">;
  readonly #isNew: boolean;
  readonly #logs = new Map<string, WalLog>();
  readonly #deletions = new PendingDeletions();
  /** Deleted logs that have not released their extents yet. */
  readonly #deleting = new Set<LogState>();
  readonly #commit: GroupCommit;
  readonly #checkpointWriter: CheckpointWriter;
  readonly #checkpoints: CheckpointManager;
  readonly #recorder: CommitRecorder;
  readonly #needsProvenEnd: (name: string) => boolean;
  readonly #reserve: Reserve;
  readonly #eraser: Eraser;
  readonly #cold: ColdLogs;
  /** Size of the checkpoint that the store was recovered from. */
  readonly #foundCheckpointBytes: number;
  #nextLogId: number;
  /** Whether the newest checkpoint is known to have {@link intakeId}. */
  #isIntakeIdWritten = true;
  #isClosed = false;
  #closing: Promise<void> | null = null;

  constructor(options: WalStoreOptions) {
    const { bootId, checkpoint, durability, files, limits, recovered } = options;
    const { image } = recovered;
    const { salt, storeId } = image;
    this.#identity = { storeId, salt, bootId, durability };
    this.#needsProvenEnd = options.needsProvenEnd;
    this.intakeId = image.intakeId;
    this.#isNew = checkpoint === null;
    this.#foundCheckpointBytes = checkpoint?.bytes.length ?? 0;
    this.recovery = recovered.report;
    this.#nextLogId = Math.max(image.nextLogId, FIRST_USER_LOG_ID);
    const epoch = { number: 0, nextGeneration: image.nextGeneration };
    const { clock, crc, disk, logger, random } = options;
    const pool = new ChunkPool(disk, limits);
    const deps: StoreDeps = {
      clock,
      disk,
      epoch,
      files,
      limits,
      logger,
      pool,
      random,
      key: { crc, salt },
      indexes: new FrameIndexes(limits),
      journaled: new JournaledRecords({ limits, pool }),
      tails: new TailCache({ clock, disk, limits }),
      mark: new CheckpointMark(epoch),
    };
    this.#deps = deps;
    const allocator = new FrameAllocator(deps);
    const placer = new ExtentPlacer(deps, allocator);
    this.#reserve = new Reserve({ ...deps, placer }, options.reserve);
    const cold = new ColdLogs(deps, this.#reserve);
    this.#cold = cold;
    this.reader = new LogReader({
      ...deps,
      loadExtents: (log) => cold.load(log),
      makeWarm: (log) => cold.makeWarm(log),
      onDamage: (log, kind) => {
        // Only a checkpoint persists the damage, and an idle store writes one only for the eraser.
        if (kind === "corrupt") this.#eraser.recordDeletion();
        this.onDamage?.(log as WalLog, kind);
      },
    });
    validateUniqueNames(image.logs.filter(({ id }) => id !== CATALOG_LOG_ID));
    for (const log of image.logs) if (log.id !== CATALOG_LOG_ID) this.#add(log);
    // ⛔ Retain the old journal until this process has written its own checkpoints. If power is lost
    // before they are written, the next recovery replays the old journal again.
    const last = image.logs.find(({ id }) => id === CATALOG_LOG_ID) ??
      newLogImage(CATALOG_LOG_ID, "catalog", null);
    const log = new LogState(last, { files, durability: "each" });
    for (const state of [...this.#logs.values(), log]) {
      for (const extent of state.extents) files.markAllocated(extent.range);
    }
    for (const { fileNumber, length, logs, start } of findExtentOverlaps(image.logs)) {
      const file = files.get(fileNumber);
      files.markShared({ file, start, length });
      const text = "two logs own the same bytes, which stay allocated: run walrus verify";
      logger.log("warn", text, { logs: logs.join(", "), file: file.name });
    }
    for (const { fileNumber, sizeBytes, start } of options.coldRanges) {
      const file = files.get(fileNumber);
      files.markAllocated({ file, start, length: sizeBytes });
      file.cold.release(start, start + sizeBytes);
    }
    const journal = new Journal(deps, { allocator, list: placer.list, log });
    const layout = new CycleLayout(deps, { journal, placer, reserve: this.#reserve });
    // The mover runs concurrently with the commit cycle, so it needs its own placer.
    const mover = new RecordMover(deps, journal, new ExtentPlacer(deps, allocator));
    this.#checkpointWriter = new CheckpointWriter(deps, {
      cold,
      reserve: this.#reserve,
      throwIfFailed: () => this.#throwIfFailed(),
      sequence: image.sequence,
    });
    const recorder = new CommitRecorder(deps, {
      journal: log,
      lastCommitFile: options.lastCommitFile,
      checkpointWriter: this.#checkpointWriter,
      requestCycle: () => {
        if (!this.#isClosed) this.#commit.requestCycle();
      },
    });
    this.#recorder = recorder;
    const checkpoints = new CheckpointManager(deps, {
      checkpoint,
      journal,
      layout,
      reserve: this.#reserve,
      heldExtents: recovered.heldExtents,
      checkpointWriter: this.#checkpointWriter,
      recorder,
      describe: () => this.#describe(),
    });
    this.#checkpoints = checkpoints;
    this.#commit = new GroupCommit(deps, { checkpoints, journal, layout, mover, recorder });
    checkpoints.commit = this.#commit;
    this.#failStop = options.failStop;
    this.#failStop.onBroken = (error) => this.#commit.fail(error);
    this.#eraser = new Eraser(deps, {
      checkpoints,
      cold,
      commit: this.#commit,
      journal,
      logs: () => cold.warm,
      isNew: this.#isNew,
    });
    this.cutter = new LogCutter({
      ...deps,
      cold,
      commit: this.#commit,
      eraser: this.#eraser,
      reader: this.reader,
      reserve: this.#reserve,
      isClosed: () => this.#isClosed,
      assertWritable: (log) => this.#assertWritable(log),
    });
    if (recovered.journaled.size === 0) return;
    const byId = new Map([...this.#logs.values()].map((state) => [state.id, state]));
    for (const [logId, data] of recovered.journaled) this.#restoreJournaled(byId.get(logId)!, data);
  }

  get failure(): Error | null {
    return this.#commit.failure;
  }
  get failed(): Promise<Error> {
    return this.#commit.failed;
  }
  get onStalled(): LogStore["onStalled"] {
    return this.#commit.onStalled;
  }
  set onStalled(listener: LogStore["onStalled"]) {
    this.#commit.onStalled = listener;
  }
  observeCheckpoints(listener: (writing: Promise<void>) => void): void {
    this.#checkpointWriter.onWrite = listener;
  }
  observeColdList(listener: (writing: Promise<void>) => void): void {
    this.#cold.onWrite = listener;
  }
  get backlogged(): boolean {
    return this.#commit.isBacklogged;
  }
  get stats(): StoreStats {
    const commit = this.#commit;
    const { files } = this.#deps;
    const eraser = this.#eraser;
    return {
      ...commit.counts,
      // Computed lazily, because it is expensive and frequent callers need only the counters.
      get fileBytes() {
        return files.totalBytes - files.holeBytes - eraser.returningBytes;
      },
      files: files.count,
      coldLogs: this.#cold.count,
      checkpointBytes: this.#checkpointWriter.lengthBytes,
      nextLogId: this.#nextLogId,
      pendingBytes: commit.pendingBytes,
      tailCacheBytes: this.#deps.tails.allocatedBytes,
      commitLatency: commit.latency.snapshot(),
    };
  }

  get appendedBytes(): number {
    return this.#commit.counts.payloadBytes;
  }

  get unusedBytes(): number {
    return this.#deps.files.freeBytes - this.#eraser.returningBytes;
  }

  drained(): Promise<void> {
    return this.#commit.drained();
  }

  readonly readFile: ReadFile = async (name, { fileOffset, into }) => {
    const file = this.#deps.files.get(dataFileNumber(name)!).disk;
    if (file === null) return 0;
    const read = { file, fileOffset, buffer: into, bufferOffset: 0, length: into.length, got: 0 };
    await this.#deps.disk.read([read]);
    return read.got;
  };

  async isDiskUnreadable(): Promise<boolean> {
    let hasFailed = false;
    for (const name of CHECKPOINT_NAMES) {
      try {
        if (await this.#deps.disk.readSmall(name, { isUncached: true }) !== null) return false;
      } catch (error) {
        if (!isLostSector(error)) throw error;
        hasFailed = true;
      }
    }
    return hasFailed;
  }

  get(name: string): Log | undefined {
    return this.#logs.get(name);
  }

  list(): Log[] {
    return [...this.#logs.values()];
  }

  create(name: string, options: LogOptions = {}): Log {
    this.#assertOpen();
    validateLogName(name);
    if (this.#nextLogId >= U32_MAX) throw logIdsExhaustedError();
    if (this.#logs.has(name)) throw new LogExistsError(`A log named ${name} already exists.`);
    const { records } = this.#commit.filling;
    const deletedId = this.#deletions.unlogged(name);
    if (deletedId !== undefined) records.push({ kind: "deleted", logId: deletedId });
    const durability = options.durability ?? null;
    const logId = this.#nextLogId++;
    records.push({ kind: "created", logId, name, durability });
    return this.#add(newLogImage(logId, name, durability));
  }

  async delete(name: string): Promise<void> {
    this.#assertOpen();
    const entry = this.#logs.get(name);
    if (entry !== undefined) this.#logs.delete(name);
    await this.#deletions.finish(name, {
      begun: entry === undefined ? null : this.#delete(name, entry),
      sync: () => this.#reserve.watch("critical", this.#commit.sync()),
    });
  }

  erase(onProgress: () => void = () => {}): Promise<void> {
    return this.#eraser.erase(onProgress);
  }

  freeJournal(): Promise<void> {
    return this.#eraser.freeJournal();
  }

  returnSpace(): Promise<void> {
    return this.#eraser.returnSpace();
  }

  async restoreReserve(): Promise<void> {
    // Empty data files may still occupy the space.
    await this.#checkpoints.idle();
    if (this.failure === null && !this.#isClosed) await this.#reserve.restore();
  }

  get disk(): Disk {
    return this.#deps.disk;
  }

  fail(cause: unknown): void {
    this.#commit.fail(cause);
  }

  async setIntakeId(intakeId: number | undefined): Promise<void> {
    if (intakeId === this.intakeId && this.#isIntakeIdWritten) return;
    this.#assertOpen();
    this.intakeId = intakeId;
    this.#isIntakeIdWritten = false;
    await this.#eraser.runBetweenPasses(async () => {
      await this.#checkpoints.writeNow();
      // ⛔ Recovery may fall back to the older checkpoint, and must not ignore the intake then.
      // Without an intake, `close` writes the second checkpoint.
      if (intakeId !== undefined) await this.#checkpoints.writeNow();
    });
    this.#isIntakeIdWritten = true;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close().finally(this.#failStop.close);
    return this.#closing;
  }

  /**
   * Returns the data files, and the byte ranges that belong to the journal, to pending deletions
   * and to each log, except those in the on-disk index of sealed logs. The files record all other
   * owners themselves. The simulation uses this to check that each byte has exactly one owner.
   */
  describeSpace(): { files: DataFiles; owners: Map<string, readonly ByteRange[]> } {
    const rangesOf = (extents: readonly Extent[]) => extents.map(({ range }) => range);
    const owners = new Map<string, readonly ByteRange[]>([
      ["the journal", rangesOf(this.#checkpoints.journalExtents)],
      ["a pending release", this.#commit.pendingReleases],
    ]);
    for (const log of [...this.#logs.values(), ...this.#deleting]) {
      if (log.cold === null) owners.set(`log ${log.id}`, rangesOf(log.extents));
    }
    return { files: this.#deps.files, owners };
  }

  // Methods called by `WalLog`.

  append(log: WalLog, batch: RecordBatch, waiter: AppendWaiter): void {
    const rejection = this.#rejection(log, batch);
    if (rejection !== null) {
      const mayRetry = rejection instanceof DiskFullError && waiter.takeBack !== undefined;
      return mayRetry ? waiter.takeBack!(batch.bytes.slice()) : rejectLater(waiter, rejection);
    }
    const position = log.endPosition;
    if (batch.count === 0) return resolveLater(waiter, position);
    const payloadBytes = payloadBytesOf(batch);
    assert(payloadBytes !== null, "a batch's records must be complete and match its counts");
    const isControl = batch.entryCount === 0;
    // Avoid reading the name if possible. With thousands of logs, that would be a CPU cache miss.
    const mayUseReserve = isControl || log.isCriticalLog || this.#reserve.hasUrgent;
    const access = mayUseReserve ? this.#reserve.accessFor(log.name, isControl) : null;
    this.#commit.append(log, batch, payloadBytes);
    this.#commit.filling.addWaiter(
      log,
      position,
      access === null ? waiter : this.#watchReserve(waiter, access),
    );
  }

  /**
   * Wraps the waiter of an append that may use reserved space, so that a disk-full error also
   * reaches the reserve.
   */
  #watchReserve(
    waiter: AppendWaiter,
    access: NonNullable<ReturnType<Reserve["accessFor"]>>,
  ): AppendWaiter {
    const appended = Promise.withResolvers<number>();
    this.#reserve.watch(access, appended.promise).then(
      (position) => waiter.resolve(position),
      (error) => waiter.reject(error),
    );
    return appended;
  }

  async sync(log: LogState): Promise<void> {
    this.#throwIfFailed();
    const isRecorded = log.durability === "each" || !this.#commit.hasUnrecordedSync;
    // Always sync an empty log, because it may not exist on disk yet.
    if (log.endPosition > 0 && log.durablePosition === log.endPosition && isRecorded) return;
    await this.#commit.sync();
  }

  async syncToExtents(log: LogState): Promise<void> {
    const { changes, endPosition: position } = log;
    await this.sync(log);
    // ⛔ W4: the caller reads the log back to verify what is on disk.
    this.#deps.tails.drop(log);
    if (log.extentsSyncedPosition >= position) return;
    this.#assertWritable(log);
    await this.#commit.moveToExtents(log);
    this.#assertWritable(log);
    this.cutter.requireInExtents(log, { position, changes });
  }

  seal(log: LogState): void {
    this.#cold.seal(log);
    this.#deps.tails.drop(log); // a scrub must read the disk
  }

  /**
   * Prepares the store for appends, and must be called before the first one. It starts a new
   * journal and writes checkpoints that refer to it. If the disk is full, that is postponed to the
   * first append that finds free space. Until then, reads succeed and appends are rejected.
   *
   * @throws {DiskError}
   */
  async begin(coldList: Parameters<ColdLogs["begin"]>[0]): Promise<void> {
    try {
      await this.#cold.begin(coldList);
      if (this.#isNew) await this.#checkpoints.writeFirst();
      await this.#checkpoints.start();
      await this.#reserve.begin(this.#foundCheckpointBytes);
    } catch (error) {
      await this.#recorder.close();
      await this.#cold.close();
      throw error;
    }
  }

  async #delete(name: string, state: WalLog): Promise<void> {
    state.isClosed = true;
    this.#deletions.begin(name, state.id);
    this.#deleting.add(state);
    this.#commit.filling.rejectLog(state, new LogClosedError(`Log ${name} was deleted.`));
    this.#commit.filling.dropLog(state);
    this.#reserve.criticalLogs.delete(state);
    if (state.cold === null) this.#cold.makeWarm(state);
    else await this.#cold.loadDeletedCold(state);
    await this.#commit.inFlightDone();
    this.#throwIfFailed();
    const { filling } = this.#commit;
    this.#commit.journaled.drop(state);
    filling.records.push({ kind: "deleted", logId: state.id });
    this.#deletions.markLogged(name, state.id);
    this.cutter.release(state, state.extents.splice(0));
    this.#deleting.delete(state);
    await this.#reserve.watch("critical", this.#commit.sync());
  }

  #add(image: LogImage): WalLog {
    const { files } = this.#deps;
    const { durability } = this.#identity;
    const isCriticalLog = this.#reserve.accessFor(image.name, false) === "critical";
    const log = new WalLog(image, { durability, files, isCriticalLog, store: this });
    log.needsProvenEnd = this.#needsProvenEnd(image.name);
    this.#logs.set(image.name, log);
    if (isCriticalLog) this.#reserve.criticalLogs.add(log);
    this.#cold.add(log);
    return log;
  }

  #rejection(log: WalLog, batch: RecordBatch): Error | null {
    if (this.#commit.failure !== null) return this.#commit.failure;
    if (log.isClosed || this.#isClosed) return new LogClosedError(`Log ${log.name} is closed.`);
    if (log.isSealed) return new LogClosedError(`Log ${log.name} is sealed.`);
    if (log.id > WRITABLE_LOG_ID_MAX && !log.isCriticalLog) return logIdsExhaustedError();
    const bytes = batch.bytes.length;
    const { batchBytesMax: bytesMax } = this.#deps.limits;
    if (bytes > bytesMax) {
      return new TooLargeError(
        `A batch of ${bytes} bytes (including a 4-byte length per record) exceeds the limit of ` +
          `${bytesMax}. Split it into smaller batches.`,
      );
    }
    return this.#reserve.rejection(log.name, batch, this.#commit);
  }

  #describe(): ReturnType<CheckpointManagerOptions["describe"]> {
    const logs = { [Symbol.iterator]: () => this.#deps.mark.images(this.#cold.warm) };
    const state = { intakeId: this.intakeId, nextLogId: this.#nextLogId };
    return { ...this.#identity, ...state, logs, coldList: this.#cold.image };
  }

  /** Registers the records that recovery found only in the journal. */
  #restoreJournaled(log: LogState, data: readonly DataRecords[]): void {
    const { journaled } = this.#deps;
    for (const records of data) {
      const { bytes, count, entryCount, position } = records;
      assert(position === log.writtenPosition, "journaled records follow the log's end");
      const body = { chunk: new Chunk(bytes), bodyStart: 0, end: bytes.length, count, entryCount };
      const frame = journaled.newFrame({ ...body, payloadBytes: payloadBytesOf(records)! });
      journaled.add(log, frame, true);
    }
    log.rollBackUnwritten(); // Sets the log's end to its written end, which now includes these records.
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    const { failure } = this.#commit;
    this.#reserve.stop();
    try {
      await this.#eraser.stop();
      // The deletion of a cold log reads its extents before it starts a cycle.
      const { running } = this.#deletions;
      if (running.length > 0) await Promise.allSettled(running);
      if (failure === null) {
        await this.#moveAllToExtents().catch(() => {});
      }
      // Wait even after a failure. A move in progress may still create a file, and the disk may be
      // closed next.
      await this.#commit.idle();
      this.#commit.stop();
      await this.#checkpoints.idle();
      if (failure !== null) return;
      // ⛔ The clean flag guarantees that no data is missing, so all files must be synced first.
      this.#throwIfFailed();
      await this.#commit.syncDirtyFiles();
      // If records remain only in the journal, the shutdown is not clean, because the next start
      // must replay them.
      if (this.#commit.journaled.bytes === 0) await this.#markClean();
    } finally {
      await this.#recorder.close();
      await this.reader.close();
      await this.#cold.close();
      await this.#deps.files.close();
    }
  }

  /** Moves journaled records to their logs' extents until none remain or the disk is full. */
  async #moveAllToExtents(): Promise<void> {
    await this.#commit.sync();
    for (let before = Infinity; this.#commit.journaled.bytes < before;) {
      before = this.#commit.journaled.bytes;
      if (before === 0) return;
      // A failed store has no further cycles to wait for.
      this.#throwIfFailed();
      this.#commit.moveSomeToExtents(this.#deps.limits.cycleMoveBytesMax);
      await this.#commit.filling.done();
      // The move runs concurrently with the cycle, and finishes later.
      await this.#commit.inFlightDone();
    }
  }

  /** Writes a clean checkpoint. If the disk is full, the next start runs crash recovery instead. */
  async #markClean(): Promise<void> {
    try {
      await this.#checkpoints.writeClean();
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.#deps.logger.log("warn", "disk is full; the next start will run crash recovery");
    }
  }

  #assertOpen(): void {
    this.#throwIfFailed();
    if (this.#isClosed) throw new LogClosedError("The log store is closed.");
  }

  #throwIfFailed(): void {
    if (this.#commit.failure !== null) throw this.#commit.failure;
  }

  #assertWritable(log: LogState): void {
    this.#assertOpen();
    if (log.isClosed) throw new LogClosedError(`Log ${log.name} is closed.`);
  }
}

function logIdsExhaustedError(): DiskFullError {
  return new DiskFullError(
    `This data directory has exhausted its ${WRITABLE_LOG_ID_MAX} log ids. Move its data to a new directory.`,
  );
}

/**
 * Shared empty result. It avoids allocations when `damage` is polled for tens of thousands of logs.
 */
const NO_CORRUPTION: readonly CorruptRange[] = [];

/**
 * Implements {@link Log}. It extends {@link LogState}, so that an append touches only one object
 * per log.
 */
class WalLog extends LogState implements Log {
  /** Whether the log may use all of the reserved space. */
  readonly isCriticalLog: boolean;
  readonly #store: WalStore;

  constructor(
    image: LogImage,
    deps: { durability: FsyncPolicy; files: DataFiles; isCriticalLog: boolean; store: WalStore },
  ) {
    super(image, deps);
    this.isCriticalLog = deps.isCriticalLog;
    this.#store = deps.store;
  }

  get startPosition(): number {
    return this.start.position;
  }
  get startOffset(): number {
    return this.start.offset;
  }
  get payloadBytes(): number {
    return this.endPayload - this.start.payload;
  }
  get damage(): readonly CorruptRange[] {
    if (this.coldError !== null) {
      const { file, fileOffset } = this.coldError;
      return [{
        firstPosition: this.startPosition,
        endPosition: this.endPosition,
        file,
        fileOffset,
      }];
    }
    return this.damaged.length === 0 ? NO_CORRUPTION : this.damaged.map(toCorruptRange);
  }
  get certain(): boolean {
    return !this.isUncertain;
  }

  append(batch: RecordBatch): Promise<number> {
    const waiter = Promise.withResolvers<number>();
    this.appendFor(waiter, batch);
    return waiter.promise;
  }
  appendFor(waiter: AppendWaiter, batch: RecordBatch): void {
    this.#store.append(this, batch, waiter);
  }
  read(position: number, limits: ReadLimits): Promise<ReadResult> {
    return this.#store.reader.read(this, position, limits);
  }
  readFromOffset(offset: number, limits: ReadLimits): Promise<ReadResult> {
    return this.#store.reader.readFromOffset(this, offset, limits);
  }
  readTail(offset: number, limits: TailLimits): ReadResult | null {
    return this.#store.reader.readTail(this, offset, limits);
  }
  locate(from: number, to: number): Promise<LocatedFrames | null> {
    return this.#store.reader.locate(this, from, to);
  }
  lastControl(options?: { skipsCorrupt: boolean }): ReturnType<Log["lastControl"]> {
    return this.#store.reader.lastControl(this, options);
  }

  readCorrupt(position: number): Promise<CorruptBytes> {
    return this.#store.reader.readCorrupt(this, position);
  }
  truncateTail(position: number): Promise<void> {
    return this.#store.cutter.truncateTail(this, position);
  }
  trimHead(position: number): Promise<void> {
    return this.#store.cutter.trimHead(this, position);
  }
  trimHeadLazily(position: number): Promise<void> {
    return this.#store.cutter.trimHeadLazily(this, position);
  }
  seal(): void {
    this.#store.seal(this);
  }
  sync(): Promise<void> {
    return this.#store.sync(this);
  }
  syncToExtents(): Promise<void> {
    return this.#store.syncToExtents(this);
  }
}
