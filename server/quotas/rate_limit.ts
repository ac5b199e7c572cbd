/**
 * A byte-rate limiter: a token bucket whose balance may go negative.
 *
 * @module
 */

/** Default burst size, in milliseconds of the rate. */
const BURST_MS = 1000;
/** Maximum number of principals whose balance a node keeps. With a default quota, any number can have one. */
export const BALANCES_MAX = 10_000;

/**
 * A token bucket that is charged after the transfer. Requests aren't split, so one may overdraw the bucket. The caller
 * then waits until the balance has recovered. User quotas and storage accounts use it.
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
    this.#balance = this.#bytesPerMs * burstMs;
    this.#atMs = nowMs;
  }

  /** Changes the rate. Any debt is carried over. */
  change(bytesPerSecond: number, nowMs: number): void {
    this.#refill(nowMs);
    this.#bytesPerMs = bytesPerSecond / 1000;
  }

  /** Charges bytes that were transferred. */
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
    this.#balance = Math.min(full, this.#balance + (nowMs - this.#atMs) * this.#bytesPerMs);
    this.#atMs = nowMs;
  }
}
