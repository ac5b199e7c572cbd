/**
 * Buffers the journal's tail in its on-disk form. Frames may be smaller than a block, but the
 * journal writes whole blocks so that it can use direct I/O. Each cycle therefore rewrites the last
 * partial block with more frames.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES } from "../../world/mod.ts";
import { emptyList } from "../common/mod.ts";
import { TERMINATOR_BYTES } from "../layout/mod.ts";
import { alignBlock, type Chunk, type ChunkPool } from "./staging.ts";

/** A block-aligned buffer range and its location in the extent. */
export interface BlockWrite {
  chunk: Chunk;
  start: number;
  length: number;
  /** Byte offset in the extent. */
  location: number;
}

/** Converts appended bytes into block-aligned writes. Owned by the journal. */
export class JournalBuffer {
  readonly #pool: ChunkPool;
  #chunk: Chunk | null = null;
  /** End of the data in the buffer and in the extent. Both have the same offset within a block. */
  #end = 0;
  #location = 0;
  /** Buffer offset of the first block with unwritten bytes. */
  #dirtyFrom = 0;
  /** Buffers that were replaced in this cycle. In-flight writes may still reference them. */
  readonly #retired: Chunk[] = [];

  constructor(pool: ChunkPool) {
    this.#pool = pool;
  }

  /**
   * Releases retired buffers. Must be called at the start of a cycle, when no write is in flight.
   */
  settle(): void {
    for (const chunk of this.#retired) this.#pool.release(chunk);
    emptyList(this.#retired);
  }

  /**
   * Switches to the start of a new extent. All pending bytes must have been collected by
   * {@link take}.
   */
  startExtent(): void {
    this.#release();
    this.#location = 0;
  }

  /** Reserves `bytes` at the end, and returns their buffer and offset. */
  extend(bytes: number, writes: BlockWrite[]): { chunk: Chunk; start: number } {
    const neededBytes = bytes + DIRECT_BLOCK_BYTES + TERMINATOR_BYTES;
    if (this.#chunk === null || this.#end + neededBytes > this.#chunk.bytes.length) {
      this.#nextChunk(neededBytes, writes);
    }
    const chunk = this.#chunk!;
    const start = this.#end;
    this.#end += bytes;
    this.#location += bytes;
    chunk.used = this.#end;
    return { chunk, start };
  }

  /** Adds all pending blocks to `writes`, followed by terminating zeroes. */
  take(writes: BlockWrite[], extentBytes: number): void {
    const chunk = this.#chunk;
    if (chunk === null || this.#end === this.#dirtyFrom) return;
    let end = alignBlock(this.#end);
    const over = end - this.#end;
    // The terminating zeroes may need one more block.
    if (over < TERMINATOR_BYTES && this.#location + over < extentBytes) end += DIRECT_BLOCK_BYTES;
    chunk.bytes.fill(0, this.#end, end);
    this.#push(writes, end);
    this.#dirtyFrom = this.#end - this.#end % DIRECT_BLOCK_BYTES;
  }

  /**
   * Erases deleted data from the buffered copy of the journal's last block, where it overlaps the
   * extent range `[from, to)`. The next cycle rewrites that block, and would otherwise put the data
   * back on disk. Must be called between cycles. It modifies a copy, because journaled records may
   * still reference the buffer.
   */
  erase(from: number, to: number): void {
    const lead = this.#end % DIRECT_BLOCK_BYTES;
    const blockLocation = this.#location - lead;
    const start = Math.max(0, from - blockLocation);
    const end = Math.min(lead, to - blockLocation);
    if (this.#chunk === null || start >= end) return;
    this.#nextChunk(DIRECT_BLOCK_BYTES + TERMINATOR_BYTES, []);
    this.#chunk.bytes.fill(0, start, end);
    this.#chunk.used = this.#end;
  }

  #nextChunk(neededBytes: number, writes: BlockWrite[]): void {
    const previousChunk = this.#chunk;
    const lead = this.#end % DIRECT_BLOCK_BYTES;
    const chunk = this.#pool.take(lead + neededBytes);
    chunk.references++;
    if (previousChunk !== null) {
      const blockAt = this.#end - lead;
      chunk.bytes.set(previousChunk.bytes.subarray(blockAt, this.#end), 0);
      if (blockAt > this.#dirtyFrom) this.#push(writes, blockAt);
      this.#retired.push(previousChunk);
    }
    this.#chunk = chunk;
    this.#end = lead;
    this.#dirtyFrom = 0;
  }

  #push(writes: BlockWrite[], end: number): void {
    const start = this.#dirtyFrom;
    const location = this.#location - (this.#end - start);
    assert(location % DIRECT_BLOCK_BYTES === 0, "the journal is written in whole blocks");
    writes.push({ chunk: this.#chunk!, start, length: end - start, location });
  }

  #release(): void {
    if (this.#chunk !== null) this.#retired.push(this.#chunk);
    this.#chunk = null;
    this.#end = 0;
    this.#dirtyFrom = 0;
  }
}
