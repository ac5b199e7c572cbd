/**
 * A cached clock for hot paths that read the time once per message.
 *
 * @module
 */

import type { Timer } from "./event_loop.ts";
import type { Scheduler } from "./scheduler.ts";
import type { Clock } from "./clock.ts";

/**
 * Caches the monotonic time until the next microtask. One commit can complete thousands of appends, and reading the
 * clock for each would cost more than most of their other processing.
 */
export class CoarseClock implements Clock {
  readonly #clock: Clock;
  #nowMs = 0;
  /** Whether `#nowMs` is valid. A microtask resets it. */
  #isRead = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  nowMs(): number {
    if (this.#isRead) return this.#nowMs;
    this.#isRead = true;
    queueMicrotask(this.#forget);
    return this.#nowMs = this.#clock.nowMs();
  }

  wallMs(): number {
    return this.#clock.wallMs();
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#clock.after(delayMs, task);
  }

  get turns(): Scheduler {
    return this.#clock.turns;
  }

  soon(task: () => void): void {
    this.#clock.soon(task);
  }

  readonly #forget = (): void => {
    this.#isRead = false;
  };
}
