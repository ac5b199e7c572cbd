/**
 * Reads records from a log's extents: finds the extent and the frame, and checks every frame.
 *
 * @module
 */

import { assert, type Disk } from "../../world/mod.ts";
import {
  dataFileName,
  type Extent,
  ExtentCursor,
  FrameIndex,
  type LogPoint,
} from "../layout/mod.ts";
import {
  CorruptionError,
  countRecords,
  type LocatedFrames,
  LogClosedError,
  OutOfRangeError,
  type ReadLimits,
  type ReadResult,
  RecordReader,
} from "../common/mod.ts";
import type { LogState, StoreParts } from "../writing/mod.ts";
import { lastJournaledControl, positionInBody, readJournaled } from "./journaled_reads.ts";
import { ReadBuilder } from "./read_builder.ts";
import { SalvageReader } from "./salvage_reader.ts";

/** A record by its position, or an entry by its offset. */
interface Wanted {
  measure: "position" | "offset";
  at: number;
}

/** The log was cut or trimmed during the read, so the bytes may belong to others. The read starts again. */
class StaleRead {}

/** What of a store is needed to read. */
type ReaderParts = Pick<StoreParts, "indexes" | "journaled" | "key" | "limits"> & {
  disk: Pick<Disk, "read">;
  /** Gives a cold log its extents. Returns a promise only if it must read them. */
  loadExtents: (log: LogState) => Promise<void> | undefined;
  /** Brings a cold log back into the checkpoints. */
  thaw: (log: LogState) => void;
};

/** Reads from the logs of one store. */
export class LogReader {
  readonly #store: ReaderParts;
  readonly #walks = new Map<Extent, Promise<void>>();
  #walking = 0;
  /** Walks that wait for their turn. */
  readonly #toWalk: (() => void)[] = [];
  /** Treats what the device can't read as corrupt. Made for the first read that asks for that. */
  #salvage: LogReader | null = null;
  #inFlightCount = 0;
  #isClosed = false;
  #onIdle = () => {};

  constructor(store: ReaderParts) {
    this.#store = store;
  }

  /** Refuses new reads. Resolves when the current ones, which need the files, are done. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#salvage?.close();
    if (this.#inFlightCount > 0) await new Promise<void>((resolve) => this.#onIdle = resolve);
  }

  /** See `Log.read`. */
  read(log: LogState, position: number, limits: ReadLimits): Promise<ReadResult> {
    if (limits.treatsLostAsCorrupt && !this.#isClosed) {
      const disk = new SalvageReader(this.#store.disk);
      this.#salvage ??= new LogReader({ ...this.#store, disk });
      return this.#salvage.read(log, position, { ...limits, treatsLostAsCorrupt: false });
    }
    log.cachedWrites = this.#store.limits.cachedWritesAfterRead;
    return this.#whileStale(log, position, () => this.#readOnce(log, position, limits));
  }

  /**
   * The point of the log at a position, and where its extents would be cut there. ⛔ A batch is never divided:
   * for a position inside one, this is the point before it. The caller must check whether the log has changed
   * meanwhile: then the result is void.
   */
  pointAt(
    log: LogState,
    position: number,
  ): Promise<{ point: LogPoint; extentIndex: number; usedBytes: number }> {
    return this.#whileStale(log, position, () => this.#pointOnce(log, position));
  }

  /** See `Log.readFromOffset`. */
  readFromOffset(log: LogState, offset: number, limits: ReadLimits): Promise<ReadResult> {
    log.cachedWrites = this.#store.limits.cachedWritesAfterRead;
    return this.#whileStale(log, null, () => {
      checkOffset(log, offset);
      if (offset >= log.extentsWritten.offset) {
        return Promise.resolve(this.#readJournaled(log, { measure: "offset", at: offset }, limits));
      }
      return this.#readFrom(log, { measure: "offset", at: offset }, limits);
    });
  }

  /** See `Log.locate`. */
  locate(log: LogState, from: number, to: number): Promise<LocatedFrames | null> {
    return this.#whileStale(log, from, async () => {
      const extent = log.extents[log.extentAt(from)];
      if (from >= log.extentsWritten.position || extent === undefined) return null;
      // From its beginning on it needs no index, for which it may have to be read.
      const { at, endLocation, place, reach } = from === extent.first.position
        ? this.#cursor(log, { extent, point: null, moreBytes: 0 })
        : await this.#cursorAt(log, from);
      const written = Math.min(reach.position, log.extentsWritten.position);
      const end = Math.min(to, written), { generation, journalEpoch, start } = extent;
      if (end <= from) throw new StaleRead();
      return {
        from,
        to: end,
        fileName: extent.file.name,
        start,
        at,
        place,
        endLocation,
        lengthBytes: (endLocation - place) * (end - from) / (written - at.position),
        logId: log.id,
        journalEpoch,
        generation,
        salt: this.#store.key.salt,
      };
    });
  }

  /** See `Log.lastControl`. */
  lastControl(log: LogState): Promise<{ position: number; payload: Uint8Array } | null> {
    return this.#whileStale(log, null, async () => {
      const journaled = lastJournaledControl(this.#store.journaled.framesOf(log));
      const frames = log.extents.map(({ lastControl }) => lastControl);
      for (const position of [...frames, journaled].reverse()) {
        const found = position < 0 ? null : await this.#lastControlIn(log, position);
        if (found !== null) return found;
      }
      return null;
    });
  }

  /** The last control record in the frame that begins at `position`; `null` if it was trimmed. */
  async #lastControlIn(
    log: LogState,
    position: number,
  ): Promise<{ position: number; payload: Uint8Array } | null> {
    const { bytes } = await this.#readOnce(log, position, { maxBytes: 0, wholeFrames: true });
    const reader = new RecordReader(bytes);
    let found: { position: number; payload: Uint8Array } | null = null;
    for (; reader.next(); position += reader.positions) {
      if (!reader.isControl || position < log.start.position) continue;
      found = { position, payload: reader.payload().slice() };
    }
    return found;
  }

  /**
   * Position of the extent's last frame with a control record before `position`; -1 if there is none, or if
   * the log has changed. The caller must check for changes.
   */
  async lastControlFrame(log: LogState, extent: Extent, position: number): Promise<number> {
    let last = -1;
    try {
      await this.#visitFrames(log, extent, position, (cursor) => {
        const { count, entryCount } = cursor.header;
        if (count > entryCount && hasControlBefore(cursor.body(), cursor.at.position, position)) {
          last = cursor.at.position;
        }
      });
    } catch (error) {
      if (!(error instanceof StaleRead)) throw error;
      return -1;
    }
    return last;
  }

  /** The frame index of an extent. Scans the extent if it has none. */
  async ensureIndex(log: LogState, extentIndex: number): Promise<FrameIndex> {
    const extent = log.extents[extentIndex]!;
    // Reads of other extents may drop it again before this one goes on.
    while (extent.index === null) {
      let walk = this.#walks.get(extent);
      if (walk === undefined) {
        walk = this.#walkInTurn(log, extent).finally(() => this.#walks.delete(extent));
        this.#walks.set(extent, walk);
      }
      await walk;
    }
    this.#store.indexes.markUsed(extent);
    return extent.index;
  }

  async #whileStale<T>(
    log: LogState,
    position: number | null,
    attempt: () => Promise<T>,
  ): Promise<T> {
    if (this.#isClosed) throw new LogClosedError("The store is closed.");
    this.#inFlightCount++;
    log.users++;
    try {
      const loading = log.isClosed ? undefined : this.#store.loadExtents(log);
      if (loading !== undefined) await loading;
      for (let attempts = 0; attempts < STALE_READS_MAX; attempts++) {
        if (log.isClosed) throw new LogClosedError(`Log ${log.name} is closed.`);
        if (position !== null) checkRange(log, position);
        try {
          return await attempt();
        } catch (error) {
          if (!(error instanceof StaleRead)) throw error;
        }
      }
    } finally {
      log.users--;
      if (--this.#inFlightCount === 0) this.#onIdle();
    }
    assert(false, `log ${log.name} holds the records between its start and its end`);
  }

  async #readOnce(log: LogState, position: number, limits: ReadLimits): Promise<ReadResult> {
    if (position >= log.writtenPosition) return emptyResult(position, log.writtenOffset);
    const wanted: Wanted = { measure: "position", at: position };
    if (position >= log.extentsWritten.position) return this.#readJournaled(log, wanted, limits);
    return await this.#readFrom(log, wanted, limits);
  }

  #readJournaled(log: LogState, { at, measure }: Wanted, limits: ReadLimits): ReadResult {
    const frames = this.#store.journaled.framesOf(log, measure, at);
    return readJournaled(frames, { at, measure, reach: log.writtenPosition }, limits);
  }

  /** Reads from the extents. */
  async #readFrom(log: LogState, wanted: Wanted, limits: ReadLimits): Promise<ReadResult> {
    const position = wanted.measure === "position" ? wanted.at : null;
    const cursor = position === null
      ? await this.#cursorAtOffset(log, wanted.at, limits)
      : await this.#cursorAt(log, position, limits);
    const reach = Math.min(cursor.reach.position, log.extentsWritten.position);
    // Without a position there is none until the frame with the offset is found.
    let out = position === null ? null : new ReadBuilder(position, limits);
    while (cursor.at.position < reach && !out?.isFull) {
      const hasRecords = out !== null && out.count > 0;
      let verdict = cursor.tryJudge();
      if (verdict === null) {
        // If there are records already, the rest is left for the next read.
        if (hasRecords) break;
        verdict = await cursor.judge();
        this.#checkStale(log, cursor.extent, position);
      }
      if (verdict !== "frame") {
        if (hasRecords) break;
        await this.#passCorruptRange(log, cursor, wanted);
        continue;
      }
      const { at, header } = cursor;
      const body = cursor.body();
      if (out === null && at.offset + header.entryCount > wanted.at) {
        out = new ReadBuilder(positionInBody(body, at, wanted.at), limits);
      }
      out?.take({ ...header, body }, { at, reach });
      cursor.advance();
    }
    if (out === null || out.count === 0) throw new StaleRead();
    const isCutShort = !out.isFull && cursor.at.position === reach && reach < log.writtenPosition;
    return out.finish({ mayMove: true, isCutShort });
  }

  async #pointOnce(
    log: LogState,
    position: number,
  ): Promise<{ point: LogPoint; extentIndex: number; usedBytes: number }> {
    // After the end of the extents: older records there were cut, and newer ones are in the journal.
    if (position >= log.extentsWritten.position) {
      const last = log.extents.length - 1;
      const usedBytes = log.extents[last]?.usedBytes ?? 0;
      return { point: { ...log.extentsWritten }, extentIndex: last, usedBytes };
    }
    const cursor = await this.#cursorAt(log, position);
    const { extent } = cursor;
    while (cursor.at.position < cursor.reach.position) {
      const verdict = cursor.tryJudge() ?? await cursor.judge();
      this.#checkStale(log, extent, position);
      if (verdict !== "frame") {
        await this.#passCorruptRange(log, cursor, { measure: "position", at: position });
        continue;
      }
      if (cursor.at.position + cursor.header.count <= position) {
        cursor.advance();
        continue;
      }
      const point = { ...cursor.at };
      const body = cursor.body();
      const reader = new RecordReader(body);
      let before = 0;
      while (reader.next() && point.position + reader.positions <= position) {
        point.position += reader.positions;
        point.offset += reader.offsets;
        before = reader.end;
      }
      point.payload += countRecords(body.subarray(0, before))!.payloadBytes;
      const usedBytes = before === 0 ? cursor.place : cursor.end;
      return { point, extentIndex: log.extents.indexOf(extent), usedBytes };
    }
    throw new StaleRead();
  }

  async #cursorAt(
    log: LogState,
    position: number,
    { maxBytes: moreBytes, window }: Pick<ReadLimits, "maxBytes" | "window"> = { maxBytes: 0 },
  ): Promise<ExtentCursor> {
    const extent = log.extents[log.extentAt(position)];
    if (extent === undefined) throw errorBeforeAll(log, { measure: "position", at: position });
    const index = await this.ensureIndex(log, log.extents.indexOf(extent));
    this.#checkStale(log, extent, position);
    const point = index.atPosition(position);
    return this.#cursor(log, { extent, point, moreBytes, window });
  }

  async #cursorAtOffset(
    log: LogState,
    offset: number,
    { maxBytes: moreBytes, window }: Pick<ReadLimits, "maxBytes" | "window"> = { maxBytes: 0 },
  ): Promise<ExtentCursor> {
    // Of extents that begin at the same offset, only the last one has entries.
    let extentIndex = log.extents.length - 1;
    while (extentIndex > 0 && log.extents[extentIndex]!.first.offset > offset) extentIndex--;
    const extent = log.extents[extentIndex];
    if (extent === undefined || extent.first.offset > offset) {
      throw errorBeforeAll(log, { measure: "offset", at: offset });
    }
    const index = await this.ensureIndex(log, extentIndex);
    this.#checkStale(log, extent, null);
    return this.#cursor(log, { extent, point: index.atOffset(offset), moreBytes, window });
  }

  #cursor(
    log: LogState,
    { extent, point, moreBytes, window }: {
      extent: Extent;
      point: (LogPoint & { place: number }) | null;
      moreBytes: number;
      window?: Uint8Array | undefined;
    },
  ): ExtentCursor {
    const { indexStrideBytes } = this.#store.limits;
    return new ExtentCursor(extent, this.#store, {
      logId: log.id,
      reach: log.extentEnd(log.extents.indexOf(extent)),
      at: point ?? extent.first,
      place: point?.place ?? 0,
      endLocation: extent.usedBytes,
      windowBytes: indexStrideBytes + moreBytes,
      window,
    });
  }

  /** Freed space may hold anything, so it must not be taken for damage. */
  #checkStale(log: LogState, extent: Extent, position: number | null): void {
    if (extent.isGone || log.isClosed) throw new StaleRead();
    if (position !== null && position >= log.extentsWritten.position) throw new StaleRead();
  }

  /** ⛔ Space that was cut from a log may belong to another one now, so it is not this log's damage. */
  #checkCut(log: LogState, extent: Extent, position: number): void {
    const end = log.extentEnd(log.extents.indexOf(extent));
    if (position >= end.position) throw new StaleRead();
  }

  /** Skips damage on the way to the wanted record. @throws {CorruptionError} if the record itself is lost. */
  async #passCorruptRange(log: LogState, cursor: ExtentCursor, wanted: Wanted): Promise<void> {
    const error = await this.#corruptRangeAt(log, cursor);
    if (cursor.at[wanted.measure] > wanted.at) throw error;
  }

  /** Notes that the frame at the cursor is corrupt, and moves to where the log continues. Returns the error. */
  async #corruptRangeAt(log: LogState, cursor: ExtentCursor): Promise<CorruptionError> {
    const { extent } = cursor;
    const first = { ...cursor.at };
    const fileOffset = extent.start + cursor.place;
    this.#checkCut(log, extent, first.position);
    const next = await cursor.skipCorruptRange();
    this.#checkStale(log, extent, null);
    this.#checkCut(log, extent, first.position);
    // ⛔ C4. Its record doesn't have the damage.
    if (log.cold !== null) this.#store.thaw(log);
    log.addCorruptRange({ fileNumber: extent.file.number, fileOffset, first, next: { ...next } });
    if (extent.index !== null && cursor.place < cursor.endLocation) {
      if (extent.index === FrameIndex.NO_POINTS) extent.index = new FrameIndex();
      extent.index.insert(cursor.at, cursor.place);
    }
    return new CorruptionError(log.name, first.position, extent.file.name, fileOffset);
  }

  async #walkInTurn(log: LogState, extent: Extent): Promise<void> {
    if (this.#walking < WALKS_MAX) this.#walking++;
    else await new Promise<void>((resolve) => this.#toWalk.push(resolve));
    try {
      this.#checkStale(log, extent, null);
      await this.#walk(log, extent);
    } finally {
      const next = this.#toWalk.shift();
      if (next === undefined) this.#walking--;
      else next();
    }
  }

  async #walk(log: LogState, extent: Extent): Promise<void> {
    const index = new FrameIndex();
    // ⛔ The next extent may begin after frames that have a place in this one, and are not written yet.
    const { position } = log.extentEnd(log.extents.indexOf(extent));
    const reach = Math.min(position, log.extentsWritten.position);
    await this.#visitFrames(log, extent, reach, (cursor, isAfterCorruptRange) => {
      const isDue = cursor.place - index.lastFrameLocation >= this.#store.limits.indexStrideBytes;
      if (isDue || isAfterCorruptRange) index.add(cursor.at, cursor.place);
    });
    extent.index = index.size === 0 ? FrameIndex.NO_POINTS : index;
  }

  /** Calls `visit` for each frame of an extent that begins before `reach`, and notes what is damaged. */
  async #visitFrames(
    log: LogState,
    extent: Extent,
    reach: number,
    visit: (cursor: ExtentCursor, isAfterCorruptRange: boolean) => void,
  ): Promise<void> {
    const cursor = this.#cursor(log, { extent, point: null, moreBytes: WALK_WINDOW_BYTES });
    let isAfterCorruptRange = false;
    while (cursor.at.position < reach) {
      const verdict = cursor.tryJudge() ?? await cursor.judge();
      this.#checkStale(log, extent, null);
      if (verdict === "frame") {
        visit(cursor, isAfterCorruptRange);
        cursor.advance();
      } else await this.#corruptRangeAt(log, cursor);
      isAfterCorruptRange = verdict !== "frame";
    }
  }
}

/** Bytes to read at a time when scanning an extent. */
const WALK_WINDOW_BYTES = 1 << 20;
/**
 * Extents that are scanned at the same time. ⛔ A failover asks for the ends of thousands of logs at once. If all were scanned
 * together, they would take gigabytes of memory, and none would be done before the others give up.
 */
const WALKS_MAX = 16;
/** A read that meets a cut or a trim starts again. More attempts than this mean a bug. */
const STALE_READS_MAX = 1000;

/**
 * The error for a record that no extent has. It is lost if its extent was freed because nothing else was left
 * in it. Otherwise the log has changed.
 */
function errorBeforeAll(log: LogState, { measure, at }: Wanted): CorruptionError | StaleRead {
  const damage = log.damaged.find(({ first, next }) => first[measure] <= at && at < next[measure]);
  if (damage === undefined) return new StaleRead();
  const { first, fileNumber, fileOffset } = damage;
  return new CorruptionError(log.name, first.position, dataFileName(fileNumber), fileOffset);
}

function hasControlBefore(body: Uint8Array, first: number, position: number): boolean {
  const reader = new RecordReader(body);
  for (let at = first; at < position && reader.next(); at += reader.positions) {
    if (reader.isControl) return true;
  }
  return false;
}

/** @throws {OutOfRangeError} */
export function checkRange(log: LogState, position: number): void {
  if (position >= log.start.position && position <= log.endPosition) return;
  throw new OutOfRangeError(
    `Log ${log.name} has records ${log.start.position} to ${log.endPosition}, not ${position}.`,
  );
}

/**
 * Checked in each attempt: the message may be cut or trimmed during the search.
 *
 * @throws {OutOfRangeError}
 */
function checkOffset(log: LogState, offset: number): void {
  if (offset >= log.start.offset && offset < log.writtenOffset) return;
  throw new OutOfRangeError(
    `Log ${log.name} has entries ${log.start.offset} to ${log.writtenOffset}, not ${offset}.`,
  );
}

function emptyResult(position: number, firstOffset: number): ReadResult {
  return {
    bytes: new Uint8Array(0),
    count: 0,
    entryCount: 0,
    firstPosition: position,
    firstOffset,
    isContinued: false,
  };
}
