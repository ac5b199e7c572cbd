/**
 * Batches tasks that run at the end of an event loop turn.
 *
 * @module
 */

import type { Clock } from "./clock.ts";

/**
 * An object with work for the end of the turn. Passing an existing object is cheaper than
 * allocating a closure.
 */
export interface TurnTask {
  /** ⚠ Must not throw, or the remaining tasks of the turn would not run. */
  endTurn(): void;
}

/**
 * Runs tasks after the pending I/O events. All tasks of one event loop turn share a single
 * `Clock.soon` call, because thousands of partitions may each add one.
 */
export class TurnTasks {
  readonly #clock: Pick<Clock, "soon">;
  #tasks: TurnTask[] = [];

  constructor(clock: Pick<Clock, "soon">) {
    this.#clock = clock;
  }

  /**
   * Runs the task after the I/O events that are already pending. Tasks run in the order in which
   * they were added.
   */
  add(task: TurnTask): void {
    if (this.#tasks.push(task) === 1) this.#clock.soon(() => this.#run());
  }

  #run(): void {
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task.endTurn();
  }
}
