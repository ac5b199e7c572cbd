/**
 * Holds the newest frames of the logs that bypass the journal (`journal_bypass.ts`), in their
 * on-disk form.
 *
 * These logs are written with direct I/O, which causes two problems. Direct I/O writes whole blocks
 * of 4 KiB, but a log usually ends inside a block, so the next write must repeat that block's
 * earlier bytes. And it leaves nothing in the page cache, so a consumer would have to read each new
 * message from the device. This cache solves both: commits write from it, and consumers that keep
 * up read from it.
 *
 * All logs share a ring of buffers, by default 48 of 1 MiB. When the ring is full, the oldest
 * buffer is reused. Each commit adds one *run* of consecutive frames per log:
 *
 * | bytes | content |
 * | ----- | ------- |
 * | from a block boundary | the earlier bytes of this block, copied from the log's previous run |
 * | `[start, end)` | the new frames |
 * | to a block boundary | zeroes, which mark the end of the log |
 *
 * For example, a log ends at byte 10,000 of its extent, and a commit adds 20,000 bytes of frames.
 * The run has the last 1,808 bytes of the previous run, the new frames and 2,768 zeroes. It is
 * written to bytes 8,192 to 32,768. If the previous run was evicted, the write starts at byte
 * 10,000 instead.
 *
 * ⛔ A padded write never touches another log's bytes, and frames stay cached until they are
 * written. Truncated or rejected frames leave the cache, and reads get only frames that are on disk
 * (rules W1 to W4 in docs/internals/storage.md).
 *
 * @module
 */

import { assert, bisect, type Clock, DIRECT_BLOCK_BYTES, type Disk } from "../../world/mod.ts";
import {
  decodeFrameHeader,
  type Extent,
  frameBytes,
  FrameHeader,
  type LogTarget,
  type StorageLimits,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";
import { alignBlock, Chunk, type StagedFrame } from "./staging.ts";
import type { WriteList } from "./write_list.ts";

/** Upper bound of the padding around a run, in bytes. */
const PADDING_BYTES_MAX = 2 * DIRECT_BLOCK_BYTES + TERMINATOR_BYTES;
/** Time without additions after which the next cycle frees the buffers, in milliseconds. */
const IDLE_MS_MAX = 60_000;

/** A sealed frame, and its location in an extent. */
export interface PlacedFrame {
  readonly extent: Extent;
  readonly location: number;
  readonly staged: StagedFrame;
}

/** Consecutive frames of one extent, in `chunk.bytes[start, end)`. */
export interface CachedRun {
  readonly chunk: Chunk;
  /**
   * Index in the buffer of the first byte that matches the log's bytes on disk. Direct I/O writes
   * whole blocks, so the log's earlier bytes in the first block are copied in front of `start`. If
   * they were not cached, this equals `start`.
   */
  readonly knownStart: number;
  readonly start: number;
  end: number;
  readonly extent: Extent;
  /** The location in the extent that corresponds to the start of the buffer. It may be negative. */
  readonly origin: number;
  /** The position and offset of the first frame. */
  readonly position: number;
  readonly offset: number;
}

/** A buffer of the ring. */
interface RingBuffer {
  readonly chunk: Chunk;
  /** The logs with runs in this buffer. */
  readonly logs: LogState[];
}

/** Dependencies of a {@link TailCache}. */
interface TailCacheDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly disk: Pick<Disk, "newBuffer">;
  readonly limits: Pick<StorageLimits, "tailBufferBytes" | "tailCacheBytes">;
}

/** Owns the cached tails of one store. The cycle layout adds frames, and the reader finds them. */
export class TailCache {
  readonly #deps: TailCacheDeps;
  /** The buffers, oldest first. Empty while no log is busy. */
  #ring: RingBuffer[] = [];
  /** The runs of each log, oldest first. The log may have other frames between two of them. */
  readonly #runs = new Map<LogState, CachedRun[]>();
  readonly #header = new FrameHeader();
  /** Number of buffers that the current cycle has started. */
  #cycleBuffers = 0;
  #usedMs = 0;
  /** Number of bytes that the current cycle has added. */
  #cycleBytes = 0;

  constructor(deps: TailCacheDeps) {
    this.#deps = deps;
  }

  /** Size of the ring, which is allocated and freed as a whole. */
  get allocatedBytes(): number {
    return this.#ring.length * this.#deps.limits.tailBufferBytes;
  }

  /** Must be called at the start of a cycle, when no write is in flight. */
  begin(): void {
    if (this.#ring.length === 0) return;
    const nowMs = this.#deps.clock.nowMs();
    if (this.#cycleBytes > 0) this.#usedMs = nowMs;
    this.#cycleBuffers = 0;
    this.#cycleBytes = 0;
    if (nowMs - this.#usedMs < IDLE_MS_MAX) return;
    this.#ring = [];
    this.#runs.clear();
  }

  /**
   * Whether the current commit cycle can add `bytes` more. One cycle may fill only half of the
   * cache, so that it doesn't evict the previous cycle's frames before consumers have read them.
   */
  hasCapacityFor(bytes: number): boolean {
    return this.#cycleBytes + bytes <= this.#deps.limits.tailCacheBytes / 2;
  }

  /**
   * Copies a log's new frames, and adds their writes to the list. Returns false if they don't fit.
   */
  maybeAdd(
    log: LogState,
    { frames, list }: { frames: readonly PlacedFrame[]; list: WriteList },
  ): boolean {
    const { tailBufferBytes } = this.#deps.limits;
    if (this.#ring.length === 0) this.#allocate();
    // ⛔ W2: the ring must not wrap onto the frames of this cycle, which are not written yet.
    if (this.#cycleBuffers + this.#buffersFor(frames) >= this.#ring.length) return false;
    let run: CachedRun | null = null;
    for (const frame of frames) {
      const { bodyBytes, chunk, start } = frame.staged;
      const length = frameBytes(bodyBytes);
      const isSameExtent = run?.extent === frame.extent;
      if (run === null || !isSameExtent || run.end + length + TERMINATOR_BYTES > tailBufferBytes) {
        if (run !== null) this.#write(run, { list, isContinued: isSameExtent });
        run = this.#startRun(log, frame);
      }
      const bytes = chunk.bytes.subarray(start, start + length);
      run.chunk.bytes.set(bytes, run.end);
      run.end += length;
    }
    this.#write(run!, { list, isContinued: false });
    return true;
  }

  /**
   * Returns the cached *runs* (groups of consecutive frames) for a read from the position or offset
   * `at`: the last run that starts at or before `at`, and all later ones. Returns `null` if there
   * is no such run. The newest frames may not be on disk yet, so the caller must stop at the log's
   * written end.
   */
  runsFrom(log: LogState, { at, measure }: LogTarget): readonly CachedRun[] | null {
    const runs = this.#runs.get(log);
    if (runs === undefined) return null;
    const index = bisect(runs.length, (index) => runs[index]![measure] <= at) - 1;
    return index < 0 ? null : runs.slice(index);
  }

  /** Forgets a log's frames. ⛔ W3: call it whenever frames are removed from the end of the log. */
  drop(log: LogState): void {
    this.#runs.delete(log);
  }

  #startRun(log: LogState, { extent, location, staged }: PlacedFrame): CachedRun {
    const lead = location % DIRECT_BLOCK_BYTES;
    const { chunk, logs } = this.#bufferFor(lead + frameBytes(staged.bodyBytes) + TERMINATOR_BYTES);
    const runs = this.#runs.get(log) ?? [];
    const previous = runs.at(-1);
    const start = chunk.used + lead;
    let knownStart = start;
    // ⛔ W1: other writes may have extended the log since its previous run.
    if (previous?.extent === extent && previous.origin + previous.end === location) {
      const from = Math.max(previous.knownStart, previous.end - lead);
      knownStart -= previous.end - from;
      chunk.copy(knownStart, previous.chunk, from, previous.end);
    }
    decodeFrameHeader(staged.chunk.view, staged.start, this.#header);
    const { firstOffset: offset, firstPosition: position } = this.#header;
    assert(
      previous === undefined || previous.position < position,
      "W3: the cache has no frames beyond the end of their log",
    );
    const run = {
      chunk,
      knownStart,
      start,
      end: start,
      extent,
      origin: location - start,
      position,
      offset,
    };
    if (runs.push(run) === 1) this.#runs.set(log, runs);
    logs.push(log);
    return run;
  }

  /**
   * Pads `run`, a group of consecutive frames in one buffer, with zeroes up to a block boundary,
   * and adds its disk write to `list`. `isContinued` means that the extent's next frames follow in
   * another buffer. The write then omits the last, partial block, because the next run writes it.
   */
  #write(run: CachedRun, { isContinued, list }: { isContinued: boolean; list: WriteList }): void {
    const { chunk, end, extent, knownStart, origin } = run;
    const paddedEnd = alignBlock(end + TERMINATOR_BYTES);
    chunk.bytes.fill(0, end, paddedEnd);
    this.#cycleBytes += paddedEnd - chunk.used;
    chunk.used = paddedEnd;
    // ⛔ W1: the block after the extent belongs to another log.
    const writeEnd = isContinued
      ? end - end % DIRECT_BLOCK_BYTES
      : Math.min(paddedEnd, extent.range.length - origin);
    if (writeEnd <= knownStart) return;
    assert(
      origin + knownStart >= 0 && origin + writeEnd <= alignBlock(extent.sizeBytes),
      "W1: a padded write stays within its extent",
    );
    list.add(extent.file, {
      fileOffset: extent.start + origin + knownStart,
      buffer: chunk.bytes,
      bufferOffset: knownStart,
      length: writeEnd - knownStart,
    });
  }

  /** Allocates the ring in one piece, so that the disk can place it in huge pages. */
  #allocate(): void {
    const { clock, disk, limits: { tailBufferBytes: bytes, tailCacheBytes } } = this.#deps;
    const length = Math.floor(tailCacheBytes / bytes);
    const memory = disk.newBuffer(length * bytes);
    this.#ring = Array.from({ length }, (_, index) => (
      { chunk: new Chunk(memory.subarray(index * bytes, (index + 1) * bytes)), logs: [] }
    ));
    this.#usedMs = clock.nowMs();
  }

  /** Returns an upper bound of the number of buffers that the frames would start. */
  #buffersFor(frames: readonly PlacedFrame[]): number {
    const { tailBufferBytes } = this.#deps.limits;
    let count = 0;
    let { used } = this.#ring.at(-1)!.chunk;
    let previous: Extent | null = null;
    for (const { extent, staged } of frames) {
      const length = frameBytes(staged.bodyBytes);
      const paddedLength = length + PADDING_BYTES_MAX;
      if (paddedLength > tailBufferBytes) return Infinity;
      used += extent === previous ? length : paddedLength;
      previous = extent;
      if (used <= tailBufferBytes) continue;
      used = paddedLength;
      count++;
    }
    return count;
  }

  /**
   * Returns the newest buffer if it has space for `bytes`. Otherwise evicts the runs of the oldest
   * one.
   */
  #bufferFor(bytes: number): RingBuffer {
    const newest = this.#ring.at(-1)!;
    if (newest.chunk.used + bytes <= newest.chunk.bytes.length) return newest;
    assert(++this.#cycleBuffers < this.#ring.length, "W2: a cycle reuses none of its own buffers");
    const oldest = this.#ring.shift()!;
    for (const log of oldest.logs.splice(0)) {
      const runs = this.#runs.get(log);
      if (runs?.[0]?.chunk === oldest.chunk) runs.shift();
      if (runs?.length === 0) this.#runs.delete(log);
    }
    oldest.chunk.used = 0;
    this.#ring.push(oldest);
    return oldest;
  }
}
