/**
 * A user's storage quota account: its balance, and the calls and writers that wait for it to
 * recover.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import { RateLimit } from "../common/mod.ts";

/**
 * The priority of a call that waits for a user's storage quota. The quota's *balance* is negative
 * while the user has stored more than its rate allows.
 *
 * - `start`: starts new work. It waits while the balance is negative.
 * - `finish`: renews or completes existing work, such as a lease or a membership. It waits only if
 *   the debt exceeds {@link OVERDRAFT_MS} worth of quota. So a throttled worker acquires fewer
 *   messages, but doesn't lose its leases.
 */
export type Priority = "start" | "finish";

/**
 * Maximum debt at which calls with priority `finish` are admitted, in milliseconds of the quota.
 */
export const OVERDRAFT_MS = 5000;
/**
 * Maximum interval between checks of the waiters, in milliseconds. The quota may change while they
 * wait.
 */
const CHECK_MS = 1000;

interface Waiter {
  readonly resolve: (isAdmitted: boolean) => void;
  readonly timer: Timer | null;
}

/** Dependencies of {@link StorageAccount}. */
export interface StorageAccountDeps {
  readonly clock: Clock;
  /** Returns the current quota in bytes per second, or `null` if it was removed. */
  readonly rate: () => number | null;
}

/** Holds one account's token bucket and wait queues. `StorageQuotas` owns and calls it. */
export class StorageAccount {
  readonly #deps: StorageAccountDeps;
  readonly #limit: RateLimit;
  /** The waiters of each priority, in FIFO order. */
  readonly #waiting: Readonly<Record<Priority, Set<Waiter>>> = {
    finish: new Set(),
    start: new Set(),
  };
  #timer: Timer | null = null;
  #isWakeScheduled = false;

  constructor(bytesPerSecond: number, deps: StorageAccountDeps) {
    this.#deps = deps;
    this.#limit = new RateLimit(bytesPerSecond, deps.clock.nowMs());
  }

  /** Deducts bytes from the balance. */
  take(bytes: number): void {
    this.#limit.take(bytes, this.#deps.clock.nowMs());
  }

  /** Refunds a reservation. */
  refund(bytes: number): void {
    this.take(-bytes);
    this.#wakeSoon();
  }

  /** Returns the time until the balance admits this priority, in milliseconds. */
  delayMs(priority: Priority): number {
    const rate = this.#deps.rate();
    const nowMs = this.#deps.clock.nowMs();
    if (rate === null) return 0;
    this.#limit.change(rate, nowMs);
    return Math.max(0, this.#limit.waitMs(nowMs) - (priority === "finish" ? OVERDRAFT_MS : 0));
  }

  /**
   * Resolves with true on entry, or false after `waitMsMax`. Returns `undefined` if admitted
   * immediately.
   */
  enter(priority: Priority, waitMsMax: number): Promise<boolean> | undefined {
    const waiting = this.#waiting[priority];
    if (waiting.size === 0 && this.delayMs(priority) === 0) return undefined;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const onTimeout = () => {
      waiting.delete(waiter);
      resolve(false);
    };
    const timer = waitMsMax === Infinity ? null : this.#deps.clock.after(waitMsMax, onTimeout);
    const waiter = { resolve, timer };
    waiting.add(waiter);
    this.#wakeSoon();
    return promise;
  }

  /** Resolves all waiters with false. */
  close(): void {
    this.#timer?.cancel();
    for (const waiting of Object.values(this.#waiting)) {
      for (const { resolve, timer } of waiting) {
        timer?.cancel();
        resolve(false);
      }
      waiting.clear();
    }
  }

  #wakeSoon(): void {
    const { finish, start } = this.#waiting;
    if (this.#isWakeScheduled || finish.size + start.size === 0) return;
    this.#isWakeScheduled = true;
    this.#deps.clock.soon(() => {
      this.#isWakeScheduled = false;
      this.#wakeOne();
    });
  }

  /**
   * Admits one waiter per event loop turn, because its charge determines whether the next one may
   * follow.
   */
  #wakeOne(): void {
    this.#timer?.cancel();
    const priority = this.#waiting.finish.size > 0 ? "finish" : "start";
    const [first] = this.#waiting[priority];
    if (first === undefined) return;
    const delayMs = Math.ceil(this.delayMs(priority));
    if (delayMs > 0) {
      this.#timer = this.#deps.clock.after(Math.min(delayMs, CHECK_MS), () => this.#wakeOne());
      return;
    }
    this.#waiting[priority].delete(first);
    first.timer?.cancel();
    first.resolve(true);
    this.#wakeSoon();
  }
}
