/**
 * Bounds on the true time on a host whose wall clock may be temporarily wrong. They are used to
 * compute message ages.
 *
 * Setting the wall clock does not affect the monotonic clock, so the offset between the two changes
 * only when the wall clock jumps. Any offset observed in the last one or two days may be the
 * correct one. Timestamps use the largest offset, and ages use the smallest. A jump in either
 * direction can therefore delay a deletion, but never advance it.
 *
 * Jumps before the process started are not detected. Resuming a suspended host counts as a jump.
 *
 * @module
 */

import type { Clock, Logger } from "../../../world/mod.ts";

/**
 * Minimum time for which an offset is considered after a jump, in milliseconds. The maximum is
 * twice this.
 */
const PERIOD_MS = 86_400_000;
/** Jump size above which a warning is logged, in milliseconds. */
const JUMP_MS_MIN = 60_000;

/** A range of wall-clock times, in Unix milliseconds. */
export interface WallTimeRange {
  earliestMs: number;
  latestMs: number;
}

/** Tracks jumps of the local wall clock for `ClusterClock`. */
export class WallClockBounds {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly #logger: Logger;
  /**
   * Offsets between the wall clock and the monotonic clock, observed in the current and the
   * previous period.
   */
  #offsets: WallTimeRange;
  #previousOffsets: WallTimeRange;
  #periodEndMs: number;
  #hasJumped = false;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    const nowMs = clock.nowMs();
    this.#previousOffsets = rangeOf(clock.wallMs() - nowMs);
    this.#offsets = this.#previousOffsets;
    this.#periodEndMs = nowMs + PERIOD_MS;
  }

  /** Returns the range of plausible current times. */
  now(): WallTimeRange {
    const nowMs = this.#clock.nowMs();
    const offset = rangeOf(this.#clock.wallMs() - nowMs);
    if (nowMs >= this.#periodEndMs) {
      this.#previousOffsets = this.#offsets;
      this.#offsets = offset;
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    this.#offsets = union(this.#offsets, offset);
    const { earliestMs, latestMs } = union(this.#offsets, this.#previousOffsets);
    this.#logJump(latestMs - earliestMs);
    return { earliestMs: nowMs + earliestMs, latestMs: nowMs + latestMs };
  }

  #logJump(jumpMs: number): void {
    const hasJumped = jumpMs > JUMP_MS_MIN;
    if (hasJumped === this.#hasJumped) return;
    this.#hasJumped = hasJumped;
    if (!hasJumped) return this.#logger.log("info", "wall clock has been stable for a day");
    this.#logger.log(
      "warn",
      "wall clock jumped; retention may delete data late for one day",
      { seconds: Math.round(jumpMs / 1000) },
    );
  }
}

function rangeOf(ms: number): WallTimeRange {
  return { earliestMs: ms, latestMs: ms };
}

function union(a: WallTimeRange, b: WallTimeRange): WallTimeRange {
  return {
    earliestMs: Math.min(a.earliestMs, b.earliestMs),
    latestMs: Math.max(a.latestMs, b.latestMs),
  };
}
