/**
 * Waiting with a time limit.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";

/** Whether `work` finished within the limit. Throws its error, unless that comes after the limit. */
export function withLimit(
  clock: Clock,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(limitMs, () => resolve(false));
    work.then(() => {
      timer.cancel();
      resolve(true);
    }, (error) => {
      timer.cancel();
      reject(error);
    });
  });
}
