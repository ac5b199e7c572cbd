/**
 * Buffers each small append that is its log's only append in a cycle, which is the common case with thousands of logs.
 * These appends go to the journal, so they need neither header space nor a staged frame (staging.ts). They are stored
 * contiguously in one buffer, and each is described by a row in a typed array.
 *
 * @module
 */

import { asU32 } from "../../world/mod.ts";
import type { RecordBatch } from "../common/mod.ts";
import { type BufferedRecords, Chunk } from "./staging.ts";

/** Maximum size of a short append, in bytes. Larger appends are staged as frames. */
export const SHORT_APPEND_BYTES_MAX = 2048;

const START = 0, END = 1, COUNT = 2, ENTRIES = 3, PAYLOAD = 4, FIELDS = 5;
/** Initial buffer size, and the maximum size that is retained for the next cycle, in bytes. */
const BYTES_MIN = 4096, KEPT_BYTES_MAX = 4 * 1024 * 1024;

/** A cycle's short appends, by their log's index in the cycle. The fields describe the append that `at` selected. */
export class ShortAppends implements BufferedRecords {
  chunk: Chunk = new Chunk(new Uint8Array(BYTES_MIN));
  bodyStart = 0;
  end = 0;
  count = 0;
  entryCount = 0;
  payloadBytes = 0;
  #rows = new Uint32Array(FIELDS);

  /** Copies a batch into the buffer. */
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

  /** Selects an append. ⚠ The result is valid only until the next call. */
  at(index: number): this {
    const rows = this.#rows, row = index * FIELDS;
    this.bodyStart = rows[row + START]!;
    this.end = rows[row + END]!;
    this.count = rows[row + COUNT]!;
    this.entryCount = rows[row + ENTRIES]!;
    this.payloadBytes = rows[row + PAYLOAD]!;
    return this;
  }

  /** Moves an append to a lower index. */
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
