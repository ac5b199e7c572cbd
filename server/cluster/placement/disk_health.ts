/**
 * Measures this node's disk for its health report (`impairment.ts`), from the I/O that the node does anyway.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { FailureTimeouts } from "../../common/mod.ts";
import { type HealthReport, SLOW_DISK } from "./impairment.ts";

/** Number of ticks for which a sample counts. */
const WINDOW_TICKS = 60;
/** Number of latency samples that a report needs. It gives their minimum, so one slow fsync has no effect. */
const SAMPLES = 5;
/** Number of logs with read errors at which the disk is failing. A bad sector affects only one. */
const ERROR_LOGS = 3;
/** Time for which `check` reports a read error, in milliseconds. */
const ERROR_REPORT_MS = 60_000;
/** Maximum number of samples from one commit that lasts several ticks. A report thus needs two such commits. */
const COMMIT_SAMPLES_MAX = 3;
/** Write rate above which a high latency reflects the load and not the disk, in bytes per millisecond. */
const LOADED_BYTES_PER_MS = 20_000;

/** Keeps the recent samples of commit latency and read errors. */
export class DiskHealth {
  readonly #store: Pick<LogStore, "stats">;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #tickMs: number;
  #readFailedMs = -Infinity;
  #isWriting = false;
  #before = { count: 0, sumMs: 0, bytes: 0 };
  #ticks = 0;
  #samples: { tick: number; latencyMs: number }[] = [];
  #errors: { tick: number; log: string }[] = [];

  constructor(
    { clock, store, timeouts }: {
      clock: Pick<Clock, "nowMs">;
      store: Pick<LogStore, "stats">;
      timeouts: FailureTimeouts;
    },
  ) {
    this.#tickMs = timeouts.failoverMs;
    this.#store = store;
    this.#clock = clock;
  }

  /** Whether there were commits in the last tick. */
  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Whether a read has failed recently. That alone doesn't make the node impaired. */
  get hasRecentReadError(): boolean {
    return this.#clock.nowMs() - this.#readFailedMs < ERROR_REPORT_MS;
  }

  /** An unreadable sole replica is reported as damage instead, until it is readable or its loss is accepted. */
  readFailed(log: string, { isSoleReplica }: { isSoleReplica: boolean }): void {
    if (!isSoleReplica) this.#readFailedMs = this.#clock.nowMs();
    const others = this.#errors.filter((each) => each.log !== log);
    this.#errors = [...others, { tick: this.#ticks, log }].slice(-ERROR_LOGS);
  }

  /** Takes a sample. @param isBusy Whether the event loop is delayed, which would add to the measured latency. */
  tick(isBusy: boolean): Pick<HealthReport, "commitMs" | "hasReadErrors"> {
    const { payloadBytes: bytes, commitLatency: { count, sumMs } } = this.#store.stats;
    const tick = this.#ticks++;
    const before = this.#before;
    const commits = count - before.count;
    this.#isWriting = commits > 0;
    if (commits > 0) this.#before = { count, sumMs, bytes };
    if (commits > 0 && !isBusy) {
      const spentMs = sumMs - before.sumMs;
      const latencyMs = Math.ceil(spentMs / commits);
      // A large commit is no sign of load: the slower the disk, the more appends each commit collects.
      const isLoaded = latencyMs > SLOW_DISK.latencyMs &&
        bytes - before.bytes > spentMs * LOADED_BYTES_PER_MS;
      const length = Math.max(
        1,
        Math.min(Math.floor(latencyMs / this.#tickMs), COMMIT_SAMPLES_MAX),
      );
      if (!isLoaded) this.#samples.push(...Array.from({ length }, () => ({ tick, latencyMs })));
    }
    const samples = this.#samples.filter((each) => tick - each.tick < WINDOW_TICKS)
      .slice(-SAMPLES);
    this.#samples = samples;
    this.#errors = this.#errors.filter((each) => tick - each.tick < WINDOW_TICKS);
    const latenciesMs = samples.map(({ latencyMs }) => latencyMs);
    const isSlow = (latencyMs: number) => latencyMs > SLOW_DISK.latencyMs;
    // If all disks become slow together, this node's earlier samples must not count against the first that reports it.
    const isOutdated = latenciesMs.slice(-2).every(isSlow) && !latenciesMs.every(isSlow);
    return {
      commitMs: samples.length < SAMPLES || isOutdated ? null : Math.min(...latenciesMs),
      hasReadErrors: this.#errors.length === ERROR_LOGS,
    };
  }
}
