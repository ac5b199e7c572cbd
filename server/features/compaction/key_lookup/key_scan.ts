/**
 * Yields to the event loop during work on many keys.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";

/** Number of bytes hashed or searched between checks of the time budget. */
const BYTES_PER_CHECK = 32 * 1024;
/** Fixed cost of a lookup in addition to its key length, in bytes. */
const LOOKUP_BYTES = 64;
/** Number of bytes that count as one millisecond of work. */
const BYTES_PER_MS = 512 * 1024;

/**
 * Makes one request's work on keys yield to the event loop, based on bytes processed and elapsed
 * time.
 */
export class KeyScan {
  readonly #scheduler: Scheduler;
  #bytes = 0;
  #waits = 0;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * Accounts for one key that is hashed, compared or searched. The caller must await a returned
   * promise.
   */
  count(key: Uint8Array): Promise<void> | undefined {
    this.#bytes += LOOKUP_BYTES + key.length;
    if (this.#bytes < BYTES_PER_CHECK) return undefined;
    const scheduler = this.#scheduler;
    scheduler.spend("request", this.#bytes / BYTES_PER_MS);
    this.#bytes = 0;
    return scheduler.isTimeUp || scheduler.isSpent("request")
      ? scheduler.nextAfter(++this.#waits)
      : undefined;
  }
}
