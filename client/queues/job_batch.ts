/**
 * Collects the jobs of one batch for `Queue.batches`.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import type { AcquiredJob, RunningJob } from "./job.ts";
import type { JobBatchOptions } from "../common/queue_options.ts";

/** Options of a {@link JobBatch}. */
export interface JobBatchDeps extends Required<JobBatchOptions> {
  readonly clock: Clock;
  /** Called when the wait for more jobs has ended. */
  readonly onTimeout: () => void;
  /** Passes the started jobs to the loop, or none if the worker stops. */
  readonly resolve: (jobs: RunningJob[]) => void;
}

/** Owns the unstarted jobs of a batch that is filling. `QueueWorker` renews their leases. */
export class JobBatch {
  readonly jobs: AcquiredJob[] = [];
  readonly #deps: JobBatchDeps;
  #timer: Timer | null = null;
  #mayWait: boolean;

  constructor(deps: JobBatchDeps) {
    this.#deps = deps;
    this.#mayWait = deps.maxWaitMs > 0;
  }

  /** Number of jobs that still fit. */
  get freeCount(): number {
    return this.#deps.maxMessages - this.jobs.length;
  }

  /** Whether the loop must receive the batch now. */
  get isDue(): boolean {
    return this.freeCount === 0 || (this.jobs.length > 0 && !this.#mayWait);
  }

  add(taken: AcquiredJob): void {
    this.jobs.push(taken);
    if (!this.#mayWait) return;
    this.#timer ??= this.#deps.clock.after(this.#deps.maxWaitMs, () => {
      this.stopWaiting();
      this.#deps.onTimeout();
    });
  }

  /** Makes the batch due as soon as it has a job. */
  stopWaiting(): void {
    this.#mayWait = false;
  }

  end(started: RunningJob[]): void {
    this.#timer?.cancel();
    this.#deps.resolve(started);
  }
}
