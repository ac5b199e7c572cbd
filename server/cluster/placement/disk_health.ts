/**
 * Measures this node's disk for its health report (`impairment.ts`), from the I/O that the node does anyway.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { HealthReport } from "./impairment.ts";

/** Number of ticks for which a sample counts. */
const WINDOW_TICKS = 60;
/** Number of latency samples that a report needs. It gives their minimum, so one slow fsync has no effect. */
const SAMPLES = 5;
/** Number of ticks with read errors at which the disk is failing. A bad sector is repaired sooner. */
const ERROR_TICKS = 3;
/** Mean commit size above which the latency reflects the load and not the disk, in bytes. */
const COMMIT_BYTES_MAX = 256 * 1024;

/** Keeps the recent samples of commit latency and read errors. */
export class DiskHealth {
  readonly #store: Pick<LogStore, "stats">;
  #before = { count: 0, sumMs: 0, bytes: 0 };
  #ticks = 0;
  #samples: { tick: number; latencyMs: number }[] = [];
  #errorTicks: number[] = [];

  constructor(store: Pick<LogStore, "stats">) {
    this.#store = store;
  }

  readFailed(): void {
    if (this.#errorTicks.at(-1) !== this.#ticks) this.#errorTicks.push(this.#ticks);
  }

  /** Takes a sample. @param isBusy Whether the event loop is delayed, which would add to the measured latency. */
  tick(isBusy: boolean): Pick<HealthReport, "commitMs" | "hasReadErrors"> {
    const { payloadBytes: bytes, commitLatency: { count, sumMs } } = this.#store.stats;
    const tick = this.#ticks++, before = this.#before, commits = count - before.count;
    this.#before = { count, sumMs, bytes };
    if (commits > 0 && !isBusy && bytes - before.bytes <= commits * COMMIT_BYTES_MAX) {
      this.#samples.push({ tick, latencyMs: (sumMs - before.sumMs) / commits });
    }
    const samples = this.#samples = this.#samples.filter((each) => tick - each.tick < WINDOW_TICKS)
      .slice(-SAMPLES);
    this.#errorTicks = this.#errorTicks.filter((each) => tick - each < WINDOW_TICKS);
    return {
      commitMs: samples.length < SAMPLES
        ? null
        : Math.min(...samples.map(({ latencyMs }) => latencyMs)),
      hasReadErrors: this.#errorTicks.length >= ERROR_TICKS,
    };
  }
}
