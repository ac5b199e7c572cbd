/**
 * Delays client requests while the node starts. The client port opens first, so that health probes
 * get a response.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/**
 * Maximum time that a request waits for the node to start, in milliseconds. A new node may first
 * spend `BOOTSTRAP_WAIT_MS` waiting for an existing cluster. The sum must be below the usual client
 * timeout of 10 s, so that the client receives the node's error.
 */
export const START_WAIT_MS_MAX = 4000;

/**
 * Makes requests wait while the node starts. The node closes the gate, and opens it when the start
 * is over. Each connection has at most one waiting request, so the connection limit bounds their
 * memory.
 */
export class StartGate {
  readonly #clock: Clock;
  readonly #waiters: Set<() => void> = new Set();
  /** The time before which the start may not finish, or `null` if the gate is open. */
  #earliestMs: number | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether requests must {@link wait}. */
  get isClosed(): boolean {
    return this.#earliestMs !== null;
  }

  /**
   * Makes requests wait. `delayMs` is a planned delay of the start, which doesn't count against
   * their timeout.
   */
  close(delayMs: number): void {
    this.#earliestMs = this.#clock.nowMs() + delayMs;
  }

  /** Resumes all requests, because the start has finished or failed. */
  open(): void {
    this.#earliestMs = null;
    for (const resume of this.#waiters) resume();
  }

  /**
   * Resolves when the gate opens, or after the timeout. The broker then serves or rejects the
   * request.
   */
  wait(): Promise<void> {
    if (this.#earliestMs === null) return Promise.resolve();
    const waitMs = Math.max(0, this.#earliestMs - this.#clock.nowMs()) + START_WAIT_MS_MAX;
    return new Promise((resolve) => {
      const resume = () => {
        timer.cancel();
        this.#waiters.delete(resume);
        resolve();
      };
      const timer = this.#clock.after(waitMs, resume);
      this.#waiters.add(resume);
    });
  }
}
