/**
 * Decides how much a busy text connection may read at once.
 *
 * A connection has one append in flight, so the size of its reads limits its rate: with 64 KiB and
 * a commit of 2 ms, to 32 MB/s. Many connections fill a commit anyway, and larger reads would only
 * lengthen the queue. So the connections that append at the same time share one amount.
 *
 * @module
 */

const TOTAL_BYTES = 2 * 1024 * 1024;
/** Each append reduces the remembered peak by this factor. */
const PEAK_DECAY = 0.99;

/** Owns the count of a node's text connections that have `PUT`s in flight. */
export class ReadAhead {
  #count = 0;
  /** The count itself falls to 0 after each commit. */
  #peak = 0;

  /** Returns the size to which the connection's buffer may grow, in bytes. */
  beginAppend(): number {
    this.#count++;
    this.#peak = Math.max(this.#count, PEAK_DECAY * this.#peak);
    return TOTAL_BYTES / this.#peak;
  }

  endAppend(): void {
    this.#count--;
  }
}
