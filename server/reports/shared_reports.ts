/**
 * Lets concurrent requests share a report, and makes one report at a time.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/** The reports of one part. They take their time from the scheduler's lane `report`. */
export class SharedReports {
  readonly #clock: Clock;
  /** Reports that have not begun yet, by key. */
  readonly #waiting: Map<unknown, Promise<unknown>> = new Map();
  #last: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Calls `make` later and returns its result. Requests with the same `key` that come before that call share the
   * result, so no report is older than its request.
   */
  ask<T>(key: unknown, make: () => T | Promise<T>): Promise<T> {
    const waiting = this.#waiting.get(key);
    if (waiting !== undefined) return waiting as Promise<T>;
    const clock = this.#clock;
    const report = this.#last.then(() => clock.turns.next("report")).then(() => {
      this.#waiting.delete(key);
      const startMs = clock.nowMs();
      try {
        return make();
      } finally {
        clock.turns.spend("report", clock.nowMs() - startMs);
      }
    });
    this.#waiting.set(key, report);
    this.#last = report.catch(() => {});
    return report;
  }
}
