/**
 * Measures and limits the rate at which one node copies for one mirror.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { RateLimit } from "../../common/mod.ts";

/** Time constant of the moving averages, in milliseconds. */
const AVERAGE_MS = 5000;
/** A fetch asks for what the limit allows in this time, in milliseconds. */
const BURST_MS = 250;

/** Owned by a `Copier`. Its fetchers report what they have received. */
export class CopyRate {
  totalBytes = 0;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #limit: () => number;
  readonly #throttle: RateLimit;
  #average = { bytesPerSecond: 0, recordsPerSecond: 0, atMs: -Infinity };

  /** @param limit Returns this node's limit in bytes per second, or `Infinity`. */
  constructor(clock: Pick<Clock, "nowMs">, limit: () => number) {
    this.#clock = clock;
    this.#limit = limit;
    this.#throttle = RateLimit.ofTime(clock.nowMs(), { burstMs: 0 });
  }

  get burstBytes(): number {
    return this.#limit() * BURST_MS / 1000;
  }

  /** How far the copy is ahead of its limit, in milliseconds. */
  get delayMs(): number {
    return this.#throttle.waitMs(this.#clock.nowMs());
  }

  get recent(): { bytesPerSecond: number; recordsPerSecond: number } {
    const { atMs, bytesPerSecond, recordsPerSecond } = this.#average;
    const weight = Math.exp((atMs - this.#clock.nowMs()) / AVERAGE_MS);
    return { bytesPerSecond: weight * bytesPerSecond, recordsPerSecond: weight * recordsPerSecond };
  }

  add({ bytes, records }: { bytes: number; records: number }): void {
    const atMs = this.#clock.nowMs();
    const { bytesPerSecond, recordsPerSecond } = this.recent;
    this.totalBytes += bytes;
    this.#throttle.take(1000 * bytes / this.#limit(), atMs);
    this.#average = {
      atMs,
      bytesPerSecond: bytesPerSecond + 1000 * bytes / AVERAGE_MS,
      recordsPerSecond: recordsPerSecond + 1000 * records / AVERAGE_MS,
    };
  }
}
