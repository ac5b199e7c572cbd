/**
 * The possible dates on a machine whose clock may be wrong for a while, to compute the age of messages.
 *
 * The monotonic clock doesn't change when the date is set. The difference of the two clocks is the date at which the
 * monotonic clock was 0, and it changes only when the date jumps. Every such difference of the last one or two days may
 * be right. The latest one is used for stamps, the earliest one to compute ages. So a message may be kept too long, but
 * never too short, whether the date jumps forward or back.
 *
 * A process doesn't know jumps before its start. It takes the wake-up of a suspended machine for a jump.
 *
 * @module
 */

import type { Clock, Logger } from "../../../world/mod.ts";

/** After a jump, the old date counts for at least so long, and at most twice as long, milliseconds. */
const PERIOD_MS = 86_400_000;
/** Larger jumps are logged, milliseconds. */
const JUMP_MS_MIN = 60_000;

/** Dates, milliseconds since 1970. */
export interface WallTimeRange {
  earliestMs: number;
  latestMs: number;
}

/** One per node. */
export class WallClockBounds {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly #logger: Logger;
  /** The dates at which the monotonic clock was 0, as seen in this period and in the one before. */
  #starts: WallTimeRange;
  #formerStarts: WallTimeRange;
  #periodEndMs: number;
  #hasJumped = false;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    const nowMs = clock.nowMs();
    this.#starts = this.#formerStarts = rangeOf(clock.wallMs() - nowMs);
    this.#periodEndMs = nowMs + PERIOD_MS;
  }

  /** The range of possible dates now. */
  now(): WallTimeRange {
    const nowMs = this.#clock.nowMs();
    const start = rangeOf(this.#clock.wallMs() - nowMs);
    if (nowMs >= this.#periodEndMs) {
      this.#formerStarts = this.#starts;
      this.#starts = start;
      this.#periodEndMs = nowMs + PERIOD_MS;
    }
    this.#starts = union(this.#starts, start);
    const { earliestMs, latestMs } = union(this.#starts, this.#formerStarts);
    this.#logJump(latestMs - earliestMs);
    return { earliestMs: nowMs + earliestMs, latestMs: nowMs + latestMs };
  }

  #logJump(jumpMs: number): void {
    const hasJumped = jumpMs > JUMP_MS_MIN;
    if (hasJumped === this.#hasJumped) return;
    this.#hasJumped = hasJumped;
    if (!hasJumped) return this.#logger.log("info", "this node's date has not jumped for a day");
    this.#logger.log(
      "warn",
      "this node's date has jumped: for a day, retention may keep more than necessary",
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
