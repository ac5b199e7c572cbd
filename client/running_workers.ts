/**
 * The workers of one client, for its `close()`.
 *
 * @module
 */

import type { QueueWorker } from "./queue_worker.ts";

/** One per client. */
export class RunningWorkers {
  readonly #workers: Set<QueueWorker> = new Set();
  #isClosed = false;

  /** After {@link close}, the worker stops at once. */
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
