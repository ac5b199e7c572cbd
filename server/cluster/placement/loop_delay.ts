/**
 * Measures event loop delay during a network measurement. A large echo spans dozens of loop iterations. Their delays
 * add up, and look like a slow link.
 *
 * @module
 */

import type { Clock, Timer } from "../../../world/mod.ts";

/** The period of the timer, in milliseconds. An idle loop fires it about a millisecond late. */
const SAMPLE_MS = 10;

/** Runs a periodic timer until {@link stop}. */
export class LoopDelay {
  readonly #clock: Pick<Clock, "after" | "nowMs">;
  readonly #startMs: number;
  #timer: Timer;
  /** The sum of the delays of all timers so far, including the pending one. */
  #scheduledMs = 0;

  constructor(clock: Pick<Clock, "after" | "nowMs">) {
    this.#clock = clock;
    this.#startMs = clock.nowMs();
    this.#timer = this.#schedule();
  }

  /** The part of the elapsed time in which the timer was overdue, from 0 to 1. */
  get lateShare(): number {
    return Math.max(0, 1 - this.#scheduledMs / (this.#clock.nowMs() - this.#startMs));
  }

  stop(): void {
    this.#timer.cancel();
  }

  #schedule(): Timer {
    this.#scheduledMs += SAMPLE_MS;
    return this.#clock.after(SAMPLE_MS, () => {
      this.#timer = this.#schedule();
    });
  }
}
