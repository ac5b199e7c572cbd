/**
 * The machine's clock, and which of its boots this is.
 *
 * @module
 */

import type { Timer } from "../event_loop.ts";
import { Scheduler } from "../scheduler.ts";
import { setImmediate } from "node:timers";
import type { Clock } from "../clock.ts";
import { readTextOrNull } from "./system_files.ts";

/** The runtime ends a longer timer at once, milliseconds. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * {@link Clock} with the runtime's monotonic clock and timers. Timers are accurate to 1 or 2 ms. None takes longer than 24
 * days.
 */
export class RealClock implements Clock {
  readonly turns: Scheduler = new Scheduler(this);

  nowMs(): number {
    return performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  after(delayMs: number, task: () => void): Timer {
    // The runtime would print a warning for other delays.
    const id = setTimeout(task, Math.min(Math.max(0, delayMs), DELAY_MS_MAX));
    return { cancel: () => clearTimeout(id) };
  }

  /** Uses an immediate, which takes 0.8 µs. A timer of 0 ms takes 2.1 ms. */
  soon(task: () => void): void {
    setImmediate(task);
  }
}

/** Linux has an id for each boot of the machine. Elsewhere (`""`) each unclean stop counts as a power failure. */
export function bootId(): string {
  return readTextOrNull("/proc/sys/kernel/random/boot_id")?.trim() ?? "";
}
