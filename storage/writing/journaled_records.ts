/**
 * Holds in memory the records that are in the journal but not yet in their logs' extents.
 *
 * Here, a *frame* is the data that one cycle writes for one log. With thousands of logs, there are
 * hundreds of thousands of frames of about 100 bytes, so each is a row in a typed array instead of
 * an object. A log's frames form a backward-linked list, so adding one touches only the log's
 * pointer to its last frame.
 *
 * @module
 */

import { assert, asU32, hasSlowAssertions } from "../../world/mod.ts";
import type { StorageLimits } from "../layout/mod.ts";
import { type LogState, NO_FRAME } from "./log_state.ts";
import { type BufferedRecords, Chunk, type ChunkPool } from "./staging.ts";

/** Column indexes of a row, and the number of columns. */
const PREVIOUS = 0;
const START = 1;
const END = 2;
const COUNT = 3;
const ENTRIES = 4;
const PAYLOAD = 5;
const FIELDS = 6;
/** Number of low bits in a frame number that select the row. The high bits select the block. */
const ROW_BITS = 10;
/**
 * Rows per block. Not `2 ** ROW_BITS`, which V8 treats as a double, so that each log would box its
 * frame number.
 */
const BLOCK_ROWS = 1 << ROW_BITS;
const ROW_MASK = BLOCK_ROWS - 1;
const NO_CHUNK: Readonly<Chunk> = new Chunk(new Uint8Array(0));

/** A block of sequentially allocated rows. It is reused once all of its rows are free. */
class RowBlock {
  readonly numbers = new Uint32Array(BLOCK_ROWS * FIELDS);
  readonly chunks: Chunk[] = new Array<Chunk>(BLOCK_ROWS).fill(NO_CHUNK);
  freedRows = 0;
}

/**
 * Iterates over a log's frames, oldest first. ⚠ Valid only until the next call to
 * {@link JournaledRecords}.
 */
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
  /** Stack of the remaining frames, with the next one on top. */
  readonly #frames: number[] = [];
  #remaining = 0;

  constructor(blocks: readonly RowBlock[]) {
    this.#blocks = blocks;
  }

  /**
   * Positions the iterator before the frame that contains `at`, by walking backward from the log's
   * end.
   */
  seek(log: LogState, measure: "position" | "offset", at: number): void {
    let { writtenPosition: position, writtenOffset: offset, lastJournaled: frame } = log;
    let remaining = 0;
    const isPosition = measure === "position";
    while (frame !== NO_FRAME && (isPosition ? position : offset) > at) {
      this.#frames[remaining++] = frame;
      const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
      const row = (frame & ROW_MASK) * FIELDS;
      position -= numbers[row + COUNT]!;
      offset -= numbers[row + ENTRIES]!;
      frame = numbers[row + PREVIOUS]!;
    }
    this.#remaining = remaining;
    this.position = position;
    this.offset = offset;
    this.count = 0;
    this.entryCount = 0;
  }

  /** Advances to the next frame. Returns false at the end. */
  next(): boolean {
    if (this.#remaining === 0) {
      this.chunk = NO_CHUNK; // Lets the garbage collector free a large buffer.
      return false;
    }
    const frame = this.#frames[--this.#remaining]!;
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

/**
 * Owns the journaled records of one store. Commits add them, reads use them, and moves to extents
 * drop them.
 */
export class JournaledRecords {
  /** Total size of the records, in bytes. */
  bytes = 0;
  readonly #pool: ChunkPool;
  readonly #limits: StorageLimits;
  /**
   * The row blocks. The array stays at its peak size, which is bounded because a checkpoint frees
   * all earlier rows.
   */
  readonly #blocks: RowBlock[] = [];
  readonly #freeBlocks: number[] = [];
  /** The next frame number. At a block boundary, a new block must be allocated. */
  #nextFrame = 0;
  readonly #frames = new JournaledFrames(this.#blocks);
  readonly #logs = new Set<LogState>();
  readonly #busyLogs = new Set<LogState>();
  /** Number of calls of {@link markOld}. */
  #marks = 0;

  constructor({ limits, pool }: { limits: StorageLimits; pool: ChunkPool }) {
    this.#limits = limits;
    this.#pool = pool;
  }

  /**
   * Retains the records' buffer, and returns a frame number. Pass it to {@link add} or
   * {@link release}.
   */
  newFrame(records: BufferedRecords): number {
    if ((this.#nextFrame & ROW_MASK) === 0) {
      const block = this.#freeBlocks.pop() ?? this.#blocks.push(new RowBlock()) - 1;
      this.#nextFrame = block * BLOCK_ROWS;
    }
    const frame = this.#nextFrame++;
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

  /** The logs with journaled records, ordered by their oldest record. */
  get logs(): ReadonlySet<LogState> {
    return this.#logs;
  }

  /** The logs with a large amount of journaled data. See `busyLogBytesMin`. */
  get busyLogs(): ReadonlySet<LogState> {
    return this.#busyLogs;
  }

  /**
   * Returns a log's frames, starting with the one that contains the position or offset `at`.
   * Default: all frames.
   */
  framesOf(log: LogState, measure: "position" | "offset" = "position", at = 0): JournaledFrames {
    this.#frames.seek(log, measure, at);
    return this.#frames;
  }

  /**
   * Marks all current records as old; see {@link hasOld}. Called when a checkpoint starts or is
   * skipped.
   */
  markOld(): void {
    this.#marks++;
  }
  /**
   * Whether any *old* record is still only in the journal. Records become old with {@link markOld},
   * which is called when a checkpoint starts or is overdue. The checkpoint waits until there is
   * none. ⛔ Only the first log in `#logs` is checked, so that set must stay ordered by each log's
   * oldest record.
   */
  get hasOld(): boolean {
    if (hasSlowAssertions()) {
      const marks = Array.from(this.#logs, (log) => log.journaledSince);
      assert(
        marks.every((mark, index) => mark >= (marks[index - 1] ?? 0)),
        "logs are ordered by their oldest journaled record",
      );
    }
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

  /** Replaces all frames of a log with their copies in a new epoch's journal. */
  replace(log: LogState, frames: readonly number[]): void {
    this.drop(log);
    for (const frame of frames) this.#link(log, frame);
  }

  /** Releases the memory of frames that were allocated but not written. */
  release(frames: readonly number[]): void {
    for (const frame of frames) this.#free(frame);
  }

  /** Removes all of a log's frames from memory. */
  drop(log: LogState): void {
    this.dropBefore(log, Infinity);
  }

  /**
   * Drops the in-memory copies of a log's frames before `position`, which are now in its extents.
   * ⛔ Any remaining frame must be from the latest commit. The log is then moved to the end of
   * `#logs`, and that set must stay ordered by each log's oldest record, for {@link hasOld}.
   */
  dropBefore(log: LogState, position: number): void {
    let frame = log.lastJournaled;
    if (frame === NO_FRAME) return;
    const retainedFrames: number[] = [];
    for (let at = log.writtenPosition; frame !== NO_FRAME;) {
      const { numbers } = this.#blocks[frame >>> ROW_BITS]!;
      const row = (frame & ROW_MASK) * FIELDS;
      at -= numbers[row + COUNT]!;
      if (at >= position) retainedFrames.push(frame);
      else this.#free(frame);
      frame = numbers[row + PREVIOUS]!;
    }
    assert(retainedFrames.length <= 1, "a move leaves only the frame of the last cycle behind");
    this.bytes -= log.journaledOnlyBytes;
    log.journaledOnlyBytes = 0;
    log.lastJournaled = NO_FRAME;
    this.#logs.delete(log);
    if (this.#busyLogs.size > 0) this.#busyLogs.delete(log);
    while (retainedFrames.length > 0) this.#link(log, retainedFrames.pop()!);
  }

  /**
   * Adds a frame to the log's list of frames that are only in the journal, and returns its size.
   * ⛔ If the list was empty, the frame must be from the latest commit. The log is then added at the
   * end of `#logs`, and that set must stay ordered by each log's oldest record, for {@link hasOld}.
   */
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

  /** Frees a frame. Its row stays readable until the next {@link newFrame}. */
  #free(frame: number): void {
    const block = this.#blocks[frame >>> ROW_BITS]!;
    this.#pool.release(block.chunks[frame & ROW_MASK]!);
    block.chunks[frame & ROW_MASK] = NO_CHUNK;
    if (++block.freedRows < BLOCK_ROWS) return;
    block.freedRows = 0;
    this.#freeBlocks.push(frame >>> ROW_BITS);
  }
}
