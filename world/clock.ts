/**
 * The injectable clock, which lets a simulation control time.
 *
 * @module
 */

import type { EventLoop } from "./event_loop.ts";
import type { Scheduler } from "./scheduler.ts";

/**
 * The only source of time in Walrus. Implementations: `RealClock` and `SimClock`.
 *
 * @experimental
 */
export interface Clock extends EventLoop {
  /**
   * Unix time in milliseconds, for logs, display and message age. It may jump, so never use it for
   * ordering.
   */
  wallMs(): number;
  /** The scheduler of this event loop. All potentially long-running work yields through it. */
  readonly scheduler: Scheduler;
}

/**
 * Yields to the I/O events that are already pending. Long-running work uses `clock.scheduler`
 * instead.
 */
export function nextTurn(clock: Pick<Clock, "soon">): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}

/** Resolves after `delayMs` on `clock`, or rejects with the signal's reason if it aborts first. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const onAbort = () => {
      timer.cancel();
      reject(signal!.reason);
    };
    const timer = clock.after(delayMs, () => {
      signal?.removeEventListener("abort", onAbort);
      resolve();
    });
    signal?.addEventListener("abort", onAbort, { once: true });
  });
}
