/**
 * Time limits for thousands of things at the same time.
 *
 * @module
 */

import type { Clock } from "./clock.ts";
import type { Timer } from "./event_loop.ts";

/** Tasks that are due within so many milliseconds run together. */
const RESOLUTION_MS = 50;

/**
 * Timers that may be late by up to 50 ms. Those of about the same time share one timer of the clock, which takes several
 * microseconds to set and to cancel. Most time limits are cancelled.
 */
export class SharedTimers {
  readonly #clock: Clock;
  /** By the time at which they run, in units of {@link RESOLUTION_MS}. */
  readonly #tasks: Map<number, Set<() => void>> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `task` once, `delayMs` from now or a little later. Each task must be a function of its own. */
  after(delayMs: number, task: () => void): Timer {
    const nowMs = this.#clock.nowMs();
    const due = Math.ceil((nowMs + delayMs) / RESOLUTION_MS);
    let tasks = this.#tasks.get(due);
    if (tasks === undefined) {
      tasks = new Set();
      this.#tasks.set(due, tasks);
      this.#clock.after(due * RESOLUTION_MS - nowMs, () => this.#run(due));
    }
    const own = tasks.add(task);
    return { cancel: () => void own.delete(task) };
  }

  #run(due: number): void {
    const tasks = this.#tasks.get(due)!;
    this.#tasks.delete(due);
    for (const task of tasks) {
      tasks.delete(task);
      task();
    }
  }
}
