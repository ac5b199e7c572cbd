/**
 * Limits the bytes in flight to what completes within a target delay. By Little's law, that is the
 * measured rate times the target. More would only wait in a queue, and delay everything behind it
 * (RFC 8289, section 1).
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { LIMIT_BYTES_MIN, RELAXED_MS, SMALL_BYTES_MAX, STRICT } from "./limits.ts";

/** Any target exceeds the fixed delay by this factor. A slow fsync or a long link is no queue. */
const FIXED_FACTOR = 1.5;
/** Longer delays count as this one in the base delay, in milliseconds. */
const BASE_MS_MAX = 500;
/** The weight of a sample in the base delay. */
const BASE_GAIN = 1 / 4;
/**
 * A sample of the base delay may share the disk with this many others of its size. Each leader
 * always admits one.
 */
const BASE_SHARERS_MAX = 4;

/** Dependencies of {@link DelayLimit}. */
export interface DelayLimitDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly store: { readonly appendedBytes: number };
}

/** One append or request in flight, with the counters at its start. */
export interface Flight {
  readonly lengthBytes: number;
  readonly startMs: number;
  readonly endedBytes: number;
  readonly storedBytes: number;
}

/**
 * Owns the estimates of one path's rate and base delay. Its caller reports each flight, and
 * enforces the limit.
 */
export class DelayLimit {
  readonly #deps: DelayLimitDeps;
  #bytesPerMs = 2 * LIMIT_BYTES_MIN / RELAXED_MS;
  /** The average delay of the flights that met no queue. */
  #baseMs = 0;
  /**
   * The same for the first flight and the small ones. A large one may be slow only because of its
   * size.
   */
  #fixedMs: number | null = null;
  #begunBytes = 0;
  #endedBytes = 0;
  /** A round lasts as long as its average flight, and yields one measurement. */
  readonly #round = { startMs: 0, bytes: 0, byteMs: 0, wasBlocked: false };
  /** Whether the strict target applies. */
  isStrict = false;

  constructor(deps: DelayLimitDeps) {
    this.#deps = deps;
  }

  get limitBytes(): number {
    return Math.max(LIMIT_BYTES_MIN, this.#bytesPerMs * this.#targetMs);
  }

  get #targetMs(): number {
    const fixedMs = this.#fixedMs ?? 0;
    const neededMs = Math.max(STRICT.baseFactor * this.#baseMs, STRICT.fixedFactor * fixedMs);
    const strictMs = Math.min(STRICT.maxMs, Math.max(STRICT.minMs, neededMs));
    return Math.max(this.isStrict ? strictMs : RELAXED_MS, FIXED_FACTOR * fixedMs);
  }

  /** Called when the limit holds something back. Only then does it grow. */
  onBlocked(): void {
    this.#round.wasBlocked = true;
  }

  begin(lengthBytes: number, startMs: number = this.#deps.clock.nowMs()): Flight {
    // Idle time is not part of the rate.
    if (this.#begunBytes === this.#endedBytes && this.#round.bytes === 0) {
      this.#round.startMs = startMs;
    }
    this.#begunBytes += lengthBytes;
    return {
      lengthBytes,
      startMs,
      endedBytes: this.#endedBytes,
      storedBytes: this.#deps.store.appendedBytes,
    };
  }

  /** Ends a flight, and returns its delay in milliseconds. A failed one is no measurement. */
  end(flight: Flight, hasSucceeded: boolean): number {
    this.#endedBytes += flight.lengthBytes;
    const nowMs = this.#deps.clock.nowMs();
    const delayMs = nowMs - flight.startMs;
    if (!hasSucceeded) return delayMs;
    const sampleMs = Math.min(delayMs, BASE_MS_MAX);
    this.#fixedMs ??= sampleMs;
    const wasUnqueued = this.#wasUnqueued(flight);
    if (wasUnqueued) this.#baseMs += BASE_GAIN * (sampleMs - this.#baseMs);
    // Any sample is an upper bound of the fixed delay.
    if (sampleMs < this.#fixedMs || (wasUnqueued && flight.lengthBytes <= SMALL_BYTES_MAX)) {
      this.#fixedMs += BASE_GAIN * (sampleMs - this.#fixedMs);
    }
    const round = this.#round;
    round.bytes += flight.lengthBytes;
    round.byteMs += flight.lengthBytes * delayMs;
    if (round.bytes * (nowMs - round.startMs) >= round.byteMs) this.#endRound(nowMs);
    return delayMs;
  }

  /**
   * The disk's load counts too. Otherwise leaders would take each other's queue for the base delay,
   * and outbid it.
   */
  #wasUnqueued({ endedBytes, lengthBytes, storedBytes }: Flight): boolean {
    const concurrentBytes = this.#begunBytes - endedBytes - lengthBytes;
    const diskBytes = this.#deps.store.appendedBytes - storedBytes;
    return concurrentBytes <= 2 * LIMIT_BYTES_MIN &&
      diskBytes <= BASE_SHARERS_MAX * Math.max(lengthBytes, LIMIT_BYTES_MIN);
  }

  /**
   * Moves the rate halfway to the measured one. The limit at most doubles, because a disk may allow
   * a short burst.
   */
  #endRound(nowMs: number): void {
    const round = this.#round;
    const targetMs = this.#targetMs;
    const measured = Math.min(
      round.bytes / (nowMs - round.startMs),
      3 * this.limitBytes / targetMs,
    );
    const isLate = round.byteMs > round.bytes * targetMs;
    const applies = isLate
      ? measured < this.#bytesPerMs
      : round.wasBlocked && measured > this.#bytesPerMs;
    if (applies) this.#bytesPerMs = (this.#bytesPerMs + measured) / 2;
    round.startMs = nowMs;
    round.bytes = 0;
    round.byteMs = 0;
    round.wasBlocked = false;
  }
}
