/**
 * Cluster time, for time-based retention. One node timestamps a segment when it is sealed, and
 * another node deletes it by age. Clock skew on either host could otherwise delete messages that
 * must be retained.
 *
 * This clock compares the local wall clock with the median of all known clocks, and uses the one
 * that retains more data. After a clock jump it also considers the local time from before the jump
 * (wall_clock_bounds.ts), because the median does not help on a single node or when all hosts share
 * a time server. With only two clocks, either may be wrong, so both count as the median. The median
 * is approximate, because the peers' samples are a few seconds old.
 *
 * @module
 */

import type { Clock, Logger, Scheduler, Timer } from "../../../world/mod.ts";
import { WallClockBounds, type WallTimeRange } from "./wall_clock_bounds.ts";

/** Clock skew above which a warning is logged, in milliseconds. */
const CLOCK_SKEW_MS = 60_000;

/** Wraps the local clock, and replaces its wall-clock time with cluster time. */
export class ClusterClock implements Clock {
  readonly #local: Clock;
  readonly #othersMs: () => number[];
  readonly #logger: Logger;
  readonly #bounds: WallClockBounds;
  #hasSkew = false;

  /** @param othersMs Returns estimates of the peers' current wall-clock times. */
  constructor(own: Clock, options: { othersMs: () => number[]; logger: Logger }) {
    this.#local = own;
    this.#othersMs = options.othersMs;
    this.#logger = options.logger;
    this.#bounds = new WallClockBounds(own, options.logger);
  }

  nowMs(): number {
    return this.#local.nowMs();
  }

  /**
   * Returns the time for timestamps, in Unix milliseconds. It is the latest of the local clock, the
   * median of all nodes' clocks, and the local time as it would be without a recent clock jump.
   * Erring late is safe, because a late timestamp only delays deletion by retention.
   */
  wallMs(): number {
    return Math.max(this.currentWallTimes().latestMs, this.#bounds.now().latestMs);
  }

  /** The earliest plausible time, for computing ages. */
  earliestWallMs(): number {
    return Math.min(this.currentWallTimes().earliestMs, this.#bounds.now().earliestMs);
  }

  /**
   * Returns the earlier and the later of two times: the local wall clock, and the median of all
   * nodes' clocks. Queues use it to decide when a message is due. Unlike {@link wallMs}, it ignores
   * what the local clock showed before a jump, so a wrong clock stops delaying messages once it is
   * corrected (rule O7 in docs/internals/queues.md).
   */
  currentWallTimes(): WallTimeRange {
    const ownMs = this.#local.wallMs();
    const all = [ownMs, ...this.#othersMs()].sort((a, b) => a - b);
    // An even number of clocks has two medians.
    const earliestMs = Math.min(ownMs, all[(all.length - 1) >> 1]!);
    const latestMs = Math.max(ownMs, all[all.length >> 1]!);
    this.#logDifference(ownMs === latestMs ? ownMs - earliestMs : ownMs - latestMs);
    return { earliestMs, latestMs };
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#local.after(delayMs, task);
  }

  get scheduler(): Scheduler {
    return this.#local.scheduler;
  }

  soon(task: () => void): void {
    this.#local.soon(task);
  }

  #logDifference(aheadMs: number): void {
    const differs = Math.abs(aheadMs) > CLOCK_SKEW_MS;
    if (differs === this.#hasSkew) return;
    this.#hasSkew = differs;
    if (!differs) {
      return this.#logger.log("info", "clock skew is resolved");
    }
    this.#logger.log(
      "warn",
      "clock skew detected between nodes; retention may delete data late: correct the wrong clock",
      { aheadSeconds: Math.round(aheadMs / 1000) },
    );
  }
}
