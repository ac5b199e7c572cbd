/**
 * All that a store knows about one log. Appends move its end. The commit cycle moves what is laid out, written
 * and durable. Cuts and trims change the rest.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import {
  type ColdLocation,
  copyPoint,
  type CorruptRangeImage,
  dataFileName,
  type DataFiles,
  Extent,
  fixedPoint,
  type LogImage,
  type LogPoint,
} from "../layout/mod.ts";
import type { CorruptionError, CorruptRange, Durability, RecordCounts } from "../common/mod.ts";
import { NO_PIECES, type Piece } from "./staging.ts";

/** Shared by all logs without damage. */
const NO_CORRUPT_RANGES: readonly CorruptRangeImage[] = Object.freeze([]);

/** Shared by all unloaded logs. Frozen, because a log must be thawed before it is modified. */
export const UNLOADED_EXTENTS: readonly Extent[] = Object.freeze([]);

/** With up to so many extents, the array is copied so that it has no spare capacity. */
const FEW_EXTENTS = 8;

/** Stands for no journaled frame. */
export const NO_FRAME = 2 ** 30 - 1;

/**
 * The state of one log. With thousands of logs it is in no cache. So what each append needs comes first, and lies in this
 * object itself.
 */
export class LogState {
  /** The end of what was accepted. */
  endPosition: number;
  endOffset: number;
  endPayload: number;
  /** The end of what is on disk, in the extents or the journal, synced or not. */
  writtenPosition: number;
  writtenOffset: number;
  writtenPayload: number;
  /** The end of what is synced. */
  durablePosition: number;
  durableOffset: number;
  /** How far the log's extents are synced. */
  extentsSyncedPosition: number;
  /** The last frame of the records after `extentsWritten`: they are in the journal, and kept in memory. */
  lastJournaled: number = NO_FRAME;
  journaledOnlyBytes = 0;
  /** Its place in the cycle that is being filled; −1: it has no bytes there. */
  dirtyIndex = -1;
  /** Those bytes, unless they are one short append. */
  pieces: readonly Piece[] = NO_PIECES;
  /** The last cycle with records of this log wrote all of them to its own extents. */
  writesToExtents = false;
  isClosed = false;
  /** See `Log.seal`. */
  isSealed: boolean;
  isUncertain: boolean;
  readonly id: number;
  readonly durability: Durability;
  start: Readonly<LogPoint>;
  readonly name: string;
  readonly ownDurability: Durability | null;
  /** `null`: the same as `extentsWritten`. Most logs are at rest, and a node may have a hundred thousand. */
  #laidOut: Readonly<LogPoint> | null = null;
  /** The end of what is written to the log's extents. */
  readonly extentsWritten: LogPoint;
  /** How often records had been marked as old when the first journaled frame was written. */
  journaledSince = 0;
  extents: Extent[];
  damaged: readonly CorruptRangeImage[];
  /** After a read, so many of its next writes go through the page cache (`single_log_writes.ts`). */
  cachedWrites = 0;
  /** For `GroupCommit`: it has it among the logs that wait for a sync. */
  isUnsynced = false;
  /** Number of cuts and trims. */
  changes = 0;
  /** Its record in the cold list. ⛔ It is `null` unless that record is exactly the log's image. */
  cold: ColdLocation | null;
  /** Set while the last read of that record has found it corrupt in both copies. */
  coldError: CorruptionError | null = null;
  /** It is cold, and `extents` is empty until they are loaded. */
  isUnloaded: boolean;
  /** Reads and changes in flight. While there are any, it keeps its extents. */
  users = 0;

  constructor(
    image: LogImage,
    { files, durability }: { files: DataFiles; durability: Durability },
  ) {
    this.id = image.id;
    this.name = image.name;
    this.ownDurability = image.durability;
    this.durability = image.durability ?? durability;
    this.isUncertain = image.isUncertain;
    this.cold = image.cold ?? null;
    this.isSealed = this.isUnloaded = this.cold !== null;
    this.start = fixedPoint(image.start);
    const { offset, payload, position } = image.known;
    this.extentsWritten = { position, offset, payload };
    this.endPosition = this.writtenPosition = this.durablePosition = position;
    this.endOffset = this.writtenOffset = this.durableOffset = offset;
    this.endPayload = this.writtenPayload = payload;
    this.extentsSyncedPosition = position;
    this.damaged = image.damage.length === 0 ? NO_CORRUPT_RANGES : image.damage;
    this.extents = this.isUnloaded
      ? UNLOADED_EXTENTS as Extent[]
      : image.extents.map((extent) =>
        new Extent({ ...extent, file: files.get(extent.fileNumber) })
      );
    for (const [index, { hasStaleTail }] of image.extents.entries()) {
      if (hasStaleTail) this.extents[index]!.markTailStale();
    }
  }

  /** The end of the frames that have a place in the log's extents, also in the cycle in flight. */
  get laidOut(): Readonly<LogPoint> {
    return this.#laidOut ?? this.extentsWritten;
  }

  /** One more frame has a place. */
  layOut({ count, entryCount, payloadBytes }: RecordCounts): void {
    const { offset, payload, position } = this.laidOut;
    this.#laidOut = {
      position: position + count,
      offset: offset + entryCount,
      payload: payload + payloadBytes,
    };
  }

  get isDirty(): boolean {
    return this.dirtyIndex >= 0;
  }

  get hasJournaled(): boolean {
    return this.lastJournaled !== NO_FRAME;
  }

  /** Forgets what was accepted and isn't written. */
  takeBack(): void {
    this.endPosition = this.writtenPosition;
    this.endOffset = this.writtenOffset;
    this.endPayload = this.writtenPayload;
  }

  /** The log ends here, and all before is in its extents and synced. */
  cutAt(point: Readonly<LogPoint>): void {
    this.#laidOut = null;
    copyPoint(this.extentsWritten, point);
    setWritten(this, point);
    this.takeBack();
    this.markSynced();
  }

  addExtent(extent: Extent): void {
    // An array that has grown has spare capacity.
    if (this.extents.length < FEW_EXTENTS) this.extents = this.extents.concat(extent);
    else this.extents.push(extent);
  }

  get tail(): Extent | undefined {
    return this.extents.at(-1);
  }

  get blockOffset(): number {
    if (!this.writesToExtents) return -1;
    return (this.tail?.laidOutBytes ?? 0) % DIRECT_BLOCK_BYTES;
  }

  get allocatedBytes(): number {
    return this.extents.reduce((sum, extent) => sum + extent.sizeBytes, 0);
  }

  /** Index of the extent that holds a position; -1 if there is none. */
  extentAt(position: number): number {
    let low = 0, high = this.extents.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.extents[middle]!.first.position <= position) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Where the extent with that index ends: at the next one's first record, or at `extentsWritten`. */
  extentEnd(index: number): Readonly<LogPoint> {
    return this.extents[index + 1]?.first ?? this.extentsWritten;
  }

  /** Drops frames that were laid out and not written. Returns the extents that are free now. */
  rollBack(): Extent[] {
    const lost: Extent[] = [];
    while (this.tail?.isNew) lost.push(this.extents.pop()!);
    for (const extent of lost) extent.isGone = true;
    const { tail } = this;
    if (tail !== undefined) {
      tail.laidOutBytes = tail.usedBytes;
      tail.laidOutControl = tail.lastControl;
      tail.index?.cut(this.extentsWritten.position);
    }
    this.#laidOut = null;
    return lost;
  }

  /**
   * Marks everything laid out as written to the extents. The caller drops the journaled frames. Records that were
   * appended while others moved stay after that.
   */
  moveToExtents(isSynced: boolean): void {
    for (let index = this.extents.length - 1; index >= 0; index--) {
      const extent = this.extents[index]!;
      const wasNew = extent.isNew;
      extent.usedBytes = extent.laidOutBytes;
      extent.lastControl = extent.laidOutControl;
      extent.isNew = false;
      if (!wasNew) break;
    }
    copyPoint(this.extentsWritten, this.laidOut);
    this.#laidOut = null;
    if (this.writtenPosition < this.laidOut.position) setWritten(this, this.laidOut);
    if (!isSynced) return;
    // ⛔ Later frames will say that this was synced. If it was not and gets lost, recovery calls it corrupt.
    assert(this.tail?.file.isDirty !== true, `the extents of log ${this.name} are synced`);
    this.markSynced();
  }

  /** All that is written is durable, as far as it is in the journal. */
  markJournalSynced(): void {
    this.durablePosition = this.writtenPosition;
    this.durableOffset = this.writtenOffset;
  }

  /** Marks everything written as synced. */
  markSynced(): void {
    this.markJournalSynced();
    this.extentsSyncedPosition = this.extentsWritten.position;
  }

  /** Adds a range that can't be read, unless it is known or trimmed. */
  addCorruptRange(damage: CorruptRangeImage): void {
    if (damage.next.position <= this.start.position) return;
    const isKnown = this.damaged.some(({ first }) => first.position === damage.first.position);
    if (isKnown) return;
    this.damaged = [...this.damaged, damage].sort((a, b) => a.first.position - b.first.position);
    this.isUncertain = true;
  }

  /** The log with its first `count` extents, and what is written to them. ⚠ It is valid until the log changes. */
  image(count: number = this.extents.length): LogImage {
    const { extents, extentsWritten } = this;
    // The next extent may have been laid out and not be written yet.
    const next = count < extents.length ? extents[count]!.first : extentsWritten;
    return {
      id: this.id,
      name: this.name,
      durability: this.ownDurability,
      isUncertain: this.isUncertain,
      start: this.start,
      known: next.position < extentsWritten.position ? next : extentsWritten,
      damage: this.damaged as CorruptRangeImage[],
      extents: count < extents.length ? extents.slice(0, count) : extents,
    };
  }
}

function setWritten(log: LogState, { offset, payload, position }: Readonly<LogPoint>): void {
  log.writtenPosition = position;
  log.writtenOffset = offset;
  log.writtenPayload = payload;
}

/** A damaged range as callers see it. */
export function toCorruptRange(
  { first, next, fileNumber, fileOffset }: CorruptRangeImage,
): CorruptRange {
  return {
    firstPosition: first.position,
    endPosition: next.position,
    file: dataFileName(fileNumber),
    fileOffset,
  };
}
