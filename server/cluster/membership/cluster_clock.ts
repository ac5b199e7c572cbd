/**
 * The cluster's date, for retention by age. One node stamps a segment when it is sealed, and another one deletes it by
 * its age. If one machine's date were wrong, the topic could lose entries that it must keep.
 *
 * So this clock uses the machine's own date and the median of all known dates, and of the two the one by which more is
 * kept. After a jump, the own date from before counts, too (wall_clock_bounds.ts): the median is as wrong if there is only
 * one node, or if all machines use one time server. If only one other clock is known, nobody can tell which one is
 * wrong, and either may be the median. (The median is not exact: the other nodes sent their dates some seconds ago.)
 *
 * @module
 */

import type { Clock, Logger, Scheduler, Timer } from "../../../world/mod.ts";
import { WallClockBounds, type WallTimeRange } from "./wall_clock_bounds.ts";

/** A larger difference between clocks is logged, milliseconds. */
const CLOCK_SKEW_MS = 60_000;

/** The node's own clock, with another wall clock. */
export class ClusterClock implements Clock {
  readonly #own: Clock;
  readonly #othersMs: () => number[];
  readonly #logger: Logger;
  readonly #steady: WallClockBounds;
  #differs = false;

  /** @param othersMs Present times of other nodes' wall clocks, as far as known. */
  constructor(own: Clock, options: { othersMs: () => number[]; logger: Logger }) {
    this.#own = own;
    this.#othersMs = options.othersMs;
    this.#logger = options.logger;
    this.#steady = new WallClockBounds(own, options.logger);
  }

  nowMs(): number {
    return this.#own.nowMs();
  }

  /**
   * The latest possible date, for stamps. If a stamp is too late, those of later segments replace it (retention.ts).
   */
  wallMs(): number {
    return Math.max(this.currentWallTimes().latestMs, this.#steady.now().latestMs);
  }

  /** The earliest possible date, to compute ages. */
  earliestWallMs(): number {
    return Math.min(this.currentWallTimes().earliestMs, this.#steady.now().earliestMs);
  }

  /**
   * The own date and the median, without the dates from before a jump. ⛔ O7: due dates use this. Once a clock is corrected,
   * its former date must not delay a job.
   */
  currentWallTimes(): WallTimeRange {
    const ownMs = this.#own.wallMs();
    const all = [ownMs, ...this.#othersMs()].sort((a, b) => a - b);
    // An even number of clocks has two medians.
    const earliestMs = Math.min(ownMs, all[(all.length - 1) >> 1]!);
    const latestMs = Math.max(ownMs, all[all.length >> 1]!);
    this.#logDifference(ownMs === latestMs ? ownMs - earliestMs : ownMs - latestMs);
    return { earliestMs, latestMs };
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#own.after(delayMs, task);
  }

  get turns(): Scheduler {
    return this.#own.turns;
  }

  soon(task: () => void): void {
    this.#own.soon(task);
  }

  #logDifference(aheadMs: number): void {
    const differs = Math.abs(aheadMs) > CLOCK_SKEW_MS;
    if (differs === this.#differs) return;
    this.#differs = differs;
    if (!differs) {
      return this.#logger.log("info", "this node's date agrees with the other nodes again");
    }
    this.#logger.log(
      "warn",
      "this node's date differs from the other nodes: fix the wrong one; until then retention may keep more than necessary",
      { aheadSeconds: Math.round(aheadMs / 1000) },
    );
  }
}
