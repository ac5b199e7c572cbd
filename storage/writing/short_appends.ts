/**
 * The appends of a cycle that are short, and the only ones of their logs. With thousands of logs nearly all are like that.
 * They go to the journal, so they need no room for a frame's header, and no piece (staging.ts): they lie side by side in one
 * buffer, and each has a row of numbers.
 *
 * @module
 */

import { asU32 } from "../../world/mod.ts";
import type { RecordBatch } from "../common/mod.ts";
import { type BufferedRecords, Chunk } from "./staging.ts";

/** A longer append gets a piece. */
export const SHORT_APPEND_BYTES_MAX = 2048;

const START = 0, END = 1, COUNT = 2, ENTRIES = 3, PAYLOAD = 4, FIELDS = 5;
/** The first buffer, and the largest one that is kept for the next cycle. */
const BYTES_MIN = 4096, KEPT_BYTES_MAX = 4 * 1024 * 1024;

/** By the index that the log has in the cycle. Its fields are those of the append that was last asked for. */
export class ShortAppends implements BufferedRecords {
  chunk: Chunk = new Chunk(new Uint8Array(BYTES_MIN));
  bodyStart = 0;
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  #rows = new Uint32Array(FIELDS);

  /** Copies a batch with so many payload bytes. */
  set(index: number, { bytes, count, entryCount }: RecordBatch, payloadBytes: number): void {
    const start = this.chunk.used, end = start + bytes.length, row = index * FIELDS;
    if (end > this.chunk.bytes.length) this.#growBuffer(2 * end);
    if (row + FIELDS > this.#rows.length) this.#growRows(2 * (row + FIELDS));
    this.chunk.bytes.set(bytes, start);
    this.chunk.used = end;
    const rows = this.#rows;
    rows[row + START] = asU32(start);
    rows[row + END] = asU32(end);
    rows[row + COUNT] = asU32(count);
    rows[row + ENTRIES] = asU32(entryCount);
    rows[row + PAYLOAD] = asU32(payloadBytes);
  }

  /** ⚠ The result is valid until the next call. */
  at(index: number): this {
    const rows = this.#rows, row = index * FIELDS;
    this.bodyStart = rows[row + START]!;
    this.end = rows[row + END]!;
    this.count = rows[row + COUNT]!;
    this.entryCount = rows[row + ENTRIES]!;
    this.payloadBytes = rows[row + PAYLOAD]!;
    return this;
  }

  /** An append gets a lower index. */
  move(from: number, to: number): void {
    this.#rows.copyWithin(to * FIELDS, from * FIELDS, (from + 1) * FIELDS);
  }

  clear(): void {
    if (this.chunk.bytes.length > KEPT_BYTES_MAX) this.chunk = new Chunk(new Uint8Array(BYTES_MIN));
    this.chunk.used = 0;
  }

  #growBuffer(lengthBytes: number): void {
    const { bytes, used } = this.chunk;
    this.chunk = new Chunk(new Uint8Array(lengthBytes));
    this.chunk.bytes.set(bytes.subarray(0, used));
  }

  #growRows(length: number): void {
    const rows = new Uint32Array(length);
    rows.set(this.#rows);
    this.#rows = rows;
  }
}
