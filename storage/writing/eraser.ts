/**
 * Erases deleted data from the data files, and returns free space to the file system (spec/DECISIONS.md, 87).
 *
 * Freed space is reused as it is, so writes never wait for erasure. Each file tracks its *stale* ranges: those that were
 * freed and not erased since. A pass erases them, whoever owns them by then:
 *
 * | the stale range is                       | the pass                                                   |
 * | ---------------------------------------- | ---------------------------------------------------------- |
 * | free, and longer than the store needs    | punches a hole; without that call it writes zeroes         |
 * | free otherwise                           | writes zeroes                                              |
 * | in an extent, behind its frames          | writes zeroes                                              |
 * | in an extent, under its frames           | does nothing: the frames have overwritten it               |
 * | in the journal, before both checkpoints  | writes zeroes                                              |
 *
 * ⛔ Each step decides what to erase, and writes it, between two commit cycles. Then no frame is laid out or in flight.
 * Otherwise zeroes could land on a frame that was acknowledged meanwhile.
 *
 * @module
 */

import { DiskError, sleep } from "../../world/mod.ts";
import { LogClosedError } from "../common/mod.ts";
import {
  type ByteRange,
  type DataFile,
  type Extent,
  FreeSpace,
  isLostSector,
} from "../layout/mod.ts";
import type { CheckpointManager } from "./checkpoint_manager.ts";
import type { ColdStorage } from "./cold_storage.ts";
import { isNoSpace } from "./extent_placer.ts";
import type { GroupCommit } from "./group_commit.ts";
import type { Journal } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import type { StoreParts } from "./store_parts.ts";

/** Maximum length of one write of zeroes, bytes. The next commit waits for it. */
const STEP_BYTES = 256 * 1024;
/** The pause after each {@link STEP_BYTES} of I/O, milliseconds. It limits the rate to 64 MiB/s. */
const PAUSE_MS = 4;
/** Minimum number of bytes that the rate limit charges for a range. */
const RANGE_COST_BYTES_MIN = 16 * 1024;
/** Number of zeroed bytes after which the eraser syncs, so that no commit has to sync more of them. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;
/** Number of changed files after which the eraser syncs. The disk keeps a file open until it is synced. */
const UNSYNCED_FILES_MAX = 64;
/** Maximum length of one punch, bytes. The file system blocks writes to the file meanwhile. */
const PUNCH_BYTES_MAX = 32 * 1024 * 1024;
/** Number of extents that are checked between two pauses. */
const EXTENTS_PER_YIELD = 8192;
/** A range escapes a round only if it changes its owner during that round. Each round is shorter than the last. */
const ROUNDS_MAX = 8;

/** What an {@link Eraser} works with. */
export interface EraserOptions {
  readonly checkpoints: CheckpointManager;
  readonly cold: ColdStorage;
  readonly commit: GroupCommit;
  readonly journal: Journal;
  /** All logs except the journal and the cold ones, which have no stale ranges (C5). */
  readonly logs: () => Iterable<LogState>;
}

/** Erases the deleted data of one store. The store tells it of deletions, and the store's owner runs the passes. */
export class Eraser {
  readonly #store: StoreParts;
  readonly #options: EraserOptions;
  readonly #stop = new AbortController();
  /** Something was deleted since the last successful pass began. A store that was reopened can't know, and assumes so. */
  #isNeeded: boolean;
  /** The journal has deleted records unless both checkpoints have a higher serial number than this. */
  #deletedAtSerial: number;
  /** Logs whose last cut may not be durable. */
  #truncatedLogs = new WeakSet<LogState>();
  /** The last pass failed, or the file system refused to punch a hole. */
  #isStuck = false;
  #canPunch = true;
  /** The last pass. It never rejects. */
  #pass: Promise<void> = Promise.resolve();
  #onProgress: () => void = () => {};
  #costBytes = 0;
  #unsyncedBytes = 0;
  readonly #unsyncedFiles = new Set<DataFile>();
  #buffers: { zeroes: Uint8Array; read: Uint8Array } | null = null;

  constructor(store: StoreParts, options: EraserOptions & { isNew: boolean }) {
    this.#store = store;
    this.#options = options;
    this.#isNeeded = !options.isNew;
    // ⛔ A start on a full disk begins no epoch. The old journal may then still have records of deleted logs.
    this.#deletedAtSerial = options.isNew ? -1 : 0;
  }

  /** Bytes of free space that the next pass returns to the file system. 0 if the last pass could not return any. */
  get returningBytes(): number {
    if (!this.#isNeeded || this.#isStuck) return 0;
    const { files, limits } = this.#store;
    let bytes = 0;
    for (const file of files.withSpace()) {
      for (const { length } of files.punchable(file, file.stale)) bytes += length;
    }
    return Math.max(0, bytes - limits.freeBytesRetained);
  }

  /** Call it when a log is deleted or trimmed. */
  recordDeletion(): void {
    this.#isNeeded = true;
    this.#deletedAtSerial = this.#options.checkpoints.serial;
  }

  /** ⛔ Call it before a log's tail is cut. Until the cut is durable, a crash brings the cut frames back. */
  recordTruncation(log: LogState): void {
    this.#truncatedLogs.add(log);
    this.recordDeletion();
  }

  /** See `LogStore.erase`. Passes run one after the other. */
  erase(onProgress: () => void): Promise<void> {
    const pass = this.#pass.then(() => {
      const erasing = this.#maybeRunPass(onProgress);
      return this.#options.cold.needsCheckpoint ? erasing.finally(() => this.#helpCold()) : erasing;
    });
    this.#pass = pass.catch(() => {});
    return pass;
  }

  /** Ends the running pass at its next step. The next process erases what is left. */
  stop(): Promise<void> {
    this.#stop.abort(new LogClosedError("The store is closed."));
    return this.#pass;
  }

  async #maybeRunPass(onProgress: () => void): Promise<void> {
    this.#stop.signal.throwIfAborted();
    const { checkpoints, cold, commit } = this.#options;
    if (commit.failure !== null) throw commit.failure;
    // A sealed log becomes cold only without stale ranges.
    this.#isNeeded ||= cold.hasSealed;
    if (!this.#isNeeded) return await checkpoints.finishRemovals();
    this.#isNeeded = false;
    this.#canPunch = true;
    this.#onProgress = onProgress;
    const buffer = () => this.#store.disk.newBuffer(STEP_BYTES);
    this.#buffers = { zeroes: buffer(), read: buffer() };
    try {
      // The rest is erased even if this fails: on a full disk that makes room for the checkpoints.
      await this.#passJournal().finally(() => this.#eraseStale());
      await checkpoints.finishRemovals();
      this.#isStuck = !this.#canPunch;
    } catch (error) {
      this.#isNeeded = this.#isStuck = true;
      throw error;
    } finally {
      this.#buffers = null;
    }
  }

  /** An idle store writes no checkpoints by itself. Their failures are reported to the store's observers. */
  async #helpCold(): Promise<void> {
    const { checkpoints, cold } = this.#options;
    if (this.#stop.signal.aborted || !cold.needsCheckpoint) return;
    await checkpoints.writeNow().catch(() => {});
  }

  /** Moves both checkpoints behind the last deletion. A busy store has done that by itself. */
  async #passJournal(): Promise<void> {
    const { checkpoints } = this.#options, serial = this.#deletedAtSerial;
    while (checkpoints.olderSerial <= serial) {
      this.#stop.signal.throwIfAborted();
      await checkpoints.writeNow();
    }
  }

  /** Erases what is stale now. What becomes stale later is left to the next pass, so a pass ends on a busy store, too. */
  async #eraseStale(): Promise<void> {
    const { checkpoints, commit, journal } = this.#options, { files } = this.#store;
    const passed = checkpoints.passedJournal, { hasLostSpace } = this.#options.cold;
    if (passed !== null) markStale({ ...passed.extent.range, length: passed.bytes });
    for (const file of files.all()) file.beginErasure();
    const isDone = () => [...files.all()].every(({ erasing }) => erasing.freeBytes === 0);
    for (let round = 0; round < ROUNDS_MAX && !isDone(); round++) {
      this.#stop.signal.throwIfAborted();
      this.#truncatedLogs = new WeakSet();
      await commit.sync();
      await this.#punchSurplus();
      for (const file of [...files.withSpace()]) await this.#zeroFree(file);
      await this.#zeroInExtents([journal.log]);
      await this.#zeroInExtents([...this.#options.logs()]);
    }
    await this.#sync();
    if (hasLostSpace) {
      throw new Error("The extents of a deleted log are unknown until the cold list is rewritten.");
    }
    if (isDone()) return;
    throw new Error(
      "Some deleted data is not erased yet: its space belongs to a log that is corrupt, or that is being changed.",
    );
  }

  /** Keeps some space in the first files, where the journal finds it: small commits to written blocks are faster. */
  async #punchSurplus(): Promise<void> {
    const { files, limits } = this.#store;
    let keptBytes = 0;
    for (const file of [...files.withSpace()]) {
      // After a restart, the store takes all free space of a sparse file for holes. Some of it is not.
      for (const range of [...file.holes.shared(file.erasing)]) {
        await this.#punch({ file, ...range }, file.holes);
      }
      for (const { start, length } of files.punchable(file, file.erasing)) {
        const kept = Math.min(length, Math.max(0, limits.freeBytesRetained - keptBytes));
        keptBytes += kept;
        await this.#punch({ file, start: start + kept, length: length - kept }, file.free);
      }
    }
  }

  /** Punches the parts of a range that are still in `source`. Where that fails, they are free space afterwards. */
  async #punch({ file, start, length }: ByteRange, source: FreeSpace): Promise<void> {
    const { checkpoints, commit } = this.#options, { clock, disk, files } = this.#store;
    for (let at = start; at < start + length;) {
      if (!this.#canPunch && source === file.free) return;
      const within = { from: at, to: start + length, bytesMax: PUNCH_BYTES_MAX };
      // ⛔ The range is taken, so that no log gets it while the punch is in flight.
      const range = await commit.runBetweenCycles(() => files.takeUnits(file, source, within));
      if (range === null) return;
      const startMs = clock.nowMs();
      const place = { file: file.disk!, fileOffset: range.start, length: range.length };
      let isPunched = false;
      try {
        isPunched = await disk.punchHole(place);
      } finally {
        // ⛔ Also after a failure: any part of it may be a hole.
        file.holes.add(range.start, range.start + range.length);
      }
      this.#canPunch &&= isPunched;
      at = range.start + range.length;
      if (isPunched) file.markErased(range.start, at);
      else await files.fillHole(range);
      await commit.runBetweenCycles(() => {
        file.recordWrite();
        checkpoints.deleteUnused();
      });
      if (this.#unsyncedFiles.add(file).size >= UNSYNCED_FILES_MAX) await this.#sync();
      // Writes get the file for at least half of the time.
      await this.#pause(Math.max(PAUSE_MS, clock.nowMs() - startMs));
    }
  }

  async #zeroFree(file: DataFile): Promise<void> {
    for (const range of [...file.free.shared(file.erasing)]) {
      await this.#zero({ file, ...range }, () => file.free);
    }
  }

  async #zeroInExtents(logs: readonly LogState[]): Promise<void> {
    let checked = 0;
    for (const log of logs) {
      for (const extent of [...log.extents]) {
        if (++checked % EXTENTS_PER_YIELD === 0) await this.#pause(PAUSE_MS);
        const { file, start, length } = extent.range;
        if (!file.erasing.overlaps(start, start + length)) continue;
        const unused = () => this.#unusedIn(log, extent);
        for (const range of [...unused().shared(file.erasing)]) {
          await this.#zero({ file, ...range }, unused);
        }
        if (this.#isSettled(log, extent)) file.erasing.claim(start, start + extent.usedBytes);
      }
    }
  }

  /** The parts of an extent that neither a read nor a recovery needs. */
  #unusedIn(log: LogState, extent: Extent): FreeSpace {
    const unused = new FreeSpace(0);
    // ⛔ Behind a corrupt frame, `usedBytes` may not count frames that can be salvaged.
    if (!this.#isSettled(log, extent) || log.damaged.length > 0) return unused;
    const { start, length } = extent.range;
    unused.add(start + extent.usedBytes, start + length);
    const passed = this.#options.checkpoints.passedJournal;
    if (passed?.extent === extent) unused.add(start, start + passed.bytes);
    return unused;
  }

  /** Whether the log still has the extent, and the disk agrees on where its frames end. */
  #isSettled(log: LogState, extent: Extent): boolean {
    if (log === this.#options.journal.log) return log.extents.includes(extent);
    return !log.isClosed && !extent.isGone && !this.#truncatedLogs.has(log);
  }

  /** Writes zeroes to the parts of a range that are in `unused()` at the time of each write. */
  async #zero({ file, start, length }: ByteRange, unused: () => FreeSpace): Promise<void> {
    for (let at = start; at < start + length; at += STEP_BYTES) {
      const step = { file, start: at, length: Math.min(STEP_BYTES, start + length - at) };
      const end = at + step.length;
      if (!this.#store.files.has(file)) return;
      if (!await this.#isZero(step)) {
        await this.#options.commit.runBetweenCycles(async () => {
          if (!this.#store.files.has(file)) return;
          for (const range of [...unused().within(at, end)]) await this.#write({ file, ...range });
        });
      } else file.erasing.claim(at, end);
      const hasManyFiles = this.#unsyncedFiles.size >= UNSYNCED_FILES_MAX;
      if (hasManyFiles || this.#unsyncedBytes >= UNSYNCED_BYTES_MAX) await this.#sync();
      this.#costBytes += Math.max(RANGE_COST_BYTES_MIN, step.length);
      if (this.#costBytes >= STEP_BYTES) await this.#pause(PAUSE_MS);
    }
  }

  /** After a restart all free space is stale, and most of it was never written or is erased already. */
  async #isZero({ file, start, length }: ByteRange): Promise<boolean> {
    const { read: buffer } = this.#buffers!;
    const read = { file: file.disk!, fileOffset: start, buffer, bufferOffset: 0, length, got: 0 };
    try {
      await this.#store.disk.read([read]);
    } catch (error) {
      if (isLostSector(error)) return false;
      throw error;
    }
    return areZeroes(buffer, read.got);
  }

  /** Call it between cycles. */
  async #write({ file, start, length }: ByteRange): Promise<void> {
    const { commit, journal } = this.#options;
    const { zeroes: buffer } = this.#buffers!;
    journal.markErased({ file, start, length });
    file.recordWrite();
    try {
      const write = { file: file.disk!, fileOffset: start, buffer, bufferOffset: 0, length };
      await this.#store.disk.write([write]);
    } catch (error) {
      // ⛔ As for any other write: the system may have lost other pages of the file, too.
      if (error instanceof DiskError && !isNoSpace(error)) commit.fail(error);
      throw error;
    } finally {
      file.recordWrite();
    }
    // A checkpoint that omits this range syncs the file before it is written.
    file.markErased(start, start + length);
    this.#unsyncedBytes += length;
    this.#unsyncedFiles.add(file);
  }

  async #sync(): Promise<void> {
    this.#unsyncedBytes = 0;
    this.#unsyncedFiles.clear();
    await this.#options.commit.syncWritten();
  }

  async #pause(ms: number): Promise<void> {
    this.#costBytes = 0;
    this.#onProgress();
    await sleep(this.#store.clock, ms, this.#stop.signal);
  }
}

function markStale({ file, start, length }: ByteRange): void {
  file.stale.add(start, start + length);
}

/** Compares whole words. The buffer begins at a multiple of 4 bytes. */
function areZeroes(buffer: Uint8Array, length: number): boolean {
  const words = new Uint32Array(buffer.buffer, buffer.byteOffset, length >>> 2);
  for (let at = 0; at < words.length; at++) if (words[at] !== 0) return false;
  for (let at = 4 * words.length; at < length; at++) if (buffer[at] !== 0) return false;
  return true;
}
