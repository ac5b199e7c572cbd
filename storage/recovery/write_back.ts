/**
 * After an unclean shutdown, rewrites and syncs the frames that no sync is known to cover.
 *
 * ⛔ A sync alone is not enough, because the kernel marks pages as clean after a failed sync:
 *
 * 1. The next process reads frames from the page cache that are not on disk.
 * 2. Its sync finds no dirty pages, and succeeds.
 * 3. A power loss destroys data that the process has acknowledged
 *    (docs/internals/crash-recovery.md).
 *
 * Rewriting the same bytes makes the pages dirty again.
 *
 * Frames are read and validated again before the rewrite, which detects pages that the kernel has
 * evicted since the scan. A crash during the rewrite leaves each sector with either its old or its
 * new contents. The original crash could have produced the same state.
 *
 * @module
 */

import { assert, type Disk, type DiskFile, type DiskWrite } from "../../world/mod.ts";
import {
  cursorOver,
  type DataFiles,
  type ExtentCursor,
  type FrameSource,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import type { UnsyncedFrameRange } from "./unsynced_frames.ts";

/**
 * Initial and maximum read size per range, in bytes. A larger frame is still loaded in one read.
 */
const WINDOW_BYTES_MIN = 1 << 14;
const WINDOW_BYTES_MAX = 1 << 20;
/** Maximum number of bytes and of writes per disk call. */
const COMMIT_BYTES = 1 << 20;
const COMMIT_WRITES = 256;
/** Number of logs that are read concurrently. Their data is not in the page cache. */
const READ_CONCURRENCY = 32;

/** A disk whose data files were dropped from the page cache. Only such a disk is written back. */
export interface ReloadedDisk {
  readonly reloaded: Disk;
}

/** Dependencies of {@link writeBack}. */
interface WriteBackWorld extends FrameSource {
  disk: Disk;
  files: DataFiles;
}

/**
 * Rewrites the frames in `ranges`, syncs their files, and returns the number of bytes written.
 * Returns `null` if frames have disappeared because the kernel evicted unsynced pages. Recovery
 * must then restart.
 *
 * @throws {DiskError}
 */
export async function writeBack(
  ranges: readonly UnsyncedFrameRange[],
  { reloaded: disk, ...world }: Omit<WriteBackWorld, "disk"> & ReloadedDisk,
): Promise<number | null> {
  const rewriter = new WriteBack({ ...world, disk });
  // ⛔ Rewrite each log's ranges in order. A range is rewritten with the zeroes after it, which mark
  // the log's end. Those zeroes may really be the next frame, which the kernel evicted before it
  // was synced. Reading that frame afterwards detects the loss.
  const remainingLogs = Map.groupBy(ranges, ({ logId }) => logId).values();
  const runWorker = async () => {
    for (const logRanges of remainingLogs) {
      for (const range of logRanges) if (!await rewriter.add(range)) return false;
    }
    return true;
  };
  const workers = Array.from({ length: READ_CONCURRENCY }, runWorker);
  // ⛔ Wait for all workers even if one fails. The caller then closes the disk and unlocks the
  // directory, and no write may still be in flight.
  await Promise.allSettled(workers);
  const results = await Promise.all(workers);
  if (results.includes(false)) return null;
  await rewriter.finish();
  return rewriter.bytes;
}

class WriteBack {
  bytes = 0;
  readonly #world: WriteBackWorld;
  #writes: DiskWrite[] = [];
  readonly #files = new Set<DiskFile>();
  /** The logs of which a range is being read. */
  readonly #readingLogs = new Set<number>();
  #pendingBytes = 0;
  /** Serializes commits, because the disk accepts only one at a time. */
  #lastCommit: Promise<void> = Promise.resolve();

  constructor(world: WriteBackWorld) {
    this.#world = world;
  }

  /**
   * Queues a range for rewriting. Returns false if its bytes have changed since the recovery scan.
   */
  async add(range: UnsyncedFrameRange): Promise<boolean> {
    assert(!this.#readingLogs.has(range.logId), "a log's ranges are rewritten one after another");
    this.#readingLogs.add(range.logId);
    return await this.#add(range).finally(() => this.#readingLogs.delete(range.logId));
  }

  async #add(range: UnsyncedFrameRange): Promise<boolean> {
    const cursor = cursorOver(range.extent, this.#world, {
      ...range,
      windowBytes: WINDOW_BYTES_MIN,
    });
    let from = cursor.location;
    while (cursor.at.position < range.endPosition) {
      let verdict = cursor.tryValidate();
      if (verdict === null) {
        await this.#queueWrite(cursor, { from, to: cursor.location });
        from = cursor.location;
        verdict = await cursor.validate();
        cursor.growWindow(WINDOW_BYTES_MAX);
      }
      if (verdict !== "frame") return false;
      cursor.advance();
    }
    await this.#queueWrite(cursor, { from, to: cursor.location });
    // Also rewrite the zeroes that mark the log's end. Stale bytes there would look like a torn
    // tail.
    if (await cursor.validate() !== "empty") return true;
    const end = Math.min(cursor.location + TERMINATOR_BYTES, cursor.endLocation);
    await this.#queueWrite(cursor, { from: cursor.location, to: end });
    return true;
  }

  async finish(): Promise<void> {
    await this.#commit([...this.#files]);
  }

  async #commit(syncs: readonly DiskFile[]): Promise<void> {
    const writes = this.#writes;
    this.#writes = [];
    this.#pendingBytes = 0;
    this.#lastCommit = this.#lastCommit.then(() => this.#world.disk.commit(writes, syncs));
    await this.#lastCommit;
  }

  async #queueWrite(
    cursor: ExtentCursor,
    { from, to }: { from: number; to: number },
  ): Promise<void> {
    const buffer = cursor.loaded(from, to);
    const { length } = buffer;
    if (length === 0) return;
    const file = cursor.extent.file.disk!;
    this.#files.add(file);
    this.#writes.push({
      file,
      fileOffset: cursor.extent.start + from,
      buffer,
      bufferOffset: 0,
      length,
    });
    this.bytes += length;
    this.#pendingBytes += length;
    if (this.#pendingBytes < COMMIT_BYTES && this.#writes.length < COMMIT_WRITES) return;
    await this.#commit([]);
  }
}
