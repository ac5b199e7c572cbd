/**
 * Buffers appended data until its cycle is written. A log's batches are stored contiguously, with
 * headroom for a frame header, so most data is copied only once on its way to disk.
 *
 * @module
 */

import { assert, DIRECT_BLOCK_BYTES, type Disk } from "../../world/mod.ts";
import {
  FRAME_ALIGN_BYTES,
  FRAME_HEADER_BYTES,
  type FrameBuffer,
  frameBytes,
  type StorageLimits,
  TERMINATOR_BYTES,
} from "../layout/mod.ts";
import {
  emptyList,
  FRAME_POSITIONS_MAX,
  payloadBytesOf,
  type RecordBatch,
  RecordReader,
} from "../common/mod.ts";

/**
 * Ranges up to this many bytes are copied word by word, which is cheaper than creating a view of
 * the source.
 */
const SHORT_BYTES = 256;

/** A reference-counted staging buffer. */
export class Chunk implements FrameBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Bytes in use, a multiple of 8. */
  used = 0;
  /** Reference count. See {@link ChunkPool.release}. */
  references = 0;
  /** Whether the pool allocated this buffer and can reuse it. */
  isPooled = false;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** Copies a range of another buffer to `at`. */
  copy(at: number, source: Chunk, start: number, end: number): void {
    if (end - start > SHORT_BYTES) {
      return this.bytes.set(source.bytes.subarray(start, end), at);
    }
    const to = this.view;
    const from = source.view;
    // V8 optimizes this loop so that it allocates no BigInts.
    for (; start + 8 <= end; start += 8, at += 8) {
      to.setBigInt64(at, from.getBigInt64(start, true), true);
    }
    for (; start < end; start++, at++) this.bytes[at] = source.bytes[start]!;
  }
}

/** A pool of staging buffers, shared by the cycles, the journal and the record mover. */
export class ChunkPool {
  readonly limits: StorageLimits;
  readonly #disk: Pick<Disk, "newBuffer">;
  readonly #idle: Chunk[] = [];

  constructor(disk: Pick<Disk, "newBuffer">, limits: StorageLimits) {
    this.#disk = disk;
    this.limits = limits;
  }

  /** Returns an empty buffer with a capacity of at least `bytes`. */
  take(bytes: number): Chunk {
    const { chunkBytes } = this.limits;
    const idle = bytes <= chunkBytes ? this.#idle.pop() : undefined;
    if (idle !== undefined) return idle;
    const chunk = new Chunk(this.#disk.newBuffer(alignBlock(Math.max(bytes, chunkBytes))));
    chunk.isPooled = true;
    return chunk;
  }

  /** Copies external bytes to the end of a staged frame. */
  extend(staged: StagedFrame, bytes: Uint8Array): void {
    staged.chunk.bytes.set(bytes, staged.end);
    staged.end += bytes.length;
  }

  /** Drops one reference. When none remain, the buffer returns to the pool. */
  release(chunk: Chunk): void {
    chunk.references--;
    assert(chunk.references >= 0, "a buffer's reference count is never negative");
    if (chunk.references > 0) return;
    // Oversized buffers, allocated for a single large batch, are not pooled.
    const isReusable = chunk.isPooled && chunk.bytes.length === this.limits.chunkBytes &&
      this.#idle.length < this.limits.chunksPooled;
    if (!isReusable) return;
    chunk.used = 0;
    this.#idle.push(chunk);
  }
}

/** Complete records of one log in a buffer: a {@link StagedFrame}, or journaled records. */
export interface BufferedRecords {
  readonly chunk: Chunk;
  readonly bodyStart: number;
  readonly end: number;
  readonly count: number;
  readonly entryCount: number;
  readonly payloadBytes: number;
}

/** Returns the total size of the records, in bytes. */
export function bodyBytesOf(parts: readonly BufferedRecords[]): number {
  let bytes = 0;
  for (const { bodyStart, end } of parts) bytes += end - bodyStart;
  return bytes;
}

/** Returns a contiguous copy of the records. */
export function copyBodies(parts: readonly BufferedRecords[]): Uint8Array {
  const bytes = new Uint8Array(bodyBytesOf(parts));
  let at = 0;
  for (const { chunk, bodyStart, end } of parts) {
    bytes.set(chunk.bytes.subarray(bodyStart, end), at);
    at += end - bodyStart;
  }
  return bytes;
}

/** Returns the total number of positions in the records. */
export function positionsOf(parts: readonly BufferedRecords[]): number {
  let positions = 0;
  for (const { count } of parts) positions += count;
  return positions;
}

/**
 * Contiguous batches of one log in a staging buffer, which will form one frame. Instances are
 * pooled.
 */
export class StagedFrame {
  chunk: Chunk;
  /** Buffer offset of the headroom for the frame header. The body follows it. */
  start = 0;
  /** Buffer offset of the body's end. */
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  /** Whether its last append continues in the next frame. */
  isContinued = false;
  /** Whether the remainder of its last block in the buffer is reserved for it. */
  ownsBlock = false;

  constructor(chunk: Chunk) {
    this.chunk = chunk;
  }

  /** Reinitializes it as an empty frame at `start`. */
  reset(chunk: Chunk, start: number): void {
    this.chunk = chunk;
    this.start = start;
    this.end = start + FRAME_HEADER_BYTES;
    this.count = 0;
    this.entryCount = 0;
    this.payloadBytes = 0;
    this.isContinued = false;
    this.ownsBlock = false;
  }

  get bodyBytes(): number {
    return this.end - this.bodyStart;
  }
  get bodyStart(): number {
    return this.start + FRAME_HEADER_BYTES;
  }
}

/** An owner of staged frames, usually a log. */
export interface FrameOwner {
  /**
   * Its frames in the cycle that is being filled, in order. {@link NO_STAGED_FRAMES} if there are
   * none.
   */
  stagedFrames: readonly StagedFrame[];
  /**
   * Offset within a file block at which this log's next frame will start, or -1 if its data goes to
   * the journal. Frames are buffered in memory at the same offset within a block, so that the disk
   * can write them without a copy.
   */
  readonly blockOffset: number;
}

/** The empty list, shared by all owners without staged frames. */
export const NO_STAGED_FRAMES: readonly StagedFrame[] = Object.freeze([]);

/** Maximum number of frame lists that are pooled, with their frames, for later cycles. */
const SPARES_MAX = 16 * 1024;

/** Owns the staging buffers of one cycle or move, and groups their batches into frames. */
export class Staging {
  readonly chunks: Chunk[] = [];
  readonly #pool: ChunkPool;
  readonly #limits: StorageLimits;
  #chunk: Chunk | null = null;
  /** The newest staged frame, which is the only one that can grow. */
  #openFrame: StagedFrame | null = null;
  #openOwner: FrameOwner | null = null;
  /** Required offset of the next frame within its block, or -1 if any offset is allowed. */
  #lead = -1;
  readonly #spareLists: StagedFrame[][] = [];
  readonly #noChunk = new Chunk(new Uint8Array(0));
  readonly #spareFrames: StagedFrame[] = [];

  constructor(pool: ChunkPool) {
    this.#pool = pool;
    this.#limits = pool.limits;
  }

  /** Copies a batch to the end of the owner's staged frames. */
  add(owner: FrameOwner, batch: RecordBatch, payloadBytes: number): void {
    const { bytes, count, entryCount } = batch;
    if (!this.#isOneFrame(bytes.length, count) && count > 1) return this.#addLarge(owner, batch);
    const staged = this.#frameFor(owner, bytes.length, count);
    this.#pool.extend(staged, bytes);
    staged.count += count;
    staged.entryCount += entryCount;
    staged.payloadBytes += payloadBytes;
  }

  /** Like {@link add}, for records that are already in a staging buffer. */
  addBuffered(owner: FrameOwner, records: BufferedRecords): void {
    const { chunk, bodyStart, end, count, entryCount, payloadBytes } = records;
    const length = end - bodyStart;
    if (!this.#isOneFrame(length, count)) {
      const bytes = chunk.bytes.subarray(bodyStart, end);
      return this.add(owner, { bytes, count, entryCount }, payloadBytes);
    }
    const staged = this.#frameFor(owner, length, count);
    staged.chunk.copy(staged.end, chunk, bodyStart, end);
    staged.end += length;
    staged.count += count;
    staged.entryCount += entryCount;
    staged.payloadBytes += payloadBytes;
  }

  /** Copies one part of a multi-frame append into a separate frame. */
  addPart(
    owner: FrameOwner,
    part: RecordBatch & { payloadBytes: number; isContinued: boolean },
  ): void {
    const staged = this.#begin(owner, part.bytes.length);
    this.#pool.extend(staged, part.bytes);
    staged.count = part.count;
    staged.entryCount = part.entryCount;
    staged.payloadBytes = part.payloadBytes;
    staged.isContinued = part.isContinued;
  }

  /** Merges an owner's small, non-contiguous frames, to minimize the number of frames per cycle. */
  gather(owner: FrameOwner): void {
    const { stagedFrames } = owner;
    if (stagedFrames.length < 2) return;
    const merged: StagedFrame[] = [];
    for (const staged of stagedFrames) {
      const last = merged.at(-1);
      const canMerge = last !== undefined && !last.isContinued && !staged.isContinued &&
        this.#isOneFrame(last.bodyBytes + staged.bodyBytes, last.count + staged.count);
      if (canMerge) merged[merged.length - 1] = this.#join(last, staged);
      else merged.push(staged);
    }
    owner.stagedFrames = merged;
  }

  /** Closes the newest frame to further appends. */
  closeOpen(): void {
    this.#close();
    this.#openFrame = null;
    this.#openOwner = null;
    // The next frame may belong to another log, so leave space for the terminating zeroes.
    if (this.#chunk !== null) this.#chunk.used += TERMINATOR_BYTES;
  }

  /** Makes the next frame start at offset `lead` of a new block. */
  startBlock(lead: number): void {
    if (this.#openFrame !== null) this.closeOpen();
    this.#lead = lead;
    const chunk = this.#chunk;
    if (chunk === null) return;
    const used = alignBlock(chunk.used) + lead;
    if (used <= chunk.bytes.length) chunk.used = used;
    else this.#chunk = null;
  }

  /** Closes the newest frame, and reserves the remainder of its last block for it. */
  endBlock(): void {
    const staged = this.#openFrame;
    if (staged === null) return;
    staged.ownsBlock = true;
    this.closeOpen();
    staged.chunk.used = Math.min(staged.chunk.bytes.length, alignBlock(staged.chunk.used));
  }

  /** Returns unused frames to the pool. */
  recycle(stagedFrames: readonly StagedFrame[]): void {
    if (stagedFrames === NO_STAGED_FRAMES || this.#spareLists.length >= SPARES_MAX) return;
    const list = stagedFrames as StagedFrame[];
    for (const staged of list) {
      staged.chunk = this.#noChunk; // Lets the garbage collector free a large batch's buffer.
      this.#spareFrames.push(staged);
    }
    emptyList(list);
    this.#spareLists.push(list);
  }

  /** Releases the buffers. */
  clear(): void {
    for (const chunk of this.chunks) this.#pool.release(chunk);
    emptyList(this.chunks);
    this.#chunk = null;
    this.#openFrame = null;
    this.#openOwner = null;
    this.#lead = -1;
  }

  /**
   * Splits a large batch into several frames, so that reading one record doesn't checksum the
   * entire batch.
   */
  #addLarge(owner: FrameOwner, { bytes }: RecordBatch): void {
    const reader = new RecordReader(bytes);
    let start = 0;
    let end = 0;
    let count = 0;
    let entryCount = 0;
    const flush = (isContinued: boolean) => {
      const part = { bytes: bytes.subarray(start, end), count, entryCount };
      this.addPart(owner, { ...part, payloadBytes: payloadBytesOf(part)!, isContinued });
      start = end;
      count = 0;
      entryCount = 0;
    };
    while (reader.next()) {
      if (count > 0 && !this.#isOneFrame(reader.end - start, count + reader.positions)) flush(true);
      end = reader.end;
      count += reader.positions;
      entryCount += reader.offsets;
    }
    flush(false);
  }

  /** Returns whether records of this size and position count fit into one frame. */
  #isOneFrame(bytes: number, positions: number): boolean {
    return bytes <= this.#limits.frameBytesTarget && positions <= FRAME_POSITIONS_MAX;
  }

  /** Returns the owner's open frame if the additional data fits, and otherwise a new frame. */
  #frameFor(owner: FrameOwner, bytes: number, positions: number): StagedFrame {
    const open = this.#openFrame;
    return this.#openOwner === owner && this.#fits(open!, bytes, positions)
      ? open!
      : this.#begin(owner, bytes);
  }

  #fits(staged: StagedFrame, bytes: number, positions: number): boolean {
    return !staged.isContinued &&
      this.#isOneFrame(staged.bodyBytes + bytes, staged.count + positions) &&
      capacityFor(staged.end + bytes) <= staged.chunk.bytes.length;
  }

  #begin(owner: FrameOwner, bodyBytes: number): StagedFrame {
    const isSameOwner = this.#openOwner === owner;
    this.#close();
    if (this.#lead < 0 && owner.blockOffset >= 0 && owner.stagedFrames === NO_STAGED_FRAMES) {
      this.#skipTo(owner.blockOffset);
    }
    const lead = this.#lead;
    this.#lead = -1;
    const neededBytes = capacityFor(FRAME_HEADER_BYTES + bodyBytes);
    const chunk = this.#chunkWith(isSameOwner ? neededBytes : neededBytes + TERMINATOR_BYTES, {
      // Preserve the log's block alignment when it continues in a new buffer.
      lead: lead < 0 && isSameOwner ? this.#chunk!.used % DIRECT_BLOCK_BYTES : Math.max(0, lead),
    });
    // Frames of one log are contiguous, as on disk. Between logs, leave space for the terminating
    // zeroes.
    if (!isSameOwner && chunk.used > 0 && lead < 0) chunk.used += TERMINATOR_BYTES;
    const staged = this.#spareFrames.pop() ?? new StagedFrame(chunk);
    staged.reset(chunk, chunk.used);
    // Mutation is safe, because only the empty list is shared between owners.
    const stagedFrames = owner.stagedFrames as StagedFrame[];
    if (stagedFrames !== NO_STAGED_FRAMES) stagedFrames.push(staged);
    else owner.stagedFrames = this.#listOf(staged);
    this.#openFrame = staged;
    this.#openOwner = owner;
    return staged;
  }

  #listOf(staged: StagedFrame): StagedFrame[] {
    const stagedFrames = this.#spareLists.pop() ?? [];
    stagedFrames.push(staged);
    return stagedFrames;
  }

  #close(): void {
    const staged = this.#openFrame;
    if (staged !== null) staged.chunk.used = staged.start + frameBytes(staged.bodyBytes);
  }

  /**
   * Skips buffer space, so that the next frame starts `lead` bytes into a block, as it will in its
   * file. It leaves room for the zeroes that follow the previous frame.
   */
  #skipTo(lead: number): void {
    this.#lead = lead;
    const chunk = this.#chunk;
    if (chunk === null || chunk.used === 0 && lead === 0) return;
    const from = chunk.used + TERMINATOR_BYTES - lead;
    const used = alignBlock(from) + lead;
    if (used <= chunk.bytes.length) chunk.used = used;
    else this.#chunk = null;
  }

  #chunkWith(bytes: number, { lead }: { lead: number }): Chunk {
    const chunk = this.#chunk;
    if (chunk !== null && chunk.used + bytes <= chunk.bytes.length) return chunk;
    const next = this.#pool.take(lead + bytes);
    next.references++;
    next.used = lead;
    this.chunks.push(next);
    this.#chunk = next;
    return next;
  }

  #join(first: StagedFrame, second: StagedFrame): StagedFrame {
    const isOpen = this.#openFrame === first && this.#fits(first, second.bodyBytes, second.count);
    const target = isOpen ? first : this.#copyOf(first, second.bodyBytes);
    target.chunk.copy(target.end, second.chunk, second.bodyStart, second.end);
    target.end += second.bodyBytes;
    target.count += second.count;
    target.entryCount += second.entryCount;
    target.payloadBytes += second.payloadBytes;
    return target;
  }

  #copyOf(staged: StagedFrame, moreBytes: number): StagedFrame {
    const owner: FrameOwner = {
      stagedFrames: NO_STAGED_FRAMES,
      blockOffset: staged.start % DIRECT_BLOCK_BYTES,
    };
    const copy = this.#begin(owner, staged.bodyBytes + moreBytes);
    copy.chunk.copy(copy.end, staged.chunk, staged.bodyStart, staged.end);
    copy.end += staged.bodyBytes;
    copy.count = staged.count;
    copy.entryCount = staged.entryCount;
    copy.payloadBytes = staged.payloadBytes;
    return copy;
  }
}

/** Returns the end of a frame's padding and terminating zeroes, given the end of its body. */
function capacityFor(end: number): number {
  return Math.ceil(end / FRAME_ALIGN_BYTES) * FRAME_ALIGN_BYTES + TERMINATOR_BYTES;
}

/** Rounds up to a multiple of {@link DIRECT_BLOCK_BYTES}. */
export function alignBlock(bytes: number): number {
  return Math.ceil(bytes / DIRECT_BLOCK_BYTES) * DIRECT_BLOCK_BYTES;
}
