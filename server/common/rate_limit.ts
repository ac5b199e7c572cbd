/**
 * A byte-rate limiter: a token bucket whose balance may go negative.
 *
 * @module
 */

/** Default burst size, in milliseconds of the rate. */
const BURST_MS = 1000;

/**
 * A token bucket that is charged after the transfer. Requests aren't split, so one may overdraw the
 * bucket. The caller then waits until the balance has recovered. Quotas and background work use it.
 *
 * With an infinite rate, a negative balance is cleared at once. With a rate of 0 it never recovers,
 * so don't call `waitMs()`.
 */
export class RateLimit {
  /** The balance, in bytes. It is negative when the bucket is overdrawn. */
  #balance: number;
  #bytesPerMs: number;
  #atMs: number;
  readonly #burstMs: number;

  constructor(bytesPerSecond: number, nowMs: number, { burstMs = BURST_MS } = {}) {
    this.#burstMs = burstMs;
    this.#bytesPerMs = bytesPerSecond / 1000;
    this.#balance = bytesPerSecond === Infinity ? 0 : this.#bytesPerMs * burstMs;
    this.#atMs = nowMs;
  }

  /**
   * Returns a limit whose tokens are milliseconds instead of bytes. For each transfer, the caller
   * takes the time that it needs at the desired rate: 500 ms for 1 MB at 2 MB/s. The caller can
   * then change the rate without changing the wait for earlier transfers.
   */
  static ofTime(nowMs: number, options: { burstMs: number }): RateLimit {
    return new RateLimit(1000, nowMs, options);
  }

  /** Returns the unused part of the burst, or the debt as a negative number. */
  balance(nowMs: number): number {
    this.#refill(nowMs);
    return this.#balance;
  }

  /** Changes the rate. Any debt is carried over. */
  change(bytesPerSecond: number, nowMs: number): void {
    this.#refill(nowMs);
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Charges bytes that were transferred. Pass the start time to credit the transfer's duration. */
  take(bytes: number, nowMs: number): void {
    this.#refill(nowMs);
    this.#balance -= bytes;
  }

  /** Returns the throttle time in milliseconds, assuming that `bytes` more are charged now. */
  waitMs(nowMs: number, bytes = 0): number {
    this.#refill(nowMs);
    return Math.max(0, (bytes - this.#balance) / this.#bytesPerMs);
  }

  #refill(nowMs: number): void {
    const full = this.#bytesPerMs * this.#burstMs;
    const refilled = this.#balance + (nowMs - this.#atMs) * this.#bytesPerMs;
    this.#balance = this.#bytesPerMs === Infinity ? 0 : Math.min(full, refilled);
    this.#atMs = nowMs;
  }
}
