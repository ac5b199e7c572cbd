/**
 * Computes how many bytes may be in flight on one path, such as from this node to a leader. If more
 * is sent than the path can complete, the excess waits in a queue and delays everything behind it
 * (RFC 8289, section 1). By Little's law, the bytes that complete within a target delay are the
 * measured rate times that target, so this product is the limit.
 *
 * A *flight* is one append or request, from its start to its completion. The target depends on two
 * averages of their delays:
 *
 * - The *base delay* is that of the flights that met no queue, whatever their size.
 * - The *fixed delay* is that of the small ones among them: about an fsync plus a round trip.
 *
 * docs/internals/replication.md has the formula for the target, and an example with numbers.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { LIMIT_BYTES_MIN, RELAXED_MS, SMALL_BYTES_MAX, STRICT } from "./limits.ts";

/**
 * The target delay is at least this multiple of the *fixed delay*, which is what a small request
 * takes without queueing (about an fsync plus a round trip). With a lower target, every request
 * would seem late. The limit on bytes in flight would shrink to its minimum, and make none faster.
 */
const FIXED_FACTOR = 1.5;
/** A delay is capped at this many milliseconds before it enters the base or the fixed delay. */
const BASE_MS_MAX = 500;
/** The weight of a new sample in the moving averages of the base and the fixed delay. */
const BASE_GAIN = 1 / 4;
/**
 * A request counts as not having queued for the local disk if, while it was in flight, that disk
 * wrote at most this multiple of its size (or of `LIMIT_BYTES_MIN`, if that is larger). The factor
 * exceeds 1 because the disk also stores the replicas of other leaders, and each leader admits at
 * least one append at a time.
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
  /** The base delay: the average delay of the flights that met no queue. */
  #baseMs = 0;
  /**
   * The moving average of the delay of small requests that didn't queue. The first request sets its
   * initial value. Large or queued requests can only lower it, because their size or their wait may
   * be what made them slow.
   */
  #fixedMs: number | null = null;
  #begunBytes = 0;
  #endedBytes = 0;
  /**
   * The current *round*: the period of one throughput measurement. `bytes` is the total size of the
   * requests that completed in it, and `byteMs` the sum of each one's size times its delay. So
   * `byteMs / bytes` is their average delay, and the round ends once it has lasted that long.
   * `wasBlocked` says whether a request had to wait because of the limit.
   */
  readonly #round = { startMs: 0, bytes: 0, byteMs: 0, wasBlocked: false };
  /** Whether the short target (`STRICT`) applies instead of `RELAXED_MS`. The caller sets it. */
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

  /** Called when something waits because of the limit. The limit grows only in such rounds. */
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
   * Whether a request (a *flight*) completed without queueing. Only such requests measure the *base
   * delay*, from which the target delay is derived. Two things must hold: few other bytes were in
   * flight to the same destination, and the local disk wrote little.
   *
   * The disk test detects a queue that other leaders cause on this node's disk. If that wait
   * counted as base delay, this node would raise its target, admit more and lengthen the queue. The
   * other leaders would then raise their targets too.
   */
  #wasUnqueued({ endedBytes, lengthBytes, storedBytes }: Flight): boolean {
    const concurrentBytes = this.#begunBytes - endedBytes - lengthBytes;
    const diskBytes = this.#deps.store.appendedBytes - storedBytes;
    return concurrentBytes <= 2 * LIMIT_BYTES_MIN &&
      diskBytes <= BASE_SHARERS_MAX * Math.max(lengthBytes, LIMIT_BYTES_MIN);
  }

  /**
   * Ends a measurement period (a *round*), and moves the estimated throughput halfway to the
   * measured one:
   *
   * - Down, only if the requests took longer than the target delay on average. Otherwise a low
   *   throughput just means that there was little to send.
   * - Up, only if they met the target, and a request had to wait because of the limit.
   *
   * The measurement is capped at three times the throughput that the limit on bytes in flight
   * allows. The limit thus at most doubles per round, because a disk may be fast only for a short
   * burst.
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
