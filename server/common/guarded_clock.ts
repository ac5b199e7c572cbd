/**
 * A clock for state that clients share, such as groups, transactions and queues. Requests shape that state, so a bug in
 * its timers must not end the process (spec/DECISIONS.md, 82). A failed `assert` still does.
 *
 * @module
 */

import { Backoff, type Clock, type Random, type Scheduler, type Timer } from "../../world/mod.ts";
import type { RequestBugs } from "./request_bugs.ts";

/** Before a task that has thrown runs again. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 60_000 });

/** A node's clock also knows the dates of the other nodes. */
type DatedClock = Clock & { earliestWallMs?(): number };

/**
 * Reports an exception in a timer as a bug, and runs the timer's task again: a task that has thrown has not set its next
 * timer, so leases and sessions would never expire. ⛔ Each task must check whether it is still due.
 */
export class GuardedClock implements Clock {
  readonly #clock: DatedClock;
  readonly #random: Random;
  readonly #report: (error: unknown) => void;

  /** @param options.part Names the owner of the timers in the log. */
  constructor(
    clock: DatedClock,
    { bugs, part, random }: { bugs: Pick<RequestBugs, "report">; part: string; random: Random },
  ) {
    this.#clock = clock;
    this.#random = random;
    this.#report = (error) => bugs.report(error, { timer: part });
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  wallMs(): number {
    return this.#clock.wallMs();
  }

  earliestWallMs(): number {
    return this.#clock.earliestWallMs?.() ?? this.#clock.wallMs();
  }

  after(delayMs: number, task: () => void): Timer {
    let failures = 0, isCancelled = false;
    const run = () => this.#run(task, retry);
    const retry = () => {
      if (!isCancelled) timer = this.#clock.after(BACKOFF.delayMs(++failures, this.#random), run);
    };
    let timer = this.#clock.after(delayMs, run);
    return {
      cancel() {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  get turns(): Scheduler {
    return this.#clock.turns;
  }

  soon(task: () => void): void {
    this.#clock.soon(() => this.#run(task, () => this.after(BACKOFF.minMs, task)));
  }

  /** Calls `retry` if the task throws, or if its promise rejects. */
  #run(task: () => unknown, retry: () => void): void {
    const fail = (error: unknown) => {
      this.#report(error);
      retry();
    };
    try {
      const result = task();
      if (result instanceof Promise) result.catch(fail);
    } catch (error) {
      fail(error);
    }
  }
}
