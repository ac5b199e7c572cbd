/**
 * Counts latencies in fixed buckets, so that the counts of several nodes can be summed.
 *
 * @module
 */

/** Inclusive upper bounds of the buckets, in milliseconds. */
// deno-fmt-ignore
const BOUNDS_MS = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, Infinity];

/** A snapshot of {@link LatencyBuckets}. */
export interface LatencyHistogram {
  /** Cumulative counts, by ascending bound. The last bound is `Infinity`. */
  readonly buckets: readonly { readonly latencyMsMax: number; readonly count: number }[];
  readonly count: number;
  readonly sumMs: number;
}

/** Counts all latencies since its creation. */
export class LatencyBuckets {
  readonly #counts = new Float64Array(BOUNDS_MS.length);
  #sumMs = 0;

  add(latencyMs: number): void {
    let index = 0;
    while (latencyMs > BOUNDS_MS[index]!) index++;
    this.#counts[index]!++;
    this.#sumMs += latencyMs;
  }

  snapshot(): LatencyHistogram {
    let count = 0;
    const buckets = BOUNDS_MS.map((latencyMsMax, index) => {
      count += this.#counts[index]!;
      return {
        latencyMsMax,
        count,
      };
    });
    return { buckets, count, sumMs: this.#sumMs };
  }
}
