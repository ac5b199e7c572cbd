/**
 * A commit cycle until it is written. {@link Cycle} gathers what is appended, and who waits for it. {@link CycleLayout}
 * gives each frame a place in its log's own extents or in the journal. The result is a {@link WriteList} for the disk.
 *
 * @module
 */

import { DiskError } from "../../world/mod.ts";
import type { ByteRange, CatalogRecord } from "../layout/mod.ts";
import {
  type AppendWaiter,
  emptyList,
  FRAME_POSITIONS_MAX,
  type RecordBatch,
  ReusedList,
} from "../common/mod.ts";
import type { ExtentPlacement, ExtentPlacer } from "./extent_placer.ts";
import type { Journal, JournalData, JournalDataList } from "./journal.ts";
import type { LogState } from "./log_state.ts";
import { SingleLogWrites } from "./single_log_writes.ts";
import { SHORT_APPEND_BYTES_MAX, ShortAppends } from "./short_appends.ts";
import {
  bodyBytesOf,
  type BufferedRecords,
  type ChunkPool,
  fetchOffsets,
  NO_PIECES,
  type Piece,
  type PieceOwner,
  Staging,
} from "./staging.ts";
import type { StoreParts } from "./store_parts.ts";
import type { WriteList } from "./write_list.ts";

/** One cycle: first it is filled, then it is in flight, then it is reused. */
export class Cycle {
  readonly staging: Staging;
  /** Logs with bytes in this cycle. */
  readonly dirty: LogState[] = [];
  readonly records: CatalogRecord[] = [];
  /** Space that is free once the records are synced. */
  readonly releases: ByteRange[] = [];
  /** Logs whose journaled records are to move to their extents in this cycle. */
  readonly movingToExtents = new Set<LogState>();
  /** About so many bytes of journaled records move to their logs' extents beside it, oldest first. */
  moveBytes = 0;
  /** Everything written so far is to be synced, whatever the logs' durability. */
  mustSync = false;
  /**
   * Its records say which extents the last moved records are in. ⛔ No checkpoint may begin or be written before this
   * cycle: replay would add the extents twice, or not find them.
   */
  hasNewExtents = false;
  /** There was no room for its first records. They wait for other work: trying again at once would never end. */
  hasRejectedRecords = false;
  pendingBytes = 0;
  /** Some of its logs acknowledge after a sync. */
  isAnySynced = false;
  /** It is as durable as its logs require: its appends can't be rejected any more. */
  isDurable = false;
  /** All its appends are resolved or rejected. */
  isAcknowledged = false;
  /** Number of appends that are resolved, or rejected with the whole cycle. */
  #answered = 0;
  /** The bytes of each dirty log, once the cycle has started. Without pieces it has a short append. */
  readonly #pieces = new ReusedList<readonly Piece[]>();
  readonly #short = new ShortAppends();
  readonly #shortParts: readonly BufferedRecords[] = [this.#short];
  // One array per field: an object per waiting append would be the most expensive part of an append.
  readonly #waiters = new ReusedList<AppendWaiter>();
  readonly #positions = new ReusedList<number>();
  /** `null`: the append was rejected with its log. */
  readonly #logs = new ReusedList<LogState>();
  readonly #watchers: { resolve: () => void; reject: (error: Error) => void }[] = [];

  constructor(pool: ChunkPool) {
    this.staging = new Staging(pool);
  }

  get hasWork(): boolean {
    return this.dirty.length > 0 || this.mustSync || this.moveBytes > 0 ||
      (this.hasNewExtents && !this.hasRejectedRecords) || this.#watchers.length > 0;
  }

  /** Number of appends that wait for it. */
  get waiters(): number {
    return this.#waiters.length;
  }

  /** Copies the batch, with so many payload bytes. */
  add(log: LogState, batch: RecordBatch, payloadBytes: number): void {
    const { length } = batch.bytes;
    this.pendingBytes += length;
    if (!log.isDirty) {
      log.dirtyIndex = this.dirty.push(log) - 1;
      this.isAnySynced ||= log.durability === "each";
      const isShort = length <= SHORT_APPEND_BYTES_MAX && !log.writesToExtents;
      if (isShort) return this.#short.set(log.dirtyIndex, batch, payloadBytes);
    } else if (log.pieces === NO_PIECES) {
      this.staging.addBuffered(log, this.#short.at(log.dirtyIndex));
    }
    this.staging.add(log, batch, payloadBytes);
  }

  /** Ends the filling. Later appends go to another cycle. */
  close(): void {
    for (let index = 0; index < this.dirty.length; index++) {
      const log = this.dirty[index]!;
      this.#pieces.push(log.pieces);
      log.pieces = NO_PIECES;
      log.dirtyIndex = -1;
    }
  }

  /** The bytes of a dirty log, once the cycle has started. ⚠ They are valid until the next call. */
  partsAt(index: number): readonly BufferedRecords[] {
    const pieces = this.#pieces.items[index]!;
    if (pieces !== NO_PIECES) return pieces;
    this.#short.at(index);
    return this.#shortParts;
  }

  /** The same with room for the headers of frames. */
  piecesAt(index: number): readonly Piece[] {
    const owner: PieceOwner = { pieces: this.#pieces.items[index]!, blockOffset: -1 };
    if (owner.pieces === NO_PIECES) this.staging.addBuffered(owner, this.#short.at(index));
    return this.#pieces.items[index] = owner.pieces;
  }

  /** Adds the caller that waits for the log's newest batch. */
  addWaiter(log: LogState, position: number, waiter: AppendWaiter): void {
    this.#waiters.push(waiter);
    this.#positions.push(position);
    this.#logs.push(log);
  }

  /** Puts records of a refused cycle before its own. One by one: a call can't take the records of very many new logs. */
  recordFirst(records: readonly CatalogRecord[]): void {
    this.hasRejectedRecords = true;
    const later = this.records.splice(0);
    for (const record of records) this.records.push(record);
    for (const record of later) this.records.push(record);
  }

  /** Removes the records of new extents: they don't count, or a checkpoint has them. */
  dropNewExtents(): void {
    if (!this.hasNewExtents) return;
    this.hasNewExtents = false;
    const others = this.records.filter(({ kind }) => kind !== "extent");
    emptyList(this.records);
    for (const record of others) this.records.push(record);
  }

  /** Resolves or rejects with the whole cycle. */
  done(): Promise<void> {
    return new Promise((resolve, reject) => this.#watchers.push({ resolve, reject }));
  }

  /** Resolves up to `count` more appends, in order. Returns whether more wait. */
  resolveSome(count: number): boolean {
    const end = Math.min(this.#answered + count, this.#waiters.length);
    while (this.#answered < end) this.#resolve(this.#answered++);
    if (end < this.#waiters.length) return true;
    this.isAcknowledged = true;
    for (const { resolve } of this.#watchers) resolve();
    emptyList(this.#watchers);
    return false;
  }

  rejectAll(error: Error): void {
    this.isAcknowledged = true;
    while (this.#answered < this.#waiters.length) this.#reject(this.#answered++, error);
    for (const { reject } of this.#watchers) reject(error);
  }

  /** Rejects all appends of one log. */
  rejectLog(log: LogState, error: Error): void {
    for (let index = 0; index < this.#logs.length; index++) {
      if (this.#logs.items[index] === log) this.#reject(index, error);
    }
  }

  #resolve(index: number): void {
    if (this.#logs.items[index] === null) return;
    try {
      this.#waiters.items[index]!.resolve(this.#positions.items[index]!);
    } catch (bug) {
      // It is reported as one in a promise's callback. The others wait for the same cycle.
      void Promise.reject(bug);
    }
  }

  #reject(index: number, error: Error): void {
    if (this.#logs.items[index] === null) return;
    this.#logs.items[index] = null;
    rejectLater(this.#waiters.items[index]!, error);
  }

  /** Removes a log's bytes from a cycle that is being filled. */
  dropLog(log: LogState): void {
    if (!log.isDirty) return;
    const { dirtyIndex: index, pieces } = log;
    this.pendingBytes -= bodyBytesOf(pieces === NO_PIECES ? [this.#short.at(index)] : pieces);
    // The last log takes its place.
    const last = this.dirty.at(-1)!;
    if (last.pieces === NO_PIECES) this.#short.move(last.dirtyIndex, index);
    this.dirty[last.dirtyIndex = index] = last;
    this.dirty.pop();
    log.dirtyIndex = -1;
    log.pieces = NO_PIECES;
    this.staging.closeOpen();
  }

  /** Makes it ready to be filled again. */
  clear(): void {
    this.staging.clear();
    this.#short.clear();
    for (let index = 0; index < this.#pieces.length; index++) {
      this.staging.recycle(this.#pieces.items[index]!);
    }
    emptyList(this.dirty);
    this.#pieces.clear();
    emptyList(this.records);
    emptyList(this.releases);
    this.#waiters.clear();
    this.#positions.clear();
    this.#logs.clear();
    emptyList(this.#watchers);
    if (this.movingToExtents.size > 0) this.movingToExtents.clear();
    this.mustSync = false;
    this.hasNewExtents = this.hasRejectedRecords = false;
    this.moveBytes = this.pendingBytes = 0;
    this.isAnySynced = this.isDurable = this.isAcknowledged = false;
    this.#answered = 0;
  }
}

/** ⛔ Not at once: the log first takes its records back, and then the waiter looks where it ends. */
export function rejectLater(waiter: AppendWaiter, error: Error): void {
  queueMicrotask(() => waiter.reject(error));
}

/** For an append of nothing. */
export function resolveLater(waiter: AppendWaiter, position: number): void {
  queueMicrotask(() => waiter.resolve(position));
}

/** The logs of a cycle that write to the journal. */
class CycleData implements JournalDataList, JournalData {
  log!: LogState;
  position = 0;
  offset = 0;
  parts!: readonly BufferedRecords[];
  /** Their places in the cycle. */
  readonly indexes: number[] = [];
  readonly #cycle: Cycle;

  constructor(cycle: Cycle) {
    this.#cycle = cycle;
  }

  get length(): number {
    return this.indexes.length;
  }

  at(index: number): JournalData {
    const place = this.indexes[index]!;
    const log = this.log = this.#cycle.dirty[place]!;
    this.position = log.writtenPosition;
    this.offset = log.writtenOffset;
    this.parts = this.#cycle.partsAt(place);
    return this;
  }
}

/** The dirty log at an index of a cycle. */
interface LayoutStep {
  cycle: Cycle;
  data: CycleData;
  index: number;
}

const NO_DATA: JournalDataList = Object.freeze([]);

/** Lays out one cycle after the other. */
export class CycleLayout {
  data: JournalDataList = NO_DATA;
  /** The frame in memory for each of them. */
  journaled: number[] = [];
  journalMoved = false;
  readonly #store: StoreParts;
  readonly #placer: ExtentPlacer;
  readonly #journal: Journal;
  readonly #lone: SingleLogWrites;
  /** This cycle has one log, and writes to its extents. */
  #isLone = false;
  /** Number of the cycle's records before the layout added any. */
  #givenRecords = 0;

  constructor(store: StoreParts, journal: Journal, placer: ExtentPlacer) {
    this.#store = store;
    this.#journal = journal;
    this.#placer = placer;
    this.#lone = new SingleLogWrites(store.limits);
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
   * Returns `undefined` if it is done at once, which is usual.
   *
   * @throws {DiskError} `NoSpace` if there is no room even in the journal.
   */
  layOut(cycle: Cycle): Promise<void> | undefined {
    this.begin();
    this.#givenRecords = cycle.records.length;
    const data = this.data = new CycleData(cycle);
    const { dirty, pendingBytes } = cycle;
    this.#isLone = dirty.length > 0 &&
      this.#lone.takes(dirty.length === 1 ? dirty[0]! : null, pendingBytes);
    return this.#layOutFrom(0, cycle, data);
  }

  /** From the dirty log at this index on. */
  #layOutFrom(first: number, cycle: Cycle, data: CycleData): Promise<void> | undefined {
    for (let index = first; index < cycle.dirty.length; index++) {
      const log = cycle.dirty[index]!;
      if (!this.#writesToExtents(cycle, index)) {
        data.indexes.push(index);
        continue;
      }
      const placed = this.#placer.tryPlace(log, cycle.piecesAt(index), cycle);
      if (typeof placed === "boolean") this.#notePlaced(placed, { cycle, data, index });
      else return this.#layOutAfter(placed, { cycle, data, index });
    }
    if (cycle.movingToExtents.size > 0) return this.#layOutMoving(cycle);
    const isOnly = cycle.dirty.length === 1 && data.length === 0;
    if (isOnly) this.#lone.widen(cycle.dirty[0]!, this.list.writes);
    return this.layOutJournal(cycle);
  }

  async #layOutAfter(placed: Promise<boolean>, step: LayoutStep): Promise<void> {
    this.#notePlaced(await placed, step);
    await this.#layOutFrom(step.index + 1, step.cycle, step.data);
  }

  #notePlaced(isPlaced: boolean, { cycle, data, index }: LayoutStep): void {
    const log = cycle.dirty[index]!;
    if (isPlaced) {
      if (!log.writesToExtents) cycle.records.push(writtenRecord(log));
    } else if (fitsJournalRecord(cycle.partsAt(index))) data.indexes.push(index);
    else throw new DiskError("allocate", "NoSpace", "", `no room for an extent of ${log.name}`);
  }

  /** What was appended to these logs is in their extents already, or in this cycle's part of the journal. */
  async #layOutMoving(cycle: Cycle): Promise<void> {
    for (const log of cycle.movingToExtents) {
      const isPlaced = log.laidOut.position > log.extentsWritten.position;
      if (!log.hasJournaled || log.isClosed || isPlaced) continue;
      await this.#placer.tryPlace(log, NO_PIECES, cycle);
    }
    await this.layOutJournal(cycle);
  }

  /** Begins the layout of a new cycle. */
  begin(): void {
    this.#placer.begin();
    this.data = NO_DATA;
    this.journaled = [];
    this.journalMoved = false;
  }

  /** Lays out the journal's part: the records, and what is in `data`. */
  layOutJournal({ dirty, records }: Pick<Cycle, "dirty" | "records">): Promise<void> | undefined {
    this.journalMoved = records.length > 0 || this.data.length > 0;
    if (!this.journalMoved) return undefined;
    const options = { hasAppends: dirty.length + this.data.length > 0 };
    const layOut = () => void (this.journaled = this.#journal.layOut(records, this.data, options));
    return this.#placer.maybe(layOut) ? undefined : this.#placer.withRoom(layOut);
  }

  /**
   * Undoes a layout, so that its frames don't count. If that leaves no trace, it returns the records that
   * the cycle had before the layout; the next cycle can write them. `null`: a new journal epoch must begin.
   */
  undo(cycle: Cycle, { hasWritten }: { hasWritten: boolean }): CatalogRecord[] | null {
    const isUntouched = !hasWritten && cycle.releases.length === 0 &&
      this.#journal.log.laidOut.position === this.#journal.log.extentsWritten.position &&
      this.placements.every(({ log, tail, wasPopped }) =>
        // False if the log was cut or trimmed while the layout waited for a file.
        tail === undefined || (wasPopped ? tail.isGone : log.extents.includes(tail))
      );
    this.#lone.forget();
    for (const extent of this.#journal.log.rollBack()) this.#store.files.give(extent.range);
    this.#placer.undo({ isUntouched });
    return isUntouched ? cycle.records.slice(0, this.#givenRecords) : null;
  }

  #writesToExtents(cycle: Cycle, index: number): boolean {
    const log = cycle.dirty[index]!;
    if (this.#isLone) return true;
    if (cycle.movingToExtents.size > 0 && cycle.movingToExtents.has(log)) return true;
    const parts = cycle.partsAt(index);
    const bytes = log.journaledOnlyBytes + bodyBytesOf(parts);
    return bytes >= this.#store.limits.extentWriteBytesMin || !fitsJournalRecord(parts);
  }
}

/** The journal takes all that a log has in a cycle as one record. One part always fits. */
function fitsJournalRecord(parts: readonly BufferedRecords[]): boolean {
  return parts.length === 1 || fetchOffsets(parts) <= FRAME_POSITIONS_MAX;
}

/**
 * ⛔ Tells the journal how far a log reaches, when its new records go to its extents and those before them are in the
 * journal. Otherwise, if the disk loses the new ones, recovery could think that the log ends where the journal does.
 */
function writtenRecord({ id, laidOut, extentsSyncedPosition }: LogState): CatalogRecord {
  const { offset, position } = laidOut;
  const nothing = { count: 0, entryCount: 0 };
  return { kind: "data", logId: id, position, offset, ...nothing, extentsSyncedPosition };
}
