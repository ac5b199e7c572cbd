/**
 * A sliding window of commit latencies.
 *
 * @module
 */

/** Number of samples in the window. */
const WINDOW = 1024;

/** A ring buffer with the latencies of the last {@link WINDOW} commits. */
export class LatencyWindow {
  readonly #samples = new Float64Array(WINDOW);
  #count = 0;
  /** The values of `#count` at the last two calls of {@link age}. */
  #older = 0;
  #newer = 0;

  add(latencyMs: number): void {
    this.#samples[this.#count++ % WINDOW] = latencyMs;
  }

  /** Drops the samples from before the previous call. */
  age(): void {
    this.#older = this.#newer;
    this.#newer = this.#count;
  }

  /**
   * Returns the given quantile (0 to 1) of the latencies in milliseconds, or 0 if there are no
   * samples.
   */
  quantileMs(quantile: number): number {
    const size = Math.min(this.#count - this.#older, WINDOW);
    if (size === 0) return 0;
    const newest = (_: number, i: number) => this.#samples[(this.#count - 1 - i) % WINDOW]!;
    const sorted = new Float64Array(size).map(newest).sort();
    return sorted[Math.min(size - 1, Math.floor(quantile * size))]!;
  }
}
