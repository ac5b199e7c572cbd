/**
 * Moves sealed logs out of the checkpoint, into the cold list (spec/DECISIONS.md, 106).
 *
 * A cold record is only another encoding of a log's image. A checkpoint has one bit for it, and recovery treats it like an
 * image in the checkpoint itself. So the journal's rules hold for cold logs, too. A deletion is a journal record and a
 * cleared bit, and needs no room in the list. A cut, a trim or damage *thaws* a log: checkpoints have its image again.
 *
 * If a record is corrupt in both copies, its log reports damage, so the owner replaces it. The rewrite after that deletion
 * finds the log's space (`lost_space.ts`).
 *
 * The list changes only before a checkpoint is encoded, as a part of its write. So no two changes run at the same time.
 *
 * @module
 */

import { ByteWriter } from "../../world/mod.ts";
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
import type { ColdStorage, LogState, Reserve, StoreParts } from "../writing/mod.ts";
import { ColdBatch, ColdList } from "./cold_list.ts";
import { LoadedExtents } from "./loaded_extents.ts";
import { LostSpace } from "./lost_space.ts";

/** Bytes of records that are appended with one sync. The serving thread copies them. */
const BATCH_BYTES = 1 << 20;
/** Time until the next attempt after a rewrite has failed, milliseconds. Each one may copy hundreds of megabytes. */
const REWRITE_RETRY_MS = 60_000;
/** A gap at the end of a file is short up to the file's size divided by this: 2 MiB of 1 GiB. */
const FILE_END_SHARE = 512;
/** Number of checkpoints on disk. */
const CHECKPOINTS = 2;

/** Something that a checkpoint on disk may still name. */
interface Retired {
  /** The number of written checkpoints from which on none names it. */
  readonly until: number;
  readonly release: () => void | Promise<void>;
}

/** The sealed logs of one store. */
export class ColdLogs implements ColdStorage {
  /** See `LogStore.observeColdList()`. */
  onWrite: ((writing: Promise<void>) => void) | null = null;
  /** The logs that are neither cold nor deleted. Checkpoints and the eraser visit only these. */
  readonly warm: Set<LogState> = new Set();
  readonly #store: StoreParts;
  readonly #reserve: Pick<Reserve, "mustBeHeld">;
  readonly #loaded: LoadedExtents;
  /** Sealed logs that aren't cold yet. */
  readonly #sealed = new Set<LogState>();
  /** Logs with a record in the list. A deleted one stays while its record is read. */
  readonly #cold = new Set<LogState>();
  /** Bytes of their records. */
  #liveBytes = 0;
  /** See `ColdListImage.live`. It has room to grow. */
  #live = new Uint8Array(0);
  /** Number of deleted logs whose records could not be read, and how many of them had their space found, and freed. */
  readonly #losses = { total: 0, found: 0, freed: 0 };
  /** `null` until a log has become cold. */
  #list: ColdList | null = null;
  /** Earlier lists, until their files are closed. */
  readonly #oldLists = new Set<ColdList>();
  #nextGeneration = 1;
  #retired: Retired[] = [];
  #checkpoints = 0;
  #rewriteAtMs = -Infinity;
  /** The last write that `onWrite` has seen has failed. */
  #hasFailed = false;

  constructor(store: StoreParts, reserve: Pick<Reserve, "mustBeHeld">) {
    this.#store = store;
    this.#reserve = reserve;
    this.#loaded = new LoadedExtents(store, (log) => this.#read(log));
  }

  get count(): number {
    return this.#cold.size;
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

  /** What a checkpoint says of the list. ⛔ `live` is a view: it follows the logs that are thawed during the encoding. */
  get image(): ColdListImage | undefined {
    if (this.#list === null) return undefined;
    const { key: { generation }, lengthBytes, records } = this.#list;
    return { generation, lengthBytes, records, live: this.#bitsOf(records) };
  }

  /** Takes a new log, or one that recovery has found. */
  add(log: LogState): void {
    if (log.cold === null) this.warm.add(log);
    else this.#enlist(log, log.cold);
  }

  /** Opens the list that the store was recovered from. Call it before the first checkpoint. @throws {DiskError} */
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
    if (found.list === undefined) return;
    const list = this.#list = await ColdList.open(disk, { end: found.list, key });
    for (const file of found.damaged) {
      list.damaged.add(file);
      logger.log("warn", "a copy of the cold list is damaged or missing; it will be rewritten", {
        file,
      });
    }
    // ⛔ As for data files: after a lost write, the system may lose the next one at the same place, too.
    if (!found.isClean) await disk.reload(list.files);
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

  /** Runs `work` while the log has its extents. */
  async withExtents(log: LogState, work: () => Promise<void>): Promise<void> {
    log.users++;
    try {
      if (log.cold !== null) await this.#loaded.load(log);
      await work();
    } finally {
      log.users--;
    }
  }

  /** ⛔ Call it before a log changes, with its extents loaded. Otherwise checkpoints would name its old record. */
  thaw(log: LogState): void {
    if (log.cold !== null) {
      this.#setLive(log.cold, false);
      this.#liveBytes -= log.cold.lengthBytes;
      for (const { range: { file, length, start } } of log.extents) {
        file.cold.claim(start, start + length);
      }
    }
    log.cold = null;
    this.#cold.delete(log);
    this.#loaded.remove(log);
    if (log.isClosed) this.warm.delete(log);
    else this.warm.add(log);
    if (log.isSealed && !log.isClosed) this.#sealed.add(log);
    else this.#sealed.delete(log);
  }

  /** Thaws a cold log that is being deleted, so that its space can be freed. Never rejects. */
  async loadDeletedCold(log: LogState): Promise<void> {
    // ⛔ At once: the next checkpoint may have a new log of this name.
    this.#setLive(log.cold!, false);
    try {
      await this.withExtents(log, () => Promise.resolve(this.thaw(log)));
    } catch (error) {
      this.thaw(log);
      this.#losses.total++;
      const text = "the space of a deleted log stays taken until the cold list is rewritten";
      this.#store.logger.log("warn", text, { log: log.name, error: String(error) });
    }
  }

  beforeCheckpoint(pause: () => Promise<void>): Promise<void> | undefined {
    const isRewriteDue = this.#isRewriteDue();
    if (isRewriteDue && this.#store.clock.nowMs() < this.#rewriteAtMs) {
      if (this.#isDamaged || !this.hasSealed) return undefined;
      // The failed rewrite remains the reported outcome.
      return this.#freeze(pause).catch(() => {});
    }
    if (!isRewriteDue && !this.hasSealed && !this.#hasFailed) return undefined;
    const writing = (async () => {
      if (isRewriteDue) await this.#rewrite(pause);
      await this.#freeze(pause);
    })();
    this.onWrite?.(writing);
    return this.#quietly(writing);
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

  #enlist(log: LogState, place: ColdLocation): void {
    log.cold = place;
    this.#setLive(place, !log.isClosed);
    this.#liveBytes += place.lengthBytes;
    this.#cold.add(log);
    this.warm.delete(log);
  }

  #setLive({ ordinal }: ColdLocation, isLive: boolean): void {
    const bits = this.#bitsOf(ordinal + 1), at = bits.length - 1, bit = 1 << ordinal % 8;
    bits[at] = isLive ? bits[at]! | bit : bits[at]! & ~bit;
  }

  /** A view of the bits of the first records. */
  #bitsOf(records: number): Uint8Array {
    const length = Math.ceil(records / 8), before = this.#live;
    if (length > before.length) (this.#live = new Uint8Array(2 * length)).set(before);
    return this.#live.subarray(0, length);
  }

  /** A failure doesn't stop the checkpoint, which then has the images itself. */
  async #quietly(writing: Promise<void>): Promise<void> {
    this.#hasFailed = await writing.then(() => false, () => true);
  }

  /** ⛔ Calls `release` when both checkpoints were written after now. A start may use either. */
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
        this.#store.logger.log("warn", "an old cold list could not be deleted", {
          error: String(error),
        });
      }
    }
  }

  /** Appends the records of the sealed logs that are ready. */
  async #freeze(pause: () => Promise<void>): Promise<void> {
    const waiting = [...this.#sealed];
    while (waiting.length > 0) {
      if (this.#list === null) {
        if (!waiting.some((log) => this.#isReady(log))) return;
        await this.#rewrite(pause);
      }
      const list = this.#list!, batch = new ColdBatch(list);
      const logs = this.#encodeSome(waiting, batch);
      if (logs.length > 0) await this.#append(list, batch);
      for (const [index, { changes, log }] of logs.entries()) {
        // ⛔ The log may have changed during the append. Then its record never counts.
        const isSame = log.changes === changes && !log.isClosed && log.damaged.length === 0;
        if (isSame) this.#makeCold(log, batch.places[index]!);
      }
      await pause();
    }
  }

  /** Takes logs from `waiting`, and adds those that are ready to the batch. */
  #encodeSome(waiting: LogState[], batch: ColdBatch): { log: LogState; changes: number }[] {
    const logs: { log: LogState; changes: number }[] = [];
    while (waiting.length > 0 && batch.out.lengthBytes < BATCH_BYTES) {
      const log = waiting.pop()!;
      // A damaged log stays in the checkpoint, until it is cut or deleted.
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
    // ⛔ The checkpoint describes the log at its mark. Replay would add later extents a second time.
    if (!this.#store.mark.isUnchanged(log)) return false;
    // ⛔ The eraser doesn't see the extents of cold logs, so it must be done with them.
    return log.extents.every((extent) => {
      const { file, length, start } = extent.range;
      return !file.mayBeStale(start + extent.usedBytes, start + length + gapBehind(extent));
    });
  }

  /**
   * Gives back the rest of the last extent. Adds short gaps to the extents before them: otherwise each extent would leave a
   * free range in memory, which hardly any log can use.
   */
  #fitExtents(log: LogState): void {
    const { files } = this.#store, { tail } = log;
    if (tail === undefined) return;
    const { file, length, start } = tail.range;
    const keptBytes = Math.min(length, alignExtent(tail.usedBytes + TERMINATOR_BYTES));
    if (keptBytes < length) {
      const rest: ByteRange = { file, start: start + keptBytes, length: length - keptBytes };
      tail.sizeBytes = keptBytes;
      this.#retire(() => files.give(rest));
    }
    for (const extent of log.extents) {
      const gapBytes = gapBehind(extent);
      if (gapBytes === 0) continue;
      extent.sizeBytes = extent.range.length + gapBytes;
      files.claim(extent.range);
    }
  }

  #makeCold(log: LogState, place: ColdLocation): void {
    for (const { file, range, start, usedBytes } of log.extents) {
      // Its frames have overwritten what was stale there, and are synced.
      file.markErased(start, start + usedBytes);
      file.cold.give(start, start + range.length);
    }
    this.#enlist(log, place);
    this.#sealed.delete(log);
    this.#loaded.add(log);
  }

  /** Whether a copy is damaged, or more than half of the list doesn't count any more. */
  #isRewriteDue(): boolean {
    if (this.#list === null) return false;
    const liveBytes = this.#liveBytes, deadBytes = this.#list.lengthBytes - liveBytes;
    return this.#isDamaged || deadBytes > Math.max(liveBytes, this.#store.limits.coldDeadBytesMin);
  }

  /** Replaces the list by one of the next generation, with only the records that count. */
  async #rewrite(pause: () => Promise<void>): Promise<void> {
    const { clock, disk, files, key } = this.#store;
    const generation = this.#nextGeneration++, old = this.#list;
    const { found, total } = this.#losses, lost = found < total ? new LostSpace(files) : null;
    let list: ColdList | null = null;
    try {
      list = await ColdList.create(disk, { generation, key });
      const places = await this.#copyRecords(list, { lost, pause });
      this.#live.fill(0);
      this.#liveBytes = 0;
      for (const [log, place] of places) if (log.cold !== null) this.#enlist(log, place);
      this.#list = list;
    } catch (error) {
      this.#rewriteAtMs = clock.nowMs() + REWRITE_RETRY_MS;
      await list?.close();
      // No checkpoint names these files, and a full disk needs their room.
      for (const name of coldFileNames(generation)) {
        await disk.remove(name).catch(() => this.#retire(() => disk.remove(name)));
      }
      throw error;
    }
    if (lost !== null) {
      const ranges = lost.take();
      this.#losses.found = total;
      this.#retire(() => {
        for (const range of ranges) files.give(range);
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

  /** Copies the records of all cold logs to an empty list, and returns their places in it. */
  async #copyRecords(
    to: ColdList,
    { lost, pause }: { lost: LostSpace | null; pause: () => Promise<void> },
  ): Promise<Map<LogState, ColdLocation>> {
    const from = this.#list, cursor = from?.cursor(), places = new Map<LogState, ColdLocation>();
    const logs = [...this.#cold].map((log) => ({ log, offset: log.cold!.offset }));
    let batch = new ColdBatch(to);
    for (const { log, offset } of logs.sort((a, b) => a.offset - b.offset)) {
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
    // ⛔ Also without records: it makes the names durable.
    await this.#append(to, batch);
    return places;
  }

  async #append(list: ColdList, batch: ColdBatch): Promise<void> {
    await this.#reserve.mustBeHeld();
    await list.append(this.#store.disk, batch);
  }
}

function encodedLog(log: LogState): Uint8Array {
  const out = new ByteWriter();
  encodeLog(out, log.image());
  return out.view;
}

/** The length of the free range right behind an extent, if that is short for the extent or its file; otherwise 0. */
function gapBehind(extent: Extent): number {
  const { file, length, start } = extent.range, end = start + length;
  const restBytes = file.sizeBytes - end;
  // Otherwise nearly each file would keep a gap at its end, and none would be full.
  const isAtEnd = restBytes <= file.sizeBytes / FILE_END_SHARE;
  const bytesMax = Math.max(alignExtent(length / EXTENT_SHRINK_MAX), isAtEnd ? restBytes : 0);
  const [gap] = file.free.within(end, end + bytesMax + 1);
  return gap?.start === end && gap.length <= bytesMax ? gap.length : 0;
}
