/**
 * Erases deleted data from the data files, and returns free space to the file system
 * (docs/internals/storage.md).
 *
 * Freed space is reused without erasure, so writes never wait for the eraser. Each file tracks its
 * *stale* ranges, which were freed but not yet erased. A pass erases them regardless of their
 * current owner:
 *
 * | stale range                             | action                                            |
 * | --------------------------------------- | ------------------------------------------------- |
 * | free, in excess of the store's needs    | punch a hole; write zeroes if that is unsupported |
 * | free, otherwise                         | write zeroes                                      |
 * | in an extent, after its frames          | write zeroes                                      |
 * | in an extent, under its frames          | none, because the frames have overwritten it      |
 * | in the journal, before both checkpoints | write zeroes                                      |
 *
 * ⛔ Each step selects and writes its range between two commit cycles, when no frame is allocated or
 * in flight. Otherwise the zeroes could overwrite a frame that was acknowledged in the meantime.
 *
 * @module
 */

import { assert, DiskError, hasSlowAssertions, sleep } from "../../world/mod.ts";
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
import type { StoreDeps } from "./store_parts.ts";

/** Maximum size of one zero-filling write, in bytes. It blocks the next commit. */
const STEP_BYTES = 256 * 1024;
/** Delay after each {@link STEP_BYTES} of I/O, in milliseconds. It limits the rate to 64 MiB/s. */
const PAUSE_MS = 4;
/** Minimum number of bytes that the rate limit charges for a range. */
const RANGE_COST_BYTES_MIN = 16 * 1024;
/**
 * Number of zeroed bytes after which the eraser syncs, so that no commit has to sync more of them.
 */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;
/**
 * Number of changed files after which the eraser syncs. The disk keeps a file open until it is
 * synced.
 */
const UNSYNCED_FILES_MAX = 64;
/**
 * Maximum size of one hole punch, in bytes. The file system blocks writes to the file during a
 * punch.
 */
const PUNCH_BYTES_MAX = 32 * 1024 * 1024;
/** Number of extents to check before yielding. */
const EXTENTS_PER_YIELD = 8192;
/**
 * Maximum number of times that one erasure pass goes over the ranges to erase. Each round misses
 * only the ranges that change owner while it runs, so each is shorter than the one before.
 */
const ROUNDS_MAX = 8;

/** Dependencies of an {@link Eraser}. */
export interface EraserOptions {
  readonly checkpoints: CheckpointManager;
  readonly cold: ColdStorage;
  readonly commit: GroupCommit;
  readonly journal: Journal;
  /** Returns all logs except the journal and the cold logs. Cold logs have no stale ranges. */
  readonly logs: () => Iterable<LogState>;
}

/**
 * Erases the deleted data of one store. The store reports deletions to it, and the store's owner
 * triggers passes.
 */
export class Eraser {
  readonly #store: StoreDeps;
  readonly #options: EraserOptions;
  readonly #stop = new AbortController();
  /**
   * Whether data was deleted since the last successful pass started. Initially true for a reopened
   * store.
   */
  #isNeeded: boolean;
  /**
   * The journal contains deleted records until both checkpoints have a higher serial number than
   * this.
   */
  #deletedAtSerial: number;
  /** Logs whose last truncation may not be durable yet. */
  #truncatedLogs = new WeakSet<LogState>();
  /** Whether the last pass failed or could not punch holes. */
  #cannotReturnSpace = false;
  #canPunch = true;
  /** The most recent pass. Never rejects. */
  #pass: Promise<void> = Promise.resolve();
  #onProgress: () => void = () => {};
  #costBytes = 0;
  #unsyncedBytes = 0;
  readonly #unsyncedFiles = new Set<DataFile>();
  #buffers: { zeroes: Uint8Array; read: Uint8Array } | null = null;

  constructor(store: StoreDeps, options: EraserOptions & { isNew: boolean }) {
    this.#store = store;
    this.#options = options;
    this.#isNeeded = !options.isNew;
    // On a full disk, startup begins no new epoch, so the old journal may still contain records of
    // deleted logs.
    this.#deletedAtSerial = options.isNew ? -1 : 0;
  }

  /**
   * Free bytes that the next pass will return to the file system. 0 if the last pass could not
   * return any.
   */
  get returningBytes(): number {
    if (!this.#isNeeded || this.#cannotReturnSpace) return 0;
    const { files, limits } = this.#store;
    let bytes = 0;
    for (const file of files.withSpace()) {
      for (const { length } of files.punchable(file, file.stale)) bytes += length;
    }
    return Math.max(0, bytes - limits.freeBytesRetained);
  }

  /** Must be called when a log is deleted or trimmed. */
  recordDeletion(): void {
    this.#isNeeded = true;
    this.#deletedAtSerial = this.#options.checkpoints.serial;
  }

  /**
   * ⛔ Call before truncating a log's tail. Until the truncation is durable, a crash restores the
   * removed frames.
   */
  recordTruncation(log: LogState): void {
    this.#truncatedLogs.add(log);
    this.recordDeletion();
  }

  /** Returns whether the eraser leaves the log's extents alone, because of a recent truncation. */
  isTruncating(log: LogState): boolean {
    return this.#truncatedLogs.has(log);
  }

  /** See `LogStore.erase`. Passes are serialized. */
  erase(onProgress: () => void): Promise<void> {
    return this.runBetweenPasses(() => {
      const erasing = this.#maybeRunPass(onProgress);
      return this.#options.cold.needsCheckpoint
        ? erasing.finally(() => this.#checkpointForColdList())
        : erasing;
    });
  }

  /** See `LogStore.freeJournal`. It is the first step of a pass. */
  freeJournal(): Promise<void> {
    return this.runBetweenPasses(() => this.#advanceCheckpoints()).catch(() => {});
  }

  /** See `LogStore.returnSpace`. The ranges that stay allocated are left to the next pass. */
  returnSpace(): Promise<void> {
    return this.runBetweenPasses(async () => {
      if (this.#options.commit.failure !== null) return;
      for (const file of this.#store.files.withSpace()) file.beginErasure();
      await this.#punchSurplus();
    }).catch(() => {});
  }

  /** Only one caller at a time may force a checkpoint, so all of them queue here. */
  runBetweenPasses(work: () => Promise<void>): Promise<void> {
    const pass = this.#pass.then(work);
    this.#pass = pass.catch(() => {});
    return pass;
  }

  /** Cancels the running pass at its next step. The next process erases the remainder. */
  stop(): Promise<void> {
    this.#stop.abort(new LogClosedError("The log store is closed."));
    return this.#pass;
  }

  async #maybeRunPass(onProgress: () => void): Promise<void> {
    this.#stop.signal.throwIfAborted();
    const { checkpoints, cold, commit } = this.#options;
    if (commit.failure !== null) throw commit.failure;
    // A sealed log can become cold only after its stale ranges are erased.
    this.#isNeeded ||= cold.hasSealed;
    if (!this.#isNeeded) return await checkpoints.upkeep.finishRemovals();
    this.#isNeeded = false;
    this.#canPunch = true;
    this.#onProgress = onProgress;
    const buffer = () => this.#store.disk.newBuffer(STEP_BYTES);
    this.#buffers = { zeroes: buffer(), read: buffer() };
    try {
      // Erase the other ranges even if the checkpoints fail, because on a full disk that frees
      // space for them.
      await this.#advanceCheckpoints().finally(() => this.#eraseStale());
      await checkpoints.upkeep.finishRemovals();
      this.#cannotReturnSpace = !this.#canPunch;
    } catch (error) {
      this.#isNeeded = true;
      this.#cannotReturnSpace = true;
      throw error;
    } finally {
      this.#buffers = null;
    }
  }

  /**
   * Forces a checkpoint if the cold list, the on-disk index of sealed logs, needs an update. Only
   * checkpoints update it, and an idle store writes none. A failure is reported to the checkpoint
   * observers, not to the caller.
   */
  async #checkpointForColdList(): Promise<void> {
    const { checkpoints, cold } = this.#options;
    if (this.#stop.signal.aborted || !cold.needsCheckpoint) return;
    await checkpoints.writeNow().catch(() => {});
  }

  /**
   * Advances both checkpoints past the last deletion. On a busy store, this has usually happened
   * already.
   */
  async #advanceCheckpoints(): Promise<void> {
    const { checkpoints, commit } = this.#options;
    const serial = this.#deletedAtSerial;
    while (checkpoints.olderSerial <= serial) {
      this.#stop.signal.throwIfAborted();
      await checkpoints.writeNow();
    }
    // ⛔ Wait until pending deletions have released their space, or it would not be erased now.
    // Waiting for the two checkpoints above doesn't ensure that. When the store starts a new
    // journal, it can write both before the deletion's commit has ended.
    if (commit.pendingReleases.length === 0) return;
    await commit.sync();
    await commit.inFlightDone();
  }

  /**
   * Erases the *stale* ranges: those that were freed, and may still hold deleted data. Ranges that
   * are freed during this call wait for the next pass, so that a pass finishes even under load.
   */
  async #eraseStale(): Promise<void> {
    const { checkpoints, commit, journal } = this.#options;
    const { files } = this.#store;
    const obsolete = checkpoints.obsoleteJournal;
    const { hasLostSpace } = this.#options.cold;
    if (obsolete !== null) markStale({ ...obsolete.extent.range, length: obsolete.bytes });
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
      throw new Error(
        "Cannot erase a deleted log yet: its index record is corrupt. The data will be erased when the sealed-log index is next rewritten.",
      );
    }
    if (isDone()) return;
    const { name } = [...files.all()].find(({ erasing }) => erasing.freeBytes > 0)!;
    const corrupt = [...this.#options.logs()].find(({ damaged, extents }) =>
      damaged.length > 0 &&
      extents.some(({ range: { file, length, start } }) =>
        file.erasing.overlaps(start, start + length)
      )
    );
    throw new Error(
      corrupt === undefined
        ? `Failed to erase deleted data in ${name}: the space is being modified concurrently. The next pass will retry.`
        : `Failed to erase deleted data in the unused space of log ${corrupt.name}: the log is corrupt.`,
    );
  }

  /**
   * Punches holes in excess free space. Retains some free space in the first files for the journal,
   * because overwriting allocated blocks is faster than writing to new blocks.
   */
  async #punchSurplus(): Promise<void> {
    const { files, limits } = this.#store;
    let totalRetainedBytes = 0;
    for (const file of [...files.withSpace()]) {
      // After a restart, all free space in a sparse file counts as holes, although some of it is
      // still allocated.
      for (const range of [...file.holes.intersection(file.erasing)]) {
        await this.#punch({ file, ...range }, file.holes);
      }
      for (const { start, length } of files.punchable(file, file.erasing)) {
        const kept = Math.min(length, Math.max(0, limits.freeBytesRetained - totalRetainedBytes));
        totalRetainedBytes += kept;
        await this.#punch({ file, start: start + kept, length: length - kept }, file.free);
      }
    }
  }

  /**
   * Punches the parts of a range that are still in `source`. Parts that cannot be punched become
   * free space.
   */
  async #punch({ file, start, length }: ByteRange, source: FreeSpace): Promise<void> {
    const { checkpoints, commit } = this.#options;
    const { clock, disk, files } = this.#store;
    for (let at = start; at < start + length;) {
      if (!this.#canPunch && source === file.free) return;
      const within = { from: at, to: start + length, bytesMax: PUNCH_BYTES_MAX };
      // ⛔ Remove the range from the allocator, so that no log receives it while the punch is in
      // flight.
      const range = await commit.runBetweenCycles(() => files.removeUnits(file, source, within));
      if (range === null) return;
      if (hasSlowAssertions()) {
        this.#assertNoFramesIn(range);
        const end = range.start + range.length;
        assert(
          [file.cold, file.free, file.holes].every((space) => !space.overlaps(range.start, end)),
          "E1: no log owns or can allocate a range while it is punched",
        );
      }
      const startMs = clock.nowMs();
      const location = { file: file.disk!, fileOffset: range.start, length: range.length };
      let isPunched = false;
      try {
        isPunched = await disk.punchHole(location);
      } finally {
        // Record the hole even after a failure, because any part of the range may have been
        // punched.
        files.releaseAsHole(range);
      }
      this.#canPunch &&= isPunched;
      at = range.start + range.length;
      if (isPunched) file.markErased(range.start, at);
      else await files.fillHole(range);
      await commit.runBetweenCycles(() => {
        file.recordWrite();
        checkpoints.upkeep.deleteUnused();
      });
      if (this.#unsyncedFiles.add(file).size >= UNSYNCED_FILES_MAX) await this.#sync();
      // Leave the file available to writes for at least half of the time.
      await this.#pause(Math.max(PAUSE_MS, clock.nowMs() - startMs));
    }
  }

  async #zeroFree(file: DataFile): Promise<void> {
    for (const range of [...file.free.intersection(file.erasing)]) {
      await this.#zero({ file, ...range }, () => file.free);
    }
  }

  async #zeroInExtents(logs: readonly LogState[]): Promise<void> {
    let checkedCount = 0;
    for (const log of logs) {
      for (const extent of [...log.extents]) {
        if (++checkedCount % EXTENTS_PER_YIELD === 0) await this.#pause(PAUSE_MS);
        const { file, start, length } = extent.range;
        if (!file.erasing.overlaps(start, start + length)) continue;
        const unused = () => this.#unusedIn(log, extent);
        for (const range of [...unused().intersection(file.erasing)]) {
          await this.#zero({ file, ...range }, unused);
        }
        if (this.#isSettled(log, extent)) file.erasing.remove(start, start + extent.usedBytes);
      }
    }
  }

  /** Returns the parts of an extent that neither reads nor recovery need. */
  #unusedIn(log: LogState, extent: Extent): FreeSpace {
    const unused = new FreeSpace(0);
    // ⛔ After a corrupt frame, `usedBytes` may exclude frames that can still be salvaged.
    if (!this.#isSettled(log, extent) || log.damaged.length > 0) return unused;
    const { start, length } = extent.range;
    unused.add(start + extent.usedBytes, start + length);
    const obsolete = this.#options.checkpoints.obsoleteJournal;
    if (obsolete?.extent === extent) unused.add(start, start + obsolete.bytes);
    return unused;
  }

  /**
   * Returns whether the log still owns the extent, and no truncation of it is waiting to become
   * durable.
   */
  #isSettled(log: LogState, extent: Extent): boolean {
    if (log === this.#options.journal.log) return log.extents.includes(extent);
    return !log.isClosed && !extent.isFreed && !this.isTruncating(log);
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
      } else file.erasing.remove(at, end);
      const hasManyFiles = this.#unsyncedFiles.size >= UNSYNCED_FILES_MAX;
      if (hasManyFiles || this.#unsyncedBytes >= UNSYNCED_BYTES_MAX) await this.#sync();
      this.#costBytes += Math.max(RANGE_COST_BYTES_MIN, step.length);
      if (this.#costBytes >= STEP_BYTES) await this.#pause(PAUSE_MS);
    }
  }

  /**
   * Returns whether a range is already zero. After a restart all free space is stale, but most of
   * it is zero.
   */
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

  /** Writes zeroes to a range. Must be called between cycles. */
  async #write({ file, start, length }: ByteRange): Promise<void> {
    const { commit, journal } = this.#options;
    const { zeroes: buffer } = this.#buffers!;
    assert(commit.isBetweenCycles, "E1: zeroes are written only between two commit cycles");
    if (hasSlowAssertions()) this.#assertNoFramesIn({ file, start, length });
    journal.markErased({ file, start, length });
    file.recordWrite();
    try {
      const write = { file: file.disk!, fileOffset: start, buffer, bufferOffset: 0, length };
      await this.#store.disk.write([write]);
    } catch (error) {
      // ⛔ Fail the store as for any other write, because the kernel may also have lost other pages
      // of the file.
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

  #assertNoFramesIn({ file, start, length }: ByteRange): void {
    for (const { extents } of this.#options.logs()) {
      for (const extent of extents) {
        const end = Math.min(start + length, extent.start + extent.laidOutBytes);
        assert(
          extent.file !== file || end <= Math.max(start, extent.start),
          "E1: an erased range contains no frame of a log",
        );
      }
    }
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

/** Compares 32-bit words. The buffer must be 4-byte aligned. */
function areZeroes(buffer: Uint8Array, length: number): boolean {
  const words = new Uint32Array(buffer.buffer, buffer.byteOffset, length >>> 2);
  for (let at = 0; at < words.length; at++) if (words[at] !== 0) return false;
  for (let at = 4 * words.length; at < length; at++) if (buffer[at] !== 0) return false;
  return true;
}
