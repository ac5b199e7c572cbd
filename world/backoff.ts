/**
 * Exponential backoff with jitter, for all retries.
 *
 * @module
 */

import type { Random } from "./random.ts";

/**
 * Maximum fraction by which a delay is randomly shortened, so that callers that failed together
 * spread out.
 */
const JITTER = 0.25;

/**
 * A stateless retry policy. The caller counts its consecutive failures, so a success allocates
 * nothing.
 *
 * @example
 * ```ts
 * import { RealRandom } from "./real/mod.ts";
 *
 * const backoff = new Backoff({ minMs: 100, maxMs: 5000 });
 * backoff.delayMs(3, new RealRandom()); // 300 to 400
 * ```
 */
export class Backoff {
  readonly minMs: number;
  readonly maxMs: number;

  constructor({ maxMs, minMs }: { minMs: number; maxMs: number }) {
    this.minMs = minMs;
    this.maxMs = maxMs;
  }

  /** Returns the delay after `failures` consecutive failures (at least 1). */
  delayMs(failures: number, random: Pick<Random, "nextU32">): number {
    return this.ceilingMs(failures) * (1 - JITTER * random.nextU32() / 2 ** 32);
  }

  /**
   * The delay without jitter: `minMs` after the first failure, doubled after each further one, and
   * at most `maxMs`.
   */
  ceilingMs(failures: number): number {
    // Cap the exponent. Otherwise the factor overflows to Infinity, and Infinity times 0 is NaN.
    return Math.min(this.minMs * 2 ** Math.min(failures - 1, 64), this.maxMs);
  }
}
