/**
 * Allocates frames at the end of a log's last extent, or in a new extent. Does no I/O.
 *
 * @module
 */

import { assert, hasSlowAssertions } from "../../world/mod.ts";
import {
  alignExtent,
  type ByteRange,
  CATALOG_LOG_ID,
  type CatalogRecord,
  Extent,
  EXTENT_SHRINK_MAX,
  FRAME_HEADER_BYTES,
  frameBytes,
  FrameHeader,
  FrameIndex,
  type LogPoint,
  sealFrame,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import { RECORD_HEADER_BYTES, type RecordCounts } from "../common/mod.ts";
import type { JournalEpoch } from "./checkpoint_mark.ts";
import type { LogState } from "./log_state.ts";
import type { Chunk } from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";

/**
 * Thrown when no data file has space. `bytes` is the preferred extent size, and `bytesMin` is the
 * minimum.
 */
export class ExtentSpaceNeeded {
  constructor(readonly bytes: number, readonly bytesMin: number) {}
}

/** The requirements for a new extent. */
interface ExtentRequest {
  /** The smallest usable size. */
  bytesMin: number;
  /** Bytes that are waiting to be written to it. */
  remainingBytes: number;
  /** Bytes of frames in the log's last extent. */
  tailBytes: number;
  /** The log point at which the new extent starts. */
  first: LogPoint;
}

/** The catalog record of a new extent. */
type ExtentRecord = Extract<CatalogRecord, { kind: "extent" }>;

/** A frame body in a buffer, with headroom for the frame header. */
interface FrameBody extends RecordCounts {
  chunk: Chunk;
  /** Buffer offset of the headroom. */
  start: number;
  bodyBytes: number;
  isContinued: boolean;
}

/**
 * Allocates extents and writes frame headers for one store. Called by the extent placers and the
 * journal.
 */
export class FrameAllocator {
  /** Whether to accept any extent of at least `bytesMin`. Set when the disk is full. */
  acceptsSmallest = false;
  readonly #store: StoreDeps;
  readonly #header = new FrameHeader();

  constructor(store: StoreDeps) {
    this.#store = store;
  }

  /**
   * Adds an extent to the log, and shrinks the previous extent to its used size.
   *
   * @throws {ExtentSpaceNeeded} if the files have no space. Nothing is changed in that case.
   */
  add(log: LogState, request: ExtentRequest): { extent: Extent; record: ExtentRecord } {
    const { epoch, mark } = this.#store;
    const { tail } = log;
    const keptBytes = tail === undefined || request.tailBytes === 0
      ? 0
      : Math.min(tail.sizeBytes, alignExtent(request.tailBytes + TERMINATOR_BYTES));
    if (tail !== undefined && keptBytes === 0) mark.preserve(log);
    const { range, isFresh } = this.#findRange(log, request, keptBytes);
    const extent = emptyExtent(range, epoch, { first: request.first, isFresh });
    extent.isNew = true;
    const record: ExtentRecord = {
      kind: "extent",
      logId: log.id,
      fileNumber: range.file.number,
      start: range.start,
      sizeBytes: range.length,
      generation: extent.generation,
      first: { ...request.first },
      previousBytes: tail === undefined ? -1 : keptBytes,
      previousUsedBytes: request.tailBytes,
      previousLastControl: tail?.laidOutControl ?? -1,
    };
    if (tail !== undefined) {
      mark.preserveSize(log, tail);
      tail.sizeBytes = keptBytes;
      if (keptBytes === 0) log.extents.pop()!.isFreed = true;
    }
    log.addExtent(extent);
    return { extent, record };
  }

  /**
   * Frees the extents that {@link add} gave to a log whose frames will not be written, and restores
   * the size of its previous last extent. `tail` and `sizeBytes` are that extent and its former
   * size. `add` has freed the unused end of that extent, and that space must still be free.
   */
  undo(log: LogState, { tail, sizeBytes }: { tail: Extent | undefined; sizeBytes: number }): void {
    for (const extent of log.rollBack()) this.#store.files.release(extent.range);
    if (tail === undefined) return;
    this.#store.files.claim(cutOffPartOf(tail, sizeBytes));
    tail.sizeBytes = sizeBytes;
    if (!tail.isFreed) return;
    tail.isFreed = false;
    log.extents.push(tail);
  }

  /**
   * Reuses the remainder of an older epoch's extent if it is large enough, and otherwise allocates
   * new space.
   */
  #findRange(
    log: LogState,
    { bytesMin, remainingBytes }: ExtentRequest,
    keptBytes: number,
  ): { range: ByteRange; isFresh: boolean } {
    const { tail } = log;
    const spareAt = alignExtent(keptBytes);
    const spare = tail === undefined ? null : {
      file: tail.file,
      start: tail.start + spareAt,
      length: tail.range.length - spareAt,
    };
    const isUsable = spare !== null && spare.length >= bytesMin && spare.file.disk !== null &&
      spare.start + spare.length <= spare.file.sizeBytes && !tail!.isNew &&
      !spare.file.shared?.overlaps(spare.start, spare.start + spare.length);
    if (isUsable) return { range: spare, isFresh: false };
    if (spare !== null) this.#store.files.release(spare);
    const { extentBytesMin, extentBytesMax } = this.#store.limits;
    const useful = Math.max(extentBytesMin, log.allocatedBytes, remainingBytes + TERMINATOR_BYTES);
    const target = Math.max(alignExtent(bytesMin), Math.min(extentBytesMax, alignExtent(useful)));
    const range = this.#tryPreferred(log, target) ?? this.#allocate(target, alignExtent(bytesMin));
    if (range === null) {
      if (spare !== null) this.#store.files.claim(spare);
      throw new ExtentSpaceNeeded(target, this.#floorOf(target, alignExtent(bytesMin)));
    }
    const isFresh = range.start >= range.file.writtenBytes;
    range.file.writtenBytes = Math.max(range.file.writtenBytes, range.start + range.length);
    return { range, isFresh };
  }

  /**
   * Allocates `target` bytes of the kind of space that the log prefers. Returns `null` if there is
   * none or the log has no preference; the caller then takes any space. The journal prefers space
   * that was written before, where its small synced writes are faster (zero_ahead.ts). Maximum-size
   * extents prefer unwritten space, to leave the other kind to the journal.
   */
  #tryPreferred(log: LogState, target: number): ByteRange | null {
    if (log.id === CATALOG_LOG_ID) return this.#store.files.allocateOnly("written", target);
    if (target < this.#store.limits.extentBytesMax) return null;
    return this.#store.files.allocateOnly("unwritten", target);
  }

  /**
   * Allocates `target` bytes, or a smaller extent if only that fits, for example at the end of a
   * file.
   */
  #allocate(target: number, minimum: number): ByteRange | null {
    const floor = this.acceptsSmallest ? minimum : this.#floorOf(target, minimum);
    for (let length = target; length > floor; length = alignExtent(length / 2)) {
      const range = this.#store.files.allocate(length);
      if (range !== null) return range;
      if (length === alignExtent(length / 2)) break;
    }
    return this.#store.files.allocate(floor);
  }

  /** Returns the minimum extent size that a log accepts unless the disk is full. */
  #floorOf(target: number, minimum: number): number {
    const { extentBytesMin } = this.#store.limits;
    return Math.max(minimum, extentBytesMin, alignExtent(target / EXTENT_SHRINK_MAX));
  }

  /**
   * Allocates the log's next frame in the extent, and writes its header. Returns its location in
   * the extent.
   */
  seal(log: LogState, extent: Extent, body: FrameBody): number {
    const header = this.#header;
    const { indexes, key, limits } = this.#store;
    const { laidOut } = log;
    header.bodyBytes = body.bodyBytes;
    header.isContinued = body.isContinued;
    header.hasBatches = body.payloadBytes !== body.bodyBytes - body.count * RECORD_HEADER_BYTES;
    header.logId = log.id;
    header.journalEpoch = extent.journalEpoch;
    header.generation = extent.generation;
    header.count = body.count;
    header.entryCount = body.entryCount;
    header.unsyncedPositions = laidOut.position - log.extentsSyncedPosition;
    header.firstPosition = laidOut.position;
    header.firstOffset = laidOut.offset;
    sealFrame(body.chunk, body.start, { header, key });
    const bytes = frameBytes(body.bodyBytes);
    const bodyEnd = body.start + FRAME_HEADER_BYTES + body.bodyBytes;
    body.chunk.bytes.fill(0, bodyEnd, body.start + bytes);
    const location = extent.laidOutBytes;
    assert(log.cold === null, "CL4: a cold log gets no frames");
    assert(
      !extent.isFreed && location + bytes <= extent.sizeBytes,
      "a frame lies within an extent that its log owns",
    );
    assert(
      extent.journalEpoch === this.#store.epoch.number,
      "a journal epoch never writes to the extents of an earlier one",
    );
    if (hasSlowAssertions()) {
      const { cold, free, holes } = extent.file;
      const start = extent.start + location;
      assert(!holes.overlaps(start, start + bytes), "E4: no frame is written to a punched range");
      assert(
        !free.overlaps(start, start + bytes) && !cold.overlaps(start, start + bytes),
        "no frame is written to free space or over a cold log",
      );
    }
    // From here on, a `null` index means that the index was evicted.
    if (location === 0) extent.index = FrameIndex.NO_POINTS;
    if (
      extent.index !== null && location - extent.index.lastFrameLocation >= limits.indexStrideBytes
    ) {
      if (extent.index === FrameIndex.NO_POINTS) extent.index = new FrameIndex();
      extent.index.add(laidOut, location);
      indexes.markUsed(extent);
    }
    if (body.count > body.entryCount) extent.laidOutControl = laidOut.position;
    extent.laidOutBytes += bytes;
    log.layOut(body);
    return location;
  }
}

/** Returns the range that an extent has lost since it had `sizeBytes`. It may be empty. */
export function cutOffPartOf({ range }: Extent, sizeBytes: number): ByteRange {
  const { file, length, start } = range;
  return { file, start: start + length, length: alignExtent(sizeBytes) - length };
}

/**
 * Creates the epoch's next extent, starting at `first`. `isFresh` means that its space has never
 * been written.
 */
export function emptyExtent(
  range: ByteRange,
  epoch: JournalEpoch,
  { first, isFresh }: { first: Readonly<LogPoint>; isFresh: boolean },
): Extent {
  const extent = new Extent({
    file: range.file,
    start: range.start,
    sizeBytes: range.length,
    journalEpoch: epoch.number,
    generation: epoch.nextGeneration++,
    first,
    usedBytes: 0,
    lastControl: -1,
  });
  if (isFresh) extent.zeroedBytes = 0;
  return extent;
}
