/**
 * Reports jobs that run unusually long, and fails those that exceed a worker's time limit.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { JobError } from "../common/errors.ts";
import { describeJobs, releasedResult, type RunningJob } from "./job.ts";

/** A job is unusually long after this time, and after twice the longest job that has finished. */
const LONG_MS_MIN = 300_000;

/** Options of a {@link JobWatchdog}. */
export interface JobWatchdogOptions {
  readonly clock: Clock;
  /** See `QueueOptions.maxProcessingMs`. */
  readonly limitMs: number | undefined;
  readonly report: (error: Error) => void;
  /** Called when a job has failed because of the time limit. Its handler may still run. */
  readonly onTimeout: (running: RunningJob) => void;
}

/** Owns one timer for the oldest running job of a worker. */
export class JobWatchdog {
  readonly #options: JobWatchdogOptions;
  /** The running jobs that were not reported yet, oldest first. */
  readonly #jobs: Set<RunningJob> = new Set();
  #longMs = LONG_MS_MIN;
  #timer: Timer | null = null;

  constructor(options: JobWatchdogOptions) {
    this.#options = options;
  }

  add(running: RunningJob): void {
    this.#jobs.add(running);
    if (this.#timer === null) this.#checkAfter(this.#allowedMs);
  }

  delete(running: RunningJob, durationMs: number): void {
    this.#jobs.delete(running);
    this.#longMs = Math.max(this.#longMs, 2 * durationMs);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  get #allowedMs(): number {
    return this.#options.limitMs ?? this.#longMs;
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#options.clock.after(Math.min(delayMs, LONG_MS_MIN), () => this.#check());
  }

  #check(): void {
    for (const running of this.#jobs) {
      const remainingMs = running.startedMs + this.#allowedMs - this.#options.clock.nowMs();
      if (remainingMs > 0) return this.#checkAfter(Math.ceil(remainingMs));
      this.#jobs.delete(running);
      if (this.#options.limitMs === undefined) this.#reportLong(running);
      else this.#timeOut(running);
    }
    this.#timer = null;
  }

  #reportLong({ taken: { job } }: RunningJob): void {
    const seconds = Math.round(this.#longMs / 1000);
    const message = `The handler of ${describeJobs([job])} is still running after ${seconds} s. ` +
      "To fail such jobs, set maxProcessingMs.";
    this.#options.report(new JobError(message, { jobs: [job], outcome: "running" }));
  }

  #timeOut(running: RunningJob): void {
    const { job, lost } = running.taken;
    const reason = `exceeded maxProcessingMs (${this.#allowedMs})`;
    const message = `Attempt ${job.attempt} of ${describeJobs([job])} ${reason}.`;
    const error = new JobError(message, { jobs: [job], outcome: "failed" });
    running.taken.end(releasedResult({ reason }), "timeLimit");
    lost.abort(error);
    this.#options.report(error);
    this.#options.onTimeout(running);
  }
}
