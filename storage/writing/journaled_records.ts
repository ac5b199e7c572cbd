/**
 * The records that are in the journal and not in their logs' extents yet. They are kept in memory.
 *
 * What a cycle writes for a log is a *frame* here. With thousands of logs there are hundreds of thousands, each of a hundred
 * bytes. So a frame is a row of numbers, and no object. It names the one before it, and a log only knows its last one: to
 * add a frame, nothing else of the log is touched.
 *
 * @module
 */

import { asU32 } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";
import { type LogState, NO_FRAME } from "./log_state.ts";
import { type BufferedRecords, Chunk, type ChunkPool } from "./staging.ts";

/** The numbers of a row. */
const PREVIOUS = 0, START = 1, END = 2, COUNT = 3, ENTRIES = 4, PAYLOAD = 5, FIELDS = 6;
/** A frame's number is that of its block, followed by so many bits for its row. */
const ROW_BITS = 10;
/** Not `2 ** ROW_BITS`: V8 makes a double of that, and each log would keep its frame's number in an object of its own. */
const BLOCK_ROWS = 1 << ROW_BITS;
const ROW_MASK = BLOCK_ROWS - 1;
const NO_CHUNK: Readonly<Chunk> = new Chunk(new Uint8Array(0));

/** Rows are taken one after the other. The block is reused when all of them are free again. */
class RowBlock {
  readonly numbers = new Uint32Array(BLOCK_ROWS * FIELDS);
  readonly chunks: Chunk[] = new Array<Chunk>(BLOCK_ROWS).fill(NO_CHUNK);
  freed = 0;
}

/** Goes through frames of a log, the oldest one first. ⚠ It is valid until the next call of {@link JournaledRecords}. */
export class JournaledFrames implements BufferedRecords {
  chunk: Chunk = NO_CHUNK;
  bodyStart = 0;
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  position = 0;
  offset = 0;
  readonly #blocks: readonly RowBlock[];
  /** The frames that are left, the next one last. */
  readonly #frames: number[] = [];
  #left = 0;

  constructor(blocks: readonly RowBlock[]) {
    this.#blocks = blocks;
  }

  /** Goes back from the log's end, until it is before the frame that holds `at`. */
  seek(log: LogState, measure: "position" | "offset", at: number): void {
    let { writtenPosition: position, writtenOffset: offset, lastJournaled: frame } = log;
    let left = 0;
    const isPosition = measure === "position";
    while (frame !== NO_FRAME && (isPosition ? position : offset) > at) {
      this.#frames[left++] = frame;
      const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
      const row = (frame & ROW_MASK) * FIELDS;
      position -= numbers[row + COUNT]!;
      offset -= numbers[row + ENTRIES]!;
      frame = numbers[row + PREVIOUS]!;
    }
    this.#left = left;
    this.position = position;
    this.offset = offset;
    this.count = this.entryCount = 0;
  }

  /** Moves to the next frame; false at the end. */
  next(): boolean {
    if (this.#left === 0) {
      this.chunk = NO_CHUNK; // the garbage collector can free a large buffer
      return false;
    }
    const frame = this.#frames[--this.#left]!;
    const { chunks, numbers } = this.#blocks[frame >>> ROW_BITS]!;
    const row = (frame & ROW_MASK) * FIELDS;
    this.position += this.count;
    this.offset += this.entryCount;
    this.chunk = chunks[frame & ROW_MASK]!;
    this.bodyStart = numbers[row + START]!;
    this.end = numbers[row + END]!;
    this.count = numbers[row + COUNT]!;
    this.entryCount = numbers[row + ENTRIES]!;
    this.payloadBytes = numbers[row + PAYLOAD]!;
    return true;
  }
}

/** The journaled records of one store. */
export class JournaledRecords {
  /** Bytes of all these records. */
  bytes = 0;
  readonly #pool: ChunkPool;
  readonly #limits: StorageLimits;
  /** As many as were ever needed at a time: a checkpoint frees all rows before it. */
  readonly #blocks: RowBlock[] = [];
  readonly #freeBlocks: number[] = [];
  /** The number of the next frame. If it is the first of a block, another block must be taken. */
  #next = 0;
  readonly #frames = new JournaledFrames(this.#blocks);
  readonly #logs = new Set<LogState>();
  readonly #busyLogs = new Set<LogState>();
  /** Number of calls of {@link markOld}. */
  #marks = 0;

  constructor({ limits, pool }: { limits: StorageLimits; pool: ChunkPool }) {
    this.#limits = limits;
    this.#pool = pool;
  }

  /** Holds the records' buffer, and returns the number of their frame. Give that to a log, or {@link release} it. */
  newFrame(records: BufferedRecords): number {
    if ((this.#next & ROW_MASK) === 0) {
      const block = this.#freeBlocks.pop() ?? this.#blocks.push(new RowBlock()) - 1;
      this.#next = block * BLOCK_ROWS;
    }
    const frame = this.#next++;
    const { chunks, numbers } = this.#blocks[frame >>> ROW_BITS]!;
    const row = (frame & ROW_MASK) * FIELDS;
    records.chunk.references++;
    chunks[frame & ROW_MASK] = records.chunk;
    numbers[row + START] = asU32(records.bodyStart);
    numbers[row + END] = asU32(records.end);
    numbers[row + COUNT] = asU32(records.count);
    numbers[row + ENTRIES] = asU32(records.entryCount);
    numbers[row + PAYLOAD] = asU32(records.payloadBytes);
    return frame;
  }

  /** The logs that have such records, in the order of their oldest ones. */
  get logs(): ReadonlySet<LogState> {
    return this.#logs;
  }

  /** Those that have many: see `busyLogBytesMin`. */
  get busyLogs(): ReadonlySet<LogState> {
    return this.#busyLogs;
  }

  /** A log's frames, from the one that holds a position or an offset on. Default: all. */
  framesOf(log: LogState, measure: "position" | "offset" = "position", at = 0): JournaledFrames {
    this.#frames.seek(log, measure, at);
    return this.#frames;
  }

  /** From now on {@link hasOld} tells whether records from before are left to move: a checkpoint begins, or would. */
  markOld(): void {
    this.#marks++;
  }
  /** ⛔ Logs are in the order of their oldest records, so the first one decides. */
  get hasOld(): boolean {
    for (const log of this.#logs) return log.journaledSince < this.#marks;
    return false;
  }

  /** Adds a frame that the last cycle has written to the journal. */
  add(log: LogState, frame: number, isSynced: boolean): void {
    const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
    const row = (frame & ROW_MASK) * FIELDS;
    log.writtenPosition += numbers[row + COUNT]!;
    log.writtenOffset += numbers[row + ENTRIES]!;
    log.writtenPayload += numbers[row + PAYLOAD]!;
    log.writesToExtents = false;
    if (isSynced) log.markJournalSynced();
    const bytes = this.#link(log, frame);
    const { busyLogBytesMin, busyLogCyclesMin } = this.#limits;
    const isBusy = log.journaledOnlyBytes >= Math.max(busyLogBytesMin, busyLogCyclesMin * bytes);
    if (isBusy) this.#busyLogs.add(log);
  }

  /** Replaces all frames of a log by their copies in a new epoch's journal. */
  replace(log: LogState, frames: readonly number[]): void {
    this.drop(log);
    for (const frame of frames) this.#link(log, frame);
  }

  /** Releases the memory of frames that were laid out and not written. */
  release(frames: readonly number[]): void {
    for (const frame of frames) this.#free(frame);
  }

  /** Removes all of a log's frames from memory. */
  drop(log: LogState): void {
    this.dropBefore(log, Infinity);
  }

  /** Removes a log's frames before `position` from memory. ⛔ The others must be of the last cycle: see {@link hasOld}. */
  dropBefore(log: LogState, position: number): void {
    let frame = log.lastJournaled;
    if (frame === NO_FRAME) return;
    const kept: number[] = [];
    for (let at = log.writtenPosition; frame !== NO_FRAME;) {
      const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
      const row = (frame & ROW_MASK) * FIELDS;
      at -= numbers[row + COUNT]!;
      if (at >= position) kept.push(frame);
      else this.#free(frame);
      frame = numbers[row + PREVIOUS]!;
    }
    this.bytes -= log.journaledOnlyBytes;
    log.journaledOnlyBytes = 0;
    log.lastJournaled = NO_FRAME;
    this.#logs.delete(log);
    if (this.#busyLogs.size > 0) this.#busyLogs.delete(log);
    while (kept.length > 0) this.#link(log, kept.pop()!);
  }

  /** Makes it the log's last frame, and returns its bytes. ⛔ A log's first one is of the last cycle: see {@link hasOld}. */
  #link(log: LogState, frame: number): number {
    const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
    const row = (frame & ROW_MASK) * FIELDS;
    if (log.lastJournaled === NO_FRAME) {
      log.journaledSince = this.#marks;
      this.#logs.add(log);
    }
    numbers[row + PREVIOUS] = log.lastJournaled;
    log.lastJournaled = frame;
    const bytes = numbers[row + END]! - numbers[row + START]!;
    log.journaledOnlyBytes += bytes;
    this.bytes += bytes;
    return bytes;
  }

  /** The row keeps its numbers until the next {@link newFrame}. */
  #free(frame: number): void {
    const block = this.#blocks[frame >>> ROW_BITS]!;
    this.#pool.release(block.chunks[frame & ROW_MASK]!);
    block.chunks[frame & ROW_MASK] = NO_CHUNK;
    if (++block.freed < BLOCK_ROWS) return;
    block.freed = 0;
    this.#freeBlocks.push(frame >>> ROW_BITS);
  }
}
