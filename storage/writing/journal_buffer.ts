/**
 * The journal's newest bytes as they are on disk, block by block. The journal writes whole blocks, which
 * may bypass the page cache, although its frames are smaller. So the last block is written again by the
 * next cycle, with more frames in it.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import { emptyList } from "../common/mod.ts";
import { TERMINATOR_BYTES } from "../layout/mod.ts";
import { alignBlock, type Chunk, type ChunkPool } from "./staging.ts";

/** A range of a buffer and its place in the extent, both in whole blocks. */
export interface BlockWrite {
  chunk: Chunk;
  start: number;
  length: number;
  /** Where it starts in the extent. */
  place: number;
}

/** Appends bytes to a sequence of blocks on disk. */
export class JournalBuffer {
  readonly #pool: ChunkPool;
  #chunk: Chunk | null = null;
  /** Where the bytes end, in the buffer and in the extent. Both are at the same place within a block. */
  #end = 0;
  #place = 0;
  /** Bytes from here on are not on disk yet. At the beginning of a block. */
  #dirtyFrom = 0;
  /** Buffers that were replaced in this cycle: the disk may still read from them. */
  readonly #retired: Chunk[] = [];

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  /** Call it at the start of a cycle, when nothing is in flight. */
  settle(): void {
    for (const chunk of this.#retired) this.#pool.release(chunk);
    emptyList(this.#retired);
  }

  /** Continues at the beginning of an extent. All bytes must have been taken before. */
  startExtent(): void {
    this.#release();
    this.#place = 0;
  }

  /** Adds room for `bytes` at the end. Returns its buffer and place. */
  extend(bytes: number, writes: BlockWrite[]): { chunk: Chunk; start: number } {
    const need = bytes + DIRECT_BLOCK_BYTES + TERMINATOR_BYTES;
    if (this.#chunk === null || this.#end + need > this.#chunk.bytes.length) {
      this.#nextChunk(need, writes);
    }
    const chunk = this.#chunk!;
    const start = this.#end;
    this.#end += bytes;
    this.#place += bytes;
    chunk.used = this.#end;
    return { chunk, start };
  }

  /** Adds everything that must be written to `writes`, with zeroes after the end. */
  take(writes: BlockWrite[], extentBytes: number): void {
    const chunk = this.#chunk;
    if (chunk === null || this.#end === this.#dirtyFrom) return;
    let end = alignBlock(this.#end);
    const over = end - this.#end;
    // The terminating zeroes may need one more block.
    if (over < TERMINATOR_BYTES && this.#place + over < extentBytes) end += DIRECT_BLOCK_BYTES;
    chunk.bytes.fill(0, this.#end, end);
    this.#push(writes, end);
    this.#dirtyFrom = this.#end - this.#end % DIRECT_BLOCK_BYTES;
  }

  /**
   * Zeroes `[from, to)` of the extent in the last block, which the next cycle writes again. Call it between cycles. It
   * changes a copy: journaled records may still refer to the buffer.
   */
  erase(from: number, to: number): void {
    const lead = this.#end % DIRECT_BLOCK_BYTES, blockLocation = this.#place - lead;
    const start = Math.max(0, from - blockLocation), end = Math.min(lead, to - blockLocation);
    if (this.#chunk === null || start >= end) return;
    this.#nextChunk(DIRECT_BLOCK_BYTES + TERMINATOR_BYTES, []);
    this.#chunk.bytes.fill(0, start, end);
    this.#chunk.used = this.#end;
  }

  #nextChunk(need: number, writes: BlockWrite[]): void {
    const before = this.#chunk;
    const lead = this.#end % DIRECT_BLOCK_BYTES;
    const chunk = this.#pool.take(lead + need);
    chunk.references++;
    if (before !== null) {
      const blockAt = this.#end - lead;
      chunk.bytes.set(before.bytes.subarray(blockAt, this.#end), 0);
      if (blockAt > this.#dirtyFrom) this.#push(writes, blockAt);
      this.#retired.push(before);
    }
    this.#chunk = chunk;
    this.#end = lead;
    this.#dirtyFrom = 0;
  }

  #push(writes: BlockWrite[], end: number): void {
    const start = this.#dirtyFrom;
    const place = this.#place - (this.#end - start);
    assert(place % DIRECT_BLOCK_BYTES === 0, "the journal is written in whole blocks");
    writes.push({ chunk: this.#chunk!, start, length: end - start, place });
  }

  #release(): void {
    if (this.#chunk !== null) this.#retired.push(this.#chunk);
    this.#chunk = null;
    this.#end = this.#dirtyFrom = 0;
  }
}
