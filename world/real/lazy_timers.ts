/**
 * Timers for time limits. Nearly all of them are cancelled within milliseconds, and to set and clear one of the runtime takes
 * 5 µs. So a long timer gets one only if it is still wanted after a moment.
 *
 * @module
 */

import type { Clock } from "../clock.ts";
import type { Timer } from "../event_loop.ts";

/** Shorter timers are set at once, milliseconds. */
const DELAY_MS_MIN = 1000;
/** Longer ones after so long at most, milliseconds. */
const LAZY_MS = 20;

/** A long timer. */
class LazyTimer implements Timer {
  /** `null`: it isn't set yet. */
  set: Timer | null = null;

  /** @param task `null`: it is cancelled. */
  constructor(public task: (() => void) | null, readonly atMs: number) {}

  cancel(): void {
    this.task = null;
    this.set?.cancel();
  }
}

/** The same as the clock's `after`. */
export class LazyTimers {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  #young: LazyTimer[] = [];

  constructor(clock: Pick<Clock, "after" | "nowMs">) {
    this.#clock = clock;
  }

  after(delayMs: number, task: () => void): Timer {
    if (!(delayMs >= DELAY_MS_MIN)) return this.#clock.after(delayMs, task);
    const timer = new LazyTimer(task, this.#clock.nowMs() + delayMs);
    if (this.#young.push(timer) === 1) this.#clock.after(LAZY_MS, this.#setAll);
    return timer;
  }

  readonly #setAll = (): void => {
    const timers = this.#young, nowMs = this.#clock.nowMs();
    this.#young = [];
    for (const timer of timers) {
      if (timer.task !== null) {
        timer.set = this.#clock.after(Math.ceil(timer.atMs - nowMs), timer.task);
      }
    }
  };
}
