/**
 * The commits of a busy log that has the store to itself: one write to its extents, and one sync. Through the journal it
 * would be written twice, and the moves and checkpoints would delay one commit in fifty by milliseconds.
 *
 * In whole blocks such a write bypasses the page cache, which makes the commit a third shorter. So the log's last block is
 * written again, with more frames in it, as the journal's is (`journal_buffer.ts`). A log that somebody reads is written
 * through the cache: otherwise its readers would fetch from the disk what was in memory a moment ago.
 *
 * @module
 */

import { DIRECT_BLOCK_BYTES, type DiskWrite } from "../../world/mod.ts";
import type { Extent, StorageLimits } from "../layout/mod.ts";
import type { LogState } from "./log_state.ts";
import { alignBlock } from "./staging.ts";
import { zeroAhead } from "./zero_ahead.ts";

/** A log goes back to the journal at this part of the bytes with which it left. Each change needs a write to both. */
const STAY_SHARE = 1 / 2;
/** So many times those bytes are counted at most: after five cycles with other logs, it is back in the journal. */
const COUNTED_MAX = 16;
/** Its zeroes ahead are this part of the journal's. The journal uses its space again, but a log needs them all the time. */
const ZEROES_SHARE = 1 / 8;

/** One per store. */
export class SingleLogWrites {
  readonly #limits: StorageLimits;
  /** The log that was alone lately, and the bytes of those cycles. A cycle with another log halves them. */
  #log: LogState | null = null;
  #aloneBytes = 0;
  /** What the last write has put into the block in which its frames end. */
  readonly #block = new Uint8Array(DIRECT_BLOCK_BYTES);
  /** Where they end, and how often the log had been cut or trimmed. `null`: {@link #block} has nothing. */
  #extent: Extent | null = null;
  #endBytes = 0;
  #changes = 0;

  constructor(limits: StorageLimits) {
    this.#limits = limits;
  }

  /** Whether a cycle writes to the extents of its only log. Call it once for each. `null`: it has several logs. */
  takes(log: LogState | null, bytes: number): boolean {
    const { singleLogBytesMin } = this.#limits;
    const stayBytes = STAY_SHARE * singleLogBytesMin;
    if (log !== this.#log) {
      this.#aloneBytes /= 2;
      if (this.#aloneBytes >= stayBytes) return false;
      this.#log = log;
      this.#aloneBytes = 0;
    }
    if (log === null) return false;
    this.#aloneBytes = Math.min(this.#aloneBytes + bytes, COUNTED_MAX * singleLogBytesMin);
    return this.#aloneBytes >= (log.writesToExtents ? stayBytes : singleLogBytesMin);
  }

  /**
   * Makes whole blocks of a cycle's only write, if it can. The writes end with the log's newest frame and the zeroes behind
   * it. ⛔ Their buffers must have nothing else that is needed.
   */
  widen(log: LogState, writes: readonly DiskWrite[]): void {
    const extent = log.tail!, write = writes.at(-1)!;
    const { buffer, bufferOffset, fileOffset, length } = write;
    const startBytes = fileOffset - extent.start;
    const lead = startBytes % DIRECT_BLOCK_BYTES;
    const hasLead = lead === 0 ||
      (extent === this.#extent && startBytes === this.#endBytes && log.changes === this.#changes);
    const isRead = log.cachedWrites > 0;
    if (isRead) {
      log.cachedWrites--;
      write.throughCache = true;
    } else if (writes.length === 1 && hasLead && bufferOffset % DIRECT_BLOCK_BYTES === lead) {
      const end = alignBlock(bufferOffset + length);
      write.throughCache = false;
      write.bufferOffset -= lead;
      write.fileOffset -= lead;
      write.length = end - write.bufferOffset;
      buffer.set(this.#block.subarray(0, lead), write.bufferOffset);
      buffer.fill(0, bufferOffset + length, end);
    }
    // ⛔ Behind the last one of several writes, the buffer may have the frames of another one.
    if (writes.length === 1 && log.durability === "each") {
      zeroAhead(extent, write, ZEROES_SHARE * this.#limits.zeroAheadBytes);
    }
    const framesEnd = bufferOffset + extent.laidOutBytes - startBytes;
    const blockAt = framesEnd - extent.laidOutBytes % DIRECT_BLOCK_BYTES;
    if (isRead || blockAt < write.bufferOffset) return this.forget();
    this.#block.set(buffer.subarray(blockAt, framesEnd));
    this.#extent = extent;
    this.#endBytes = extent.laidOutBytes;
    this.#changes = log.changes;
  }

  /** ⛔ Call it when a write was given up: other frames may end at the same place later. */
  forget(): void {
    this.#extent = null;
  }
}
