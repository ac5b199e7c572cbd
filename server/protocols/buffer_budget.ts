/**
 * Memory budgets for all connections of a node: for buffers that are kept for the next long frame, since idle
 * connections must be cheap; and for large responses, which a client may never read.
 *
 * @module
 */

/** Largest buffer that one connection keeps. */
const RETAINED_BYTES_MAX = 512 * 1024;

/** A number of bytes to take from and give back to. */
export class BufferBudget {
  readonly #totalBytes: number;
  #leftBytes: number;

  constructor(totalBytes: number) {
    this.#totalBytes = this.#leftBytes = totalBytes;
  }

  get usedBytes(): number {
    return this.#totalBytes - this.#leftBytes;
  }

  take(bytes: number): boolean {
    if (bytes > this.#leftBytes) return false;
    this.#leftBytes -= bytes;
    return true;
  }

  /** Whether {@link take} would succeed. */
  has(bytes: number): boolean {
    return bytes <= this.#leftBytes;
  }

  give(bytes: number): void {
    this.#leftBytes += bytes;
  }
}

/** One connection's share of a budget. */
export class RetainedBuffer {
  readonly #budget: BufferBudget;
  #bytes = 0;

  constructor(budget: BufferBudget) {
    this.#budget = budget;
  }

  /** Whether an empty buffer of this length may be kept. */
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
