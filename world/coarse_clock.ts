/**
 * A clock for those who ask for the time once per message.
 *
 * @module
 */

import type { Timer } from "./event_loop.ts";
import type { Scheduler } from "./scheduler.ts";
import type { Clock } from "./clock.ts";

/**
 * Reads the clock once for all that happens without a pause. A commit may answer thousands of appends at once: reading
 * the clock for each would take longer than most of what is done for them.
 */
export class CoarseClock implements Clock {
  readonly #clock: Clock;
  #nowMs = 0;
  /** Until the next microtask. */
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
