/**
 * Measures a node's work for its clients, as evidence of its health (docs/internals/impaired-nodes.md).
 *
 * @module
 */

/** The work between two samples. */
export interface WorkSample {
  /** The longest time that an append has taken to arrive or to commit, in milliseconds. */
  readonly appendMs: number;
  /** The traffic with clients, in both directions. */
  readonly clientBytes: number;
}

/** Owns the counters of the next sample. Connections and writers update them, and `NodeHealth` takes them. */
export class ClientWork {
  #appendMs = 0;
  #clientBytes = 0;

  addDelay(appendMs: number): void {
    if (appendMs > this.#appendMs) this.#appendMs = appendMs;
  }

  addBytes(count: number): void {
    this.#clientBytes += count;
  }

  takeSample(): WorkSample {
    const sample = { appendMs: this.#appendMs, clientBytes: this.#clientBytes };
    this.#appendMs = 0;
    this.#clientBytes = 0;
    return sample;
  }
}
