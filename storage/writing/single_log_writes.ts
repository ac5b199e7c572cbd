/**
 * A fast path for a store with only one busy log: each commit is one write to that log's extents
 * and one sync. Using the journal would write the data twice, and moves and checkpoints would delay
 * one commit in fifty by milliseconds.
 *
 * Whole-block writes bypass the page cache, which reduces commit latency by a third. The log's last
 * block is therefore rewritten with more frames, like the journal's (`journal_buffer.ts`). A
 * recently read log is written through the page cache instead, so that its consumers do not have to
 * read new data from disk.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES, type DiskWrite } from "../../world/mod.ts";
import type { Extent, StorageLimits } from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";
import { alignBlock } from "./staging.ts";
import { zeroAhead } from "./zero_ahead.ts";

/**
 * A log bypasses the journal once it has written `singleLogBytesMin` as the only writer. Commits
 * with other logs reduce that count. The log returns to the journal only when the count falls below
 * this fraction of the threshold, because each switch costs an extra write.
 */
const EXIT_FRACTION = 1 / 2;
/**
 * Cap on the count of bytes that a log has written as the only writer, as a multiple of
 * `singleLogBytesMin`. A high count lets the log bypass the journal. Each commit with other logs
 * halves the count, so about five such commits use up even the highest one.
 */
const CAP_FACTOR = 16;
/**
 * Zero-fill size relative to the journal's. It is smaller, because a log always writes to new
 * space.
 */
const ZERO_FILL_FRACTION = 1 / 8;

/** Detects single-log workloads, and block-aligns their writes. Owned by the cycle layout. */
export class SingleLogWrites {
  readonly #limits: StorageLimits;
  /** The log that has recently been the only writer. */
  #log: LogState | null = null;
  /** The bytes that `#log` has written alone. Each commit with another log halves the count. */
  #singleLogBytes = 0;
  /** A copy of the partial block at the end of the last write. */
  readonly #block = new Uint8Array(DIRECT_BLOCK_BYTES);
  /**
   * Location of that write's end, and the log's `changes` at the time. `null` if {@link #block} is
   * invalid.
   */
  #extent: Extent | null = null;
  #endBytes = 0;
  #changes = 0;

  constructor(limits: StorageLimits) {
    this.#limits = limits;
  }

  /**
   * Returns whether a cycle uses the fast path. Call it once per cycle, with `null` if the cycle
   * has several logs.
   */
  accepts(log: LogState | null, bytes: number): boolean {
    const { singleLogBytesMin } = this.#limits;
    const exitBytes = EXIT_FRACTION * singleLogBytesMin;
    if (log !== this.#log) {
      this.#singleLogBytes /= 2;
      if (this.#singleLogBytes >= exitBytes) return false;
      this.#log = log;
      this.#singleLogBytes = 0;
    }
    if (log === null) return false;
    this.#singleLogBytes = Math.min(this.#singleLogBytes + bytes, CAP_FACTOR * singleLogBytesMin);
    return this.#singleLogBytes >= (log.writesToExtents ? exitBytes : singleLogBytesMin);
  }

  /**
   * Pads a commit's write to whole blocks if possible, so that it can use direct I/O. That is done
   * only if `writes` has one element, and the log was not read recently. `writes` must end with the
   * log's newest frame, and the zeroes that mark the log's end. ⛔ Their buffers must hold no other
   * live data, because this overwrites the bytes around the frames.
   */
  widen(log: LogState, writes: readonly DiskWrite[]): void {
    const extent = log.tail!;
    const write = writes.at(-1)!;
    const { buffer, bufferOffset, fileOffset, length } = write;
    const startBytes = fileOffset - extent.start;
    assert(
      write.file === extent.file.disk && startBytes + length >= extent.laidOutBytes,
      "W1: only the write of a log's newest frame is widened",
    );
    const isCached = extent === this.#extent && log.changes === this.#changes;
    assert(
      !isCached || this.#endBytes <= extent.usedBytes,
      "W1: the cached block has no frames of an aborted write",
    );
    const prefix = startBytes % DIRECT_BLOCK_BYTES;
    const hasPrefix = prefix === 0 || (isCached && startBytes === this.#endBytes);
    const wasRecentlyRead = log.cachedWrites > 0;
    if (wasRecentlyRead) {
      log.cachedWrites--;
      write.throughCache = true;
    } else if (writes.length === 1 && hasPrefix && bufferOffset % DIRECT_BLOCK_BYTES === prefix) {
      const end = alignBlock(bufferOffset + length);
      write.throughCache = false;
      write.bufferOffset -= prefix;
      write.fileOffset -= prefix;
      write.length = end - write.bufferOffset;
      assert(
        write.fileOffset + write.length <= extent.start + alignBlock(extent.sizeBytes),
        "W1: a widened write ends within its extent",
      );
      buffer.set(this.#block.subarray(0, prefix), write.bufferOffset);
      buffer.fill(0, bufferOffset + length, end);
    }
    // ⛔ With several writes, the buffer after the last write may contain the frames of another
    // write.
    if (writes.length === 1 && log.durability === "each") {
      zeroAhead(extent, write, ZERO_FILL_FRACTION * this.#limits.zeroAheadBytes);
    }
    const framesEnd = bufferOffset + extent.laidOutBytes - startBytes;
    const blockAt = framesEnd - extent.laidOutBytes % DIRECT_BLOCK_BYTES;
    if (wasRecentlyRead || blockAt < write.bufferOffset) return this.invalidate();
    this.#block.set(buffer.subarray(blockAt, framesEnd));
    this.#extent = extent;
    this.#endBytes = extent.laidOutBytes;
    this.#changes = log.changes;
  }

  /**
   * ⛔ Invalidates the cached block. Call it after an aborted write, because a later write with
   * different frames may end at the same offset.
   */
  invalidate(): void {
    this.#extent = null;
  }
}
