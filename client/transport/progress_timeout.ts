/**
 * The timeout of a connection that waits for a response.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { PROCESS_PAUSED_MS } from "./dispatcher.ts";

/** Calls `onTimeout` after a time without progress. Each connection owns one. */
export class ProgressTimeout {
  /** Time of the last progress. The owner updates it. */
  progressMs = 0;
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  #timer: Timer | null = null;

  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** Starts the timeout again, from now or from a later `progressMs`. */
  start(timeoutMs: number): void {
    this.stop();
    this.progressMs = Math.max(this.progressMs, this.#clock.nowMs());
    this.#arm(timeoutMs);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #arm(timeoutMs: number): void {
    const clock = this.#clock;
    const sinceMs = this.progressMs;
    const atMs = sinceMs + timeoutMs;
    const expire = () => this.progressMs === sinceMs ? this.#onTimeout() : this.#arm(timeoutMs);
    this.#timer = clock.after(Math.max(0, atMs - clock.nowMs()), () => {
      // A late timer means that this process was blocked, for example by a handler. Check for a
      // response first.
      if (clock.nowMs() - atMs <= PROCESS_PAUSED_MS) expire();
      else this.#timer = clock.after(PROCESS_PAUSED_MS, expire);
    });
  }
}
