/**
 * Coarse timers for thousands of concurrent timeouts.
 *
 * @module
 */

import type { Clock } from "./clock.ts";
import type { Timer } from "./event_loop.ts";
import { Link, LinkedList } from "./linked_list.ts";

/** Timer resolution, in milliseconds. Tasks that are due within the same interval run together. */
const RESOLUTION_MS = 50;

/**
 * Timers that may fire up to 50 ms late. Timers with similar deadlines share one clock timer, which
 * takes several microseconds to set and cancel. Most timeouts are cancelled before they fire.
 */
export class SharedTimers {
  readonly #clock: Clock;
  /** Tasks by deadline, in units of {@link RESOLUTION_MS}. */
  readonly #tasks: Map<number, LinkedList<() => void>> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs `task` once, at least `delayMs` from now. A short delay gets a precise timer of its own.
   */
  after(delayMs: number, task: () => void): Timer {
    if (delayMs < 2 * RESOLUTION_MS) return this.#clock.after(delayMs, task);
    const nowMs = this.#clock.nowMs();
    const slot = Math.ceil((nowMs + delayMs) / RESOLUTION_MS);
    let tasks = this.#tasks.get(slot);
    if (tasks === undefined) {
      tasks = new LinkedList();
      this.#tasks.set(slot, tasks);
      this.#clock.after(slot * RESOLUTION_MS - nowMs, () => this.#run(slot));
    }
    const link = new Link(task);
    tasks.append(link);
    return { cancel: () => link.remove() };
  }

  #run(slot: number): void {
    const tasks = this.#tasks.get(slot)!;
    this.#tasks.delete(slot);
    while (true) {
      const link = tasks.first;
      if (link === null) break;
      link.remove();
      link.value();
    }
  }
}
