/**
 * Decides how many jobs a worker takes ahead of its handlers: as many as they finish in a tenth of a second. So fast
 * handlers get large batches, and slow ones leave the jobs to other workers.
 *
 * @module
 */

/** A batch has work for this time, milliseconds. */
const BATCH_WORK_MS = 100;
/**
 * The prefetch is at most this many times the jobs that were measured. So it grows with each batch, as in TCP's slow
 * start.
 */
const GROWTH = 4;
/** Weight of the latest job in the moving average of the handlers' time. */
const LATEST_WEIGHT = 1 / 8;

/** One per worker. Pure. */
export class Prefetch {
  readonly #concurrency: number;
  readonly #countMax: number;
  #averageMs = 0;
  /** Number of jobs that the average is based on. */
  #samples = 0;

  constructor({ concurrency, countMax }: { concurrency: number; countMax: number }) {
    this.#concurrency = concurrency;
    this.#countMax = countMax;
  }

  /** Number of jobs to take beyond those that idle handlers begin at once. */
  get count(): number {
    const bySpeed = Math.floor(this.#concurrency * BATCH_WORK_MS / this.#averageMs);
    return this.#samples === 0 ? 0 : Math.min(bySpeed, GROWTH * this.#samples, this.#countMax);
  }

  /** A handler has ended after this time. */
  onHandled(durationMs: number): void {
    const weight = Math.max(LATEST_WEIGHT, 1 / ++this.#samples);
    this.#averageMs += weight * (durationMs - this.#averageMs);
  }

  /** Prefetched jobs have waited too long: the handlers have become slower. */
  reset(): void {
    this.#samples = 0;
  }
}
