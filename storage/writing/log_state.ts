/**
 * The in-memory state of one log. Appends advance its end, and the commit cycle advances its
 * allocated, written and durable positions. Truncations and trims modify the remaining fields.
 *
 * @module
 */

import { assert, bisect, DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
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
  type LogTarget,
} from "../layout/mod.ts";
import type { CorruptionError, CorruptRange, FsyncPolicy, RecordCounts } from "../common/mod.ts";
import { NO_STAGED_FRAMES, type StagedFrame } from "./staging.ts";

/** Shared by all logs without corruption. */
const NO_CORRUPT_RANGES: readonly CorruptRangeImage[] = Object.freeze([]);

/** Shared by all unloaded logs. Frozen, because a log must be made warm before it is modified. */
export const UNLOADED_EXTENTS: readonly Extent[] = Object.freeze([]);

/** Up to this number of extents, the array is copied on growth so that it has no spare capacity. */
const FEW_EXTENTS = 8;

/** Sentinel value for "no journaled frame". */
export const NO_FRAME = 2 ** 30 - 1;

/**
 * The state of one log. With thousands of logs, it is rarely in the CPU cache. The fields that
 * every append uses therefore come first and are stored inline.
 */
export class LogState {
  /** End of the accepted records. */
  endPosition: number;
  endOffset: number;
  endPayload: number;
  /** End of the records written to the extents or the journal, whether synced or not. */
  writtenPosition: number;
  writtenOffset: number;
  writtenPayload: number;
  /** End of the synced records. */
  durablePosition: number;
  durableOffset: number;
  /** End of the records that are synced in the log's extents. */
  extentsSyncedPosition: number;
  /** The last in-memory frame of the journaled records, which follow `extentsWritten`. */
  lastJournaled: number = NO_FRAME;
  journaledOnlyBytes = 0;
  /** The log's index in the cycle that is being filled, or -1 if it has no data there. */
  dirtyIndex = -1;
  /** The log's data in that cycle. */
  stagedFrames: readonly StagedFrame[] = NO_STAGED_FRAMES;
  /** Whether the last cycle with records of this log wrote all of them to the log's extents. */
  writesToExtents = false;
  isClosed = false;
  /** See `Log.seal`. */
  isSealed: boolean;
  isUncertain: boolean;
  readonly id: number;
  readonly durability: FsyncPolicy;
  /** See `LogStoreOptions.needsProvenEnd`. */
  needsProvenEnd = false;
  start: Readonly<LogPoint>;
  readonly name: string;
  readonly ownDurability: FsyncPolicy | null;
  /**
   * End of the allocated frames. `null` if equal to `extentsWritten`, which saves memory for
   * 100,000 idle logs.
   */
  #laidOut: Readonly<LogPoint> | null = null;
  /** End of the records written to the log's extents. */
  readonly extentsWritten: LogPoint;
  /**
   * Number of `JournaledRecords.markOld` calls at the time the log's first journaled frame was
   * written.
   */
  journaledSince = 0;
  extents: Extent[];
  damaged: readonly CorruptRangeImage[];
  /**
   * Number of upcoming writes that use the page cache because of a recent read
   * (`single_log_writes.ts`).
   */
  cachedWrites = 0;
  /** Whether the log is in `GroupCommit`'s list of logs that wait for a sync. */
  isUnsynced = false;
  /** Number of truncations and trims. Used to detect concurrent changes. */
  changes = 0;
  /**
   * Location of the log's record in the cold list. ⛔ Must be `null` unless that record matches the
   * log's image.
   */
  cold: ColdLocation | null;
  /** Set if the last read of the cold record found it corrupt in both copies. */
  coldError: CorruptionError | null = null;
  /** Whether the log is cold and its extents are not loaded. `extents` is then empty. */
  isUnloaded: boolean;
  /** Number of reads and changes in flight. While it is nonzero, the extents stay loaded. */
  users = 0;

  constructor(
    image: LogImage,
    { files, durability }: { files: DataFiles; durability: FsyncPolicy },
  ) {
    this.id = image.id;
    this.name = image.name;
    this.ownDurability = image.durability;
    this.durability = image.durability ?? durability;
    this.isUncertain = image.isUncertain;
    this.cold = image.cold ?? null;
    this.isUnloaded = this.cold !== null;
    this.isSealed = this.isUnloaded;
    this.start = fixedPoint(image.start);
    const { offset, payload, position } = image.knownEnd;
    this.extentsWritten = { position, offset, payload };
    this.endPosition = position;
    this.writtenPosition = position;
    this.durablePosition = position;
    this.endOffset = offset;
    this.writtenOffset = offset;
    this.durableOffset = offset;
    this.endPayload = payload;
    this.writtenPayload = payload;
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

  /**
   * End of the frames that are allocated in the log's extents, including those of the in-flight
   * cycle.
   */
  get laidOut(): Readonly<LogPoint> {
    return this.#laidOut ?? this.extentsWritten;
  }

  /** Advances the allocated end by one frame. */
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

  /** Rolls back the records that were accepted but not written. */
  rollBackUnwritten(): void {
    this.endPosition = this.writtenPosition;
    this.endOffset = this.writtenOffset;
    this.endPayload = this.writtenPayload;
  }

  /** Sets the log's end to `point`. All earlier records must be in the extents and synced. */
  truncateAt(point: Readonly<LogPoint>): void {
    assert(!this.hasJournaled, "a log is truncated only when all its records are in its extents");
    this.#laidOut = null;
    copyPoint(this.extentsWritten, point);
    setWritten(this, point);
    this.rollBackUnwritten();
    this.markSynced();
  }

  addExtent(extent: Extent): void {
    // Use `concat`, because `push` would leave spare capacity in the array.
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

  /**
   * Returns the index of the extent that contains a position or an offset, or -1 if there is none.
   * An extent with only control records starts at the same offset as the next one. The last such
   * extent is returned, because it has the message.
   */
  extentAt(at: number, measure: LogTarget["measure"] = "position"): number {
    return bisect(this.extents.length, (index) => this.extents[index]!.first[measure] <= at) - 1;
  }

  /**
   * Returns the end of an extent: the start of the next one, or `extentsWritten` for the last one.
   */
  extentEnd(index: number): Readonly<LogPoint> {
    return this.extents[index + 1]?.first ?? this.extentsWritten;
  }

  /**
   * Drops the frames that were allocated but not written. Returns the extents that the caller must
   * free.
   */
  rollBack(): Extent[] {
    const lost: Extent[] = [];
    while (this.tail?.isNew) lost.push(this.extents.pop()!);
    for (const extent of lost) extent.isFreed = true;
    const { tail } = this;
    if (tail !== undefined) {
      tail.laidOutBytes = tail.usedBytes;
      tail.laidOutControl = tail.lastControl;
      tail.index?.truncate(this.extentsWritten.position);
    }
    this.#laidOut = null;
    return lost;
  }

  /**
   * Marks all allocated frames as written to the log's extents. The caller then drops the in-memory
   * copies of those that came from the journal. Records that were appended after the allocation are
   * still only in the journal.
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
    // Later frames will mark these records as synced. If they were not, recovery would report a
    // loss as corruption.
    assert(this.tail?.file.isDirty !== true, "records count as synced only after their file is");
    this.markSynced();
  }

  /** Asserts that each extent with records beyond `extentsSyncedPosition` is in a synced file. */
  assertFilesSynced(): void {
    for (const [index, { file }] of this.extents.entries()) {
      assert(
        !file.isDirty || this.extentEnd(index).position <= this.extentsSyncedPosition,
        "a synced append to a log's extents also syncs the records that moved there earlier",
      );
    }
  }

  /**
   * Marks all written records as durable after a journal sync. Does not advance
   * `extentsSyncedPosition`.
   */
  markJournalSynced(): void {
    this.durablePosition = this.writtenPosition;
    this.durableOffset = this.writtenOffset;
  }

  /** Marks all written records as synced, including those in the extents. */
  markSynced(): void {
    this.markJournalSynced();
    this.extentsSyncedPosition = this.extentsWritten.position;
  }

  /**
   * Records a corrupt range, unless it is already known or was trimmed. Returns whether it is new.
   */
  addCorruptRange(damage: CorruptRangeImage): boolean {
    if (damage.next.position <= this.start.position) return false;
    const isKnown = this.damaged.some(({ first }) => first.position === damage.first.position);
    if (isKnown) return false;
    this.damaged = [...this.damaged, damage].sort((a, b) => a.first.position - b.first.position);
    this.isUncertain = true;
    return true;
  }

  /**
   * Returns the log's image, limited to its first `count` extents. ⚠ It is valid only until the log
   * changes.
   */
  image(count: number = this.extents.length): LogImage {
    const { extents, extentsWritten } = this;
    // The next extent may be allocated but not yet written.
    const next = count < extents.length ? extents[count]!.first : extentsWritten;
    return {
      id: this.id,
      name: this.name,
      durability: this.ownDurability,
      isUncertain: this.isUncertain,
      start: this.start,
      knownEnd: next.position < extentsWritten.position ? next : extentsWritten,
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

/** Converts a corrupt range to its public form. */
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
