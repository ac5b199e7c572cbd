/**
 * Journal epochs and checkpoints: they make a directory recoverable from two small files and the journal.
 *
 * @module
 */

import { emptyExtent } from "./frame_allocator.ts";
import { DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import { DiskFullError } from "../common/mod.ts";
import type { CheckpointContent, CheckpointWriter } from "./checkpoint_writer.ts";
import type { Cycle, CycleLayout } from "./cycle.ts";
import { isNoSpace } from "./extent_placer.ts";
import {
  alignExtent,
  copyLogImage,
  type DataFile,
  Extent,
  type ExtentImage,
  type LogImage,
} from "../layout/mod.ts";
import type { GroupCommit } from "./group_commit.ts";
import { type Journal, type JournalData, LINK_BYTES } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import type { Reserve } from "./reserve.ts";
import type { StoreParts } from "./store_parts.ts";

/** A store with fewer files (of the smallest size) does not create files ahead: it may never need them. */
const GROW_AHEAD_FILES_MIN = 4;
/** Time until the next try if that fails, milliseconds. On a full disk, small logs go on in the gaps, and each commit would try. */
const GROW_AHEAD_RETRY_MS = 1000;

/** Each cycle moves so many times what it adds to the journal: of busy logs, and while a checkpoint waits for older records. */
const MOVED_PER_NEW_BYTE = { busy: 1.5, old: 4 } as const;

/** Checkpoints may be about this part of all written bytes. */
const JOURNAL_BYTES_PER_CHECKPOINT_BYTE = 64;

/** After so many extents a new journal epoch begins, which counts from 1 again: generations have 32 bits. */
const GENERATIONS_PER_EPOCH = 2 ** 31;

/** What a {@link CheckpointManager} works with. */
export interface CheckpointManagerOptions {
  journal: Journal;
  layout: CycleLayout;
  checkpointWriter: CheckpointWriter;
  reserve: Reserve;
  /** The checkpoint that the store was recovered from; `null` once it is durable. */
  checkpoint: { name: string; bytes: Uint8Array } | null;
  /** Extents that stay taken until a new journal epoch has begun. */
  heldExtents: readonly ExtentImage[];
  /** The store's image without the journal's log. Its logs are those at the mark. */
  describe(): Omit<
    CheckpointContent,
    "journalEpoch" | "nextGeneration" | "isClean"
  >;
}

/** A checkpoint that has begun: replay will begin at this point of the journal. */
interface BegunCheckpoint {
  journal: LogImage;
  tail: Extent | null;
  isWriting: boolean;
  start: ReplayStart;
}

/** Where a checkpoint's replay begins: so many bytes into an extent of the journal. */
interface ReplayStart {
  /** See {@link CheckpointManager.serial}. */
  readonly serial: number;
  readonly extent: Extent | null;
  readonly bytes: number;
}

const NO_REPLAY_START: ReplayStart = { serial: 0, extent: null, bytes: 0 };

/** Writes checkpoints when they are due, and begins journal epochs. */
export class CheckpointManager {
  readonly #store: StoreParts;
  readonly #options: CheckpointManagerOptions;
  /** The journal's last extent when the newest checkpoint was taken. Only the older one needs earlier extents. */
  #checkpointTail: Extent | null = null;
  /**
   * Journal extents of earlier epochs, and extents that recovery cut off. Freed when both checkpoints are
   * of this epoch.
   *
   * ⛔ Frames after a torn place may be the only sign of it. The next start must find them, until a
   * checkpoint says that their log is uncertain. And if the newer checkpoint becomes corrupt, the next
   * start needs the journal from the older one on.
   */
  readonly #heldExtents: Extent[] = [];
  #begun: BegunCheckpoint | null = null;
  /** These two are from when the last checkpoint began, the second also from when one was left out. */
  #frameBytes = 0;
  #journalBytes = 0;
  /** Old records move without a checkpoint: see {@link #noteLate}. */
  #isLate = false;
  /** Journal bytes before the last cycle. */
  #seenJournalBytes = 0;
  #background: Promise<void> = Promise.resolve();
  #writing: Promise<void> = Promise.resolve();
  /** The earliest time at which a file is created ahead. Infinite while that is under way. */
  #growAheadAtMs = -Infinity;
  /** False on a full disk, until the next checkpoint begins. Otherwise each cycle would try it in vain. */
  #isMovingBusy = true;
  #isFullLogged = false;
  /** Of the two checkpoints on disk. */
  #newerStart = NO_REPLAY_START;
  #olderStart = NO_REPLAY_START;
  /** See {@link writeNow}. */
  #isRequested = false;
  #writeFailure: unknown = null;
  /** Empty data files that could not be deleted. */
  readonly #unremoved: DataFile[] = [];
  /** The number of checkpoints and journal epochs that this process has begun. */
  serial = 0;
  /** The commit cycle that it serves. Set by the store. */
  commit!: GroupCommit;

  constructor(store: StoreParts, options: CheckpointManagerOptions) {
    this.#store = store;
    this.#options = options;
    const { files } = store;
    for (const image of options.heldExtents) {
      const extent = new Extent({ ...image, file: files.get(image.fileNumber) });
      files.hold(extent.range);
      this.#heldExtents.push(extent);
    }
  }

  /** The {@link serial} with which the older checkpoint on disk began. No recovery reads the journal before it. */
  get olderSerial(): number {
    return this.#olderStart.serial;
  }

  /** The first bytes of a journal extent, which ⛔ not even the older checkpoint needs. Earlier extents are free. */
  get passedJournal(): { extent: Extent; bytes: number } | null {
    const { extent, bytes } = this.#olderStart;
    const isKept = extent !== null && this.#options.journal.log.extents.includes(extent);
    return isKept ? { extent, bytes } : null;
  }

  /** Writes a checkpoint that begins after this call, also if none is due. @throws {DiskFullError | DiskError} */
  async writeNow(): Promise<void> {
    const { serial } = this;
    this.#isRequested = true;
    this.#writeFailure = null;
    try {
      while (this.#newerStart.serial <= serial && (this.#isRequested || this.#begun !== null)) {
        await this.commit.runBetweenCycles(() => {});
        await this.commit.inFlightDone();
        await this.#writing;
      }
    } finally {
      this.#isRequested = false;
    }
    if (this.#newerStart.serial > serial) return;
    throw this.#writeFailure ??
      new DiskFullError("There is no room on disk for a checkpoint. Make room first.");
  }

  /**
   * Runs after each cycle: frees space, and takes a checkpoint if one is due.
   *
   * 1. The checkpoint begins: replay will start at the journal's present end.
   * 2. Beside each of the next cycles, some of the records before that move to their logs' extents.
   * 3. All files are synced, and then the checkpoint is written. Cycles go on meanwhile.
   */
  afterCycle(cycle: Cycle): void {
    if (cycle.releases.length > 0) this.giveBack(cycle);
    this.#maybeGrowAhead();
    const { reserve } = this.#options;
    reserve.setJournaledBytes(this.commit.journaled.bytes);
    if (this.#isEpochExhausted) this.commit.restartLater();
    const newBytes = this.commit.journalBytes - this.#seenJournalBytes;
    this.#seenJournalBytes += newBytes;
    if (this.commit.wasOutOfSpace) this.#isMovingBusy = false;
    if (this.#begun === null && this.#isDue()) {
      // ⛔ Replay would add these extents a second time. Busy logs wait, so that the checkpoint begins after the next cycle.
      if (this.commit.filling.hasNewExtents) return;
      this.#beginCheckpoint();
    }
    if (this.#begun === null || this.#begun.isWriting) {
      if (!this.#isMovingBusy) return;
      this.#noteLate();
      if (this.#isLate) this.commit.moveSomeToExtents(this.#moveBytes("old", newBytes));
      else this.commit.moveBusyLogs(this.#moveBytes("busy", newBytes));
      return;
    }
    if (!this.commit.journaled.hasOld) {
      if (!this.commit.filling.hasNewExtents) this.#writing = this.#write(this.#begun);
    } else if (cycle.moveBytes > 0 && this.commit.movedBytes === 0) {
      // There is no room. The next try comes when the next checkpoint would be due.
      this.#endCheckpoint();
    } else {
      this.commit.moveSomeToExtents(this.#moveBytes("old", newBytes));
    }
  }

  /**
   * The next checkpoint waits for the one that is written. If its sync takes long, the journal's records would fill the memory.
   * So they move as if the next one had begun: all of them, since each buffer has records of all logs. That one is left out.
   */
  #noteLate(): void {
    const { journalBytes, journaled } = this.commit;
    const bytesMax = this.#store.limits.checkpointEveryJournalBytes;
    if (this.#begun !== null && journalBytes - this.#journalBytes > bytesMax) {
      this.#journalBytes = journalBytes;
      journaled.markOld();
      this.#isLate = true;
    }
    this.#isLate &&= journaled.hasOld;
  }

  #isDue(): boolean {
    const { checkpointWriter } = this.#options;
    const { limits } = this.#store;
    const every = Math.max(limits.checkpointEveryBytes, checkpointWriter.lengthBytes * 16);
    return !checkpointWriter.isWriting && (
      this.#isRequested ||
      this.commit.frameBytes - this.#frameBytes > every ||
      this.commit.journalBytes - this.#journalBytes > this.#journalBytesMax()
    );
  }

  /** Moves more than arrives. Otherwise the journal would grow. */
  #moveBytes(which: "busy" | "old", newBytes: number): number {
    const { cycleMoveBytesMin: min, cycleMoveBytesMax: max } = this.#store.limits;
    return Math.min(max, Math.max(min, MOVED_PER_NEW_BYTE[which] * newBytes));
  }

  get #isEpochExhausted(): boolean {
    return this.#store.epoch.nextGeneration >= GENERATIONS_PER_EPOCH;
  }

  /** Checkpoints of few logs are small and cheap, so they are taken more often, and the journal stays short. */
  #journalBytesMax(): number {
    const { checkpointWriter } = this.#options;
    const { checkpointEveryJournalBytesMin: min, checkpointEveryJournalBytes: max } =
      this.#store.limits;
    return Math.min(
      max,
      Math.max(min, checkpointWriter.lengthBytes * JOURNAL_BYTES_PER_CHECKPOINT_BYTE),
    );
  }

  /** Frees the space that the cycle's records released. They must be synced. */
  giveBack(cycle: Cycle): void {
    for (const range of cycle.releases) this.#store.files.give(range);
    cycle.releases.length = 0;
    this.deleteUnused();
  }

  /** Deletes empty data files in the background. */
  deleteUnused(): void {
    const { files, logger } = this.#store;
    for (const file of files.takeUnused()) {
      const remove = async () => {
        if (this.commit.failure === null) await files.remove(file);
      };
      this.#background = this.#background.then(remove).catch((error) => {
        this.#unremoved.push(file);
        logger.log("warn", "an empty data file could not be deleted", {
          file: file.name,
          error: String(error),
        });
      });
    }
  }

  /** Waits until the empty data files are deleted, and retries those that failed. @throws {DiskError} */
  async finishRemovals(): Promise<void> {
    await this.#background;
    for (; this.#unremoved.length > 0; this.#unremoved.shift()) {
      await this.#store.files.remove(this.#unremoved[0]!);
    }
  }

  /** Creates the next file before it is needed, so that no cycle has to wait for it. */
  #maybeGrowAhead(): void {
    const { clock, files, limits } = this.#store;
    if (files.totalBytes < GROW_AHEAD_FILES_MIN * limits.fileBytesMin) return;
    if (files.hasCapacityFor(2 * limits.extentBytesMax) || clock.nowMs() < this.#growAheadAtMs) {
      return;
    }
    this.#growAheadAtMs = Infinity;
    const growing = files.grow(limits.extentBytesMax).then(
      () => void (this.#growAheadAtMs = -Infinity),
      // If the disk is full, the append that needs the space reports it.
      () => void (this.#growAheadAtMs = clock.nowMs() + GROW_AHEAD_RETRY_MS),
    );
    this.#background = this.#background.then(() => growing);
  }

  /** Resolves when no background work is left. */
  async idle(): Promise<void> {
    await this.#background;
    await this.#writing;
    await this.#options.checkpointWriter.idle();
    await this.#options.reserve.idle();
  }

  /** Writes the first checkpoint of a new directory. Data files without a checkpoint would look like a broken store. */
  async writeFirst(): Promise<void> {
    await this.#options.checkpointWriter.write(() => this.#image(null));
  }

  /** Writes the last checkpoint. All records must be in their logs' extents, and synced. */
  async writeClean(): Promise<void> {
    // One may have begun that waits for room. A clean checkpoint must say what the logs are, not what they were.
    this.#endCheckpoint();
    await this.#options.checkpointWriter.write(() => ({
      ...this.#image(this.#journalImage()),
      isClean: true,
    }));
  }

  /** Begins the first epoch of a process. If the disk is full, the first append that finds room begins it. */
  async start(): Promise<void> {
    try {
      await this.begin(null);
      this.deleteUnused();
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.#logFull();
      this.commit.restartLater();
    }
  }

  /** Begins a new epoch after a write found no room, or when generations run out. @throws {DiskError} */
  async restart(cycle: Cycle): Promise<void> {
    if (this.#isEpochExhausted) return await this.begin(cycle);
    this.#logFull();
    await this.begin(cycle);
    this.#isFullLogged = false;
    this.#store.logger.log("info", "there is room on disk again: appends are accepted");
  }

  /** Every append on a full disk gets here, but one log line is enough until there is room. */
  #logFull(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#store.logger.log("warn", "the disk is full: appends are refused until there is room");
  }

  /**
   * Begins a journal epoch: draws its number, starts a new journal, copies all journaled records into it,
   * and writes both checkpoints. Unacknowledged frames of earlier epochs no longer count afterwards.
   *
   * @throws {DiskError} Nothing that recovery depends on has changed on disk.
   */
  async begin(cycle: Cycle | null): Promise<void> {
    const { journal, checkpointWriter } = this.#options;
    const { epoch, random } = this.#store;
    const serial = ++this.serial;
    this.#endCheckpoint();
    await this.commit.syncDirtyFiles();
    await this.#settleIndex();
    epoch.number = 1 + random.below(0xffffffff);
    if (this.#isEpochExhausted) epoch.nextGeneration = 1;
    // Space that the last cycle of the old epoch laid out and did not write.
    this.#give(journal.log.rollBack());
    this.#heldExtents.push(...journal.log.extents.splice(0));
    let start: LogImage;
    let startTail: Extent;
    const mayFree = cycle !== null && cycle.releases.length > 0 &&
      this.commit.journaled.bytes === 0;
    try {
      try {
        await this.#startJournal();
      } catch (error) {
        // On a full disk, this cycle itself may free the space that is needed to go on.
        if (!mayFree || !isNoSpace(error)) throw error;
        this.#dropJournal();
        await checkpointWriter.writeBoth(() => this.#image(null));
        this.#giveOld();
        this.giveBack(cycle);
        await this.#startJournal();
      }
      start = this.#journalImage();
      startTail = journal.log.tail!;
      await this.#copyRecords();
      await checkpointWriter.write(() => this.#image(start));
    } catch (error) {
      // No checkpoint names the new journal. If it stayed, each refused append would take more of a full disk.
      if (isNoSpace(error)) this.#dropJournal();
      throw error;
    }
    await checkpointWriter.write(() => this.#image(start));
    this.#giveOld();
    if (cycle !== null && cycle.releases.length > 0) this.giveBack(cycle);
    // ⛔ Not the journal's current tail: the copied records may have taken several extents.
    this.#checkpointTail = startTail;
    this.#olderStart = this.#newerStart = { ...NO_REPLAY_START, serial };
    this.#noteCheckpoint();
  }

  /**
   * ⛔ The name of the checkpoint that the store was recovered from may be in the page cache only, if the
   * last process was killed between the rename and the directory's sync. Until it is durable, a power loss
   * brings back the older checkpoint, which needs journal extents that count as free here.
   */
  async #settleIndex(): Promise<void> {
    const { checkpoint } = this.#options;
    if (checkpoint === null) return;
    await this.#store.disk.writeSmall(checkpoint.name, checkpoint.bytes);
    this.#options.checkpoint = null;
  }

  /** Gives the journal its first extent, of which recovery sees the end. @throws {DiskError} */
  async #startJournal(): Promise<void> {
    const { disk, limits, files, epoch } = this.#store;
    const { journal } = this.#options;
    const bytes = Math.max(limits.journalExtentBytesMin, 2 * LINK_BYTES);
    const range = await files.takeOrGrow(alignExtent(bytes));
    const isFresh = range.start >= range.file.writtenBytes;
    range.file.writtenBytes = Math.max(range.file.writtenBytes, range.start + range.length);
    journal.startEpoch(emptyExtent(range, epoch, { first: journal.log.laidOut, isFresh }));
    // If older bytes stayed here and the process crashed before the next write, recovery would see a torn
    // journal and take every log for uncertain. So zeroes are synced before a checkpoint names the extent.
    const buffer = disk.newBuffer(DIRECT_BLOCK_BYTES);
    const { file: { disk: file }, start } = range;
    const { length } = buffer;
    const zeroes = { file: file!, fileOffset: start, buffer, bufferOffset: 0, length };
    await disk.commit([zeroes], [file!]);
  }

  /** Copies the journaled records of the old epoch's journal into the new one. @throws {DiskError} */
  async #copyRecords(): Promise<void> {
    const { layout, journal } = this.#options;
    const { disk, journaled: records } = this.#store;
    // A log that is being deleted is not in the checkpoint: its records would have no log.
    for (const log of [...records.logs]) {
      if (log.isClosed) records.drop(log);
    }
    const logs = [...records.logs];
    if (logs.length === 0) return;
    layout.begin();
    const data: JournalData[] = layout.data = [];
    for (const log of logs) {
      for (const frame = records.framesOf(log); frame.next();) {
        data.push({ log, position: frame.position, offset: frame.offset, parts: [{ ...frame }] });
      }
    }
    const touched = layout.list.touched;
    try {
      await layout.layOutJournal({ dirty: [], records: [] });
      for (const file of touched) file.isDirty = true;
      await disk.commit(layout.list.writes, touched.map((file) => file.disk!));
    } catch (error) {
      records.release(layout.journaled);
      layout.begin();
      throw error;
    }
    for (const file of touched) file.isDirty = false;
    journal.log.moveToExtents(true);
    const frames = new Map<LogState, number[]>(logs.map((log) => [log, []]));
    for (const [index, { log }] of data.entries()) {
      frames.get(log)!.push(layout.journaled[index]!);
    }
    for (const [log, journaled] of frames) records.replace(log, journaled);
    // The frames belong to the logs now. When this layout is dropped, it must not release them.
    layout.begin();
  }

  #dropJournal(): void {
    this.#give(this.#options.journal.log.extents.splice(0));
  }

  /** Call it when both checkpoints are of this epoch. */
  #giveOld(): void {
    this.#give(this.#heldExtents.splice(0));
  }

  #give(extents: readonly Extent[]): void {
    for (const { range } of extents) this.#store.files.give(range);
  }

  #beginCheckpoint(): void {
    const { describe, journal } = this.#options;
    const tail = journal.log.tail ?? null;
    const start = { serial: ++this.serial, extent: tail, bytes: tail?.usedBytes ?? 0 };
    this.#begun = { journal: this.#journalImage(), tail, isWriting: false, start };
    this.#isRequested = false;
    this.#store.mark.set(describe().nextLogId);
    this.commit.journaled.markOld();
    this.#isMovingBusy = true;
    this.#noteCheckpoint();
  }

  #endCheckpoint(): void {
    this.#begun = null;
    this.#store.mark.clear();
  }

  /** Writes a checkpoint while later cycles run. Everything before its mark must be in the logs' extents. */
  async #write(begun: BegunCheckpoint): Promise<void> {
    const { checkpointWriter } = this.#options;
    const { clock, logger } = this.#store;
    begun.isWriting = true;
    // ⛔ When a new journal epoch has begun, its checkpoints are newer than this one.
    const mustBeCurrent = () => {
      if (this.#begun !== begun) throw new Error("a new journal epoch has begun");
    };
    const pause = async () => {
      await clock.turns.next("checkpoint");
      mustBeCurrent();
    };
    const sync = async () => {
      await this.commit.syncWritten();
      mustBeCurrent();
    };
    try {
      await checkpointWriter.write(() => this.#image(begun.journal), { pause, sync });
      if (this.#begun !== begun) return;
      const olderTail = this.#checkpointTail;
      this.#checkpointTail = begun.tail;
      this.#dropBefore(olderTail);
      [this.#olderStart, this.#newerStart] = [this.#newerStart, begun.start];
    } catch (error) {
      if (this.#begun !== begun) return;
      this.#writeFailure = error;
      // The journal since the older checkpoint is kept: nothing is lost, a restart only takes longer.
      logger.log("warn", "the checkpoint could not be written", { error: String(error) });
    }
    this.#endCheckpoint();
  }

  /** Frees the journal extents that not even the older checkpoint needs. */
  #dropBefore(tail: Extent | null): void {
    if (tail === null) return;
    const { extents } = this.#options.journal.log;
    this.#give(extents.splice(0, Math.max(0, extents.indexOf(tail))));
  }

  /** Index of the first journal extent that the newest checkpoint on disk needs; −1: the last one. */
  #olderFrom(): number {
    const { extents } = this.#options.journal.log;
    return this.#checkpointTail === null ? -1 : extents.indexOf(this.#checkpointTail);
  }

  #noteCheckpoint(): void {
    this.#frameBytes = this.commit.frameBytes;
    this.#journalBytes = this.commit.journalBytes;
  }

  /** Replay begins in the last extent. The others are listed so that the next process does not reuse them yet. */
  #journalImage(): LogImage {
    const image = copyLogImage(this.#options.journal.log.image());
    image.extents = image.extents.slice(this.#olderFrom());
    return image;
  }

  #image(journal: LogImage | null): CheckpointContent {
    const { epoch } = this.#store;
    const image = this.#options.describe();
    const own = journal === null ? [] : [journal];
    const logs = {
      *[Symbol.iterator]() {
        yield* own;
        yield* image.logs;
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
