/**
 * Memory-bounded reads for dead-lettering and redrive. The work runs in steps, which share one
 * memory pool per node.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { type Message, MessageReader } from "../../records/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { readRecords } from "./queue_reads.ts";

/** A step starts no further read once it has read or decompressed this many bytes. */
const STEP_BYTES = 1024 * 1024;

/** Initial memory reservation of a step, in bytes. */
const FIRST_RESERVATION_BYTES = 1024 * 1024;
/**
 * Number of in-memory copies of a message: in the read buffer, in its new batch, and in the append.
 */
const COPIES_PER_MESSAGE = 3;

/** Aborts a step that has exceeded its memory reservation. */
class StepTooLargeError extends Error {
  constructor(readonly neededBytes: number) {
    super(`dead-lettering needs ${neededBytes} bytes of memory, more than it has reserved`);
  }
}

/**
 * Runs a step that reads messages and appends copies of them, with memory from the node's
 * dead-letter pool.
 *
 * A tiny batch may decompress to 16 MiB, so the size is known only after the read. If the pool has
 * too little free memory, the step drops its data, waits for enough memory, and restarts. So `step`
 * must have no side effects before its last read. It must also await its appends, because the
 * memory is released when it resolves.
 */
export async function withDeadLetterMemory<T>(
  routes: Routes,
  { quotaOwner, step }: { quotaOwner: string; step: (reads: DeadLetterReads) => Promise<T> },
): Promise<T> {
  const pool = routes.memory.pool("deadLetters");
  for (let bytes = FIRST_RESERVATION_BYTES;;) {
    const reservation = await pool.reserve(bytes, { owner: quotaOwner });
    const grow = (readBytes: number) => {
      const neededBytes = COPIES_PER_MESSAGE * readBytes;
      if (neededBytes <= reservation.bytes) return;
      if (pool.usedBytes > reservation.bytes || pool.waiting > 0) {
        const more = pool.tryReserve(neededBytes - reservation.bytes, { owner: quotaOwner });
        if (more === null) throw new StepTooLargeError(neededBytes);
        reservation.resize(neededBytes);
        more.release();
      } else reservation.resize(neededBytes); // The pool's only user may exceed the pool's size.
    };
    try {
      return await step(new DeadLetterReads(routes, grow));
    } catch (error) {
      if (!(error instanceof StepTooLargeError)) throw error;
      bytes = error.neededBytes;
    } finally {
      reservation.release();
    }
  }
}

/**
 * Performs the reads of one step. Messages are views, so every buffer stays in memory until the
 * step ends.
 */
export class DeadLetterReads {
  readonly #routes: Routes;
  readonly #onGrowth: (bytes: number) => void;
  #readBytes = 0;
  #decompressedBytes = 0;

  /**
   * @param onGrowth Receives the total buffer size whenever a buffer is added. It may throw to
   * abort the step.
   */
  constructor(routes: Routes, onGrowth: (bytes: number) => void) {
    this.#routes = routes;
    this.#onGrowth = onGrowth;
  }

  /** Size of the batches that the step has decompressed, in bytes. */
  get decompressedBytes(): number {
    return this.#decompressedBytes;
  }

  /** Whether the step has reached its size limit and must start no further read. */
  get isFull(): boolean {
    return Math.max(this.#readBytes, this.#decompressedBytes) >= STEP_BYTES;
  }

  /**
   * Reads the messages at `offsets`, which must be ascending. It may stop early at a size limit:
   * only the offsets below the returned `end` were handled. If one of those has no message in the
   * result, that message was deleted or is unreadable.
   *
   * Only batches with a requested offset are decompressed, each at most once.
   */
  async read(
    partition: string,
    offsets: readonly number[],
  ): Promise<{ messages: Message[]; end: number }> {
    const { decompression } = this.#routes;
    const offset = offsets[0]!;
    const endOffset = offsets.at(-1)! + 1;
    const count = endOffset - offset;
    const { bytes, firstOffset } = await readRecords(this.#routes, partition, { offset, count });
    this.#readBytes += bytes.length;
    this.#onGrowth(this.#readBytes + this.#decompressedBytes);
    const messages: Message[] = [];
    const records = new RecordReader(bytes);
    let end = firstOffset;
    let next = 0;
    while (end < endOffset && this.#decompressedBytes < STEP_BYTES && records.next()) {
      const record = { bytes: bytes.subarray(records.recordStart, records.end), firstOffset: end };
      end += records.offsets;
      if (offsets[next]! >= end) continue;
      if (decompression.isSpent) await decompression.next();
      const reader = new MessageReader(record, { offset: offsets[next]!, decompression });
      while (next < offsets.length && reader.next()) {
        while (offsets[next]! < reader.offset) next++;
        if (offsets[next] !== reader.offset) continue;
        messages.push(reader.message());
        next++;
      }
      if (reader.isThrottled) return { messages, end: offsets[next]! };
      while (offsets[next]! < end) next++;
      if (reader.bytes.buffer === bytes.buffer) continue;
      this.#decompressedBytes += reader.bytes.length;
      this.#onGrowth(this.#readBytes + this.#decompressedBytes);
    }
    return { messages, end: Math.max(offset, Math.min(end, endOffset)) };
  }
}
