/**
 * Decides when to write checkpoints, and starts journal epochs.
 *
 * ## Checkpoints
 *
 * Without checkpoints, the journal would grow forever, and so would the time to replay it after a
 * crash. A checkpoint is a file that lists all logs and their extents. Recovery replays only the
 * journal after the checkpoint's *mark* (`checkpoint_mark.ts`). By default, one is due:
 *
 * - After 256 MiB of frames, or 16 times the size of the last checkpoint if that is more.
 * - After 64 times that size in the journal, but at least 8 MiB and at most 32 MiB.
 * - On request: see {@link CheckpointManager.writeNow}.
 *
 * Records that are only in the journal before the mark are *old*. Replay will skip them, so they
 * must first *move*, that is, be copied to their logs' extents. Moving them all at once would stall
 * the appends. So each commit cycle moves four times as many bytes as the previous one added to the
 * journal. When no old record is left, the checkpoint is written in the background.
 *
 * For example, the last checkpoint had 256 KiB, so the next is due after 16 MiB of journal. If each
 * cycle adds 1 MiB, each moves 4 MiB, and the write starts about four cycles later. The new
 * checkpoint replaces the older of two files. The journal is then freed up to the mark of the other
 * one, to which recovery falls back if the new one is corrupt.
 *
 * ## Journal epochs
 *
 * A crash or a full disk can leave frames on disk that were never acknowledged. They have valid
 * checksums, and later appends get the same positions. To tell them apart, each frame carries a
 * random number, the *journal epoch*. Each start of the store begins a new epoch, and so does a
 * write that ran out of space: see {@link CheckpointManager.begin}.
 *
 * @module
 */

import { emptyExtent } from "./frame_allocator.ts";
import { assert, DIRECT_BLOCK_BYTES, hasSlowAssertions } from "../../world/mod.ts";
import { DiskFullError } from "../common/mod.ts";
import type { CheckpointContent, CheckpointWriter } from "./checkpoint_writer.ts";
import type { CommitCycles } from "./commit_cycles.ts";
import type { CommitRecorder } from "./commit_recorder.ts";
import type { Cycle, CycleLayout } from "./cycle.ts";
import { isNoSpace } from "./extent_placer.ts";
import {
  alignExtent,
  copyLogImage,
  Extent,
  type ExtentImage,
  type LogImage,
} from "../layout/mod.ts";
import { type Journal, type JournalData, LINK_BYTES } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import type { Reserve } from "./reserve.ts";
import { bodyBytesOf } from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";
import { FileUpkeep } from "./file_upkeep.ts";

/**
 * Bytes that a cycle copies from the journal to the logs' extents, per byte that the previous cycle
 * added to the journal. `old` is the rate while a checkpoint waits for the earlier records to be
 * copied. `busy` is the rate at other times, when only logs with much data in the journal are
 * copied.
 */
const MOVED_PER_NEW_BYTE = { busy: 1.5, old: 4 } as const;

/**
 * Target ratio of journal bytes to checkpoint bytes. It bounds the write overhead of checkpoints.
 */
const JOURNAL_BYTES_PER_CHECKPOINT_BYTE = 64;

/**
 * Number of extents after which a new journal epoch starts and resets the 32-bit generation counter
 * to 1.
 */
const GENERATIONS_PER_EPOCH = 2 ** 31;

/** Dependencies and recovered state of a {@link CheckpointManager}. */
export interface CheckpointManagerOptions {
  journal: Journal;
  layout: CycleLayout;
  checkpointWriter: CheckpointWriter;
  recorder: CommitRecorder;
  reserve: Reserve;
  /** The checkpoint that recovery used. Set to `null` once it is known to be durable. */
  checkpoint: { name: string; bytes: Uint8Array } | null;
  /** Extents that stay allocated until a new journal epoch has started. */
  heldExtents: readonly ExtentImage[];
  /**
   * Returns the content of a checkpoint, except for the journal's own extents. If a checkpoint is
   * in progress, it describes the logs as they were when that checkpoint started.
   */
  describe(): Omit<
    CheckpointContent,
    "journalEpoch" | "nextGeneration" | "isClean"
  >;
}

/** A checkpoint in progress, and the journal state from which it will be replayed. */
interface ActiveCheckpoint {
  journal: LogImage;
  tail: Extent | null;
  isWriting: boolean;
  start: ReplayStart;
}

/** The location at which a checkpoint's replay starts: a journal extent and a byte offset in it. */
interface ReplayStart {
  /** See {@link CheckpointManager.serial}. */
  readonly serial: number;
  readonly extent: Extent | null;
  readonly bytes: number;
}

const NO_REPLAY_START: ReplayStart = { serial: 0, extent: null, bytes: 0 };

/**
 * Schedules checkpoints, starts journal epochs and frees released space. The group commit calls it
 * after a cycle.
 */
export class CheckpointManager {
  readonly upkeep: FileUpkeep;
  readonly #store: StoreDeps;
  readonly #options: CheckpointManagerOptions;
  /**
   * The journal extent in which replay of the newest checkpoint starts. Only the older checkpoint
   * needs the extents before it.
   */
  #checkpointTail: Extent | null = null;
  /**
   * Extents that no log owns, but that must not be overwritten until both checkpoints on disk refer
   * to the current journal. The store begins a new journal (an *epoch*) at each start, and after a
   * rejected write. ⛔ There are two kinds:
   *
   * - Extents that recovery cut off after a torn write. Their frames may be the only evidence of
   *   that write. After another crash, recovery needs them again to report that the log may have
   *   lost records.
   * - The journal of earlier epochs. If the newer checkpoint becomes corrupt, recovery replays it
   *   from the older one.
   */
  readonly #heldExtents: Extent[] = [];
  #active: ActiveCheckpoint | null = null;
  /**
   * The total bytes written when the last checkpoint started. The next checkpoint is due when the
   * total has grown enough.
   */
  #writtenBytes = 0;
  /**
   * The bytes written to the journal when the last checkpoint started, or when
   * {@link #checkOverdue} last reset this. Enough growth also makes a checkpoint due.
   */
  #journalBytes = 0;
  /** Whether old records are being moved for a skipped checkpoint. See {@link #checkOverdue}. */
  #isOverdue = false;
  /** The journal byte counter before the last cycle. */
  #seenJournalBytes = 0;
  #writing: Promise<void> = Promise.resolve();
  /**
   * Whether logs with much data in the journal get it copied to their extents between checkpoints.
   * After such a copy runs out of disk space, this is false until the next checkpoint starts,
   * because further attempts would fail too.
   */
  #isMovingBusy = true;
  #isFullLogged = false;
  /** Replay start locations of the two checkpoints on disk. */
  #newerStart = NO_REPLAY_START;
  #olderStart = NO_REPLAY_START;
  /** See {@link writeNow}. */
  #isRequested = false;
  #writeFailure: unknown = null;
  /** Number of checkpoints and journal epochs that this process has started. */
  serial = 0;
  /** The store's group commit. Set by the store after construction. */
  commit!: CommitCycles;

  constructor(store: StoreDeps, options: CheckpointManagerOptions) {
    this.#store = store;
    this.#options = options;
    this.upkeep = new FileUpkeep(store, () => this.commit.failure !== null);
    const { files } = store;
    for (const image of options.heldExtents) {
      const extent = new Extent({ ...image, file: files.get(image.fileNumber) });
      files.hold(extent.range);
      this.#heldExtents.push(extent);
    }
  }

  /**
   * The {@link serial} of the older checkpoint on disk. Recovery never reads the journal before
   * that checkpoint.
   */
  get olderSerial(): number {
    return this.#olderStart.serial;
  }

  /** The extents of the journal, and those that recovery may need until the epoch has started. */
  get journalExtents(): Extent[] {
    return [...this.#options.journal.log.extents, ...this.#heldExtents];
  }

  /**
   * The obsolete prefix of a journal extent. ⛔ Neither checkpoint may need it. Earlier extents are
   * already free.
   */
  get obsoleteJournal(): { extent: Extent; bytes: number } | null {
    const { extent, bytes } = this.#olderStart;
    assert(
      extent !== this.#newerStart.extent || bytes <= this.#newerStart.bytes,
      "E2: the obsolete journal ends before the marks of both checkpoints",
    );
    const isRetained = extent !== null && this.#options.journal.log.extents.includes(extent);
    return isRetained ? { extent, bytes } : null;
  }

  /** Whether recovery no longer needs any data of an earlier journal epoch. */
  get hasEpochStarted(): boolean {
    return this.#options.checkpointWriter.hasBothOf(this.#store.epoch.number);
  }

  /** Forces a checkpoint that starts after this call. @throws {DiskFullError | DiskError} */
  async writeNow(): Promise<void> {
    const { serial } = this;
    this.#isRequested = true;
    this.#writeFailure = null;
    try {
      while (this.#newerStart.serial <= serial && (this.#isRequested || this.#active !== null)) {
        await this.commit.runBetweenCycles(() => {});
        await this.commit.inFlightDone();
        await this.#writing;
      }
    } finally {
      this.#isRequested = false;
    }
    if (this.#newerStart.serial > serial) return;
    throw this.#writeFailure ??
      new DiskFullError("Failed to write a checkpoint: the disk is full. Free disk space.");
  }

  /**
   * Runs after each cycle. Frees released space, and advances a checkpoint if one is due:
   *
   * 1. The checkpoint starts. Its replay will start at the journal's current end.
   * 2. During each following cycle, some of the records before that point are copied from the
   *    journal to their logs' extents.
   * 3. All files are synced, and then the checkpoint is written. Cycles continue concurrently.
   */
  afterCycle(cycle: Cycle): void {
    if (cycle.releases.length > 0) {
      assert(
        cycle.isDurable && cycle.mustSync,
        "E3: space is freed only after the record that releases it is synced",
      );
      this.freeReleased(cycle);
    }
    this.upkeep.maybeGrowAhead(this.#options.layout.bypassingCount);
    const { reserve } = this.#options;
    reserve.setJournaledBytes(this.commit.journaled.bytes);
    if (this.#isEpochExhausted) this.commit.requestNewEpoch();
    const newBytes = this.commit.journalBytes - this.#seenJournalBytes;
    this.#seenJournalBytes += newBytes;
    if (this.commit.wasOutOfSpace) this.#isMovingBusy = false;
    if (this.#active === null && this.#isDue()) {
      // ⛔ Records were just copied from the journal to new extents, and only the next commit writes
      // the journal entries that allocate those extents. A checkpoint that started now would list
      // the extents, and replay would add them again. Return without copying more records, so that
      // the checkpoint can start after that commit.
      if (this.commit.filling.hasNewExtents) return;
      this.#beginCheckpoint();
    }
    if (this.#active === null || this.#active.isWriting) {
      if (!this.#isMovingBusy) return;
      this.#checkOverdue();
      if (this.#isOverdue) this.commit.moveSomeToExtents(this.#moveBytes("old", newBytes));
      else this.commit.moveBusyLogs(this.#moveBytes("busy", newBytes));
      return;
    }
    if (!this.commit.journaled.hasOld) {
      if (!this.commit.filling.hasNewExtents) this.#startWrite(this.#active);
    } else if (cycle.moveBytes > 0 && this.commit.movedBytes === 0) {
      // The disk is full. Abandon this checkpoint, and retry when the next one is due.
      this.#endCheckpoint();
    } else {
      this.commit.moveSomeToExtents(this.#moveBytes("old", newBytes));
    }
  }

  /**
   * Bounds the memory of journaled records while a checkpoint takes very long to write.
   *
   * Records stay in memory until they move from the journal to their logs' extents. Usually the
   * next checkpoint moves them, but it can't start before this one ends. So once the journal has
   * grown by `checkpointEveryJournalBytes`, all its records start to move anyway. Moving only some
   * logs would free no memory, because each buffer holds records of many logs.
   */
  #checkOverdue(): void {
    const { journalBytes, journaled } = this.commit;
    const bytesMax = this.#store.limits.checkpointEveryJournalBytes;
    if (this.#active !== null && journalBytes - this.#journalBytes > bytesMax) {
      this.#journalBytes = journalBytes;
      journaled.markOld();
      this.#isOverdue = true;
    }
    this.#isOverdue &&= journaled.hasOld;
  }

  /** Includes large commit records, because only a checkpoint shrinks them. */
  get #totalWrittenBytes(): number {
    return this.commit.frameBytes + this.#options.recorder.excessBytes;
  }

  #isDue(): boolean {
    const { checkpointWriter } = this.#options;
    const { limits } = this.#store;
    const intervalBytes = Math.max(limits.checkpointEveryBytes, checkpointWriter.lengthBytes * 16);
    return !checkpointWriter.isWriting && (
      this.#isRequested ||
      this.#totalWrittenBytes - this.#writtenBytes > intervalBytes ||
      this.commit.journalBytes - this.#journalBytes > this.#journalBytesMax()
    );
  }

  /**
   * Returns how many bytes the next cycle should copy from the journal to the logs' extents. It is
   * more than the `newBytes` that the last cycle added, or the copying would never catch up.
   */
  #moveBytes(which: "busy" | "old", newBytes: number): number {
    const { cycleMoveBytesMin: min, cycleMoveBytesMax: max } = this.#store.limits;
    return Math.min(max, Math.max(min, MOVED_PER_NEW_BYTE[which] * newBytes));
  }

  get #isEpochExhausted(): boolean {
    return this.#store.epoch.nextGeneration >= GENERATIONS_PER_EPOCH;
  }

  /**
   * Returns the journal bytes between checkpoints. Small checkpoints are cheap, so they are taken
   * more often.
   */
  #journalBytesMax(): number {
    const { checkpointWriter } = this.#options;
    const { checkpointEveryJournalBytesMin: min, checkpointEveryJournalBytes: max } =
      this.#store.limits;
    return Math.min(
      max,
      Math.max(min, checkpointWriter.lengthBytes * JOURNAL_BYTES_PER_CHECKPOINT_BYTE),
    );
  }

  /** Frees the space that the cycle's catalog records released. Those records must be synced. */
  freeReleased(cycle: Cycle): void {
    for (const range of cycle.releases) this.#store.files.release(range);
    cycle.releases.length = 0;
    this.upkeep.deleteUnused();
  }

  /** Resolves when all background work has finished. */
  async idle(): Promise<void> {
    await this.upkeep.idle();
    await this.#writing;
    await this.#options.checkpointWriter.idle();
    await this.#options.reserve.idle();
  }

  /**
   * Writes a new store's first checkpoint. Data files without a checkpoint would look like a
   * corrupt store.
   */
  async writeFirst(): Promise<void> {
    await this.#options.checkpointWriter.write(() => this.#image(null));
  }

  /** Writes the shutdown checkpoint. All records must be in their logs' extents and synced. */
  async writeClean(): Promise<void> {
    if (hasSlowAssertions()) {
      assert(
        [...this.#store.files.all()].every(({ isDirty }) => !isDirty),
        "all files are synced before a clean checkpoint",
      );
    }
    // Abandon any checkpoint that is waiting for space. A clean checkpoint must describe the logs'
    // current state.
    this.#endCheckpoint();
    await this.#options.checkpointWriter.write(() => ({
      ...this.#image(this.#journalImage()),
      isClean: true,
    }));
  }

  /**
   * Starts the process's first epoch. If the disk is full, the first append that finds free space
   * starts it.
   */
  async start(): Promise<void> {
    try {
      await this.begin(null);
      this.upkeep.deleteUnused();
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.#logFull();
      this.commit.requestNewEpoch();
    }
  }

  /**
   * Starts a new epoch after a write ran out of space, or when the generations are exhausted.
   * @throws {DiskError}
   */
  async restart(cycle: Cycle): Promise<void> {
    if (this.#isEpochExhausted) return await this.begin(cycle);
    this.#logFull();
    await this.begin(cycle);
    this.#isFullLogged = false;
    this.#store.logger.log("info", "disk space is available again; accepting appends");
  }

  /** Logs the disk-full warning once per incident. Every rejected append calls it. */
  #logFull(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#store.logger.log("warn", "disk is full; rejecting appends until space is freed");
  }

  /**
   * Starts a new journal with a new random id, the *epoch*. Copies the records that are only in the
   * old journal into it, and writes both checkpoints. Every frame carries its epoch, so recovery
   * then ignores the unacknowledged frames that were written before.
   *
   * @throws {DiskError} The on-disk state that recovery depends on is unchanged after an error.
   */
  async begin(cycle: Cycle | null): Promise<void> {
    const { journal, checkpointWriter } = this.#options;
    const { epoch, random } = this.#store;
    assert(
      cycle?.hasNewExtents !== true && !this.commit.filling.hasNewExtents,
      "a new journal epoch doesn't replay the extents that its checkpoints contain",
    );
    const serial = ++this.serial;
    this.#endCheckpoint();
    await this.commit.syncDirtyFiles();
    await this.#syncRecoveredCheckpoint();
    epoch.number = 1 + random.below(0xffffffff);
    if (this.#isEpochExhausted) epoch.nextGeneration = 1;
    // Free the space that the old epoch's last cycle allocated but did not write.
    this.#release(journal.log.rollBack());
    this.#heldExtents.push(...journal.log.extents.splice(0));
    let start: LogImage;
    let startTail: Extent;
    const mayFree = cycle !== null && cycle.releases.length > 0 &&
      this.commit.journaled.bytes === 0;
    try {
      try {
        await this.#startJournal();
      } catch (error) {
        // On a full disk, this cycle's own deletions may free the required space.
        if (!mayFree || !isNoSpace(error)) throw error;
        this.#dropJournal();
        await checkpointWriter.writeBoth(() => this.#image(null));
        this.#freeHeldExtents();
        this.freeReleased(cycle);
        // ⛔ Give the new journal an id (epoch) that differs from that of the two checkpoints above,
        // which list no journal. Otherwise a crash before the next checkpoint would be fatal.
        // Recovery would find a commit record with the checkpoints' epoch, miss the journal that
        // this record describes, and refuse to open the store.
        epoch.number = 1 + epoch.number % 0xffffffff;
        await this.#startJournal();
      }
      start = this.#journalImage();
      startTail = journal.log.tail!;
      await this.#copyRecords();
      await this.#options.recorder.prepareEpoch();
      await checkpointWriter.write(() => this.#image(start));
    } catch (error) {
      // No checkpoint references the new journal. Free it, or each rejected append would leak space
      // on a full disk.
      if (isNoSpace(error)) this.#dropJournal();
      throw error;
    }
    await this.#options.recorder.startEpoch();
    await checkpointWriter.write(() => this.#image(start));
    this.#freeHeldExtents();
    if (cycle !== null && cycle.releases.length > 0) this.freeReleased(cycle);
    // ⛔ Do not use the journal's current tail, because the copied records may span several extents.
    this.#checkpointTail = startTail;
    assert(
      this.#checkpointTail.generation === start.extents.at(-1)?.generation,
      "the journal is retained from the extent in which replay starts",
    );
    this.#newerStart = { ...NO_REPLAY_START, serial };
    this.#olderStart = this.#newerStart;
    this.#resetCheckpointCounters();
  }

  /**
   * ⛔ Writes the checkpoint that recovery used again, to make it durable. If the previous process
   * was killed after renaming that file and before syncing the directory, the new name is only in
   * the page cache. A power loss would then restore the older checkpoint, which needs journal
   * extents that this process considers free.
   */
  async #syncRecoveredCheckpoint(): Promise<void> {
    const { checkpoint } = this.#options;
    if (checkpoint === null) return;
    await this.#store.disk.writeSmall(checkpoint.name, checkpoint.bytes);
    this.#options.checkpoint = null;
  }

  /** Allocates the journal's first extent, and writes its end marker. @throws {DiskError} */
  async #startJournal(): Promise<void> {
    const { disk, limits, files, epoch } = this.#store;
    const { journal } = this.#options;
    assert(
      this.#options.checkpoint === null,
      "the recovered checkpoint is durable before any space is reused",
    );
    const bytes = Math.max(limits.journalExtentBytesMin, 2 * LINK_BYTES);
    const range = await files.allocateOrGrow(alignExtent(bytes));
    const isFresh = range.start >= range.file.writtenBytes;
    range.file.writtenBytes = Math.max(range.file.writtenBytes, range.start + range.length);
    journal.startEpoch(emptyExtent(range, epoch, { first: journal.log.laidOut, isFresh }));
    // Zero the first block of the new journal, and sync it before a checkpoint references the
    // journal. Otherwise, after a crash before the first append, recovery would mistake old bytes
    // there for a torn write, and report that every log may have lost records.
    const buffer = disk.newBuffer(DIRECT_BLOCK_BYTES);
    const { file: { disk: file }, start } = range;
    const { length } = buffer;
    const zeroes = { file: file!, fileOffset: start, buffer, bufferOffset: 0, length };
    await disk.commit([zeroes], [file!]);
  }

  /**
   * Copies the journaled records of the old epoch's journal into the new one.
   * @throws {DiskError}
   */
  async #copyRecords(): Promise<void> {
    const { journaled: records } = this.#store;
    // Drop the records of logs that are being deleted, because the checkpoint will not contain
    // those logs.
    for (const log of [...records.logs]) {
      if (log.isClosed) records.drop(log);
    }
    const logs = [...records.logs];
    if (logs.length === 0) return;
    const data: JournalData[] = [];
    for (const log of logs) {
      for (const frame = records.framesOf(log); frame.next();) {
        data.push({ log, position: frame.position, offset: frame.offset, parts: [{ ...frame }] });
      }
    }
    const copies: number[] = [];
    try {
      await this.#copy(data, copies);
    } catch (error) {
      records.release(copies);
      throw error;
    } finally {
      // Reset the layout, so that undoing it cannot release the frames again.
      this.#options.layout.begin();
    }
    const frames = new Map<LogState, number[]>(logs.map((log) => [log, []]));
    for (const [index, { log }] of data.entries()) frames.get(log)!.push(copies[index]!);
    for (const [log, journaled] of frames) records.replace(log, journaled);
  }

  /**
   * Writes and syncs `data` to the new journal. Each item also gets a copy in memory, whose id is
   * added to `copies`. One commit needs contiguous space, so if a nearly full disk has only small
   * free ranges, this splits `data` in halves and commits each.
   */
  async #copy(data: JournalData[], copies: number[]): Promise<void> {
    const { layout, journal } = this.#options;
    layout.begin();
    layout.data = data;
    try {
      await layout.layOutJournal({ dirty: [], records: [] });
    } catch (error) {
      if (!isNoSpace(error) || !this.#mayFitInGaps(data)) throw error;
      await this.#copy(data.slice(0, data.length >> 1), copies);
      return await this.#copy(data.slice(data.length >> 1), copies);
    }
    for (const frame of layout.journaled) copies.push(frame);
    const { touched, writes } = layout.list;
    for (const file of touched) file.isDirty = true;
    await this.#store.disk.commit(writes, touched.map((file) => file.disk!));
    for (const file of touched) file.isDirty = false;
    journal.log.moveToExtents(true);
  }

  /**
   * Returns whether `data`, which fits into no single free range, might fit if it is split. If not,
   * the caller gives up before it writes a part. On a full disk, every rejected append would
   * otherwise repeat those useless writes.
   */
  #mayFitInGaps(data: readonly JournalData[]): boolean {
    const bytes = data.reduce((sum, { parts }) => sum + bodyBytesOf(parts), 0);
    return data.length > 1 && bytes <= this.#store.files.freeBytes;
  }

  #dropJournal(): void {
    this.#release(this.#options.journal.log.extents.splice(0));
  }

  /** Frees the held extents. Both checkpoints must be of the current epoch. */
  #freeHeldExtents(): void {
    assert(
      this.hasEpochStarted,
      "the old journal is freed only when both checkpoints are of the new epoch",
    );
    this.#release(this.#heldExtents.splice(0));
  }

  #release(extents: readonly Extent[]): void {
    for (const { range } of extents) this.#store.files.release(range);
  }

  #assertExtentsRecorded(): void {
    assert(
      this.commit.filling.records.every(({ kind }) => kind !== "extent"),
      "the journal records all new extents before a checkpoint starts or is written",
    );
  }

  #beginCheckpoint(): void {
    this.#assertExtentsRecorded();
    const { describe, journal } = this.#options;
    const tail = journal.log.tail ?? null;
    const start = { serial: ++this.serial, extent: tail, bytes: tail?.usedBytes ?? 0 };
    this.#active = { journal: this.#journalImage(), tail, isWriting: false, start };
    this.#isRequested = false;
    this.#store.mark.set(describe().nextLogId);
    this.commit.journaled.markOld();
    this.#isMovingBusy = true;
    this.#resetCheckpointCounters();
  }

  #endCheckpoint(): void {
    this.#active = null;
    this.#store.mark.clear();
  }

  /**
   * Writes a checkpoint concurrently with later cycles. All records before its mark must be in
   * their extents.
   */
  #startWrite(active: ActiveCheckpoint): void {
    const { journal } = this.#options;
    const { mark } = this.#store;
    this.#assertExtentsRecorded();
    mark.finishMoving();
    // ⛔ Store in the checkpoint how far the journal is synced. Since the checkpoint started,
    // records were copied to new extents, and only the newest part of the journal lists those
    // extents. If the disk loses that part, recovery must report corruption, and not assume a torn
    // write.
    active.journal.syncedEnd = mark.syncedEndOf(journal.log);
    active.isWriting = true;
    this.#writing = this.#write(active);
  }

  /** Never rejects. */
  async #write(active: ActiveCheckpoint): Promise<void> {
    const { checkpointWriter } = this.#options;
    const { clock, logger, mark } = this.#store;
    // ⛔ Abort if a new journal epoch has started, because its checkpoints are newer than this one.
    const throwIfSuperseded = () => {
      if (this.#active !== active) throw new Error("checkpoint superseded by a new journal epoch");
    };
    const pause = async () => {
      await clock.scheduler.next("checkpoint");
      throwIfSuperseded();
    };
    const sync = async () => {
      if (this.#active === active) mark.startSync();
      await this.commit.syncWritten();
      throwIfSuperseded();
      assert(active.start.serial === this.serial, "a superseded checkpoint is never written");
    };
    try {
      await checkpointWriter.write(() => this.#image(active.journal), { pause, sync });
      if (this.#active !== active) return;
      const olderTail = this.#checkpointTail;
      this.#checkpointTail = active.tail;
      this.#dropBefore(olderTail);
      [this.#olderStart, this.#newerStart] = [this.#newerStart, active.start];
      this.#options.recorder.dropBefore(this.olderSerial);
      // Keep the files that become empty. An append might have to wait for the sync of a new one.
      const released = this.commit.takeReleasesBefore(active.start.serial);
      for (const range of released) this.#store.files.release(range);
    } catch (error) {
      if (this.#active !== active) return;
      this.#writeFailure = error;
      // The journal since the older checkpoint is retained. No data is lost, but recovery takes
      // longer.
      logger.log("warn", "failed to write a checkpoint", { error: String(error) });
    }
    this.#endCheckpoint();
  }

  /** Frees the journal extents that neither checkpoint needs. */
  #dropBefore(tail: Extent | null): void {
    if (tail === null) return;
    const { extents } = this.#options.journal.log;
    const dropped = extents.splice(0, Math.max(0, extents.indexOf(tail)));
    assert(
      dropped.every((each) => each !== this.#newerStart.extent && each !== this.#checkpointTail),
      "E2: the journal is retained from the mark of the older checkpoint",
    );
    this.#release(dropped);
  }

  /**
   * Returns the index of the first journal extent that the newest checkpoint on disk needs, or -1
   * for the last one.
   */
  #firstNeededExtent(): number {
    const { extents } = this.#options.journal.log;
    return this.#checkpointTail === null ? -1 : extents.indexOf(this.#checkpointTail);
  }

  #resetCheckpointCounters(): void {
    this.#writtenBytes = this.#totalWrittenBytes;
    this.#journalBytes = this.commit.journalBytes;
  }

  /**
   * Returns the journal's extents and ends, for a checkpoint. Replay starts in the last extent. The
   * earlier ones are listed so that they are not reused while the previous checkpoint needs them.
   */
  #journalImage(): LogImage {
    const image = copyLogImage(this.#options.journal.log.image());
    image.extents = image.extents.slice(this.#firstNeededExtent());
    return image;
  }

  #image(journal: LogImage | null): CheckpointContent {
    const { epoch } = this.#store;
    const image = this.#options.describe();
    const journalImages = journal === null ? [] : [journal];
    const logs = {
      *[Symbol.iterator]() {
        yield* journalImages;
        yield* hasSlowAssertions() ? withUniqueIdentities(image) : image.logs;
      },
    };
    return {
      ...image,
      journalEpoch: epoch.number,
      nextGeneration: epoch.nextGeneration,
      isClean: false,
      logs,
    };
  }
}

/**
 * Yields a checkpoint's logs, and asserts that the next process can tell them from each other and
 * from new logs.
 */
function* withUniqueIdentities(
  { logs, nextLogId }: Pick<CheckpointContent, "logs" | "nextLogId">,
): Generator<LogImage> {
  const names = new Set<string>();
  for (const log of logs) {
    assert(log.id < nextLogId, "a checkpoint's next log id exceeds the ids of its logs");
    assert(!names.has(log.name), "the logs of a checkpoint have different names");
    names.add(log.name);
    yield log;
  }
}
