/**
 * Bounded time series of consumers, such as a group's lag in a topic.
 *
 * @module
 */

/** Interval between samples, in milliseconds. */
export const SAMPLE_MS = 30_000;
/** Number of samples that a series keeps: one hour. */
export const SAMPLES_MAX = 120;

/** One value of a group or queue in a topic. `null` is unknown. */
export interface Reading {
  readonly name: string;
  readonly topic: string;
  readonly value: number | null;
}

/** The samples that one node has taken. */
export interface Samples {
  /** Unix times in milliseconds, oldest first. */
  readonly timesMs: readonly number[];
  /** A series may start late, so its values belong to the last entries of `timesMs`. */
  readonly series: readonly Series[];
}

interface Series {
  readonly name: string;
  readonly topic: string;
  readonly values: (number | null)[];
}

/** Holds series that are sampled together. Each takes about 1 KiB. */
export class SampledSeries {
  readonly #seriesMax: number;
  readonly #timesMs: number[] = [];
  #series = new Map<string, Series>();

  constructor(seriesMax: number) {
    this.#seriesMax = seriesMax;
  }

  /**
   * Adds a sample. Only the series with the largest values remain. Series without a reading are
   * deleted.
   */
  add(atMs: number, readings: readonly Reading[]): void {
    if (this.#timesMs.push(atMs) > SAMPLES_MAX) this.#timesMs.shift();
    const largest = readings.toSorted((a, b) => (b.value ?? 1) - (a.value ?? 1));
    this.#series = new Map(
      largest.slice(0, this.#seriesMax).map(({ name, topic, value }) => {
        const key = `${topic} ${name}`;
        const series = this.#series.get(key) ?? { name, topic, values: [] };
        if (series.values.push(value) > SAMPLES_MAX) series.values.shift();
        return [key, series];
      }),
    );
  }

  /** Returns the samples since `fromMs` of the series that match. */
  read(fromMs: number, matches: (series: Series) => boolean): Samples {
    const timesMs = this.#timesMs.filter((atMs) => atMs >= fromMs);
    const found = timesMs.length === 0 ? [] : [...this.#series.values().filter(matches)];
    const series = found.map((each) => ({ ...each, values: each.values.slice(-timesMs.length) }));
    return { timesMs, series };
  }
}

/** Values over time, oldest first. */
export interface Trend {
  secondsAgo: number[];
  values: number[];
}

/**
 * Merges the samples of all nodes, and sums each name's topics. A sum with an unknown term is
 * omitted.
 */
export function trendsOf(all: readonly Samples[], nowMs: number): (name: string) => Trend {
  const nodes = all.map(({ series, timesMs }) => (
    { timesMs, byName: Map.groupBy(series, ({ name }) => name) }
  ));
  return (name) => {
    const points = new Map(nodes.flatMap(({ byName, timesMs }) => {
      const sums = new Map<number, number>();
      for (const { values } of byName.get(name) ?? []) {
        for (const [i, value] of values.entries()) {
          const atMs = timesMs.at(i - values.length)!;
          sums.set(atMs, (sums.get(atMs) ?? 0) + (value ?? NaN));
        }
      }
      return [...sums].filter(([, sum]) => !Number.isNaN(sum));
    }));
    const timesMs = [...points.keys()].sort((a, b) => a - b);
    return {
      secondsAgo: timesMs.map((atMs) => Math.max(0, Math.round((nowMs - atMs) / 1000))),
      values: timesMs.map((atMs) => points.get(atMs)!),
    };
  };
}
