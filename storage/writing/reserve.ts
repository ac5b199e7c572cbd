/**
 * Reserves disk space in a placeholder file, the *reserve*, so that a store can recover from a full
 * disk.
 *
 * ## The problem
 *
 * Freeing space needs space. A node must append a deletion to its Raft log before it deletes a
 * segment. A restart must write a new checkpoint, and copy the *journaled* records, which are only
 * in the journal, to a new journal. With no free byte, the node could do neither.
 *
 * ## The mechanism
 *
 * The store allocates the file while there is space, and gives the space back when an important
 * write fails. That write's retry then succeeds. There are three kinds of logs:
 *
 * | kind | example | when its write finds the disk full |
 * | ---- | ------- | ---------------------------------- |
 * | *critical* | the Raft log | The file is deleted. |
 * | *urgent* | a replica, during a segment recovery | The file shrinks by its urgent part. |
 * | other | any other replica | The file stays. |
 *
 * While the file is missing or too small, the messages of other logs are rejected, because they
 * would use up the released space. They are accepted only if the data files have enough free space
 * to stand in for the file. After a rejected append, a node tries to restore the file every 500 ms.
 * The library has no such timer, which would keep its process alive: see {@link Reserve.restore}.
 *
 * The file can't grow once the disk is full, so it grows in advance. Its size is the sum of:
 *
 * - The base size, `ReserveOptions.bytes`.
 * - Space for the journaled records: 4 MiB, doubled until it is twice their size, up to 256 MiB.
 * - Space for a new checkpoint and a Raft snapshot: 1.25 times the size of the last checkpoint and
 *   the critical logs. Half of the base size counts toward it, and the rest is rounded up to a
 *   multiple of 4 MiB.
 * - The urgent part.
 *
 * ## An example
 *
 * A node has a base size of 4 MiB and an urgent part of 6 MiB, so its file starts with 4 + 4 + 0 +
 * 6 = 14 MiB. Later it has 5 MiB of journaled records, and its checkpoint and Raft log have 4 MiB
 * together. The file then has 4 + 16 + 4 + 6 = 30 MiB.
 *
 * @module
 */

import { DiskError, sleep, type Timer } from "../../world/mod.ts";
import type { JournalData } from "./journal.ts";
import type { StoreDeps } from "./store_parts.ts";
import { type ExtentPlacer, isNoSpace } from "./extent_placer.ts";
import { alignExtent, type ByteRange, RESERVE_FILE } from "../layout/mod.ts";
import { DiskFullError, hasMessages, type RecordBatch } from "../common/mod.ts";

/** Minimum interval between attempts to reserve the space, in milliseconds. */
const RETRY_MS = 500;

const DISK_FULL = "The disk is full.";

/** Bounds of the space for journaled records. The value is `min` times a power of two. */
const AHEAD_BYTES = { min: 4 * 1024 * 1024, max: 256 * 1024 * 1024 };

/** Minimum scale of a file that grows with the store. */
const SCALE_MIN = 1 / 8;

/** Space to reserve for a checkpoint and a snapshot, as a multiple of their current size. */
const STARTUP_BYTES_FACTOR = 1.25;

/** The amount of reserved space, and the logs that may use it. */
export interface ReserveOptions {
  /**
   * Base size of the reserve file, in bytes. Must be a multiple of 4 KiB. Half of it counts as
   * space for writing a checkpoint and a Raft snapshot on a full disk.
   */
  bytes: number;
  /** Bounds of the space for journaled records. Default: {@link AHEAD_BYTES}. */
  aheadBytes?: { min: number; max: number };
  /**
   * Whether the reserved space starts small and grows with the store, as in the embedded library.
   * If set, `bytes` and `aheadBytes.min` are halved, down to an eighth, while their sum exceeds
   * half of the data files' size. A store is *small* while they are scaled down. The library sets
   * this option whatever its size.
   */
  growsWithStore?: boolean;
  /**
   * Returns whether a log, or only its control records, is critical and may use all of the reserved
   * space.
   */
  mayUseReserve: (logName: string, isControl: boolean) => boolean;
  /** Additional reserved `bytes`, and the names of the logs that may currently use them. */
  urgent?: { bytes: number; logs: ReadonlySet<string> };
}

interface ReserveDeps extends Pick<StoreDeps, "clock" | "disk" | "files" | "limits" | "logger"> {
  /** The placer of the commit cycles. */
  readonly placer: Pick<ExtentPlacer, "revocableRanges">;
}

/** The part of the reserved space that an append may use: all of it, or only the urgent part. */
type ReserveAccess = "critical" | "urgent";

/**
 * Owns the reserve file. The store consults it before appends, and reports disk-full errors to it.
 */
export class Reserve {
  readonly #world: ReserveDeps;
  readonly #options: ReserveOptions | null;
  /** Size of the file in bytes, or 0 if it does not exist. */
  #reservedBytes = 0;
  /** Free space of a data file that stands in for the file. See {@link #tryReserveInFiles}. */
  #heldRange: ByteRange | null = null;
  #journaledOnlyBytes = 0;
  #checkpointBytes = 0;
  /**
   * The logs, such as Raft's, that may use all of the *reserve*, the space that is set aside for a
   * full disk. The reserve grows with their size, because Raft's next snapshot is at most as large
   * as its log: the last snapshot plus the later changes.
   */
  readonly criticalLogs: Set<{ readonly payloadBytes: number }> = new Set();
  /** Whether the file is below its target size for lack of disk space. */
  #isUndersized = false;
  /** The error message if the file could not be created for a reason other than lack of space. */
  #lastError: string | null = null;
  /** Why the file is undersized. A shortage of descriptors also counts as a lack of space. */
  #shortage = DISK_FULL;
  #isFullLogged = false;
  #work: Promise<void> | null = null;
  #nextTryMs = -Infinity;
  /** When the file was last deleted for a critical write. */
  #releasedAtMs = -Infinity;
  #retryTimer: Timer | null = null;
  #isStopped = false;

  /** With `null` options, no space is reserved and no append is rejected. */
  constructor(world: ReserveDeps, options: ReserveOptions | null) {
    this.#world = world;
    this.#options = options;
  }

  /**
   * Finds the file, or creates it if there is space. `checkpointBytes` is the size of the recovered
   * checkpoint.
   */
  async begin(checkpointBytes: number): Promise<void> {
    if (this.#options === null) return;
    this.#checkpointBytes ||= checkpointBytes;
    this.#reservedBytes = this.#world.files.otherFiles.get(RESERVE_FILE) ?? 0;
    if (this.#reservedBytes < this.#targetBytes()) await this.#reserveSpace();
  }

  /**
   * Grows the reserve file before a checkpoint of the given size is written, so that a restart on a
   * full disk can write one as large. If the file can't grow, later appends are rejected. Returns a
   * promise only if there is work, and never rejects.
   */
  growForCheckpoint(lengthBytes: number): Promise<void> | undefined {
    this.#checkpointBytes = lengthBytes;
    if (this.#reservedBytes === 0 || this.#targetBytes() <= this.#reservedBytes) return undefined;
    this.#maybeResetBackoff();
    this.#maybeReserve();
    return this.#work ?? undefined;
  }

  /**
   * Ensures that the *reserve* file, which sets space aside for a full disk, has its full size.
   * Call it before work that uses disk space and can be postponed. If the file was deleted to make
   * room for checkpoints, that work could otherwise take the room.
   *
   * @throws {DiskFullError} if the file is missing or undersized, and cannot be restored now.
   */
  async requireReservedSpace(): Promise<void> {
    if (this.#isReserved) return;
    this.#maybeReserve();
    await this.#work;
    if (this.#isReserved) return;
    throw new DiskFullError("The disk is full except for reserved space. Free disk space.");
  }

  /**
   * Tries to restore the file, even if the last attempt has just failed. After a release, it first
   * leaves the space to the critical write for {@link RETRY_MS}. Never rejects.
   */
  async restore(): Promise<void> {
    const { clock } = this.#world;
    await this.#work;
    if (this.#isReserved) return;
    const releasedAtMs = this.#releasedAtMs;
    const waitMs = releasedAtMs + RETRY_MS - clock.nowMs();
    if (waitMs > 0) await sleep(clock, waitMs);
    if (this.#releasedAtMs === releasedAtMs) this.#nextTryMs = -Infinity;
    if (!this.#isReserved) this.#maybeReserve();
    await this.#work;
  }

  get #isReserved(): boolean {
    return this.#options === null || (this.#reservedBytes > 0 && !this.#isUndersized);
  }

  /**
   * Updates the size of the records that are only in the journal, and grows the file if necessary.
   */
  setJournaledBytes(journaledOnlyBytes: number): void {
    this.#journaledOnlyBytes = journaledOnlyBytes;
    if (this.#reservedBytes === 0 || this.#targetBytes() <= this.#reservedBytes) return;
    // A small store can double several times within one backoff.
    if (this.#options?.growsWithStore) this.#maybeResetBackoff();
    this.#maybeReserve();
  }

  /**
   * Grows the reserve file to cover the journaled records, including `data`, because a restart
   * needs space to copy them to a new journal. Call it before `data` is written: afterwards, the
   * disk might be too full. Returns `undefined` if the reserve is large enough, or if the option
   * `growsWithStore` is off.
   *
   * @throws {DiskError} `NoSpace` if neither the disk nor the data files have the space.
   */
  growForJournal(data: readonly JournalData[], journaledBytes: number): Promise<void> | undefined {
    if (!this.#options?.growsWithStore) return undefined;
    let newBytes = 0;
    for (const { parts } of data) {
      for (const { bodyStart, end, entryCount } of parts) {
        if (entryCount > 0) newBytes += end - bodyStart;
      }
    }
    const bytes = journaledBytes + newBytes;
    return newBytes === 0 || this.#covers(bytes) ? undefined : this.#growToCover(bytes);
  }

  #covers(journaledBytes: number): boolean {
    const fileBytes = Math.max(0, this.#reservedBytes - this.#scale() * this.#options!.bytes);
    return journaledBytes <= fileBytes + (this.#heldRange?.length ?? 0);
  }

  async #growToCover(journaledBytes: number): Promise<void> {
    while (this.#work !== null) await this.#work;
    if (this.#reservedBytes > 0 && !this.#covers(journaledBytes)) {
      // Do not grow in advance here, because the burst itself needs space too.
      const bytes = alignExtent(this.#scale() * this.#options!.bytes + journaledBytes);
      this.#work = this.#reserveSpace(bytes).finally(() => this.#work = null);
      await this.#work;
    }
    // The file still counts as reserved after an error other than a full disk.
    if (this.#isReserved || this.#covers(journaledBytes)) return;
    if (this.#tryReserveInFiles(journaledBytes - this.#journaledOnlyBytes)) return;
    const text = `Failed to reserve space for the journal. ${this.#shortage}`;
    throw new DiskError("allocate", "NoSpace", RESERVE_FILE, text);
  }

  /** Lets the next attempt start at once, unless the last one failed. */
  #maybeResetBackoff(): void {
    if (!this.#isUndersized && this.#lastError === null) this.#nextTryMs = -Infinity;
  }

  #targetBytes(): number {
    return this.#criticalBytes() + (this.#options?.urgent?.bytes ?? 0);
  }

  /**
   * Returns the size that the reserve file should have, without the extra part for segment recovery
   * (`urgent`). It is the base size, plus space for a checkpoint and a Raft snapshot, plus space
   * for a restart to copy the records that are only in the journal. The last part is at least twice
   * their size, up to `aheadBytes.max`, because the file cannot grow once the disk is full.
   */
  #criticalBytes(): number {
    if (this.#options === null) return 0;
    const { min, max } = this.#options.aheadBytes ?? AHEAD_BYTES;
    const scale = this.#scale();
    let aheadBytes = scale * min;
    while (aheadBytes < 2 * this.#journaledOnlyBytes && aheadBytes < max) aheadBytes *= 2;
    return scale * this.#options.bytes + aheadBytes + this.#startupBytes();
  }

  /** Returns a power of two, up to 1. See `ReserveOptions.growsWithStore`. */
  #scale(): number {
    const { aheadBytes = AHEAD_BYTES, bytes, growsWithStore } = this.#options!;
    if (!growsWithStore) return 1;
    const share = this.#world.files.totalBytes / 2 / (bytes + aheadBytes.min);
    let scale = SCALE_MIN;
    while (2 * scale <= share && scale < 1) scale *= 2;
    return scale;
  }

  /**
   * Returns the extra bytes that the reserve file needs, so that a restart on a full disk can write
   * a checkpoint and a Raft snapshot. It is 0 while those fit into half of the file's base size
   * (`ReserveOptions.bytes`). The excess is rounded up to a multiple of `aheadBytes.min`.
   */
  #startupBytes(): number {
    const { aheadBytes: { min: stepBytes } = AHEAD_BYTES, bytes } = this.#options!;
    let stateBytes = this.#checkpointBytes;
    for (const log of this.criticalLogs) stateBytes += log.payloadBytes;
    const excessBytes = STARTUP_BYTES_FACTOR * stateBytes - this.#scale() * bytes / 2;
    return excessBytes <= 0 ? 0 : Math.ceil(excessBytes / stepBytes) * stepBytes;
  }

  /**
   * Returns a `DiskFullError` if appending the batch could use up the space that is reserved for a
   * full disk. Returns `null` if it may be appended.
   *
   * @param options.pendingBytes Size of the earlier appends that are not yet included in the
   * journal's size, as last passed to {@link setJournaledBytes}.
   */
  rejection(logName: string, batch: RecordBatch, { pendingBytes = 0 } = {}): Error | null {
    if (this.#options === null || this.#isReserved) return null;
    // Even on a full disk, allow the logs that may use the reserved space, and batches with only
    // control records. Those are small, and consumers depend on them: a read stores its new
    // position in one, and `read_committed` consumers wait for transaction markers.
    if (!hasMessages(batch) || this.accessFor(logName, false) !== null) return null;
    const batchBytes = Math.min(batch.bytes.length, this.#world.limits.extentWriteBytesMin);
    const fits = this.#tryReserveInFiles(pendingBytes + batchBytes);
    // `fits` means that free space in the data files can stand in for the missing reserve file. If
    // it can't, reject this append, and try to restore the file in the background for later ones.
    // The library (`growsWithStore`) tries in either case, because it has little free space.
    if (!fits || this.#options.growsWithStore) this.#maybeReserve();
    if (fits) return null;
    if (this.#lastError !== null) {
      return new DiskFullError(
        `Failed to reserve disk space (${this.#lastError}). Nothing was appended; fix the cause and retry.`,
      );
    }
    this.#logFull();
    if (!this.#options.growsWithStore) this.#retryLater();
    return new DiskFullError(`${this.#shortage} Nothing was appended; fix the cause and retry.`);
  }

  /** Returns whether free space in the data files can stand in for the reserve file. */
  #hasSpaceInFiles(): boolean {
    const { bytes, growsWithStore, urgent } = this.#options!;
    const { files } = this.#world;
    const scale = this.#scale();
    let neededBytes = scale * bytes + (urgent?.bytes ?? 0) + this.#startupBytes();
    // The file may have stopped growing early, so the next epoch's copy must fit here too.
    if (growsWithStore) neededBytes += this.#journaledOnlyBytes;
    // All gaps of a small store are small.
    if (scale < 1) return files.freeBytes >= neededBytes;
    // Count only large free ranges. A large store always has many small ones, but large appends
    // don't fit into them, and would instead take the disk space that was reserved for critical
    // writes.
    return files.hasCapacityFor(neededBytes);
  }

  /**
   * Returns whether the data files have enough free space to stand in for the missing reserve file,
   * after `newBytes` more enter the journal. That file normally holds the space that a restart
   * needs on a full disk.
   *
   * The library (`growsWithStore`) also allocates a range (`#heldRange`), into which a restart
   * can copy the journal. Otherwise one append could double a log's extents, and take all free
   * space.
   *
   * Each call replaces the range with one of the size now needed. It avoids space that a log would
   * get back if the commit in flight fails (`ExtentPlacer.revocableRanges`).
   */
  #tryReserveInFiles(newBytes: number): boolean {
    if (!this.#options!.growsWithStore) return this.#hasSpaceInFiles();
    const { files, limits: { journalExtentBytesMin }, placer } = this.#world;
    const length = alignExtent(this.#journaledOnlyBytes + newBytes + 2 * journalExtentBytesMin);
    const previous = this.#heldRange;
    this.#releaseRange();
    const range = this.#hasSpaceInFiles()
      ? files.allocateOutside(length, placer.revocableRanges())
      : null;
    if (range === null && previous !== null) files.claim(previous);
    this.#heldRange = range ?? previous;
    if (this.#heldRange !== null) files.withhold(this.#heldRange, "reserve");
    return range !== null;
  }

  #releaseRange(): void {
    if (this.#heldRange !== null) this.#world.files.release(this.#heldRange);
    this.#heldRange = null;
  }

  /**
   * Awaits `work`. On a disk-full error, releases the given part of the reserve so that a retry can
   * succeed.
   */
  async watch<T>(access: ReserveAccess, work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (error instanceof DiskFullError) {
        if (access === "critical") await this.#releaseAll();
        else await this.#releaseUrgentPart();
      }
      throw error;
    }
  }

  /**
   * Awaits a trim. In the library (`growsWithStore`), it releases the reserved disk space if the
   * trim finds the disk full, so that a retry can succeed. A trim may need space, because it first
   * copies the log's records from the journal to its extents.
   */
  watchTrim(trim: Promise<void>): Promise<void> {
    return this.#options?.growsWithStore ? this.watch("critical", trim) : trim;
  }

  /** Whether any log is currently urgent. */
  get hasUrgent(): boolean {
    return (this.#options?.urgent?.logs.size ?? 0) > 0;
  }

  /** Returns the part of the reserve that an append may use, or `null` if it may use none. */
  accessFor(logName: string, isControl: boolean): ReserveAccess | null {
    if (this.#options?.mayUseReserve(logName, isControl)) return "critical";
    return this.#options?.urgent?.logs.has(logName) ? "urgent" : null;
  }

  /** Ends the periodic attempts to restore the file. */
  stop(): void {
    this.#isStopped = true;
    this.#retryTimer?.cancel();
  }

  /** Without this, the first append after space has returned would still be rejected. */
  #retryLater(): void {
    if (this.#retryTimer !== null || this.#isStopped) return;
    this.#retryTimer = this.#world.clock.after(RETRY_MS, async () => {
      if (!this.#isReserved) this.#maybeReserve();
      await this.#work;
      this.#retryTimer = null;
      if (!this.#isReserved && this.#lastError === null) this.#retryLater();
    });
  }

  /** Resolves when all background work has finished. */
  async idle(): Promise<void> {
    await this.#work;
  }

  /** Logs the disk-full warning once per incident. */
  #logFull(): void {
    if (this.#isFullLogged) return;
    this.#isFullLogged = true;
    this.#world.logger.log("warn", "disk is full; rejecting appends until space is freed");
  }

  #maybeReserve(): void {
    if (this.#work !== null || this.#world.clock.nowMs() < this.#nextTryMs) return;
    if (this.#options?.urgent?.logs.size) return; // Urgent logs currently need the free space.
    this.#nextTryMs = this.#world.clock.nowMs() + RETRY_MS;
    this.#work = this.#reserveSpace().finally(() => this.#work = null);
  }

  async #resize(bytes: number): Promise<void> {
    const file = await this.#world.disk.open(RESERVE_FILE, { create: true });
    try {
      await this.#world.disk.allocate(file, bytes);
    } finally {
      // A failed call may have truncated the file.
      this.#reservedBytes = Math.min(this.#reservedBytes, file.sizeBytes);
      await this.#world.disk.closeFile(file);
    }
    this.#reservedBytes = bytes;
  }

  async #reserveSpace(bytes = this.#targetBytes()): Promise<void> {
    try {
      await this.#resize(bytes).catch(async (error) => {
        // If the urgent part does not fit, reserve at least the critical part.
        const urgentDoesNotFit = this.#options?.urgent !== undefined && isNoSpace(error);
        if (urgentDoesNotFit && this.#reservedBytes < this.#criticalBytes()) {
          await this.#resize(this.#criticalBytes());
        }
        throw error;
      });
      this.#releaseRange();
      this.#isUndersized = false;
      this.#lastError = null;
      if (this.#isFullLogged) this.#world.logger.log("info", "disk space is available again");
      this.#isFullLogged = false;
    } catch (error) {
      if (this.#reservedBytes === 0) await this.#world.disk.remove(RESERVE_FILE).catch(() => {});
      if (isNoSpace(error)) {
        this.#isUndersized = true;
        const { message } = error as Error;
        this.#shortage = /\(E[MN]FILE\)/.test(message) ? message : DISK_FULL;
        this.#lastError = null;
        return;
      }
      // An existing file retains its size.
      this.#lastError = (error as Error).message;
      this.#world.logger.log("warn", "failed to reserve disk space", { reason: this.#lastError });
    }
  }

  /** Releases the urgent part of the reserve. */
  async #releaseUrgentPart(): Promise<void> {
    await this.#work;
    const criticalBytes = this.#criticalBytes();
    if (this.#reservedBytes <= criticalBytes) return;
    this.#isUndersized = true;
    this.#nextTryMs = this.#world.clock.nowMs() + RETRY_MS;
    await this.#resize(criticalBytes).catch((error) =>
      this.#world.logger.log("warn", "failed to shrink the reserve file", {
        reason: error.message,
      })
    );
  }

  async #releaseAll(): Promise<void> {
    // A resize can start during any await. It would then count the deleted file as reserved.
    while (this.#work !== null) await this.#work;
    this.#releaseRange();
    if (this.#reservedBytes === 0) return;
    const bytes = this.#reservedBytes;
    this.#reservedBytes = 0;
    this.#lastError = null;
    this.#releasedAtMs = this.#world.clock.nowMs();
    this.#nextTryMs = this.#releasedAtMs + RETRY_MS;
    try {
      await this.#world.disk.remove(RESERVE_FILE);
      this.#world.logger.log("warn", "disk is full; released reserved space for critical writes", {
        bytes,
      });
    } catch (error) {
      this.#world.logger.log("warn", "failed to delete the reserve file", {
        reason: (error as Error).message,
      });
    }
  }
}
