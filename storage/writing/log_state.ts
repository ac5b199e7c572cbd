/**
 * All that a store knows about one log. Appends move `end`. The commit cycle moves `laidOut`, `written`
 * and `synced`. Cuts and trims change the rest.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import {
  copyPoint,
  type DamageImage,
  dataFileName,
  type DataFiles,
  Extent,
  fixedPoint,
  type LogImage,
  type LogPoint,
} from "../layout/mod.ts";
import { type JournaledFrame, NO_JOURNALED_FRAMES } from "./journaled_records.ts";
import type { DamagedRange, Durability } from "../common/mod.ts";
import { NO_PIECES, type Piece } from "./staging.ts";

/** Shared by all logs without damage. */
const NO_DAMAGE: readonly DamageImage[] = Object.freeze([]);

/** With up to so many extents, the array is copied so that it has no spare capacity. */
const FEW_EXTENTS = 8;

/** The state of one log. */
export class LogState {
  readonly id: number;
  readonly name: string;
  readonly ownDurability: Durability | null;
  readonly durability: Durability;
  isUncertain: boolean;
  isClosed = false;
  start: Readonly<LogPoint>;
  // While the log is idle the next five are one shared object. Most logs are idle.
  /** The end of the frames that have a place in the log's extents, also in the cycle in flight. */
  laidOut: LogPoint;
  /** The end of what is written to the log's extents. */
  extentsWritten: LogPoint;
  /** How far the log's extents are synced. */
  extentsSyncedPosition: number;
  /** The records after `extentsWritten`: durable in the journal, and kept in memory. */
  journaled: readonly JournaledFrame[] = NO_JOURNALED_FRAMES;
  journaledOnlyBytes = 0;
  /** The number of checkpoints that had begun when the first of them was written. */
  journaledSince = 0;
  /** The end of what is on disk, in the extents or the journal, synced or not. */
  written: LogPoint;
  synced: LogPoint;
  /** The end of what was accepted. */
  end: LogPoint;
  extents: Extent[];
  damage: readonly DamageImage[];
  /** The log's bytes in the cycle that is being filled. */
  pieces: readonly Piece[] = NO_PIECES;
  /** The last cycle with records of this log wrote all of them to its own extents. */
  writesToExtents = false;
  /** After a read, so many of its next writes go through the page cache (`lone_writes.ts`). */
  cachedWrites = 0;
  isDirty = false;
  /** Number of cuts and trims. */
  changes = 0;

  constructor(
    image: LogImage,
    { files, durability }: { files: DataFiles; durability: Durability },
  ) {
    this.id = image.id;
    this.name = image.name;
    this.ownDurability = image.durability;
    this.durability = image.durability ?? durability;
    this.isUncertain = image.isUncertain;
    this.start = fixedPoint(image.start);
    this.laidOut =
      this.extentsWritten =
      this.written =
      this.synced =
      this.end =
        { ...image.known };
    this.extentsSyncedPosition = image.known.position;
    this.damage = image.damage.length === 0 ? NO_DAMAGE : image.damage;
    this.extents = image.extents.map((extent) =>
      new Extent({ ...extent, file: files.get(extent.fileNumber) })
    );
  }

  /** Call it before only some of the five points move. */
  separatePoints(): void {
    const { end } = this;
    if (this.laidOut !== end) return;
    this.laidOut = { ...end };
    this.extentsWritten = { ...end };
    this.written = { ...end };
    this.synced = { ...end };
  }

  /** If everything accepted is in the extents and synced, the points share one object, to save memory. */
  maybeSharePoints(): void {
    const { end } = this;
    const isAtRest = !this.isDirty && this.extentsSyncedPosition === end.position &&
      this.synced.position === end.position && this.laidOut.position === end.position;
    if (!isAtRest || this.laidOut === end) return;
    this.laidOut =
      this.extentsWritten =
      this.written =
      this.synced =
        end;
    // An array that has grown has spare capacity.
    if (this.extents.length <= FEW_EXTENTS) this.extents = this.extents.slice();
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
    copyPoint(this.laidOut, this.extentsWritten);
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
    if (this.written.position < this.laidOut.position) copyPoint(this.written, this.laidOut);
    if (!isSynced) return;
    // ⛔ Later frames will say that this was synced. If it was not and gets lost, recovery calls it corrupt.
    assert(this.tail?.file.isDirty !== true, `the extents of log ${this.name} are synced`);
    this.noteSynced();
  }

  /** Adds a frame that was written to the journal. */
  addJournaled(frame: JournaledFrame, isSynced: boolean): void {
    const { written } = this;
    this.writesToExtents = false;
    // Only the shared empty list belongs to several logs.
    if (this.journaled === NO_JOURNALED_FRAMES) this.journaled = [frame];
    else (this.journaled as JournaledFrame[]).push(frame);
    this.journaledOnlyBytes += frame.end - frame.bodyStart;
    written.position += frame.count;
    written.offset += frame.entryCount;
    written.payload += frame.payloadBytes;
    if (isSynced) copyPoint(this.synced, written);
  }

  /** Marks everything written as synced. */
  noteSynced(): void {
    copyPoint(this.synced, this.written);
    this.extentsSyncedPosition = this.extentsWritten.position;
  }

  /** Adds a range that can't be read, unless it is known or trimmed. */
  addDamage(damage: DamageImage): void {
    if (damage.next.position <= this.start.position) return;
    const isKnown = this.damage.some(({ first }) => first.position === damage.first.position);
    if (isKnown) return;
    this.damage = [...this.damage, damage].sort((a, b) => a.first.position - b.first.position);
    this.isUncertain = true;
  }

  /** The log with its first `extents` extents, and what is written to them. */
  toImage(extents: number = this.extents.length): LogImage {
    // The next extent may have been laid out and not be written yet.
    const next = this.extents[extents]?.first;
    const isPart = next !== undefined && next.position < this.extentsWritten.position;
    return {
      id: this.id,
      name: this.name,
      durability: this.ownDurability,
      isUncertain: this.isUncertain,
      start: { ...this.start },
      known: { ...(isPart ? next : this.extentsWritten) },
      damage: [...this.damage],
      extents: this.extents.slice(0, extents).map((extent) => ({
        fileNumber: extent.file.number,
        start: extent.start,
        sizeBytes: extent.sizeBytes,
        journalEpoch: extent.journalEpoch,
        generation: extent.generation,
        first: extent.first,
        usedBytes: extent.usedBytes,
        lastControl: extent.lastControl,
      })),
    };
  }
}

/** A damaged range as callers see it. */
export function toDamagedRange({ first, next, fileNumber, fileOffset }: DamageImage): DamagedRange {
  return {
    firstPosition: first.position,
    endPosition: next.position,
    file: dataFileName(fileNumber),
    fileOffset,
  };
}
