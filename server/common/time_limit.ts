/**
 * Waits for a promise with a timeout.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/**
 * Resolves with whether `work` finished before the timeout. Rejects if `work` fails before the
 * timeout.
 */
export function withLimit(
  clock: Clock,
  timeoutMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(timeoutMs, () => resolve(false));
    work.then(() => resolve(true), reject).finally(() => timer.cancel());
  });
}
