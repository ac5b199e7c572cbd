/**
 * Counts what a node's open segments take, for `METRICS`.
 *
 * @module
 */

import { LatencyWindow } from "../../../storage/mod.ts";

/** How far apart the remembered counts are, milliseconds. */
const HISTORY_STEP_MS = 30_000;
/** How many are remembered: those of an hour. */
const HISTORY_MAX = 120;

/** One per node. It counts whole batches, so that it costs nothing per message. */
export class AppendMeter {
  readonly #latency = new LatencyWindow();
  #batches = 0;
  #entries = 0;
  #bytes = 0;
  /** The oldest one first. */
  readonly #history: { atMs: number; entries: number; bytes: number; p99Ms: number }[] = [];

  /** A batch was committed, `latencyMs` after it was accepted. */
  add(batch: { entries: number; lengthBytes: number }, latencyMs: number): void {
    this.#latency.add(latencyMs);
    this.#batches++;
    this.#entries += batch.entries;
    this.#bytes += batch.lengthBytes;
  }

  /** Called regularly: remembers the counts if it is time for that. */
  remember(nowMs: number): void {
    if (nowMs - (this.#history.at(-1)?.atMs ?? -Infinity) < HISTORY_STEP_MS) return;
    const p99Ms = this.#latency.quantileMs(0.99);
    this.#history.push({ atMs: nowMs, entries: this.#entries, bytes: this.#bytes, p99Ms });
    if (this.#history.length > HISTORY_MAX) this.#history.shift();
  }

  /** The highest rate between two remembered counts. */
  get peakBytesPerSecond(): number {
    return this.#history.reduce((peak, { atMs, bytes }, at, all) => {
      const before = all[at - 1];
      return before ? Math.max(peak, 1000 * (bytes - before.bytes) / (atMs - before.atMs)) : 0;
    }, 0);
  }

  /** Counts since the start, and latencies of the last thousand batches. `nowMs`: by the clock of {@link remember}. */
  report(nowMs: number): AppendReport {
    const history = this.#history;
    return {
      batches: this.#batches,
      entries: this.#entries,
      bytes: this.#bytes,
      commit_latency_ms: {
        p50: this.#latency.quantileMs(0.5),
        p99: this.#latency.quantileMs(0.99),
        p999: this.#latency.quantileMs(0.999),
      },
      history: {
        seconds_ago: history.map(({ atMs }) => Math.round((nowMs - atMs) / 1000)),
        entries: history.map(({ entries }) => entries),
        bytes: history.map(({ bytes }) => bytes),
        p99_ms: history.map(({ p99Ms }) => p99Ms),
      },
    };
  }
}

/** The value of `appends` in `METRICS`. */
export interface AppendReport {
  batches: number;
  entries: number;
  bytes: number;
  commit_latency_ms: { p50: number; p99: number; p999: number };
  /** The last hour, the oldest values first. */
  history: { seconds_ago: number[]; entries: number[]; bytes: number[]; p99_ms: number[] };
}
