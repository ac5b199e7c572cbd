/**
 * A clock for the timers of groups, transactions and queues. These timers process client-controlled
 * state. An exception must not crash the process, or a client could trigger a crash. A failed
 * `assert` still stops the node.
 *
 * @module
 */

import { Backoff, type Clock, type Random, type Scheduler, type Timer } from "../../world/mod.ts";
import type { RequestBugs } from "./request_bugs.ts";

/** Backoff before retrying a task that has thrown. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 60_000 });

/** A node's clock may also track the wall clocks of other nodes. */
type ClusterAwareClock = Clock & { earliestWallMs?(): number };

/**
 * A clock that catches an exception in a timer task, reports it as a bug, and retries the task.
 * Without the retry, the task would never schedule its next timer, and leases and sessions would
 * never expire. Because a retry runs later, each task must check whether it is still due.
 */
export class GuardedClock implements Clock {
  readonly #clock: ClusterAwareClock;
  readonly #random: Random;
  readonly #report: (error: unknown) => void;

  /** @param options.name The component that owns the timers, for the log. */
  constructor(
    clock: ClusterAwareClock,
    { bugs, name, random }: { bugs: Pick<RequestBugs, "report">; name: string; random: Random },
  ) {
    this.#clock = clock;
    this.#random = random;
    this.#report = (error) => bugs.report(error, { timer: name });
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
    let failures = 0;
    let isCancelled = false;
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

  get scheduler(): Scheduler {
    return this.#clock.scheduler;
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
