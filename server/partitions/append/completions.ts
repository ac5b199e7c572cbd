/**
 * Defers the completion of appends. ⛔ A segment's writer reports an outcome in the middle of its work, and must not be
 * re-entered. One commit may decide thousands of appends, so they share one microtask.
 *
 * @module
 */

import { listOf } from "../../../world/mod.ts";

/** An append whose outcome is known. */
interface Decided {
  complete(): void;
}

/** Owns a node's decided appends until the next microtask. `PendingAppend` calls it. */
export class Completions {
  #decided: Decided[] = listOf();

  /** Appends complete in the order of these calls. */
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
        // It is reported as an unhandled rejection, and the other appends still complete.
        void Promise.reject(bug);
      }
    }
  };
}
