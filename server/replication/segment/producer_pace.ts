/**
 * Limits the rate of new producers and idempotency keys.
 *
 * A leader must remember each of them for five minutes. If it refused all new ones at its memory
 * limit, a burst would be followed by minutes in which nothing is accepted. So above the limit, it
 * still admits them at a *pace* that fills a fixed reserve in five minutes. By then, the burst has
 * expired. For example, a reserve of 12 MB holds 50,000 keys, which gives one key every 6 ms.
 *
 * @module
 */

/** Unused admissions are saved for this many milliseconds. */
const SAVED_MS_MAX = 1000;

/** A token bucket for the new producers of one user. */
export class ProducerPace {
  readonly #intervalMs: number;
  #nextMs: number;

  constructor({ intervalMs, nowMs }: { intervalMs: number; nowMs: number }) {
    this.#intervalMs = intervalMs;
    this.#nextMs = nowMs;
  }

  /** Admits a new producer if one is due. */
  tryAdmit(nowMs: number): boolean {
    if (nowMs < this.#nextMs) return false;
    this.#nextMs = Math.max(this.#nextMs, nowMs - SAVED_MS_MAX) + this.#intervalMs;
    return true;
  }
}
