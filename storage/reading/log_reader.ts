/**
 * Reads records from a log's extents. Locates the extent and the frame, and validates every frame.
 *
 * A sealed log is *cold* if its metadata is in a separate index on disk, and not in the checkpoint.
 * That index doesn't know of newly found corruption, so a read that finds some makes the log *warm*
 * again (rule CL4 in docs/internals/storage.md).
 *
 * @module
 */

import { assert, type Disk, Semaphore } from "../../world/mod.ts";
import {
  claimsOfHeader,
  copyPoint,
  dataFileName,
  type Extent,
  ExtentCursor,
  FRAME_HEADER_BYTES,
  FrameIndex,
  isLostSector,
  type LogPoint,
  type LogTarget,
} from "../layout/mod.ts";
import {
  type CorruptBytes,
  CorruptionError,
  countRecords,
  type LocatedFrames,
  LogClosedError,
  NO_RECORDS,
  OutOfRangeError,
  type ReadLimits,
  type ReadResult,
  RecordReader,
  type TailLimits,
} from "../common/mod.ts";
import type { LogState, StoreDeps } from "../writing/mod.ts";
import { collectCached } from "./cached_reads.ts";
import { collectJournaled, lastJournaledControl, positionInBody } from "./journaled_reads.ts";
import { ReadBuilder } from "./read_builder.ts";
import { SalvageReader } from "./salvage_reader.ts";

/**
 * Thrown to restart a read after a concurrent truncation or trim, which may have reassigned the
 * space.
 */
class StaleRead {}

/** Dependencies of a {@link LogReader}. */
type ReaderDeps =
  & Pick<StoreDeps, "indexes" | "journaled" | "key" | "limits" | "tails">
  & {
    disk: Pick<Disk, "read">;
    /** Loads a cold log's extents. Returns a promise only if that needs I/O. */
    loadExtents: (log: LogState) => Promise<void> | undefined;
    /** Makes a cold log warm, so that checkpoints contain its image again. */
    makeWarm: (log: LogState) => void;
    /** See `LogStore.onDamage`. */
    onDamage: (log: LogState, kind: "corrupt" | "unreadable") => void;
  };

/**
 * Serves all reads of one store, and builds frame indexes on demand. Called by the store's logs.
 */
export class LogReader {
  readonly #store: ReaderDeps;
  readonly #scans = new Map<Extent, Promise<void>>();
  readonly #scanPermits = new Semaphore(SCANS_MAX);
  /**
   * A reader that treats unreadable sectors as corrupt. Created on the first read with
   * `treatsLostAsCorrupt`.
   */
  #salvage: LogReader | null = null;
  #inFlightCount = 0;
  #isClosed = false;
  #onIdle = () => {};

  constructor(store: ReaderDeps) {
    this.#store = store;
  }

  /** Rejects new reads, and waits for in-flight reads to finish so that the files can be closed. */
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
    return this.#retryIfStale(log, position, () => this.#readOnce(log, position, limits));
  }

  /**
   * Returns the log's position, offset and payload byte count at `position`, and the extent and
   * byte offset where that is stored. A batch is never split, so a position inside a batch is
   * rounded down to its start. The caller must discard the result if the log changed during the
   * call.
   */
  pointAt(
    log: LogState,
    position: number,
  ): Promise<{ point: LogPoint; extentIndex: number; usedBytes: number }> {
    return this.#retryIfStale(log, position, () => this.#pointOnce(log, position));
  }

  /** See `Log.readFromOffset`. */
  readFromOffset(log: LogState, offset: number, limits: ReadLimits): Promise<ReadResult> {
    log.cachedWrites = this.#store.limits.cachedWritesAfterRead;
    return this.#retryIfStale(log, null, () => {
      checkOffset(log, offset);
      return this.#readFrom(log, { measure: "offset", at: offset }, limits);
    });
  }

  /** See `Log.readTail`. */
  readTail(log: LogState, offset: number, limits: TailLimits): ReadResult | null {
    if (this.#isClosed || log.isClosed) return null;
    if (offset < log.start.offset || offset >= log.writtenOffset) return null;
    log.cachedWrites = this.#store.limits.cachedWritesAfterRead;
    const out = this.#collectInMemory(log, { measure: "offset", at: offset }, limits);
    if (out === null || out.isFull || out.isCutShort || out.lengthBytes > limits.maxBytes) {
      return null;
    }
    return out.copyTo(limits.allocate(FRAME_HEADER_BYTES + out.lengthBytes));
  }

  /** See `Log.locate`. */
  locate(log: LogState, from: number, to: number): Promise<LocatedFrames | null> {
    return this.#retryIfStale(log, from, async () => {
      const extent = log.extents[log.extentAt(from)];
      if (from >= log.extentsWritten.position || extent === undefined) return null;
      // A read from the start of an extent needs no index, which avoids a possible scan.
      const { at, endLocation, location, validEnd } = from === extent.first.position
        ? this.#cursor(log, { extent, point: null, moreBytes: 0 })
        : await this.#cursorAt(log, { measure: "position", at: from });
      const writtenEnd = Math.min(validEnd.position, log.extentsWritten.position);
      const end = Math.min(to, writtenEnd);
      const { generation, journalEpoch, start } = extent;
      if (end <= from) throw new StaleRead();
      return {
        from,
        to: end,
        fileName: extent.file.name,
        start,
        at,
        location,
        endLocation,
        lengthBytes: (endLocation - location) * (end - from) / (writtenEnd - at.position),
        logId: log.id,
        journalEpoch,
        generation,
        salt: this.#store.key.salt,
      };
    });
  }

  /** See `Log.lastControl`. */
  lastControl(
    log: LogState,
    { skipsCorrupt = false } = {},
  ): Promise<{ position: number; payload: Uint8Array } | null> {
    return this.#retryIfStale(log, null, async () => {
      const journaled = lastJournaledControl(this.#store.journaled.framesOf(log));
      const frames = log.extents.map(({ lastControl }) => lastControl);
      for (let position of [...frames, journaled].reverse()) {
        if (skipsCorrupt && position >= 0 && position !== journaled) {
          const index = log.extentAt(position);
          const end = log.extentEnd(index).position;
          position = await this.lastControlFrame(log, log.extents[index]!, end);
        }
        const found = position < 0 ? null : await this.#lastControlIn(log, position);
        if (found !== null) return found;
      }
      return null;
    });
  }

  /** See `Log.readCorrupt`. */
  readCorrupt(log: LogState, position: number): Promise<CorruptBytes> {
    return this.#retryIfStale(log, null, async () => {
      const range = log.damaged.find(({ first }) => first.position === position);
      if (range === undefined) {
        throw new OutOfRangeError(`Log ${log.name} has no corrupt range at position ${position}.`);
      }
      const { fileOffset, first } = range;
      const extent = log.extents[log.extentAt(position)];
      if (extent === undefined) {
        return { ...NO_CONTENT, first, next: range.next, isUnreadable: false };
      }
      const location = fileOffset - extent.start;
      const { key } = this.#store;
      const disk = new SalvageReader(this.#store.disk);
      const cursor = this.#cursor(log, {
        disk,
        extent,
        point: { ...first, location },
        moreBytes: 0,
      });
      const next = await cursor.skipCorruptRange();
      this.#checkStale(log, extent, null);
      const isUnreadable = disk.firstUnreadableOffset < extent.start + cursor.location;
      const all = cursor.loaded(location, cursor.location);
      if (all.length <= FRAME_HEADER_BYTES) return { ...NO_CONTENT, first, next, isUnreadable };
      const frame = claimsOfHeader(all, key);
      const bytes = all.subarray(FRAME_HEADER_BYTES);
      // ⛔ This frame failed validation. If its checksum is valid nevertheless, it is left over from
      // an earlier use of the space: the disk has lost the write that replaced it. Its bytes are
      // not the log's records, so don't return them.
      const isStale = frame.bodyBytes <= bytes.length &&
        key.crc(bytes, 0, frame.bodyBytes, frame.seed) === frame.checksum;
      return { ...isStale ? NO_CONTENT : { bytes, frame }, first, next, isUnreadable };
    });
  }

  /**
   * Returns the last control record in the frame that starts at `position`, or `null` if it was
   * trimmed.
   */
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
   * Returns the position of the extent's last frame with a control record before `position`.
   * Returns -1 if there is none or if a truncation or trim has interfered. The caller must
   * therefore check whether the log has changed.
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

  /** Returns a frame index that covers the target, and builds it by a scan if necessary. */
  async #ensureIndex(log: LogState, extent: Extent, target: LogTarget): Promise<FrameIndex> {
    // Start with an empty frame index, instead of scanning the extent, if the read begins at the
    // extent's start. A consumer with a backlog reads like that, and its reads build the index as
    // they go. The log's last extent is excluded, because it may still grow.
    const isAtStart = target.at === extent.first[target.measure];
    if (extent.index === null && isAtStart && extent !== log.extents.at(-1)) {
      extent.index = new FrameIndex();
      extent.index.frontier = { ...extent.first };
    }
    // Loop, because reads of other extents may evict the index before this call resumes.
    while (!extent.index?.covers(target)) {
      let scan = this.#scans.get(extent);
      if (scan === undefined) {
        scan = this.#scanPermits.take(() => this.#scan(log, extent))
          .finally(() => this.#scans.delete(extent));
        this.#scans.set(extent, scan);
      }
      await scan;
    }
    this.#store.indexes.markUsed(extent);
    return extent.index;
  }

  async #retryIfStale<T>(
    log: LogState,
    position: number | null,
    attempt: () => Promise<T>,
  ): Promise<T> {
    if (this.#isClosed) throw new LogClosedError("The log store is closed.");
    this.#inFlightCount++;
    log.users++;
    try {
      const loading = log.isClosed ? undefined : this.#store.loadExtents(log);
      if (loading !== undefined) await loading;
      for (let attempts = 0;; attempts++) {
        assert(attempts < STALE_READS_MAX, "a log holds the records between its start and its end");
        if (log.isClosed) throw new LogClosedError(`Log ${log.name} is closed.`);
        if (position !== null) checkRange(log, position);
        try {
          return await attempt();
        } catch (error) {
          if (isLostSector(error)) this.#store.onDamage(log, "unreadable");
          if (!(error instanceof StaleRead)) throw error;
        }
      }
    } finally {
      log.users--;
      if (--this.#inFlightCount === 0) this.#onIdle();
    }
  }

  async #readOnce(log: LogState, position: number, limits: ReadLimits): Promise<ReadResult> {
    if (position >= log.writtenPosition) return emptyResult(position, log.writtenOffset);
    return await this.#readFrom(log, { measure: "position", at: position }, limits);
  }

  /**
   * Collects written records from the journal's copies or from the tail cache. Returns `null` if
   * neither has them.
   */
  #collectInMemory(log: LogState, target: LogTarget, limits: ReadLimits): ReadBuilder | null {
    const { at, measure } = target;
    if (at >= log.extentsWritten[measure]) {
      const frames = this.#store.journaled.framesOf(log, measure, at);
      return collectJournaled(frames, { at, measure, validEnd: log.writtenPosition }, limits);
    }
    const runs = this.#store.tails.runsFrom(log, target);
    return runs && collectCached(runs, { limits, log, target });
  }

  /** Reads from memory, or else from the log's extents. */
  async #readFrom(log: LogState, target: LogTarget, limits: ReadLimits): Promise<ReadResult> {
    const inMemory = this.#collectInMemory(log, target, limits);
    if (inMemory !== null) return inMemory.copyTo(limits.window);
    const position = target.measure === "position" ? target.at : null;
    const cursor = await this.#cursorAt(log, target, limits);
    const validEnd = Math.min(cursor.validEnd.position, log.extentsWritten.position);
    // For a read by offset, the position is unknown until the frame that contains the offset is
    // found.
    let out = position === null ? null : new ReadBuilder(position, limits);
    while (cursor.at.position < validEnd && !out?.isFull) {
      const hasRecords = out !== null && out.count > 0;
      let verdict = cursor.tryValidate();
      if (verdict === null) {
        // Return the records collected so far instead of doing more I/O.
        if (hasRecords) break;
        verdict = await cursor.validate();
        this.#checkStale(log, cursor.extent, position);
      }
      if (verdict !== "frame") {
        if (hasRecords) break;
        await this.#skipCorruptRangeOrThrow(log, cursor, target);
        continue;
      }
      const { at, header } = cursor;
      const body = cursor.body();
      if (out === null && at.offset + header.entryCount > target.at) {
        out = new ReadBuilder(positionInBody(body, at, target.at), limits);
      }
      out?.take({ ...header, body }, { at, validEnd });
      this.#advanceAndIndex(cursor);
    }
    if (out === null || out.count === 0) throw new StaleRead();
    out.isCutShort = !out.isFull && cursor.at.position === validEnd &&
      validEnd < log.writtenPosition;
    return out.finish();
  }

  /** Advances past a valid frame. If it is the frontier of an incomplete index, the index grows. */
  #advanceAndIndex(cursor: ExtentCursor): void {
    const { at, extent, extent: { index } } = cursor;
    const isFrontier = index?.frontier?.position === at.position;
    cursor.advance();
    if (!isFrontier) return;
    if (at.position >= cursor.validEnd.position) {
      index.frontier = null;
      if (index.size === 0) extent.index = FrameIndex.NO_POINTS;
      return;
    }
    copyPoint(index.frontier!, at);
    if (cursor.location - index.lastFrameLocation < this.#store.limits.indexStrideBytes) return;
    index.add(at, cursor.location);
    this.#store.indexes.markUsed(extent);
  }

  async #pointOnce(
    log: LogState,
    position: number,
  ): Promise<{ point: LogPoint; extentIndex: number; usedBytes: number }> {
    // At or after the end of the extents, older records were truncated and newer ones are in the
    // journal.
    if (position >= log.extentsWritten.position) {
      const last = log.extents.length - 1;
      const usedBytes = log.extents[last]?.usedBytes ?? 0;
      return { point: { ...log.extentsWritten }, extentIndex: last, usedBytes };
    }
    const target: LogTarget = { measure: "position", at: position };
    const cursor = await this.#cursorAt(log, target);
    const { extent } = cursor;
    while (cursor.at.position < cursor.validEnd.position) {
      const verdict = cursor.tryValidate() ?? await cursor.validate();
      this.#checkStale(log, extent, position);
      if (verdict !== "frame") {
        await this.#skipCorruptRangeOrThrow(log, cursor, target);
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
      const usedBytes = before === 0 ? cursor.location : cursor.end;
      return { point, extentIndex: log.extents.indexOf(extent), usedBytes };
    }
    throw new StaleRead();
  }

  async #cursorAt(
    log: LogState,
    target: LogTarget,
    { maxBytes: moreBytes, window }: Pick<ReadLimits, "maxBytes" | "window"> = { maxBytes: 0 },
  ): Promise<ExtentCursor> {
    const { at, measure } = target;
    const extent = log.extents[log.extentAt(at, measure)];
    if (extent === undefined) throw errorBeforeFirstExtent(log, target);
    const index = await this.#ensureIndex(log, extent, target);
    this.#checkStale(log, extent, measure === "position" ? at : null);
    const point = index.find(target);
    const { indexStrideBytes } = this.#store.limits;
    const start = point?.location ?? 0;
    const end = start + indexStrideBytes + moreBytes;
    if (moreBytes >= TRIMMED_READ_BYTES_MIN && index.frontier === null && end < extent.usedBytes) {
      // End the read at a frame boundary. A partly loaded frame is useless, and the next read would
      // load it again. With large batches, that would read a third more bytes.
      const lastFrame = index.floorLocation(end);
      if (lastFrame > start && end - lastFrame > 2 * indexStrideBytes) moreBytes -= end - lastFrame;
    }
    return this.#cursor(log, { extent, point, moreBytes, window });
  }

  #cursor(
    log: LogState,
    { disk, extent, point, moreBytes, window }: {
      disk?: SalvageReader;
      extent: Extent;
      point: (LogPoint & { location: number }) | null;
      moreBytes: number;
      window?: Uint8Array | undefined;
    },
  ): ExtentCursor {
    const { indexStrideBytes } = this.#store.limits;
    // Once a log is known to be damaged, an unreadable sector must not fail the reads of its
    // neighbors.
    const source = log.damaged.length === 0
      ? this.#store
      : { key: this.#store.key, disk: disk ?? new SalvageReader(this.#store.disk) };
    return new ExtentCursor(extent, source, {
      logId: log.id,
      validEnd: log.extentEnd(log.extents.indexOf(extent)),
      at: point ?? extent.first,
      location: point?.location ?? 0,
      endLocation: extent.usedBytes,
      windowBytes: indexStrideBytes + moreBytes,
      window,
    });
  }

  /**
   * Restarts the read if the extent was freed. Freed space may contain any data, which is not
   * corruption.
   */
  #checkStale(log: LogState, extent: Extent, position: number | null): void {
    if (extent.isFreed || log.isClosed) throw new StaleRead();
    if (position !== null && position >= log.extentsWritten.position) throw new StaleRead();
  }

  /**
   * Restarts a read past the extent's end. Truncated space may belong to another log, and is not
   * corrupt.
   */
  #checkTruncated(log: LogState, extent: Extent, position: number): void {
    const end = log.extentEnd(log.extents.indexOf(extent));
    if (position >= end.position) throw new StaleRead();
  }

  /**
   * Skips a corrupt range before the requested record.
   * @throws {CorruptionError} if the range contains the record.
   */
  async #skipCorruptRangeOrThrow(
    log: LogState,
    cursor: ExtentCursor,
    target: LogTarget,
  ): Promise<void> {
    const error = await this.#corruptRangeAt(log, cursor);
    if (cursor.at[target.measure] > target.at) throw error;
  }

  /**
   * Records the current frame as corrupt, advances the cursor to the next valid frame, and returns
   * the error.
   */
  async #corruptRangeAt(log: LogState, cursor: ExtentCursor): Promise<CorruptionError> {
    const { extent } = cursor;
    const first = { ...cursor.at };
    const fileOffset = extent.start + cursor.location;
    this.#checkTruncated(log, extent, first.position);
    const next = await cursor.skipCorruptRange();
    this.#checkStale(log, extent, null);
    this.#checkTruncated(log, extent, first.position);
    // CL4. Make the log warm, because its cold record does not include the corrupt range.
    if (log.cold !== null) this.#store.makeWarm(log);
    const range = { fileNumber: extent.file.number, fileOffset, first, next: { ...next } };
    if (log.addCorruptRange(range)) this.#store.onDamage(log, "corrupt");
    if (extent.index !== null && cursor.location < cursor.endLocation) {
      if (extent.index === FrameIndex.NO_POINTS) extent.index = new FrameIndex();
      extent.index.insert(cursor.at, cursor.location);
    }
    return new CorruptionError(log.name, first.position, extent.file.name, fileOffset);
  }

  async #scan(log: LogState, extent: Extent): Promise<void> {
    this.#checkStale(log, extent, null);
    const index = new FrameIndex();
    // The extent may end with frames that are allocated but not yet written. Do not scan those.
    const { position } = log.extentEnd(log.extents.indexOf(extent));
    const validEnd = Math.min(position, log.extentsWritten.position);
    await this.#visitFrames(log, extent, validEnd, (cursor, isAfterCorruptRange) => {
      const isDue =
        cursor.location - index.lastFrameLocation >= this.#store.limits.indexStrideBytes;
      if (isDue || isAfterCorruptRange) index.add(cursor.at, cursor.location);
    });
    extent.index = index.size === 0 ? FrameIndex.NO_POINTS : index;
  }

  /**
   * Calls `visit` for each frame of an extent that starts before `validEnd`, and records corrupt
   * ranges.
   */
  async #visitFrames(
    log: LogState,
    extent: Extent,
    validEnd: number,
    visit: (cursor: ExtentCursor, isAfterCorruptRange: boolean) => void,
  ): Promise<void> {
    const windowBytes = this.#store.limits.indexStrideBytes + SCAN_WINDOW_BYTES;
    const window = new Uint8Array(Math.min(windowBytes, extent.usedBytes));
    const cursor = this.#cursor(log, { extent, point: null, moreBytes: SCAN_WINDOW_BYTES, window });
    let isAfterCorruptRange = false;
    while (cursor.at.position < validEnd) {
      const verdict = cursor.tryValidate() ?? await cursor.validate();
      this.#checkStale(log, extent, null);
      if (verdict === "frame") {
        visit(cursor, isAfterCorruptRange);
        cursor.advance();
      } else await this.#corruptRangeAt(log, cursor);
      isAfterCorruptRange = verdict !== "frame";
    }
  }
}

const NO_CONTENT = { bytes: new Uint8Array(0), frame: { bodyBytes: 0, seed: 0, checksum: 0 } };

/** A read of at least this many bytes ends at a frame boundary, if the index has one. */
const TRIMMED_READ_BYTES_MIN = 512 * 1024;
/** Read size for extent scans, in bytes. */
const SCAN_WINDOW_BYTES = 1 << 20;
/**
 * Maximum number of concurrent extent scans. A failover reads the ends of thousands of logs.
 * Unbounded, these scans would use gigabytes of memory, and none would finish before the requesting
 * nodes time out.
 */
const SCANS_MAX = 16;
/**
 * Maximum number of attempts for a read that races with truncations or trims. Exceeding it
 * indicates a bug.
 */
const STALE_READS_MAX = 1000;

/**
 * Returns the error for a read of a record that lies before the log's first extent. If the record
 * is in a known corrupt range, whose extent was freed, that is corruption. Otherwise the log has
 * changed during the read, and the read must restart.
 */
function errorBeforeFirstExtent(log: LogState, { at, measure }: LogTarget): Error | StaleRead {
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
    `Position ${position} is out of range for log ${log.name}, which has positions ${log.start.position} to ${log.endPosition}.`,
  );
}

/**
 * Called for each attempt, because the message may be truncated or trimmed during the lookup.
 *
 * @throws {OutOfRangeError}
 */
function checkOffset(log: LogState, offset: number): void {
  if (offset >= log.start.offset && offset < log.writtenOffset) return;
  throw new OutOfRangeError(
    `Offset ${offset} is out of range for log ${log.name}, which has offsets ${log.start.offset} to ${log.writtenOffset}.`,
  );
}

function emptyResult(firstPosition: number, firstOffset: number): ReadResult {
  return { ...NO_RECORDS, firstPosition, firstOffset, isContinued: false };
}
