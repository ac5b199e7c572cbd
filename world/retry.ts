/**
 * The retry loop.
 *
 * @module
 */

import { type Clock, sleep } from "./clock.ts";

/** Options of {@link retry}. */
export interface RetryPolicy {
  readonly clock: Clock;
  /** Interrupts a delay. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Returns the delay before the next attempt, in milliseconds, or throws to give up. `failures` is
   * 1 after the first attempt.
   */
  readonly delayMs: (error: unknown, failures: number) => number;
}

/** Calls `attempt` until it succeeds, or the policy gives up. */
export async function retry<T>(attempt: () => Promise<T>, policy: RetryPolicy): Promise<T> {
  for (let failures = 1;; failures++) {
    try {
      return await attempt();
    } catch (error) {
      await sleep(policy.clock, policy.delayMs(error, failures), policy.signal);
    }
  }
}
