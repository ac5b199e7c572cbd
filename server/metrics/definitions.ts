/**
 * How a part declares metrics and limits.
 *
 * Names follow Prometheus' conventions: base units (`_seconds`, `_bytes`), `_total` for counters,
 * `_timestamp_seconds` for dates. Counters begin at the node's start. Where possible only one node reports a topic,
 * group or queue, so that sums over all nodes are right.
 *
 * ⛔ The name of a topic, group or queue goes only into the label `topic`, `group` or `queue`. ACLs filter by these.
 *
 * @module
 */

/** A value for one row. A boolean is 0 or 1. With `null`, the row has no sample. */
type Read<Row> = (row: Row) => number | boolean | null;

/** One metric, without its name. */
export interface Metric<Row> {
  readonly type: "counter" | "gauge" | "summary";
  readonly help: string;
  read(row: Row): ReturnType<Read<Row>>;
}

/** Metrics with the same labels. Each row gives one sample of each metric. */
export interface MetricGroup<Row extends object = object> {
  /** Called once for each scrape. It must bound the number of rows, and the time that it waits. */
  rows(): readonly Row[] | Promise<readonly Row[]>;
  /** The properties of a row that are labels. */
  readonly labels?: readonly string[];
  readonly metrics: Readonly<Record<string, Metric<Row>>>;
}

/** The labels that ACLs filter by. */
export interface ResourceLabels {
  readonly topic?: string;
  readonly group?: string;
  readonly queue?: string;
}

/** The use of a limit, in its own unit. */
export interface LimitUse {
  readonly used: number;
  /** For a limit of each partition, group or queue: the one that is nearest to it. */
  readonly by?: ResourceLabels | undefined;
}

/** A limit that a growing cluster can reach. A test requires its row in spec/SIZING.md. */
export interface Limit {
  /** The label `limit` of its metrics. */
  readonly limit: string;
  /** Completes "the limit on …". */
  readonly what: string;
  /** What happens at the limit, and what to do. */
  readonly advice: string;
  readonly max: number;
  /** All nodes report the same use, so `check` names it once. */
  readonly isClusterWide?: boolean;
  /** A `note`, the default, doesn't fail `check`. It is for limits that refuse only additional load. */
  readonly severity?: "note" | "warning";
  readonly use: () => LimitUse | Promise<LimitUse>;
}

/** The type of a part's field `metrics`. */
export type Metrics = readonly (MetricGroup | Limit)[];

/** A value that only increases. Its name ends with `_total`. */
export function counter<Row>(help: string, read: Read<Row>): Metric<Row> {
  return { type: "counter", help, read };
}

/** A value that can increase and decrease. */
export function gauge<Row>(help: string, read: Read<Row>): Metric<Row> {
  return { type: "gauge", help, read };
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

/** Declares metrics that have labels, that share a computation, or that exist only at times (no rows). */
export function defineRowMetrics<Row extends object>(
  source: Pick<MetricGroup<Row>, "rows"> & { readonly labels?: readonly (keyof Row & string)[] },
  metrics: MetricGroup<NoInfer<Row>>["metrics"],
): MetricGroup {
  return { ...source, metrics };
}

/** Declares a summary in seconds. `quantilesMs` returns milliseconds by quantile, such as `{ 0.99: 4 }`. */
export function defineLatency(
  name: string,
  { help, quantilesMs }: { help: string; quantilesMs: () => Record<number, number> },
): MetricGroup {
  const rows = () => Object.entries(quantilesMs()).map(([quantile, ms]) => ({ quantile, ms }));
  return defineRowMetrics({ rows, labels: ["quantile"] }, {
    [name]: { type: "summary", help, read: ({ ms }) => ms / 1000 },
  });
}

/** Returns the highest of the uses. */
export function highestUse(uses: Iterable<LimitUse>): LimitUse {
  let highest: LimitUse = { used: 0 };
  for (const use of uses) if (use.used > highest.used) highest = use;
  return highest;
}
