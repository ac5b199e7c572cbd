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

  add(latencyMs: number): void {
    this.#samples[this.#count++ % WINDOW] = latencyMs;
  }

  /** Returns the given quantile (0 to 1) of the latencies in milliseconds, or 0 if there are no samples. */
  quantileMs(quantile: number): number {
    const size = Math.min(this.#count, WINDOW);
    if (size === 0) return 0;
    const sorted = this.#samples.slice(0, size).sort();
    return sorted[Math.min(size - 1, Math.floor(quantile * size))]!;
  }
}
