/**
 * Coalesces concurrent requests for the same report, and builds one report at a time.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/** A queue of reports. The time to build them is charged to the scheduler lane `report`. */
export class SharedReports {
  readonly #clock: Clock;
  /** Queued reports that have not started yet, by key. */
  readonly #waiting: Map<unknown, Promise<unknown>> = new Map();
  #last: Promise<unknown> = Promise.resolve();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Queues `make` and returns its result. Requests with the same `key` share the result if they
   * arrive before `make` starts, so a report is never older than its request.
   */
  request<T>(key: unknown, make: () => T | Promise<T>): Promise<T> {
    const waiting = this.#waiting.get(key);
    if (waiting !== undefined) return waiting as Promise<T>;
    const clock = this.#clock;
    const report = this.#last.then(() => clock.scheduler.next("report")).then(() => {
      this.#waiting.delete(key);
      const startMs = clock.nowMs();
      try {
        return make();
      } finally {
        clock.scheduler.spend("report", clock.nowMs() - startMs);
      }
    });
    this.#waiting.set(key, report);
    this.#last = report.catch(() => {});
    return report;
  }
}

/** Returns a function that a long report awaits between its steps, so that requests can run. */
export function yielderOf({ scheduler }: Clock): () => Promise<void> | undefined {
  return () => scheduler.isTimeUp ? scheduler.next("request") : undefined;
}
