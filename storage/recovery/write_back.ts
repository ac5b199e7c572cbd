/**
 * After an unclean stop, writes the frames that no sync is known to cover once more, byte for byte, and syncs.
 *
 * ⛔ A sync alone is not enough. After a failed sync the kernel marks the pages as clean:
 *
 * 1. The next process reads frames from the page cache that are not on disk.
 * 2. Its sync has nothing to do, and succeeds.
 * 3. A power loss takes what the process acknowledged (spec/DECISIONS.md).
 *
 * Writing makes the pages dirty again.
 *
 * The frames are read and checked again before they are written, which shows if the kernel has dropped a page
 * meanwhile. A crash leaves each sector with its old or its new bytes. The crash of the process that wrote the
 * frames first could have left the same.
 *
 * @module
 */

import type { Disk, DiskFile, DiskWrite } from "../../world/mod.ts";
import {
  cursorOver,
  type DataFiles,
  type ExtentCursor,
  type FrameSource,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import type { UnsyncedFrameRange } from "./unsynced_frames.ts";

/** Bytes to read first of each range, and at most at a time. A larger frame is read whole. */
const WINDOW_BYTES_MIN = 1 << 14;
const WINDOW_BYTES_MAX = 1 << 20;
/** Bytes and writes that go to the disk in one call. */
const COMMIT_BYTES = 1 << 20;
const COMMIT_WRITES = 256;
/** Logs that are read at the same time. The page cache has none of them. */
const READ_AT_ONCE = 32;

/** What it works with. */
interface WriteBackWorld extends FrameSource {
  disk: Disk;
  files: DataFiles;
}

/**
 * Writes the frames of `ranges` back and syncs their files. Returns the number of bytes written. `null` if the
 * frames are gone: the page cache dropped what was not on disk, and the store must be recovered again.
 *
 * @throws {DiskError}
 */
export async function writeBack(
  ranges: readonly UnsyncedFrameRange[],
  world: WriteBackWorld,
): Promise<number | null> {
  const back = new WriteBack(world);
  // ⛔ Those of one log one after the other. If the page cache drops a frame that was just read, the range before it ends in
  // zeroes, and would write them over the frame. In their order, the frame itself is read after that, and is missing.
  const left = Map.groupBy(ranges, ({ logId }) => logId).values();
  const addSome = async () => {
    for (const ofLog of left) {
      for (const range of ofLog) if (!await back.add(range)) return false;
    }
    return true;
  };
  const added = await Promise.all(Array.from({ length: READ_AT_ONCE }, addSome));
  if (added.includes(false)) return null;
  await back.finish();
  return back.bytes;
}

class WriteBack {
  bytes = 0;
  readonly #world: WriteBackWorld;
  #writes: DiskWrite[] = [];
  readonly #files = new Set<DiskFile>();
  #pendingBytes = 0;
  /** The disk takes one commit at a time. */
  #committed: Promise<void> = Promise.resolve();

  constructor(world: WriteBackWorld) {
    this.#world = world;
  }

  /** False if the bytes have changed since recovery read them. */
  async add(range: UnsyncedFrameRange): Promise<boolean> {
    const cursor = cursorOver(range.extent, this.#world, {
      ...range,
      windowBytes: WINDOW_BYTES_MIN,
    });
    let from = cursor.place;
    while (cursor.at.position < range.endPosition) {
      let verdict = cursor.tryJudge();
      if (verdict === null) {
        await this.#take(cursor, from);
        from = cursor.place;
        verdict = await cursor.judge();
        cursor.growWindow(WINDOW_BYTES_MAX);
      }
      if (verdict !== "frame") return false;
      cursor.advance();
    }
    await this.#take(cursor, from);
    // Also write the zeroes that mark the log's end. With older bytes there, recovery would see a torn tail.
    if (await cursor.judge() !== "empty") return true;
    const end = Math.min(cursor.place + TERMINATOR_BYTES, cursor.endLocation);
    await this.#takeBytes(cursor, { from: cursor.place, to: end });
    return true;
  }

  async finish(): Promise<void> {
    await this.#commit([...this.#files]);
  }

  async #commit(syncs: readonly DiskFile[]): Promise<void> {
    const writes = this.#writes;
    this.#writes = [];
    this.#pendingBytes = 0;
    this.#committed = this.#committed.then(() => this.#world.disk.commit(writes, syncs));
    await this.#committed;
  }

  async #take(cursor: ExtentCursor, from: number): Promise<void> {
    await this.#takeBytes(cursor, { from, to: cursor.place });
  }

  async #takeBytes(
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
