/**
 * Measures this node's disk for the judge, from the I/O that the node does anyway.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { FailureTimeouts } from "../../common/mod.ts";
import { type CommitSample, SLOW_DISK } from "./judge.ts";

/** Number of ticks for which a sample counts. */
const WINDOW_TICKS = 60;
/** Number of logs with read errors at which the disk is failing. A bad sector affects only one. */
const ERROR_LOGS = 3;
/** Time for which `check` reports a read error, in milliseconds. */
const ERROR_REPORT_MS = 60_000;

/** Keeps the recent samples of commit latency and read errors. */
export class DiskHealth {
  /** See `Samples.commits`. */
  commits: readonly CommitSample[] = [];
  readonly #store: Pick<LogStore, "stats">;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #tickMs: number;
  #readFailedMs = -Infinity;
  #isWriting = false;
  #before = { count: 0, sumMs: 0, bytes: 0 };
  #tick = 0;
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

  /**
   * Records a failed read of `log`, and sets {@link hasRecentReadError} unless the log is its
   * segment's only replica. For an only replica, `walrus cli check` reports the log as damaged
   * instead, until it is readable again or an operator accepts its loss.
   */
  readFailed(log: string, { isSoleReplica }: { isSoleReplica: boolean }): void {
    if (!isSoleReplica) this.#readFailedMs = this.#clock.nowMs();
    const others = this.#errors.filter((each) => each.log !== log);
    this.#errors = [...others, { tick: this.#tick, log }].slice(-ERROR_LOGS);
  }

  /** Whether reads keep failing. */
  get hasReadErrors(): boolean {
    return this.#errors.length === ERROR_LOGS;
  }

  /**
   * Takes a sample.
   * @param isBusy Whether the event loop is delayed, which would add to the measured latency.
   */
  sample(tick: number, isBusy: boolean): void {
    const { payloadBytes: bytes, commitLatency: { count, sumMs } } = this.#store.stats;
    const before = this.#before;
    this.#tick = tick;
    this.commits = this.commits.filter((each) => tick - each.tick < WINDOW_TICKS);
    this.#errors = this.#errors.filter((each) => tick - each.tick < WINDOW_TICKS);
    this.#isWriting = count > before.count;
    if (!this.#isWriting) return;
    this.#before = { count, sumMs, bytes };
    if (isBusy) return;
    const spentMs = sumMs - before.sumMs;
    const ms = Math.ceil(spentMs / (count - before.count));
    // Decide how many latency samples to record. A disk is judged slow after `SLOW_DISK.samples`
    // slow ones. A commit that lasted several health-check ticks counts once per tick, or a very
    // slow disk would take longer to detect. The cap keeps one long commit from being enough.
    const length = Math.max(
      1,
      Math.min(Math.floor(ms / this.#tickMs), Math.ceil(SLOW_DISK.samples / 2)),
    );
    const sample = { tick, ms, bytesPerMs: (bytes - before.bytes) / spentMs };
    this.commits = [...this.commits, ...Array.from({ length }, () => sample)].slice(
      -SLOW_DISK.samples,
    );
  }
}
