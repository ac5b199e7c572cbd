/**
 * Time as an argument, so that a simulation can control it.
 *
 * @module
 */

import type { EventLoop } from "./event_loop.ts";
import type { Scheduler } from "./scheduler.ts";

/** The only source of time in Walrus. Implementations: `RealClock` and `SimClock`. */
export interface Clock extends EventLoop {
  /** Milliseconds since 1970, for logs, display and the age of entries. It may jump, so no order may depend on it. */
  wallMs(): number;
  /** The scheduler of this event loop. All work that can be long takes its turns from it. */
  readonly turns: Scheduler;
}

/** Resolves after the I/O events that are already waiting: others get their turn. Long work uses `clock.turns` instead. */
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
