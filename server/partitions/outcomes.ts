/**
 * What became of appends that wait without a promise.
 *
 * ⛔ It isn't passed on at once: the writer that says it is in the middle of its work. There may be thousands in a turn, so they
 * share one microtask.
 *
 * @module
 */

import { listOf } from "../../world/mod.ts";

/** Collects the outcomes of groups of appends. A group's `outcome` is `null` until it has one. */
export class Outcomes<Group extends { outcome: unknown }> {
  readonly #passOn: (group: Group) => void;
  #decided: Group[] = listOf();

  /** @param passOn Called once for each group, in the order of their outcomes. */
  constructor(passOn: (group: Group) => void) {
    this.#passOn = passOn;
  }

  /** ⛔ Only a group's first outcome counts. */
  note(group: Group, outcome: unknown): void {
    if (group.outcome !== null) return;
    group.outcome = outcome;
    if (this.#decided.push(group) === 1) queueMicrotask(this.#passAllOn);
  }

  readonly #passAllOn = (): void => {
    const groups = this.#decided;
    this.#decided = listOf();
    for (const group of groups) {
      try {
        this.#passOn(group);
      } catch (bug) {
        // It is reported as one in a promise's callback. The others wait for the same microtask.
        void Promise.reject(bug);
      }
    }
  };
}
