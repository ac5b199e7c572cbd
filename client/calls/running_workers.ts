/**
 * Tracks a client's queue workers and tails, so that `close()` can stop them.
 *
 * @module
 */

/** A loop over jobs or messages. */
export interface Loop {
  /** Resolves when the loop has ended, and its results are final. */
  readonly drained: Promise<unknown>;
  /** Ends the loop after its current work. */
  stop(): void;
  /** Stops the loop, and waits for it for a limited time. */
  close(): Promise<void>;
}

/** The set of running workers. `WalrusClient` owns it, and each loop adds itself. */
export class RunningWorkers {
  readonly #workers: Set<Loop> = new Set();
  #isClosed = false;

  /** Adds a worker. After {@link close}, stops the worker immediately instead. */
  add(worker: Loop): void {
    if (this.#isClosed) return worker.stop();
    this.#workers.add(worker);
    worker.drained.then(() => this.#workers.delete(worker));
  }

  /** Stops all workers gracefully. Returns `null` if there are none. */
  close(): Promise<unknown> | null {
    this.#isClosed = true;
    if (this.#workers.size === 0) return null;
    return Promise.all([...this.#workers].map((worker) => worker.close()));
  }
}
