/**
 * Tracks a client's queue workers, so that `close()` can stop them.
 *
 * @module
 */

import type { QueueWorker } from "./queue_worker.ts";

/** The set of running workers. `WalrusClient` owns it, and each `Queue` adds its workers. */
export class RunningWorkers {
  readonly #workers: Set<QueueWorker> = new Set();
  #isClosed = false;

  /** Adds a worker. After {@link close}, stops the worker immediately instead. */
  add(worker: QueueWorker): void {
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
