/**
 * The workloads and servers whose results are published, and the format of `results.json`.
 *
 * @module
 */

import { VALUES } from "./peers/rows/everyday.ts";
import { median } from "./peers/wire/median.ts";

/** The values of one server in each turn, keyed by the names in {@link VALUES}. */
export type Turns = Readonly<Record<string, readonly number[]>>;

/** An entry of `results.json`. */
export interface Recorded {
  /** The name of the row in `--only`. */
  readonly row: string;
  readonly conditions: string;
  /** Keyed by the ids of {@link SERVERS}. */
  readonly servers: Readonly<Record<string, Turns>>;
}

/** One of the {@link VALUES}, with its title in the chart. */
export interface Metric {
  readonly name: string;
  readonly title: string;
  readonly better: "higher" | "lower";
}

/** A workload with its results. */
export interface Workload extends Recorded {
  readonly title: string;
  readonly shape: string;
  /** The main metric. */
  readonly metric: Metric;
  /** The label of the main metric in the README's table. */
  readonly result: string;
}

/** The published servers, Walrus first. An id is the name in `--servers`. */
export const SERVERS = [
  { id: "walrus", label: "Walrus" },
  { id: "kafka", label: "Kafka, default" },
  { id: "kafka-sync", label: "Kafka with fsync" },
] as const;

const RATE: Metric = { name: VALUES.rate, title: "Messages per second", better: "higher" };
const P99: Metric = { name: VALUES.overallP99, title: "End-to-end p99, ms", better: "lower" };

/** The published rows. `peers/main.ts` defines their load. */
export const WORKLOADS: readonly Omit<Workload, "conditions" | "servers">[] = [{
  row: "everyday",
  title: "Full rate",
  shape: "12 partitions, 2 producers, 1 consumer",
  metric: RATE,
  result: "Throughput at full rate",
}, {
  row: "fixed-rate",
  title: "Fixed rate",
  shape: "5,000 messages per second, 100 partitions, 4 producers, 4 consumers",
  metric: P99,
  result: "p50 / p99 at a fixed rate",
}, {
  row: "replay",
  title: "Replay",
  shape: "New consumers read 12 partitions from the start, with warm caches",
  metric: RATE,
  result: "Replay rate",
}, {
  row: "three-nodes",
  title: "Three nodes",
  shape: "The full rate with three replicas, all on one host",
  metric: RATE,
  result: "Throughput of three nodes",
}, {
  row: "light-client",
  title: "Light client",
  shape: "200 messages per second, while other clients run at the full rate",
  metric: P99,
  result: "p50 / p99 of a light client",
}, {
  row: "cloud",
  title: "Cloud disk",
  shape: "1 partition, 1 producer, 1 consumer, on a modeled disk that syncs in 1 ms",
  metric: RATE,
  result: "One partition, cloud volume",
}];

/**
 * Returns the median and the range of the turns. The overall p99 is one value, with the range of
 * the turns' p99.
 */
export function spreadOf(turns: Turns, name: string): { value: number; min: number; max: number } {
  const each = turns[name === VALUES.overallP99 ? VALUES.p99 : name]!;
  return { value: median(turns[name]!), min: Math.min(...each), max: Math.max(...each) };
}
