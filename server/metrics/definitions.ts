/**
 * Types and helpers with which a component declares its metrics and limits.
 *
 * Names follow Prometheus' conventions: base units (`_seconds`, `_bytes`), `_total` for counters,
 * `_timestamp_seconds` for timestamps. Counters reset when the node starts. Where possible, only
 * one node reports a given topic, group or queue, so that sums over all nodes are correct.
 *
 * ⛔ Put the name of a topic, group or queue only in the label `topic`, `group` or `queue`. ACLs
 * filter by these labels.
 *
 * @module
 */

import type { LatencyHistogram } from "../../storage/mod.ts";

/** Reads a metric's value from one row. A boolean becomes 0 or 1, and `null` omits the sample. */
type Read<Row> = (row: Row) => number | boolean | null;

/** One metric, without its name. */
export interface Metric<Row> {
  readonly type: "counter" | "gauge" | "histogram";
  readonly help: string;
  /** Whether any release may change or remove the metric. */
  readonly isUnstable?: boolean;
  /** For a histogram, returns the number of observations. */
  read(row: Row): ReturnType<Read<Row>>;
  /** Returns a snapshot. Only histograms have it. */
  readonly histogram?: () => LatencyHistogram;
}

/** Metrics that share their labels. Each row yields one sample of each metric. */
export interface MetricGroup<Row extends object = object> {
  /** Called once per scrape. It must bound both the number of rows and its latency. */
  rows(): readonly Row[] | Promise<readonly Row[]>;
  /** The row properties that become labels. */
  readonly labels?: readonly string[];
  /** The labels whose values name internals. Any release may change those values. */
  readonly unstableLabels?: readonly string[];
  readonly metrics: Readonly<Record<string, Metric<Row>>>;
}

/** The labels that ACLs filter by. */
export interface ResourceLabels {
  readonly topic?: string;
  readonly group?: string;
  readonly queue?: string;
}

/** The current usage of a limit, in the limit's unit. */
export interface LimitUse {
  readonly used: number;
  /** Replaces {@link Limit.max} if a lower limit applies, such as a user's quota or fair share. */
  readonly max?: number;
  /** For a limit per partition, group, queue or user: the one with the highest usage. */
  readonly by?: ResourceLabels & { readonly user?: string } | undefined;
}

/** A limit that a growing cluster can reach. A test checks that each limit is documented. */
export interface Limit {
  /** The value of the label `limit` in `walrus_limit_usage_ratio`. */
  readonly limit: string;
  /** A noun phrase that completes "the limit on …". */
  readonly what: string;
  /** The consequence of reaching the limit, and the remedy. */
  readonly advice: string;
  readonly max: number;
  /** Whether all nodes report the same usage. `check` then lists the limit once. */
  readonly isClusterWide?: boolean;
  /**
   * A `note`, the default, doesn't fail `check`. Use it for limits that reject only additional
   * load.
   */
  readonly severity?: "note" | "warning";
  readonly use: () => LimitUse | Promise<LimitUse>;
}

/** The type of a component's `metrics` field. */
export type Metrics = readonly (MetricGroup | Limit)[];

/** A value that only increases. Its name ends with `_total`. */
export function counter<Row>(help: string, read: Read<Row>): Metric<Row> {
  return { type: "counter", help, read };
}

/** A value that can increase and decrease. */
export function gauge<Row>(help: string, read: Read<Row>): Metric<Row> {
  return { type: "gauge", help, read };
}

/** Marks a metric that describes internals. Any release may change or remove it. */
export function unstable<Row>(metric: Metric<Row>): Metric<Row> {
  return { ...metric, isUnstable: true };
}

/**
 * Declares metrics without labels, by name.
 *
 * @example
 * ```ts
 * class Cache {
 *   hits = 0;
 *   readonly metrics: Metrics = [defineMetrics({
 *     walrus_cache_hits_total: counter("Reads that the cache has served.", () => this.hits),
 *   })];
 * }
 * ```
 */
export function defineMetrics(metrics: MetricGroup["metrics"]): MetricGroup {
  return { rows: () => [{}], metrics };
}

/** Declares metrics that have labels, share a computation, or are sometimes absent (no rows). */
export function defineRowMetrics<Row extends object>(
  source:
    & Pick<MetricGroup<Row>, "rows">
    & Partial<Record<"labels" | "unstableLabels", readonly (keyof Row & string)[]>>,
  metrics: MetricGroup<NoInfer<Row>>["metrics"],
): MetricGroup {
  return { ...source, metrics };
}

/** Declares a histogram in seconds, without labels. */
export function defineLatency(
  name: string,
  { help, histogram }: { help: string; histogram: () => LatencyHistogram },
): MetricGroup {
  return defineMetrics({
    [name]: { type: "histogram", help, histogram, read: () => histogram().count },
  });
}

/** Returns the entry with the highest usage. */
export function highestUse(uses: Iterable<LimitUse>): LimitUse {
  let highest: LimitUse = { used: 0 };
  for (const use of uses) if (use.used > highest.used) highest = use;
  return highest;
}
