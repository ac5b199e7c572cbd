/**
 * Counts the appends to the segments that a node leads, for the metrics and the console's charts.
 *
 * @module
 */

import { LatencyBuckets } from "../../../storage/mod.ts";
import { ClientWork } from "../../common/mod.ts";
import { counter, defineLatency, defineMetrics, type Metrics } from "../../metrics/mod.ts";
import { LatencyWindow } from "./latency_window.ts";

/** Interval between history samples, in milliseconds. */
const HISTORY_STEP_MS = 30_000;
/** Maximum number of history samples: one hour. */
const HISTORY_MAX = 120;

/**
 * Owns the node's produce counters and latencies. Segment writers update it once per batch, not per
 * message.
 */
export class AppendMeter {
  readonly #latency = new LatencyWindow();
  readonly #buckets = new LatencyBuckets();
  #batches = 0;
  #entries = 0;
  #bytes = 0;
  /** Samples, oldest first. */
  readonly #history: { atMs: number; entries: number; bytes: number; p99Ms: number }[] = [];
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_produced_records_total: counter(
        "Records committed to the partitions that this node leads.",
        () => this.#entries,
      ),
      walrus_produced_bytes_total: counter(
        "Bytes committed to the partitions that this node leads.",
        () => this.#bytes,
      ),
      walrus_produced_batches_total: counter(
        "Batches committed to the partitions that this node leads.",
        () => this.#batches,
      ),
    }),
    defineLatency("walrus_produce_commit_duration_seconds", {
      help: "Time from writing an admitted batch on its leader until it is committed.",
      histogram: () => this.#buckets.snapshot(),
    }),
  ];

  constructor(readonly work: ClientWork = new ClientWork()) {}

  /** Records a batch that was committed `latencyMs` after it was accepted. */
  add(batch: { entries: number; lengthBytes: number }, latencyMs: number): void {
    this.#latency.add(latencyMs);
    this.#buckets.add(latencyMs);
    this.work.addDelay(latencyMs);
    this.#batches++;
    this.#entries += batch.entries;
    this.#bytes += batch.lengthBytes;
  }

  /** Adds a history sample if one is due. Called periodically. */
  maybeSample(nowMs: number): void {
    if (nowMs - (this.#history.at(-1)?.atMs ?? -Infinity) < HISTORY_STEP_MS) return;
    this.#latency.age();
    const p99Ms = this.#latency.quantileMs(0.99);
    this.#history.push({ atMs: nowMs, entries: this.#entries, bytes: this.#bytes, p99Ms });
    if (this.#history.length > HISTORY_MAX) this.#history.shift();
  }

  /** The highest rate between two consecutive samples. */
  get peakBytesPerSecond(): number {
    return this.#history.reduce((peak, { atMs, bytes }, at, all) => {
      const before = all[at - 1];
      return before ? Math.max(peak, 1000 * (bytes - before.bytes) / (atMs - before.atMs)) : 0;
    }, 0);
  }

  /**
   * Returns totals since startup and recent latencies. `nowMs` must come from the same clock as the
   * samples.
   */
  report(nowMs: number): AppendReport {
    const history = this.#history;
    return {
      entries: this.#entries,
      bytes: this.#bytes,
      commitMs: { p50: this.#latency.quantileMs(0.5), p99: this.#latency.quantileMs(0.99) },
      history: {
        secondsAgo: history.map(({ atMs }) => Math.round((nowMs - atMs) / 1000)),
        messages: history.map(({ entries }) => entries),
        bytes: history.map(({ bytes }) => bytes),
        commitP99Ms: history.map(({ p99Ms }) => p99Ms),
      },
    };
  }
}

/** A node's append statistics, for the console. */
export interface AppendReport {
  entries: number;
  bytes: number;
  commitMs: { p50: number; p99: number };
  /** Samples of the last hour, oldest first. */
  history: { secondsAgo: number[]; messages: number[]; bytes: number[]; commitP99Ms: number[] };
}
