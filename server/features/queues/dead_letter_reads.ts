/**
 * Reads messages for dead letters, and dead letters for a redrive, in steps. All steps of a node share one memory pool.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { type Message, MessageReader } from "../../records/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { readRecords } from "./queue_reads.ts";

/** A step starts no read after it has read this many bytes. The same limit holds for decompression. */
const STEP_BYTES = 1024 * 1024;

/** What a step reserves before it knows its size, in bytes. */
const FIRST_RESERVATION_BYTES = 1024 * 1024;
/** A message is in memory three times: as it was read, in its new batch, and in the append. */
const COPIES = 3;

/** Ends a step that has outgrown its reservation. */
class StepTooLargeError extends Error {
  constructor(readonly neededBytes: number) {
    super(`the step needs ${neededBytes} bytes`);
  }
}

/**
 * Runs a step that reads messages and appends copies of them, within the node's memory for dead letters.
 *
 * A few compressed bytes may be 16 MiB, so the size is known only after the read. ⛔ If the pool has no room then, the
 * step drops what it has read, waits for that much memory, and runs again. So `step` must change nothing before its last
 * read, and must not resolve while an append is in flight.
 */
export async function withDeadLetterMemory<T>(
  routes: Routes,
  { payer, step }: { payer: string; step: (reads: DeadLetterReads) => Promise<T> },
): Promise<T> {
  const pool = routes.memory.pool("deadLetters");
  for (let bytes = FIRST_RESERVATION_BYTES;;) {
    const reservation = await pool.reserve(bytes, { owner: payer });
    const grow = (readBytes: number) => {
      const neededBytes = COPIES * readBytes;
      if (neededBytes <= reservation.bytes) return;
      if (pool.usedBytes > reservation.bytes || pool.waiting > 0) {
        const more = pool.tryReserve(neededBytes - reservation.bytes, payer);
        if (more === null) throw new StepTooLargeError(neededBytes);
        reservation.resize(neededBytes);
        more.release();
      } else reservation.resize(neededBytes); // Like an empty pool, it grants any size to a single step.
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

/** The reads of one step. Their messages are views, so each buffer stays in memory until the step ends. */
export class DeadLetterReads {
  readonly #routes: Routes;
  readonly #onGrowth: (bytes: number) => void;
  #readBytes = 0;
  #decompressedBytes = 0;

  /** @param onGrowth Gets the size of all buffers whenever one is added. It may throw, which ends the step. */
  constructor(routes: Routes, onGrowth: (bytes: number) => void) {
    this.#routes = routes;
    this.#onGrowth = onGrowth;
  }

  /** Size of the batches that the step has decompressed, in bytes. */
  get decompressedBytes(): number {
    return this.#decompressedBytes;
  }

  /** Whether the step must start no further read. */
  get isFull(): boolean {
    return Math.max(this.#readBytes, this.#decompressedBytes) >= STEP_BYTES;
  }

  /**
   * Reads the messages at the first of these ascending offsets. Each batch is decompressed at most once, and only if it
   * has one of them. `end`: the offsets before it are done; those without a message were deleted or are unreadable.
   */
  async read(
    partition: string,
    offsets: readonly number[],
  ): Promise<{ messages: Message[]; end: number }> {
    const { unpacking } = this.#routes;
    const offset = offsets[0]!, wantedEnd = offsets.at(-1)! + 1;
    const count = wantedEnd - offset;
    const { bytes, firstOffset } = await readRecords(this.#routes, partition, { offset, count });
    this.#readBytes += bytes.length;
    this.#onGrowth(this.#readBytes + this.#decompressedBytes);
    const messages: Message[] = [];
    const records = new RecordReader(bytes);
    let end = firstOffset, next = 0;
    while (end < wantedEnd && this.#decompressedBytes < STEP_BYTES && records.next()) {
      const record = { bytes: bytes.subarray(records.recordStart, records.end), firstOffset: end };
      end += records.offsets;
      if (offsets[next]! >= end) continue;
      if (unpacking.isSpent) await unpacking.next();
      const reader = new MessageReader(record, { offset: offsets[next]!, unpacking });
      while (next < offsets.length && reader.next()) {
        while (offsets[next]! < reader.offset) next++;
        if (offsets[next] !== reader.offset) continue;
        messages.push(reader.message());
        next++;
      }
      if (reader.isCut) return { messages, end: offsets[next]! };
      while (offsets[next]! < end) next++;
      if (reader.bytes.buffer === bytes.buffer) continue;
      this.#decompressedBytes += reader.bytes.length;
      this.#onGrowth(this.#readBytes + this.#decompressedBytes);
    }
    return { messages, end: Math.max(offset, Math.min(end, wantedEnd)) };
  }
}
