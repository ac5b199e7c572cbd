/**
 * Measures a node's work for its clients, as evidence of its health
 * (docs/internals/failover.md).
 *
 * @module
 */

/**
 * The fewest bytes of slowly arriving requests that count as a delay in a sample. A link that
 * delivers even less is detected as faulty by the link tests instead.
 */
const LATE_BYTES_MIN = 1024;

/** The work between two samples. */
export interface WorkSample {
  /** The longest time that an append has taken to arrive or to commit, in milliseconds. */
  readonly appendMs: number;
  /** The traffic with clients, in both directions. */
  readonly clientBytes: number;
  /** The appends of its own clients to its own partitions, and their total wait for admission. */
  readonly ledBytes: number;
  readonly waitMs: number;
}

/**
 * Owns the counters of the next sample. Connections and writers update them, and `NodeHealth` takes
 * them.
 */
export class ClientWork {
  #appendMs = 0;
  #clientBytes = 0;
  #led = { ledBytes: 0, waitMs: 0 };
  #reads = { bytes: 0, lateBytes: 0, waitedMs: 0 };

  addDelay(appendMs: number): void {
    if (appendMs > this.#appendMs) this.#appendMs = appendMs;
  }

  addAppend(appendMs: number, lengthBytes: number): void {
    this.addDelay(appendMs);
    this.#led.ledBytes += lengthBytes;
  }

  addWait(waitMs: number): void {
    this.#led.waitMs += waitMs;
  }

  addBytes(count: number): void {
    this.#clientBytes += count;
  }

  /** @param waitedMs For how long the request has been arriving. */
  addRead(count: number, waitedMs: number): void {
    const reads = this.#reads;
    this.#clientBytes += count;
    reads.bytes += count;
    if (waitedMs > 0) reads.lateBytes += count;
    if (waitedMs > reads.waitedMs) reads.waitedMs = waitedMs;
  }

  takeSample(): WorkSample {
    const { bytes, lateBytes, waitedMs } = this.#reads;
    // A slow link delays most of the input. A slow client delays only its own.
    if (lateBytes >= Math.max(LATE_BYTES_MIN, bytes / 2)) this.addDelay(waitedMs);
    this.#reads = { bytes: 0, lateBytes: 0, waitedMs: 0 };
    const sample = { appendMs: this.#appendMs, clientBytes: this.#clientBytes, ...this.#led };
    this.#led = { ledBytes: 0, waitMs: 0 };
    this.#appendMs = 0;
    this.#clientBytes = 0;
    return sample;
  }
}
