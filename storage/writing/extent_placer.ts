/**
 * Allocates frames in a log's own extents: first for its journaled records, then for its new
 * records.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES, DiskError, type DiskWrite } from "../../world/mod.ts";
import {
  alignExtent,
  type ByteRange,
  type CatalogRecord,
  type Extent,
  frameBytes,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import { emptyList } from "../common/mod.ts";
import { cutOffPartOf, ExtentSpaceNeeded, type FrameAllocator } from "./frame_allocator.ts";
import type { LogState } from "./log_state.ts";
import {
  bodyBytesOf,
  type FrameOwner,
  NO_STAGED_FRAMES,
  type StagedFrame,
  type Staging,
} from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";
import type { PlacedFrame } from "./tail_cache.ts";
import { WriteList } from "./write_list.ts";

/**
 * Frames for the tail cache are merged only below this mean size, in bytes. Larger ones don't
 * justify the copy.
 */
const UNMERGED_BYTES_MIN = 8 * 1024;

/** The destination of a placement's buffers and catalog records. */
interface PlacementOptions {
  staging: Staging;
  records: CatalogRecord[];
  /** Whether to write through the tail cache. */
  isCached?: boolean;
}

/**
 * A log whose frames were allocated in its own extents, and the state needed to undo the
 * allocation.
 */
export interface ExtentPlacement {
  log: LogState;
  tail: Extent | undefined;
  sizeBytes: number;
  /** Whether the tail extent was empty and was removed. */
  wasPopped: boolean;
  /** Total size of the new frames. */
  frameBytes: number;
  /** The write that contains the end of the last frame. */
  lastWrite: DiskWrite;
  /** Whether the frames end beyond the zeroes of earlier commits. */
  isNewSpace: boolean;
}

/**
 * Allocates extent frames and builds their writes. The commit cycle and the record mover each own
 * one instance.
 */
export class ExtentPlacer {
  /** The writes for all allocated frames. */
  readonly list: WriteList = new WriteList();
  readonly placements: ExtentPlacement[] = [];
  readonly #store: StoreDeps;
  readonly #allocator: FrameAllocator;
  /**
   * The error of a failed file creation since {@link begin}, and the smallest request size that
   * failed.
   */
  #rejection: { bytes: number; error: unknown } | null = null;
  /** Whether {@link confirm} was called since {@link begin}. */
  #isConfirmed = false;

  constructor(store: StoreDeps, allocator: FrameAllocator) {
    this.#store = store;
    this.#allocator = allocator;
  }

  /** Clears the previous placements. */
  begin(): void {
    this.list.clear();
    emptyList(this.placements);
    this.#rejection = null;
    this.#isConfirmed = false;
  }

  /**
   * Returns the free ranges that {@link undo} would give back to logs. When a commit cycle adds an
   * extent to a log, it frees the unused end of the previous one. If the cycle fails, the log gets
   * that end back.
   *
   * ⛔ Only other logs in the same cycle may allocate these ranges, because the undo frees their new
   * extents first. Any other owner would share its bytes with a log:
   *
   * 1. Log A gets a new extent, which frees the unused end of its old one.
   * 2. The cycle waits for a new data file, for log B.
   * 3. An append arrives, and the store reserves space for a full disk. It takes A's old end.
   * 4. The file doesn't fit on the disk. The undo gives the end back to A.
   * 5. The reserved range is later released. Log C gets it, and overwrites A's new records.
   */
  revocableRanges(): ByteRange[] {
    if (this.#isConfirmed) return [];
    return this.placements
      .flatMap(({ tail, sizeBytes }) => tail === undefined ? [] : [cutOffPartOf(tail, sizeBytes)])
      .filter(({ length }) => length > 0);
  }

  /** Called before the frames are written. From then on, the freed ranges stay free. */
  confirm(): void {
    this.#isConfirmed = true;
  }

  /**
   * Allocates frames in a log's extents: first for its records that are only in the journal, then
   * for its new data. For each new extent, it adds the journal entry that announces it to
   * `options.records`. Returns false if there is no space; the log's old and new records then use
   * the journal.
   *
   * Returns a promise only in the rare case that it must wait for a new file.
   */
  tryPlace(
    log: LogState,
    stagedFrames: readonly StagedFrame[],
    options: PlacementOptions,
  ): boolean | Promise<boolean> {
    const allFrames = this.#stagedFramesFor(log, stagedFrames, options);
    const layOut = () => this.#layOut(log, allFrames, options);
    const end = (isPlaced: boolean) => {
      if (log.hasJournaled) options.staging.recycle(allFrames);
      return isPlaced;
    };
    if (this.tryLayOut(layOut)) return end(true);
    return this.layOutOrGrow(layOut).then(
      () => end(true),
      (error) => isNoSpace(error) ? end(false) : Promise.reject(error),
    );
  }

  /**
   * Undoes the frame allocations of all logs in this commit cycle, and frees their new extents.
   * Adding an extent had cut off the unused end of the log's previous one. The log gets that end
   * back only with `isUntouched`, which means that no frame was written and no log has changed
   * since.
   */
  undo({ isUntouched }: { isUntouched: boolean }): void {
    // Undo in reverse order, because a placement may use space that the previous one freed.
    for (const { log, tail, sizeBytes } of this.placements.splice(0).reverse()) {
      this.#store.tails.drop(log);
      if (isUntouched) this.#allocator.undo(log, { tail, sizeBytes });
      else for (const extent of log.rollBack()) this.#store.files.release(extent.range);
    }
  }

  /** Runs `layOut`. Returns false if the existing files have no space. */
  tryLayOut(layOut: () => void): boolean {
    try {
      layOut();
      return true;
    } catch (error) {
      if (error instanceof ExtentSpaceNeeded) return false;
      throw error;
    }
  }

  /**
   * Runs `layOut`, and adds a data file and retries if the existing files have no space.
   * @throws {DiskError}
   */
  async layOutOrGrow(layOut: () => void): Promise<void> {
    for (;;) {
      try {
        return layOut();
      } catch (error) {
        if (!(error instanceof ExtentSpaceNeeded)) throw error;
        const { bytes, bytesMin } = error;
        // Don't try again to create a data file if that has just failed. On a full disk, each of
        // ten thousand logs would try it, which would block all appends.
        if (this.#rejection !== null && bytes >= this.#rejection.bytes) {
          return this.#layOutSmallest(layOut, this.#rejection.error);
        }
        try {
          await this.#store.files.grow(bytes, { lengthMin: bytesMin });
        } catch (failure) {
          if (!isNoSpace(failure)) throw failure;
          this.#rejection = { bytes, error: failure };
          return this.#layOutSmallest(layOut, failure);
        }
      }
    }
  }

  /**
   * Retries with minimum-size extents. Even on a full disk, the files may have a large enough gap.
   */
  #layOutSmallest(layOut: () => void, failure: unknown): void {
    this.#allocator.acceptsSmallest = true;
    try {
      layOut();
    } catch (error) {
      throw error instanceof ExtentSpaceNeeded ? failure : error;
    } finally {
      this.#allocator.acceptsSmallest = false;
    }
  }

  /**
   * Allocates frames for all of a log's data, or for none. Adds the catalog records of new extents
   * to `records`.
   *
   * @throws {ExtentSpaceNeeded} if the files have no space. The log is then unchanged.
   */
  #layOut(
    log: LogState,
    stagedFrames: readonly StagedFrame[],
    { isCached, records }: PlacementOptions,
  ): void {
    const { tail } = log;
    const sizeBytes = tail?.sizeBytes ?? 0;
    const extentRecords: CatalogRecord[] = [];
    const placed: PlacedFrame[] = [];
    let rest = 0;
    for (const staged of stagedFrames) rest += frameBytes(staged.bodyBytes);
    const totalBytes = rest;
    try {
      for (const staged of stagedFrames) {
        const bytes = frameBytes(staged.bodyBytes);
        const extent = this.#extentFor(log, { bytes, rest, records: extentRecords });
        placed.push({ extent, staged, location: this.#allocator.seal(log, extent, staged) });
        rest -= bytes;
      }
    } catch (error) {
      if (error instanceof ExtentSpaceNeeded) this.#allocator.undo(log, { tail, sizeBytes });
      throw error;
    }
    for (const record of extentRecords) records.push(record);
    const isListed = isCached &&
      this.#store.tails.maybeAdd(log, { frames: placed, list: this.list });
    if (!isListed) this.#listWrites(placed);
    this.placements.push({
      log,
      tail,
      sizeBytes,
      wasPopped: tail?.isFreed ?? false,
      frameBytes: totalBytes,
      lastWrite: this.list.writes.at(-1)!,
      isNewSpace: log.tail!.laidOutBytes > log.tail!.prefilledBytes,
    });
  }

  #listWrites(placed: readonly PlacedFrame[]): void {
    for (const { extent, staged, location } of placed) {
      this.list.add(extent.file, {
        fileOffset: extent.start + location,
        buffer: staged.chunk.bytes,
        bufferOffset: staged.start,
        length: frameBytes(staged.bodyBytes),
        // Use the page cache, because the next small frame continues in the middle of this block.
        throughCache: staged.ownsBlock,
      });
    }
    const { extent, staged } = placed.at(-1)!;
    this.#terminate(extent, staged);
  }

  #extentFor(
    log: LogState,
    { bytes, rest: remainingBytes, records }: {
      bytes: number;
      rest: number;
      records: CatalogRecord[];
    },
  ): Extent {
    const { tail } = log;
    const fits = tail !== undefined && tail.journalEpoch === this.#store.epoch.number &&
      tail.laidOutBytes + bytes <= tail.sizeBytes;
    if (fits) return tail;
    const { extent, record } = this.#allocator.add(log, {
      bytesMin: bytes,
      remainingBytes,
      tailBytes: tail?.laidOutBytes ?? 0,
      first: log.laidOut,
    });
    records.push(record);
    return extent;
  }

  /**
   * Appends zeroes after the last frame. They mark the end of the log, because stale bytes may
   * follow.
   */
  #terminate(extent: Extent, staged: StagedFrame): void {
    const end = staged.start + frameBytes(staged.bodyBytes);
    // Pad to the block boundary if the buffer allows, so that the next log's frames can share the
    // same write.
    const paddingBytes = staged.ownsBlock
      ? alignExtent(end + TERMINATOR_BYTES) - end
      : TERMINATOR_BYTES;
    const length = Math.min(paddingBytes, extent.sizeBytes - extent.laidOutBytes);
    staged.chunk.bytes.fill(0, end, end + length);
    const write = this.list.writes.at(-1)!;
    assert(write.bufferOffset + write.length === end, "the last write ends at the last frame");
    write.length += length;
  }

  /** Returns the log's journaled records, if any, followed by its new data. */
  #stagedFramesFor(
    log: LogState,
    stagedFrames: readonly StagedFrame[],
    { isCached, staging }: PlacementOptions,
  ): readonly StagedFrame[] {
    if (!log.hasJournaled) {
      if (stagedFrames.length === 1) return stagedFrames;
      if (isCached && bodyBytesOf(stagedFrames) >= UNMERGED_BYTES_MIN * stagedFrames.length) {
        return stagedFrames;
      }
      const owner: FrameOwner = { stagedFrames: [...stagedFrames], blockOffset: -1 };
      staging.gather(owner);
      return owner.stagedFrames;
    }
    const owner: FrameOwner = { stagedFrames: NO_STAGED_FRAMES, blockOffset: -1 };
    staging.startBlock(this.#blockOffsetOf(log, stagedFrames));
    const frames = this.#store.journaled.framesOf(log);
    while (frames.next()) staging.addBuffered(owner, frames);
    for (const staged of stagedFrames) {
      const { chunk, count, entryCount, payloadBytes, isContinued } = staged;
      if (isContinued) {
        const bytes = chunk.bytes.subarray(staged.bodyStart, staged.end);
        staging.addPart(owner, { bytes, count, entryCount, payloadBytes, isContinued });
      } else staging.addBuffered(owner, staged);
    }
    staging.endBlock();
    return owner.stagedFrames;
  }

  /**
   * Returns the offset within a disk block at which the log continues, or 0 if it needs a new
   * extent.
   */
  #blockOffsetOf(log: LogState, stagedFrames: readonly StagedFrame[]): number {
    const { tail } = log;
    if (tail === undefined || tail.journalEpoch !== this.#store.epoch.number) return 0;
    let bytes = log.journaledOnlyBytes;
    for (const staged of stagedFrames) bytes += staged.bodyBytes;
    return tail.laidOutBytes + frameBytes(bytes) <= tail.sizeBytes
      ? tail.laidOutBytes % DIRECT_BLOCK_BYTES
      : 0;
  }
}

/**
 * Returns whether an operation ran out of space. Excludes syncs, because a sync that runs out of
 * space loses data.
 */
export function isNoSpace(error: unknown): boolean {
  return error instanceof DiskError && error.code === "NoSpace" && error.op !== "sync";
}
