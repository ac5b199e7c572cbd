/**
 * The system clock and the host's boot id.
 *
 * @module
 */

import type { Timer } from "../event_loop.ts";
import { Scheduler } from "../scheduler.ts";
import type { Clock } from "../clock.ts";
import { readTextOrNull } from "./system_files.ts";
import { clearTimeout, monotonicMs, setImmediate, setTimeout } from "./timers.ts";

/** Maximum timer delay, in milliseconds. The runtime fires a longer timer immediately. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * {@link Clock} based on the runtime's monotonic clock and timers. Timers are accurate to 1 or 2
 * ms. Delays are capped at about 24 days.
 */
export class RealClock implements Clock {
  readonly scheduler: Scheduler = new Scheduler(this);

  nowMs(): number {
    return monotonicMs();
  }

  wallMs(): number {
    return Date.now();
  }

  after(delayMs: number, task: () => void): Timer {
    // Clamp the delay, because the runtime prints a warning for values out of range.
    const id = setTimeout(task, Math.min(Math.max(0, delayMs), DELAY_MS_MAX));
    return { cancel: () => clearTimeout(id) };
  }

  /** Uses `setImmediate`, which takes 0.8 µs. A 0 ms timer takes 2.1 ms. */
  soon(task: () => void): void {
    setImmediate(task);
  }
}

/**
 * Returns the Linux boot id. Other systems return `""`, so every unclean shutdown counts as a power
 * loss.
 */
export function bootId(): string {
  return readTextOrNull("/proc/sys/kernel/random/boot_id")?.trim() ?? "";
}
