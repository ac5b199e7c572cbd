/**
 * A queue worker. It acquires jobs in batches, and passes them to its handlers one at a time.
 *
 * ```text
 *       acquire            next()             finish()
 * node ────────► prefetched ──────► running ───────────► result ──► Acknowledger
 *                    └──── stop, or held too long: returned ───┘
 * ```
 *
 * If the process crashes, every acquired job uses up a delivery attempt, and a job on its final
 * attempt is dead-lettered. The worker therefore protects final attempts from crashes that other
 * jobs cause:
 *
 * - A final attempt is never prefetched, and its handler gets no other job until the result is
 *   confirmed.
 * - A final retry after an expired lease runs in isolation. It waits for recently started jobs to
 *   finish, and no other retry starts while it runs.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Timer } from "../world/event_loop.ts";
import { ClientError, ForbiddenError, JobError, UnknownTopicError } from "./errors.ts";
import { Acknowledger } from "./acknowledger.ts";
import { AcquiredJob, type Delivery, describeJobs, type RunningJob } from "./job.ts";
import { JobWatchdog } from "./job_watchdog.ts";
import { LoopErrors } from "./loop_errors.ts";
import { LeaseRenewer } from "./lease_renewer.ts";
import { Prefetch } from "./prefetch.ts";
import { emptyReport, type QueueOptions, type WorkerReport } from "./queue_options.ts";
import { type AcquireResponse, type QueueRequests, REQUEST_JOBS_MAX } from "./queue_requests.ts";

const PREFETCH_MAX_DEFAULT = 250;
const DRAIN_MS_DEFAULT = 30_000;
/**
 * Unstarted prefetched jobs are returned after this time, or after a third of their lease if that
 * is shorter.
 */
const HOLD_MS_MAX = 1000;
/** Number of unconfirmed results at which the worker stops acquiring jobs. */
const UNSETTLED_MAX = 1000;
/**
 * Maximum time for which an isolated job blocks the other handlers. A job that has run this long is
 * no longer suspected of causing crashes.
 */
const ISOLATION_MS_MAX = 900_000;
/** Delay of a retry that arrives while an isolated job runs. */
const POSTPONE_MS = 10_000;

/** Dependencies of a {@link QueueWorker}. */
export interface QueueWorkerDeps {
  readonly topic: string;
  readonly requests: QueueRequests;
  readonly clock: Clock;
  /** The client's request timeout. */
  readonly timeoutMs: number;
  readonly concurrency: number;
  /** The queue's cumulative report, which this worker updates. */
  readonly total: WorkerReport;
}

/** Owns the acquired jobs of one `Queue` loop, and assigns them to handlers. */
export class QueueWorker {
  /**
   * Resolves after a stop, when no request is in flight, no handler is running, and all results are
   * final.
   */
  readonly drained: Promise<void>;
  readonly #deps: QueueWorkerDeps;
  readonly #options: QueueOptions;
  readonly #report = emptyReport();
  readonly #prefetch: Prefetch;
  readonly #acknowledger: Acknowledger;
  readonly #leases: LeaseRenewer;
  readonly #watchdog: JobWatchdog;
  readonly #errors: LoopErrors;
  readonly #stopped = new AbortController();
  /** Unstarted jobs in reverse order, so that `pop()` returns the next one. */
  #prefetched: AcquiredJob[] = [];
  #hold: { timer: Timer; untilMs: number } | null = null;
  readonly #running: Set<RunningJob> = new Set();
  /** Handlers that are waiting for a job. */
  readonly #idle: ((job: RunningJob | null) => void)[] = [];
  #isTaking = false;
  #isInitialized = false;
  /** Suspends `acquire` requests until the timer fires, or until the last of `jobs` finishes. */
  #pause: { timer: Timer; jobs: Set<RunningJob> } | null = null;
  /** The queue's `share.delivery.count.limit`, from the latest response. */
  #maxAttempts = 1;
  #failure: { error: unknown } | null = null;
  #onDrained: () => void = () => {};

  constructor(deps: QueueWorkerDeps, options: QueueOptions) {
    this.#deps = deps;
    this.#options = options;
    const countMax = options.maxPrefetch ?? PREFETCH_MAX_DEFAULT;
    this.#prefetch = new Prefetch({ concurrency: deps.concurrency, countMax });
    const { clock, topic } = deps;
    this.#errors = new LoopErrors("workerStart", {
      clock,
      name: `worker of ${topic}`,
      quietMs: 0, // A lost response costs its jobs an attempt.
      onError: options.onError,
      fail: (error) => this.#fail(error),
    });
    const { report } = this.#errors;
    this.#watchdog = new JobWatchdog({ clock, limitMs: options.maxProcessingMs, report });
    this.#leases = new LeaseRenewer(deps);
    this.#acknowledger = new Acknowledger({
      ...deps,
      isStopping: () => this.#isStopping,
      onSettled: (kind, count, error) => {
        this.#report[kind] += count;
        deps.total[kind] += count;
        if (error !== null) this.#errors.report(error);
        this.#advance();
      },
      onRejected: (error) => this.#fail(error),
    });
    const { signal } = options;
    const stop = () => this.stop();
    this.drained = new Promise((resolve) =>
      this.#onDrained = () => {
        signal?.removeEventListener("abort", stop);
        this.#leases.stop();
        this.#watchdog.stop();
        resolve();
      }
    );
    signal?.addEventListener("abort", stop);
    if (signal?.aborted) stop();
  }

  /** Waits for a job, or returns `null` when the worker stops. Pass each job to {@link finish}. */
  next(): Promise<RunningJob | null> {
    const job = new Promise<RunningJob | null>((resolve) => this.#idle.push(resolve));
    this.#advance();
    return job;
  }

  /**
   * Completes a job after its handler returns. Accepts it, or releases it after a failure, unless
   * it already has a result. Await the returned promise before the handler starts its next job.
   */
  finish(
    running: RunningJob,
    failure: { reason: string; cause?: unknown } | null,
  ): Promise<unknown> | undefined {
    const { startedMs, taken } = running;
    const { job } = taken;
    const durationMs = this.#deps.clock.nowMs() - startedMs;
    this.#prefetch.onHandled(durationMs);
    this.#watchdog.delete(running, durationMs);
    const shouldReport = failure !== null && (!taken.hasResult || "cause" in failure);
    const result = failure === null ? job.accept() : job.release({ reason: failure.reason });
    if (shouldReport) {
      const message = `Attempt ${job.attempt} of ${describeJobs([job])} failed: ${failure.reason}`;
      this.#errors.report(
        new JobError(message, { jobs: [job], outcome: "failed", cause: failure.cause }),
      );
    }
    const remove = () => {
      this.#running.delete(running);
      if (this.#pause?.jobs.delete(running) && this.#pause.jobs.size === 0) this.#resume();
      else this.#advance();
    };
    // Wait for the result. If the next job crashed the process first, this completed job would be
    // dead-lettered.
    if (taken.isLastAttempt) return result.then(remove);
    remove();
  }

  /** Starts a graceful stop. Called for `signal`, `client.close()`, `break` and fatal errors. */
  stop(): void {
    this.#stopped.abort();
    this.#resume();
  }

  get #isStopping(): boolean {
    return this.#stopped.signal.aborted;
  }

  /**
   * Stops the worker, and returns its report once it has drained.
   * @throws the error that stopped it, if any.
   */
  async end(): Promise<WorkerReport> {
    this.stop();
    await this.drained;
    if (this.#failure !== null) throw this.#failure.error;
    return this.#report;
  }

  /**
   * Stops the worker and waits up to `drainMs`. The wait is bounded because the caller may be a
   * handler.
   */
  close(): Promise<void> {
    const { drainMs = DRAIN_MS_DEFAULT } = this.#options;
    this.stop();
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(drainMs, () => {
        const jobs = [...this.#running].map(({ taken }) => taken.job);
        const what = jobs.length > 0 ? describeJobs(jobs) : "a response";
        const message = `close() timed out after ${drainMs} ms waiting for ${what}. ` +
          "Raise drainMs, and don't await close() in a handler.";
        this.#errors.report(new JobError(message, { jobs, outcome: "running" }));
        resolve();
      });
      this.drained.then(() => resolve(timer.cancel()));
    });
  }

  /** Advances the state machine. Called after every state change. */
  #advance(): void {
    if (this.#isStopping) return this.#drain();
    const nowMs = this.#deps.clock.nowMs();
    // Check the deadline here too, because CPU-bound handlers can keep the timer from firing.
    if (this.#hold !== null && nowMs >= this.#hold.untilMs) this.#releaseStale();
    while (this.#idle.length > 0 && this.#prefetched.length > 0) {
      const running = { taken: this.#prefetched.pop()!, startedMs: nowMs };
      this.#begin(running);
      this.#idle.shift()!(running);
    }
    if (this.#prefetched.length === 0) this.#endHold();
    const isBlocked = this.#isTaking || this.#pause !== null ||
      this.#acknowledger.unsettled >= UNSETTLED_MAX;
    // Acquire only if a handler is idle, because the response may contain a final attempt, which
    // must start at once.
    if (this.#idle.length > 0 && !isBlocked) this.#acquire();
  }

  #begin(running: RunningJob): void {
    const { taken } = running;
    this.#running.add(running);
    this.#leases.add(taken);
    this.#watchdog.add(running);
    // Isolate a final retry. Its earlier attempts may have failed because a concurrent job crashed
    // the process.
    if (taken.needsIsolation) this.#pauseFor([running]);
  }

  #drain(): void {
    this.#releaseUnstarted(this.#prefetched.splice(0));
    this.#endHold();
    for (const resolve of this.#idle.splice(0)) resolve(null);
    const isBusy = this.#isTaking || this.#running.size > 0 || this.#acknowledger.unsettled > 0;
    if (!isBusy) this.#onDrained();
  }

  async #acquire(): Promise<void> {
    const { signal } = this.#stopped;
    this.#isTaking = true;
    try {
      // Let other handlers become idle in this event loop turn.
      await Promise.resolve();
      await this.#errors.retry(() => this.#acquireOnce(), { signal, timeoutMs: Infinity });
    } catch (error) {
      if (error !== signal.reason) this.#fail(error);
    }
    this.#isTaking = false;
    this.#advance();
  }

  async #acquireOnce(): Promise<void> {
    const isStarting = this.#errors.phase === "workerStart";
    try {
      if (isStarting) await this.#initialize();
      const prefetchCount = this.#maxAttempts > 1 ? this.#prefetch.count : 0;
      const count = Math.min(this.#idle.length + prefetchCount, REQUEST_JOBS_MAX);
      if (!this.#isStopping) this.#receive(await this.#deps.requests.acquire(count));
    } catch (error) {
      if (error instanceof UnknownTopicError && isStarting) {
        error.message = `Waiting until topic ${this.#deps.topic} exists.`;
      }
      throw error;
    }
  }

  async #initialize(): Promise<void> {
    const { retry } = this.#options;
    if (retry === undefined || this.#isInitialized) return;
    const warn = (text: string) => this.#errors.report(new ClientError(text));
    try {
      const kept = (await this.#deps.requests.initialize(retry)).join(", ");
      if (kept !== "") {
        warn(`The queue keeps ${kept}. To apply the retry option, call queue.alterRetry().`);
      }
    } catch (error) {
      if (!(error instanceof ForbiddenError)) throw error;
      warn(`The retry option was not stored: ${error.message}`);
    }
    this.#isInitialized = true;
  }

  #receive({ afterExpiry, maxAttempts, jobs, leaseMs }: AcquireResponse): void {
    const { clock, topic } = this.#deps;
    const delivery: Delivery = {
      topic,
      leaseMs,
      maxAttempts,
      afterExpiry,
      receivedMs: clock.nowMs(),
      acknowledge: (taken, result) => {
        this.#leases.delete(taken);
        return this.#acknowledger.add(taken, result);
      },
    };
    this.#errors.phase = "running";
    this.#maxAttempts = maxAttempts;
    const all = jobs.map((json) => new AcquiredJob(json, delivery));
    // There are more final attempts than idle handlers only if `share.delivery.count.limit` was
    // just lowered.
    const isLeftOver = (taken: AcquiredJob, at: number) =>
      at >= this.#idle.length && taken.isLastAttempt;
    this.#releaseUnstarted(all.filter(isLeftOver));
    this.#separateRetries(all.filter(({ hasResult, isRetry }) => isRetry && !hasResult));
    this.#prefetched = all.filter(({ hasResult }) => !hasResult).reverse();
    if (this.#prefetched.length <= this.#idle.length) return;
    const holdMs = Math.min(HOLD_MS_MAX, leaseMs / 3);
    const timer = clock.after(holdMs, () => this.#releaseStale());
    this.#hold = { timer, untilMs: delivery.receivedMs + holdMs };
  }

  /**
   * Keeps final retries isolated, because any job can crash the process. New retries go back to the
   * queue if a final retry is running, or if they include a final retry and another job has started
   * recently.
   */
  #separateRetries(retries: readonly AcquiredJob[]): void {
    if (retries.length === 0) return;
    const running = [...this.#running];
    if (running.some(({ taken }) => taken.needsIsolation)) {
      // Add a delay. Otherwise the next `acquire` request would acquire them again.
      for (const taken of retries) taken.job.release({ started: false, delayMs: POSTPONE_MS });
    } else if (retries.some(({ needsIsolation }) => needsIsolation)) {
      const sinceMs = this.#deps.clock.nowMs() - ISOLATION_MS_MAX;
      const suspects = running.filter(({ startedMs }) => startedMs > sinceMs);
      if (suspects.length === 0) return;
      this.#releaseUnstarted(retries);
      this.#pauseFor(suspects);
    }
  }

  #releaseStale(): void {
    this.#prefetch.reset();
    this.#releaseUnstarted(this.#prefetched.splice(0));
    this.#endHold();
  }

  #releaseUnstarted(jobs: readonly AcquiredJob[]): void {
    for (const { job } of jobs) job.release({ started: false });
  }

  #endHold(): void {
    this.#hold?.timer.cancel();
    this.#hold = null;
  }

  #pauseFor(jobs: readonly RunningJob[]): void {
    this.#pause?.timer.cancel();
    this.#pause = {
      timer: this.#deps.clock.after(ISOLATION_MS_MAX, () => this.#resume()),
      jobs: new Set(jobs),
    };
  }

  #resume(): void {
    this.#pause?.timer.cancel();
    this.#pause = null;
    this.#advance();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.stop();
  }
}
