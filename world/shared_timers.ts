/**
 * Coarse timers for thousands of concurrent timeouts.
 *
 * @module
 */

import type { Clock } from "./clock.ts";
import type { Timer } from "./event_loop.ts";

/** Timer resolution, in milliseconds. Tasks that are due within the same interval run together. */
const RESOLUTION_MS = 50;

/**
 * Timers that may fire up to 50 ms late. Timers with similar deadlines share one clock timer, which takes several
 * microseconds to set and cancel. Most timeouts are cancelled before they fire.
 */
export class SharedTimers {
  readonly #clock: Clock;
  /** Tasks by deadline, in units of {@link RESOLUTION_MS}. */
  readonly #tasks: Map<number, Set<() => void>> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs `task` once, at least `delayMs` from now. A short delay gets a precise timer of its own. Each task must be a
   * distinct function object.
   */
  after(delayMs: number, task: () => void): Timer {
    if (delayMs < 2 * RESOLUTION_MS) return this.#clock.after(delayMs, task);
    const nowMs = this.#clock.nowMs();
    const slot = Math.ceil((nowMs + delayMs) / RESOLUTION_MS);
    let tasks = this.#tasks.get(slot);
    if (tasks === undefined) {
      tasks = new Set();
      this.#tasks.set(slot, tasks);
      this.#clock.after(slot * RESOLUTION_MS - nowMs, () => this.#run(slot));
    }
    const slotTasks = tasks.add(task);
    return { cancel: () => void slotTasks.delete(task) };
  }

  #run(slot: number): void {
    const tasks = this.#tasks.get(slot)!;
    this.#tasks.delete(slot);
    for (const task of tasks) {
      tasks.delete(task);
      task();
    }
  }
}
