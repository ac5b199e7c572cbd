/**
 * A limit in bytes per second, as a token bucket that may be overdrawn.
 *
 * @module
 */

/** A user that was idle may use so much at once, milliseconds of its quota. */
const BURST_MS = 1000;

/**
 * Bytes are counted when they have passed. A request isn't divided: it may overdraw the bucket, and then nothing more
 * passes until that is made up for.
 */
export class RateLimit {
  /** Bytes that may pass now. Negative: too many have. */
  #left: number;
  #bytesPerMs: number;
  #atMs: number;
  readonly #burstMs: number;

  constructor(bytesPerSecond: number, nowMs: number, { burstMs = BURST_MS } = {}) {
    this.#burstMs = burstMs;
    this.#bytesPerMs = bytesPerSecond / 1000;
    this.#left = this.#bytesPerMs * burstMs;
    this.#atMs = nowMs;
  }

  /** Sets another limit. What was overdrawn stays so. */
  change(bytesPerSecond: number, nowMs: number): void {
    this.#refill(nowMs);
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Counts bytes that have passed. */
  take(bytes: number, nowMs: number): void {
    this.#refill(nowMs);
    this.#left -= bytes;
  }

  /** How long nothing may pass, milliseconds, if `bytes` more pass now. */
  waitMs(nowMs: number, bytes = 0): number {
    this.#refill(nowMs);
    return Math.max(0, (bytes - this.#left) / this.#bytesPerMs);
  }

  #refill(nowMs: number): void {
    const full = this.#bytesPerMs * this.#burstMs;
    this.#left = Math.min(full, this.#left + (nowMs - this.#atMs) * this.#bytesPerMs);
    this.#atMs = nowMs;
  }
}
