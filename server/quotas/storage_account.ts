/**
 * One account of one user: its balance, and the calls and writers that wait until its debt is paid.
 *
 * @module
 */

import type { Clock, Timer } from "../../world/mod.ts";
import { RateLimit } from "./rate_limit.ts";

/**
 * - `start`: begins new work. It waits while there is any debt.
 * - `finish`: keeps or ends what the user has, such as a lease or a membership. It may overdraw the account by
 *   {@link OVERDRAFT_MS}. ⛔ So a throttled worker gets fewer jobs, and doesn't lose those that it has.
 */
export type Priority = "start" | "finish";

/** The debt that calls with the priority `finish` may cause, in milliseconds of the quota. */
export const OVERDRAFT_MS = 5000;
/** Waiters are checked at least this often, milliseconds: the quota may have changed. */
const CHECK_MS = 1000;

interface Waiter {
  readonly resolve: (isAdmitted: boolean) => void;
  readonly timer: Timer | null;
}

/** Dependencies of {@link StorageAccount}. */
export interface StorageAccountParts {
  readonly clock: Clock;
  /** The present quota, bytes per second; `null`: it was removed. */
  readonly rate: () => number | null;
}

/** Owned by `StorageQuotas`. */
export class StorageAccount {
  readonly #parts: StorageAccountParts;
  readonly #limit: RateLimit;
  /** In the order of their arrival. */
  readonly #waiting: Readonly<Record<Priority, Set<Waiter>>> = {
    finish: new Set(),
    start: new Set(),
  };
  #timer: Timer | null = null;
  #isWakeScheduled = false;

  constructor(bytesPerSecond: number, parts: StorageAccountParts) {
    this.#parts = parts;
    this.#limit = new RateLimit(bytesPerSecond, parts.clock.nowMs());
  }

  /** Lowers the balance. */
  take(bytes: number): void {
    this.#limit.take(bytes, this.#parts.clock.nowMs());
  }

  /** Returns bytes that were only reserved. */
  giveBack(bytes: number): void {
    this.take(-bytes);
    this.#wakeSoon();
  }

  /** Time until the balance allows this priority, milliseconds. */
  delayMs(priority: Priority): number {
    const rate = this.#parts.rate(), nowMs = this.#parts.clock.nowMs();
    if (rate === null) return 0;
    this.#limit.change(rate, nowMs);
    return Math.max(0, this.#limit.waitMs(nowMs) - (priority === "finish" ? OVERDRAFT_MS : 0));
  }

  /** Resolves with true when it is the caller's turn, and with false after `waitMsMax`. No promise: its turn is now. */
  enter(priority: Priority, waitMsMax: number): Promise<boolean> | undefined {
    const waiting = this.#waiting[priority];
    if (waiting.size === 0 && this.delayMs(priority) === 0) return undefined;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const giveUp = () => {
      waiting.delete(waiter);
      resolve(false);
    };
    const timer = waitMsMax === Infinity ? null : this.#parts.clock.after(waitMsMax, giveUp);
    const waiter = { resolve, timer };
    waiting.add(waiter);
    this.#wakeSoon();
    return promise;
  }

  /** Ends all waits with false. */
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
    this.#parts.clock.soon(() => {
      this.#isWakeScheduled = false;
      this.#wakeOne();
    });
  }

  /** Wakes one waiter in each turn of the event loop: its charge decides whether the next one may follow. */
  #wakeOne(): void {
    this.#timer?.cancel();
    const priority = this.#waiting.finish.size > 0 ? "finish" : "start";
    const [first] = this.#waiting[priority];
    if (first === undefined) return;
    const delayMs = Math.ceil(this.delayMs(priority));
    if (delayMs > 0) {
      this.#timer = this.#parts.clock.after(Math.min(delayMs, CHECK_MS), () => this.#wakeOne());
      return;
    }
    this.#waiting[priority].delete(first);
    first.timer?.cancel();
    first.resolve(true);
    this.#wakeSoon();
  }
}
