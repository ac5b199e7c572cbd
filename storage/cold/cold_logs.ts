/**
 * Moves the metadata (the *image*) of sealed logs from the checkpoint to the cold list, a separate
 * index on disk (docs/internals/storage.md). A log is *cold* if its image is in that list, and
 * *warm* otherwise.
 *
 * The list has one *cold record* per log. A checkpoint has one bit per record, which says whether
 * that record is still *live*. Recovery treats a live record like an image in the checkpoint, so it
 * replays the journal for cold logs as for any other. A deletion is a journal record plus a cleared
 * bit, and needs no space in the list. A truncation, a trim or corruption makes a log warm again:
 * checkpoints then contain its image.
 *
 * If a record is corrupt in both copies, its log reports corruption, and the owner deletes and
 * replaces the log. The next rewrite of the list reclaims the log's space (`lost_space.ts`).
 *
 * The list is modified only as the first step of writing a checkpoint, so modifications never run
 * concurrently.
 *
 * @module
 */

import { assert, ByteWriter } from "../../world/mod.ts";
import { CorruptColdListError } from "../common/mod.ts";
import {
  alignExtent,
  type ByteRange,
  coldFileGeneration,
  coldFileNames,
  type ColdListImage,
  type ColdLocation,
  coldRecordBody,
  encodeLog,
  type Extent,
  EXTENT_SHRINK_MAX,
  type LogImage,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import type { ColdStorage, LogState, Reserve, StoreDeps } from "../writing/mod.ts";
import { ColdBatch, ColdList } from "./cold_list.ts";
import { LoadedExtents } from "./loaded_extents.ts";
import { LostSpace } from "./lost_space.ts";

/**
 * Target size of the records that are appended with one sync, in bytes. The main thread encodes
 * them.
 */
const BATCH_BYTES = 1 << 20;
/** Backoff after a failed rewrite, in milliseconds. Each attempt may copy hundreds of megabytes. */
const REWRITE_RETRY_MS = 60_000;
/**
 * When a sealed log's extent is followed by a small free range at the end of its data file, the
 * extent absorbs that range. Small means at most the file size divided by this (2 MiB per GiB).
 */
const FILE_END_DIVISOR = 512;
/** Number of checkpoints on disk. */
const CHECKPOINTS = 2;

/** A resource that a checkpoint on disk may still reference. */
interface Retired {
  /** The checkpoint count at which no checkpoint references it any more. */
  readonly until: number;
  readonly release: () => void | Promise<void>;
}

/**
 * Owns the cold list, and tracks which logs are warm, sealed or cold. Called by the store and its
 * checkpoints.
 */
export class ColdLogs implements ColdStorage {
  /** See `LogStore.observeColdList()`. */
  onWrite: ((writing: Promise<void>) => void) | null = null;
  /** The logs that are neither cold nor deleted. Checkpoints and the eraser visit only these. */
  readonly warm: Set<LogState> = new Set();
  readonly #store: StoreDeps;
  readonly #reserve: Pick<Reserve, "requireReservedSpace">;
  readonly #loaded: LoadedExtents;
  /** Sealed logs that are not cold yet. */
  readonly #sealed = new Set<LogState>();
  /** Logs with a record in the list. A deleted log remains here while its record is being read. */
  #cold: (LogState | undefined)[] = []; // Indexed by ordinal. A set would use four times the memory.
  #count = 0;
  /** Total size of the records of `#cold`, in bytes. */
  #liveBytes = 0;
  /** See `ColdListImage.live`. Allocated with spare capacity. */
  #live = new Uint8Array(0);
  /**
   * Number of deleted logs with an unreadable record, and how many of them had their space located
   * and freed.
   */
  readonly #losses = { total: 0, found: 0, freed: 0 };
  /** `null` until a log has become cold. */
  #list: ColdList | null = null;
  /** Previous generations whose files are still open. */
  readonly #oldLists = new Set<ColdList>();
  #nextGeneration = 1;
  #retired: Retired[] = [];
  #checkpoints = 0;
  #rewriteAtMs = -Infinity;
  /** Whether the last write that was reported to `onWrite` failed. */
  #hasFailed = false;
  /** Whether {@link begin} has made the list that recovery used safe to write. */
  #hasBegun = false;

  constructor(store: StoreDeps, reserve: Pick<Reserve, "requireReservedSpace">) {
    this.#store = store;
    this.#reserve = reserve;
    this.#loaded = new LoadedExtents(store, (log) => this.#read(log));
  }

  get count(): number {
    return this.#count;
  }
  get hasSealed(): boolean {
    return this.#sealed.size > 0;
  }
  get hasLostSpace(): boolean {
    return this.#losses.freed < this.#losses.total;
  }
  get needsCheckpoint(): boolean {
    return this.hasSealed || this.#retired.length > 0 || this.#isDamaged || this.#hasFailed;
  }

  /**
   * What a checkpoint stores about the cold list, the on-disk index of sealed logs. `live` has one
   * bit per record of the list, set while that record is valid. ⛔ It is a view, and not a copy, so
   * that a checkpoint that is being encoded sees when a log leaves the list.
   */
  get image(): ColdListImage | undefined {
    if (this.#list === null) return undefined;
    const { key: { generation }, lengthBytes, records } = this.#list;
    return { generation, lengthBytes, records, live: this.#bitsOf(records) };
  }

  /** Registers a new or recovered log. */
  add(log: LogState): void {
    if (log.cold === null) this.warm.add(log);
    else this.#registerCold(log, log.cold);
  }

  /**
   * Opens the list that recovery used. Must be called before the first checkpoint.
   * @throws {DiskError}
   */
  async begin(
    found: { list: ColdListImage | undefined; damaged: readonly string[]; isClean: boolean },
  ): Promise<void> {
    const { disk, files, key, logger } = this.#store;
    for (const name of files.otherFiles.keys()) {
      const generation = coldFileGeneration(name);
      if (generation === null) continue;
      this.#nextGeneration = Math.max(this.#nextGeneration, generation + 1);
      if (generation !== found.list?.generation) this.#retire(() => disk.remove(name));
    }
    this.#hasBegun = found.list === undefined;
    if (found.list === undefined) return;
    const list = await ColdList.open(disk, { end: found.list, key });
    this.#list = list;
    for (const file of found.damaged) {
      list.damaged.add(file);
      logger.log("warn", "a copy of the sealed-log index is unusable; it will be rewritten", {
        file,
      });
    }
    // ⛔ After an unclean shutdown, evict the files of the sealed-log index from the page cache, as
    // recovery does for data files. If a write of the previous process failed, the kernel could
    // otherwise also lose our next write to the same location.
    if (!found.isClean) await disk.reload(list.files);
    this.#hasBegun = true;
  }

  /** See `Log.seal`. */
  seal(log: LogState): void {
    if (log.isSealed || log.isClosed) return;
    log.isSealed = true;
    this.#sealed.add(log);
  }

  /** See {@link LoadedExtents.load}. */
  load(log: LogState): Promise<void> | undefined {
    return log.cold === null ? undefined : this.#loaded.load(log);
  }

  /** Runs `work` with the log's extents pinned in memory. */
  async withExtents(log: LogState, work: () => Promise<void>): Promise<void> {
    log.users++;
    try {
      if (log.cold !== null) await this.#loaded.load(log);
      await work();
    } finally {
      log.users--;
    }
  }

  /**
   * ⛔ Call before modifying a log, with its extents loaded. Otherwise checkpoints would reference a
   * stale record.
   */
  makeWarm(log: LogState): void {
    assert(!log.isUnloaded || log.isClosed, "a log becomes warm only with its extents loaded");
    if (log.cold !== null) {
      this.#setLive(log.cold, false);
      this.#liveBytes -= log.cold.lengthBytes;
      this.#cold[log.cold.ordinal] = undefined;
      this.#count--;
      for (const { range: { file, length, start } } of log.extents) {
        file.cold.remove(start, start + length);
      }
    }
    log.cold = null;
    if (log.isUnloaded) log.extents = []; // The log is deleted, and its cold record is unreadable.
    this.#loaded.remove(log);
    if (log.isClosed) this.warm.delete(log);
    else this.warm.add(log);
    if (log.isSealed && !log.isClosed) this.#sealed.add(log);
    else this.#sealed.delete(log);
  }

  /** Loads a cold log that is being deleted, so that its space can be freed. Never rejects. */
  async loadDeletedCold(log: LogState): Promise<void> {
    // Clear the bit immediately, because the next checkpoint may contain a new log with the same
    // name.
    this.#setLive(log.cold!, false);
    try {
      await this.withExtents(log, () => Promise.resolve(this.makeWarm(log)));
    } catch (error) {
      this.makeWarm(log);
      this.#losses.total++;
      const text =
        "failed to read the extents of a deleted log; its space will be freed when the sealed-log index is next rewritten";
      this.#store.logger.log("warn", text, { log: log.name, error: String(error) });
    }
  }

  beforeCheckpoint(pause: () => Promise<void>): Promise<void> | undefined {
    const isRewriteDue = this.#isRewriteDue();
    if (isRewriteDue && this.#store.clock.nowMs() < this.#rewriteAtMs) {
      if (this.#isDamaged || !this.hasSealed) return undefined;
      // Skip `onWrite`, so that the failed rewrite remains the reported outcome.
      return this.#appendSealedLogs(pause).catch(() => {});
    }
    if (!isRewriteDue && !this.hasSealed && !this.#hasFailed) return undefined;
    const writing = (async () => {
      if (isRewriteDue) await this.#rewrite(pause);
      await this.#appendSealedLogs(pause);
    })();
    this.onWrite?.(writing);
    return this.#recordOutcome(writing);
  }

  afterCheckpoint(): Promise<void> | undefined {
    this.#checkpoints++;
    return this.#retired.length === 0 ? undefined : this.#releaseRetired();
  }

  async close(): Promise<void> {
    await this.#list?.close();
    for (const list of this.#oldLists) await list.close();
  }

  get #isDamaged(): boolean {
    if (this.#losses.found < this.#losses.total) return true;
    return this.#list !== null && this.#list.damaged.size > 0;
  }

  async #read(log: LogState): Promise<LogImage> {
    try {
      const image = await this.#list!.load(log.cold!);
      log.coldError = null;
      return image;
    } catch (error) {
      if (error instanceof CorruptColdListError) log.coldError = error;
      throw error;
    }
  }

  #registerCold(log: LogState, location: ColdLocation): void {
    log.cold = location;
    this.#setLive(location, !log.isClosed);
    this.#liveBytes += location.lengthBytes;
    this.#cold[location.ordinal] = log;
    this.#count++;
    this.warm.delete(log);
  }

  #setLive({ ordinal }: ColdLocation, isLive: boolean): void {
    const bits = this.#bitsOf(ordinal + 1);
    const at = bits.length - 1;
    const bit = 1 << ordinal % 8;
    bits[at] = isLive ? bits[at]! | bit : bits[at]! & ~bit;
  }

  /** Returns a view of the live bits of the first `records` records. */
  #bitsOf(records: number): Uint8Array {
    const length = Math.ceil(records / 8);
    const before = this.#live;
    if (length > before.length) {
      this.#live = new Uint8Array(2 * length);
      this.#live.set(before);
    }
    return this.#live.subarray(0, length);
  }

  /**
   * Records a failure without failing the checkpoint, which then contains the log images itself.
   */
  async #recordOutcome(writing: Promise<void>): Promise<void> {
    this.#hasFailed = await writing.then(() => false, () => true);
  }

  /**
   * ⛔ Calls `release` only after both checkpoints have been rewritten, because recovery may use
   * either.
   */
  #retire(release: Retired["release"]): void {
    this.#retired.push({ until: this.#checkpoints + CHECKPOINTS, release });
  }

  async #releaseRetired(): Promise<void> {
    const due = this.#retired.filter(({ until }) => until <= this.#checkpoints);
    this.#retired = this.#retired.filter(({ until }) => until > this.#checkpoints);
    for (const retired of due) {
      try {
        await retired.release();
      } catch (error) {
        this.#retired.push(retired);
        this.#store.logger.log("warn", "failed to delete an obsolete sealed-log index", {
          error: String(error),
        });
      }
    }
  }

  /** Appends the records of the sealed logs that are ready. */
  async #appendSealedLogs(pause: () => Promise<void>): Promise<void> {
    const waiting = [...this.#sealed];
    while (waiting.length > 0) {
      if (this.#list === null) {
        if (!waiting.some((log) => this.#isReady(log))) return;
        await this.#rewrite(pause);
      }
      const list = this.#list!;
      const batch = new ColdBatch(list);
      const logs = this.#encodeReady(waiting, batch);
      if (logs.length > 0) await this.#append(list, batch);
      for (const [index, { changes, log }] of logs.entries()) {
        // ⛔ If the log changed during the append, its record must never become live.
        const isUnchanged = log.changes === changes && !log.isClosed && log.damaged.length === 0;
        if (isUnchanged) this.#makeCold(log, batch.places[index]!);
      }
      await pause();
    }
  }

  /** Pops logs from `waiting`, and encodes those that are ready into the batch. */
  #encodeReady(waiting: LogState[], batch: ColdBatch): { log: LogState; changes: number }[] {
    const logs: { log: LogState; changes: number }[] = [];
    while (waiting.length > 0 && batch.out.lengthBytes < BATCH_BYTES) {
      const log = waiting.pop()!;
      // A corrupt log stays in the checkpoint until it is truncated or deleted.
      if (log.damaged.length > 0) this.#sealed.delete(log);
      if (!this.#isReady(log)) continue;
      this.#fitExtents(log);
      batch.add((out) => encodeLog(out, log.image()));
      logs.push({ log, changes: log.changes });
    }
    return logs;
  }

  #isReady(log: LogState): boolean {
    if (!this.#sealed.has(log) || log.damaged.length > 0) return false;
    if (log.extentsSyncedPosition !== log.endPosition) return false;
    // ⛔ The log must be unchanged since the checkpoint mark. Otherwise replay would add its newer
    // extents twice.
    if (!this.#store.mark.isUnchanged(log)) return false;
    // The eraser skips cold logs, so it must have finished with these extents.
    return log.extents.every((extent) => {
      const { file, length, start } = extent.range;
      return !file.overlapsStale(start + extent.usedBytes, start + length + smallGapAfter(extent));
    });
  }

  /**
   * Adjusts the extent sizes of a sealed log before it enters the cold list, the on-disk index of
   * sealed logs. The unused end of the last extent is freed. Each extent also absorbs a small free
   * range that follows it. Such a range is too small for almost any log, and would only take memory
   * in the free list.
   */
  #fitExtents(log: LogState): void {
    const { files } = this.#store;
    const { tail } = log;
    if (tail === undefined) return;
    const { file, length, start } = tail.range;
    const keptBytes = Math.min(length, alignExtent(tail.usedBytes + TERMINATOR_BYTES));
    if (keptBytes < length) {
      const rest: ByteRange = { file, start: start + keptBytes, length: length - keptBytes };
      tail.sizeBytes = keptBytes;
      files.withhold(rest, "cold list");
      this.#retire(() => files.release(rest));
    }
    for (const extent of log.extents) {
      const gapBytes = smallGapAfter(extent);
      if (gapBytes === 0) continue;
      const { range } = extent;
      files.claim({ file: range.file, start: range.start + range.length, length: gapBytes });
      extent.sizeBytes = range.length + gapBytes;
      files.markAllocated(extent.range);
    }
  }

  #makeCold(log: LogState, location: ColdLocation): void {
    assert(
      location.ordinal < this.#list!.records,
      "CL1: a cold record is durable before checkpoints omit its log",
    );
    assert(
      log.isSealed && !log.hasJournaled && log.extentsSyncedPosition === log.endPosition,
      "CL4: a cold log is sealed, and all its records are synced in its extents",
    );
    assert(
      this.#store.mark.isUnchanged(log) && !log.isClosed && log.damaged.length === 0,
      "a log becomes cold only if it is unchanged since the checkpoint mark",
    );
    for (const { file, range, start, usedBytes } of log.extents) {
      // The extent's frames are synced, and have overwritten any stale data in this range.
      file.markErased(start, start + usedBytes);
      file.cold.release(start, start + range.length);
    }
    this.#registerCold(log, location);
    this.#sealed.delete(log);
    this.#loaded.add(log);
  }

  /** Returns whether a copy is corrupt, or dead records make up more than half of the list. */
  #isRewriteDue(): boolean {
    if (this.#list === null) return false;
    const liveBytes = this.#liveBytes;
    const deadBytes = this.#list.lengthBytes - liveBytes;
    return this.#isDamaged || deadBytes > Math.max(liveBytes, this.#store.limits.coldDeadBytesMin);
  }

  /** Replaces the list with a new generation that contains only the live records. */
  async #rewrite(pause: () => Promise<void>): Promise<void> {
    const { clock, disk, files, key } = this.#store;
    const generation = this.#nextGeneration++;
    const old = this.#list;
    const { found, total } = this.#losses;
    const lost = found < total ? new LostSpace(files) : null;
    let list: ColdList | null = null;
    try {
      list = await ColdList.create(disk, { generation, key });
      const places = await this.#copyRecords(list, { lost, pause });
      assert(
        [...places.keys()].filter((log) => log.cold !== null).length === this.#count,
        "a rewrite visits every log that is still cold, so that none of its space counts as lost",
      );
      this.#live.fill(0);
      this.#liveBytes = 0;
      this.#count = 0;
      this.#cold = [];
      for (const [log, location] of places) {
        if (log.cold !== null) this.#registerCold(log, location);
      }
      this.#list = list;
    } catch (error) {
      this.#rewriteAtMs = clock.nowMs() + REWRITE_RETRY_MS;
      await list?.close();
      // No checkpoint references these files, and a full disk needs the space.
      for (const name of coldFileNames(generation)) {
        await disk.remove(name).catch(() => this.#retire(() => disk.remove(name)));
      }
      throw error;
    }
    if (lost !== null) {
      const ranges = lost.take().map((range) => files.withhold(range, "cold list"));
      this.#losses.found = total;
      this.#retire(() => {
        for (const range of ranges) files.release(range);
        this.#losses.freed = total;
      });
    }
    if (old === null) return;
    this.#oldLists.add(old);
    this.#retire(async () => {
      await old.close();
      this.#oldLists.delete(old);
      for (const name of old.names) await disk.remove(name);
    });
  }

  /** Copies the records of all cold logs to an empty list, and returns their new locations. */
  async #copyRecords(
    to: ColdList,
    { lost, pause }: { lost: LostSpace | null; pause: () => Promise<void> },
  ): Promise<Map<LogState, ColdLocation>> {
    const from = this.#list;
    const cursor = from?.cursor();
    const places = new Map<LogState, ColdLocation>();
    const logs = this.#cold.flatMap((log) => log ? { log, offset: log.cold!.offset } : []);
    let batch = new ColdBatch(to);
    for (const { log, offset } of logs) {
      const record = await cursor!(offset);
      if (log.cold === null) continue;
      log.coldError = record === null && log.isUnloaded ? from!.errorAt(offset) : null;
      if (log.coldError !== null) throw log.coldError;
      const body = record === null ? encodedLog(log) : coldRecordBody(record);
      lost?.keep(body);
      batch.add((out) => out.raw(body));
      places.set(log, batch.places.at(-1)!);
      if (batch.out.lengthBytes < BATCH_BYTES) continue;
      await this.#append(to, batch);
      await pause();
      batch = new ColdBatch(to);
    }
    // Append even an empty batch, because the append makes the file names durable.
    await this.#append(to, batch);
    return places;
  }

  async #append(list: ColdList, batch: ColdBatch): Promise<void> {
    assert(this.#hasBegun, "the cold list's cached pages are dropped before its first write");
    await this.#reserve.requireReservedSpace();
    await list.append(this.#store.disk, batch);
  }
}

function encodedLog(log: LogState): Uint8Array {
  const out = new ByteWriter();
  encodeLog(out, log.image());
  return out.view;
}

/**
 * Returns the length of the free range after an extent if it is small relative to the extent or
 * file, otherwise 0.
 */
function smallGapAfter(extent: Extent): number {
  const { file, length, start } = extent.range;
  const end = start + length;
  const restBytes = file.sizeBytes - end;
  // Without this case, nearly every file would keep a gap at its end and never become full.
  const isAtEnd = restBytes <= file.sizeBytes / FILE_END_DIVISOR;
  const bytesMax = Math.max(alignExtent(length / EXTENT_SHRINK_MAX), isAtEnd ? restBytes : 0);
  const [gap] = file.free.within(end, end + bytesMax + 1);
  return gap?.start === end && gap.length <= bytesMax ? gap.length : 0;
}
