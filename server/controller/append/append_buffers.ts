/**
 * A pool of append buffers. Allocating a buffer costs more than copying the batches into it.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import type { MemoryBudget } from "../../common/mod.ts";

/** Maximum capacity of a pooled buffer. */
const CAPACITY_BYTES_MAX = 2 * 1024 * 1024;

/**
 * Owns a node's idle append buffers, up to their part of the memory budget. Called by
 * `PendingAppend`.
 */
export class AppendBuffers {
  readonly #idle: RecordBatchBuilder[] = [];
  readonly #idleBytesMax: number;
  #idleBytes = 0;

  constructor(memory: MemoryBudget) {
    this.#idleBytesMax = memory.bytesOf("appendBuffers");
    memory.observe("appendBuffers", () => this.#idleBytes);
  }

  /** Returns an empty buffer. */
  acquire(): RecordBatchBuilder {
    const idle = this.#idle.pop();
    if (idle === undefined) return new RecordBatchBuilder();
    this.#idleBytes -= idle.capacityBytes;
    return idle;
  }

  /** ⛔ Release each buffer exactly once, when its bytes are no longer referenced. */
  release(buffer: RecordBatchBuilder): void {
    const { capacityBytes } = buffer;
    const isKept = capacityBytes <= CAPACITY_BYTES_MAX &&
      this.#idleBytes + capacityBytes <= this.#idleBytesMax;
    if (!isKept) return;
    this.#idleBytes += capacityBytes;
    buffer.clear();
    this.#idle.push(buffer);
  }
}
