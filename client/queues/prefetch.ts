/**
 * Sizes a worker's prefetch to the number of jobs that its handlers complete in 100 ms. Fast
 * handlers get large batches, and slow handlers leave jobs for other workers.
 *
 * @module
 */

/** Target processing time of one batch. */
const BATCH_WORK_MS = 100;
/**
 * A worker prefetches at most this many jobs for each job whose processing time it has measured: 4
 * after the first job, 20 after five. One fast job thus can't cause a large prefetch, and the count
 * grows with each batch, as in TCP slow start.
 */
const GROWTH = 4;
/** Weight of the latest job in the moving average of the processing time. */
const LATEST_WEIGHT = 1 / 8;

/** Estimates the prefetch count for one `QueueWorker`. It performs no I/O. */
export class Prefetch {
  readonly #concurrency: number;
  readonly #countMax: number;
  #averageMs = 0;
  /** Number of jobs in the average. */
  #samples = 0;

  constructor({ concurrency, countMax }: { concurrency: number; countMax: number }) {
    this.#concurrency = concurrency;
    this.#countMax = countMax;
  }

  /** Number of jobs to acquire in addition to those for idle handlers. */
  get count(): number {
    const bySpeed = Math.floor(this.#concurrency * BATCH_WORK_MS / this.#averageMs);
    return this.#samples === 0 ? 0 : Math.min(bySpeed, GROWTH * this.#samples, this.#countMax);
  }

  /** Records the processing time of a job. */
  onHandled(durationMs: number): void {
    const weight = Math.max(LATEST_WEIGHT, 1 / ++this.#samples);
    this.#averageMs += weight * (durationMs - this.#averageMs);
  }

  /**
   * Discards the estimate. Called when prefetched jobs waited too long because the handlers slowed
   * down.
   */
  reset(): void {
    this.#samples = 0;
  }
}
