/**
 * Defers the completion of appends to a microtask. ⛔ The segment writer reports outcomes in the middle of an operation
 * and is not reentrant, so callbacks must not run at that point. One commit may complete thousands of appends, so they
 * share one microtask.
 *
 * @module
 */

import { listOf } from "../../../world/mod.ts";

/** An append whose outcome is known. */
interface Decided {
  complete(): void;
}

/** Holds a node's finished appends until the next microtask. Called by `PendingAppend`. */
export class Completions {
  #decided: Decided[] = listOf();

  /** Schedules the append's completion. Appends complete in call order. */
  defer(append: Decided): void {
    if (this.#decided.push(append) === 1) queueMicrotask(this.#completeAll);
  }

  readonly #completeAll = (): void => {
    const appends = this.#decided;
    this.#decided = listOf();
    for (const append of appends) {
      try {
        append.complete();
      } catch (bug) {
        // Report it as an unhandled rejection, and continue with the other appends.
        void Promise.reject(bug);
      }
    }
  };
}
