/**
 * The node-wide budget for read buffers that are retained for the next large frame. It keeps idle connections cheap.
 *
 * @module
 */

/** Maximum size of the buffer that one connection retains. */
const RETAINED_BYTES_MAX = 512 * 1024;

/** A non-blocking byte budget. */
export class BufferBudget {
  #leftBytes: number;

  constructor(totalBytes: number) {
    this.#leftBytes = totalBytes;
  }

  take(bytes: number): boolean {
    if (bytes > this.#leftBytes) return false;
    this.#leftBytes -= bytes;
    return true;
  }

  give(bytes: number): void {
    this.#leftBytes += bytes;
  }
}

/** Tracks how much of a budget one connection's buffer uses. */
export class RetainedBuffer {
  readonly #budget: BufferBudget;
  #bytes = 0;

  constructor(budget: BufferBudget) {
    this.#budget = budget;
  }

  /** Reserves budget for an empty buffer of this size. Returns false if the buffer must be dropped. */
  mayRetain(bytes: number): boolean {
    if (bytes <= this.#bytes) return true;
    if (bytes <= RETAINED_BYTES_MAX && this.#budget.take(bytes - this.#bytes)) {
      this.#bytes = bytes;
      return true;
    }
    this.release();
    return false;
  }

  release(): void {
    this.#budget.give(this.#bytes);
    this.#bytes = 0;
  }
}
