/**
 * Time series that the console samples while it is open. Nodes provide the samples from before it
 * was opened.
 *
 * @module
 */

import { createContext } from "preact";
import type { Trend } from "../../server/protocols/http/api.ts";

/** Maximum number of recent samples per series: ten minutes at a five-second interval. */
const RECENT_SAMPLES_MAX = 120;
/** Interval to which older samples are downsampled. They cover one hour. */
const OLDER_STEP_MS = 30_000;
const OLDER_SAMPLES_MAX = 120;
/** Maximum number of series. The least recently updated series is evicted. */
const SERIES_MAX = 2000;
/** Maximum distance at which a sample of the console replaces that of a node. */
const NEARBY_MS = 3000;
/** Window over which rates are averaged. */
const RATE_WINDOW_MS = 20_000;

/** A timestamped value. */
export interface Sample {
  readonly atMs: number;
  readonly value: number;
}

interface Samples {
  readonly older: Sample[];
  readonly recent: Sample[];
}

/** Stores time series by name, such as `topic logs`. Pages add samples, and charts read them. */
export class History {
  readonly #samples: Map<string, Samples> = new Map();

  /** Records a sample. Ignores `null`. */
  add(name: string, value: number | null, atMs = Date.now()): void {
    if (value === null) return;
    const samples = this.#samples.get(name) ?? { older: [], recent: [] };
    const { older, recent } = samples;
    recent.push({ atMs, value });
    if (recent.length > RECENT_SAMPLES_MAX) {
      const oldest = recent.shift()!;
      if (oldest.atMs - (older.at(-1)?.atMs ?? -Infinity) >= OLDER_STEP_MS) older.push(oldest);
      if (older.length > OLDER_SAMPLES_MAX) older.shift();
    }
    this.#samples.delete(name);
    this.#samples.set(name, samples);
    if (this.#samples.size > SERIES_MAX) this.#samples.delete(this.#samples.keys().next().value!);
  }

  /** Returns the samples of a series, oldest first. */
  samplesOf(name: string): readonly Sample[] {
    const { older, recent } = this.#samples.get(name) ?? { older: [], recent: [] };
    return older.length === 0 ? recent : [...older, ...recent];
  }

  /**
   * Returns the samples that the console has taken of a series. Times without such a sample are
   * filled from `trend`, the history that the nodes have recorded.
   */
  withTrend(name: string, trend: readonly Sample[]): readonly Sample[] {
    const own = this.samplesOf(name);
    const missing = trend.filter(({ atMs }) =>
      own.every((each) => Math.abs(each.atMs - atMs) > NEARBY_MS)
    );
    return [...missing, ...own].sort((a, b) => a.atMs - b.atMs);
  }

  /**
   * Returns a counter's rate per second, or `null` if it has fewer than two samples or was reset.
   */
  rateOf(name: string): number | null {
    const samples = this.samplesOf(name);
    const last = samples.at(-1);
    if (last === undefined) return null;
    const first = samples.find(({ atMs }) => last.atMs - atMs <= RATE_WINDOW_MS)!;
    return first === last ? null : rateBetween(first, last);
  }

  /** Returns a counter's rates between consecutive samples. */
  ratesOf(name: string): readonly Sample[] {
    const samples = this.samplesOf(name);
    return samples.slice(1).flatMap((sample, index) => {
      const value = rateBetween(samples[index]!, sample);
      return value === null ? [] : [{ atMs: sample.atMs, value }];
    });
  }
}

/** Converts a trend that has just arrived to the browser's time. */
export function trendSamples(trend: Trend | null | undefined, nowMs = Date.now()): Sample[] {
  return trend?.values.map((value, i) => ({ value, atMs: nowMs - 1000 * trend.secondsAgo[i]! })) ??
    [];
}

function rateBetween(first: Sample, last: Sample): number | null {
  const seconds = (last.atMs - first.atMs) / 1000;
  return last.value < first.value || seconds <= 0 ? null : (last.value - first.value) / seconds;
}

/** The history that all pages of one login share. */
export const HistoryContext = createContext(new History());
