/**
 * Cheap timers for timeouts. Most timeouts are cancelled within milliseconds, and setting and
 * clearing a runtime timer takes 5 µs. A long timeout therefore gets a runtime timer only if it is
 * still active after a short delay.
 *
 * @module
 */

import type { Clock } from "../clock.ts";
import type { Timer } from "../event_loop.ts";

/** Timers with a shorter delay (ms) are armed immediately. */
const DELAY_MS_MIN = 1000;
/** Maximum delay before a longer timer is armed, in milliseconds. */
const ARM_DELAY_MS = 20;

/** A long timer that is armed lazily. */
class LazyTimer implements Timer {
  /** The runtime timer, or `null` until it is armed. */
  set: Timer | null = null;

  /** @param task The callback, or `null` after cancellation. */
  constructor(public task: (() => void) | null, readonly atMs: number) {}

  cancel(): void {
    this.task = null;
    this.set?.cancel();
  }
}

/** A drop-in replacement for `Clock.after`. */
export class LazyTimers {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  #unarmed: LazyTimer[] = [];

  constructor(clock: Pick<Clock, "after" | "nowMs">) {
    this.#clock = clock;
  }

  after(delayMs: number, task: () => void): Timer {
    if (!(delayMs >= DELAY_MS_MIN)) return this.#clock.after(delayMs, task);
    const timer = new LazyTimer(task, this.#clock.nowMs() + delayMs);
    if (this.#unarmed.push(timer) === 1) this.#clock.after(ARM_DELAY_MS, this.#armAll);
    return timer;
  }

  readonly #armAll = (): void => {
    const timers = this.#unarmed;
    const nowMs = this.#clock.nowMs();
    this.#unarmed = [];
    for (const timer of timers) {
      if (timer.task !== null) {
        timer.set = this.#clock.after(Math.ceil(timer.atMs - nowMs), timer.task);
      }
    }
  };
}
