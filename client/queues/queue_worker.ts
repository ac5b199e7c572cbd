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
 * With `autoAccept: false`, a job is *held* after `finish()`: the program has it in a buffer, and
 * gives it a result later. Isolation ignores held jobs. If it waited for them, a program that
 * collects 50 jobs would wait for the worker, and the worker for the program.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Timer } from "../../world/event_loop.ts";
import { ClientError, ForbiddenError, JobError, UnknownTopicError } from "../common/errors.ts";
import type { AbortLinks } from "../calls/abort_links.ts";
import { Acknowledger } from "./acknowledger.ts";
import {
  ACCEPTED,
  AcquiredJob,
  type Delivery,
  describeJobs,
  type JobResult,
  lateResultError,
  releasedResult,
  type RunningJob,
} from "./job.ts";
import { JobBatch } from "./job_batch.ts";
import { JobWatchdog } from "./job_watchdog.ts";
import { LoopErrors } from "../calls/loop_errors.ts";
import { LeaseRenewer } from "./lease_renewer.ts";
import { Prefetch } from "./prefetch.ts";
import {
  emptyReport,
  type JobBatchOptions,
  type QueueOptions,
  type WorkerReport,
} from "../common/queue_options.ts";
import { type AcquireResponse, type QueueRequests, REQUEST_JOBS_MAX } from "./queue_requests.ts";

const PREFETCH_MAX_DEFAULT = 250;
const DRAIN_MS_DEFAULT = 30_000;
/** After `break` or an exception, the program has this long to give its held jobs their results. */
const EXIT_GRACE_MS = 5000;
/**
 * Unstarted prefetched jobs are returned after this time, or after a third of their lease if that
 * is shorter.
 */
const HOLD_MS_MAX = 1000;
/** Number of unconfirmed results at which the worker stops acquiring jobs. */
const UNSETTLED_MAX = 1000;
/**
 * A job on its final attempt after a possible crash runs in isolation, so the worker first waits
 * for its running jobs. This is the limit of that wait. A job that has already run this long is not
 * waited for, because it is unlikely to crash the process.
 */
const ISOLATION_MS_MAX = 900_000;
/** Delay of a retry that arrives while an isolated job runs. */
const POSTPONE_MS = 10_000;

/** Dependencies of a {@link QueueWorker}. */
export interface QueueWorkerDeps {
  readonly topic: string;
  readonly requests: QueueRequests;
  readonly links: AbortLinks;
  readonly clock: Clock;
  /** The client's request timeout. */
  readonly timeoutMs: number;
  readonly concurrency: number;
  /** Whether the loop yields batches. It then acquires only the jobs that its batch lacks. */
  readonly hasBatches: boolean;
  /** The queue's cumulative report, which this worker updates. */
  readonly total: WorkerReport;
}

/** Why a handler or a loop ended without completing its jobs. */
export interface JobFailure {
  readonly reason: string;
  readonly cause?: unknown;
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
  /** Jobs that have failed by their time limit, but whose handlers have not returned. */
  readonly #overdue: Set<RunningJob> = new Set();
  /** With `autoAccept: false`: the jobs that wait for the program's result. */
  readonly #held: Map<AcquiredJob, RunningJob> = new Map();
  /** Handlers that are waiting for a job. */
  readonly #idle: ((job: RunningJob | null) => void)[] = [];
  /** The batch that the loop is waiting for. */
  #batch: JobBatch | null = null;
  /** After a stop, this timer ends the wait for held jobs and overdue handlers. */
  #grace: Timer | null = null;
  #hasNeededGrace = false;
  /**
   * Whether each result restarts the *grace*: the time that a stopping worker waits for the results
   * of jobs in the program's own buffer. It is true if the worker stopped only because the queue
   * was empty (`follow: false`). Nobody needs a quick stop then, and a library such as RxJS may
   * need minutes for its buffered jobs.
   */
  #isGraceRenewable = false;
  /** The last time at which the worker received jobs, or a held job got its result. */
  #progressMs = 0;
  /** Why the loop has exited, if it was by `break` or an exception. */
  #exit: JobFailure | null = null;
  readonly #reportedLateResults = new Set<string>();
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
    const countMax = deps.hasBatches ? 0 : options.maxPrefetch ?? PREFETCH_MAX_DEFAULT;
    this.#prefetch = new Prefetch({ concurrency: deps.concurrency, countMax });
    const { clock, topic } = deps;
    this.#errors = new LoopErrors("workerStart", {
      clock,
      name: `worker of ${topic}`,
      quietMs: 0, // A lost response costs its jobs an attempt.
      onError: options.onError,
      fail: (error) => this.#fail(error),
    });
    this.#watchdog = new JobWatchdog({
      clock,
      limitMs: options.maxProcessingMs,
      report: this.#errors.report,
      onTimeout: (running) => this.#becomeOverdue(running),
    });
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
    const aborted = new AbortController();
    const unlink = deps.links.link(aborted, [options.signal]);
    this.drained = new Promise((resolve) =>
      this.#onDrained = () => {
        unlink();
        this.#leases.stop();
        this.#watchdog.stop();
        this.#grace?.cancel();
        resolve();
      }
    );
    if (aborted.signal.aborted) this.#interrupt();
    else aborted.signal.addEventListener("abort", () => this.#interrupt());
  }

  /** Waits for a job, or returns `null` when the worker stops. Pass each job to {@link finish}. */
  next(): Promise<RunningJob | null> {
    const job = new Promise<RunningJob | null>((resolve) => this.#idle.push(resolve));
    this.#advance();
    return job;
  }

  /** Like {@link next}, but waits for a batch. Returns no jobs when the worker stops. */
  nextBatch(options: Required<JobBatchOptions>): Promise<RunningJob[]> {
    return new Promise((resolve) => {
      const onTimeout = () => this.#advance();
      this.#batch = new JobBatch({ ...options, clock: this.#deps.clock, onTimeout, resolve });
      this.#advance();
    });
  }

  /**
   * Completes a job or a batch after its handler returns. A job that has no result yet is released
   * if the handler has failed, and accepted otherwise. With `autoAccept: false`, it isn't accepted,
   * but stays leased until the program gives it a result. Await the returned promise before the
   * handler starts its next job.
   */
  finish(all: readonly RunningJob[], failure: JobFailure | null): Promise<unknown> | undefined {
    const durationMs = this.#deps.clock.nowMs() - all[0]!.startedMs;
    this.#prefetch.onHandled(durationMs);
    if (failure !== null) this.#reportFailure(all, failure);
    const lastResults: Promise<boolean>[] = [];
    for (const running of all) {
      const { taken } = running;
      this.#overdue.delete(running);
      if (failure === null && this.#options.autoAccept === false && !taken.hasResult) {
        this.#held.set(taken, running);
        continue;
      }
      this.#watchdog.delete(running, durationMs);
      const result = failure === null
        ? taken.end(ACCEPTED, "autoAccept")
        : taken.end(releasedResult({ reason: failure.reason }), "worker");
      if (taken.isLastAttempt) lastResults.push(result);
    }
    const remove = () => {
      for (const running of all) this.#removeRunning(running);
      this.#advance();
    };
    // After a job's final attempt, wait until a node has confirmed its result. If the next job
    // crashed the process before that, the completed job would be dead-lettered.
    if (lastResults.length > 0) return Promise.all(lastResults).then(remove);
    remove();
  }

  /** A `break` after the program's own result is no failure, but an exception still is. */
  #reportFailure(all: readonly RunningJob[], failure: JobFailure): void {
    const failed = all.filter(({ taken }) => !taken.hasResult || "cause" in failure);
    if (failed.length === 0) return;
    const jobs = failed.map(({ taken }) => taken.job);
    const subject = describeJobs(jobs);
    const message = `Attempt ${jobs[0]!.attempt} of ${subject} failed: ${failure.reason}`;
    this.#errors.report(new JobError(message, { jobs, outcome: "failed", cause: failure.cause }));
  }

  #removeRunning(running: RunningJob): void {
    this.#running.delete(running);
    if (this.#pause?.jobs.delete(running) && this.#pause.jobs.size === 0) this.#endPause();
  }

  /** The job has failed. Its handler keeps its place, or a slow database would get ever more. */
  #becomeOverdue(running: RunningJob): void {
    if (!this.#running.has(running)) return; // It was held.
    this.#overdue.add(running);
    this.#removeRunning(running);
    this.#advance();
    const { concurrency, hasBatches } = this.#deps;
    const isBlocked = hasBatches ? this.#running.size === 0 : this.#overdue.size === concurrency;
    if (!isBlocked) return;
    this.#reportOverdue(
      "No other handler is left, so the worker acquires nothing until one returns. " +
        "Pass job.lost to their calls.",
    );
  }

  #reportOverdue(consequence: string): void {
    const jobs = [...this.#overdue].map(({ taken }) => taken.job);
    const message = `Still running after maxProcessingMs: ${describeJobs(jobs)}. ${consequence}`;
    this.#errors.report(new JobError(message, { jobs, outcome: "running" }));
  }

  /** Starts a graceful stop. Called for `signal`, `client.close()` and fatal errors. */
  stop(): void {
    this.#stopped.abort();
    this.#resume();
  }

  /** Stops the worker for `signal` or `close()`, which limit the time for held jobs. */
  #interrupt(): void {
    this.#isGraceRenewable = false;
    this.stop();
  }

  /** Stops the worker because the program has left the loop. That fails the held jobs too. */
  exit(failure: JobFailure): void {
    if (!this.#isStopping) this.#exit = failure;
    this.stop();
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
   * Stops the worker when the program's loop ends, and waits for it like {@link end}. It doesn't
   * wait if the program has buffered jobs without a result (`autoAccept: false`). The program gives
   * those results only after its loop has ended, so waiting would deadlock.
   */
  async endLoop(): Promise<void> {
    if (this.#held.size === 0) await this.end();
    else this.stop();
    if (this.#failure !== null) throw this.#failure.error;
  }

  /**
   * Stops the worker and waits up to `drainMs`. The wait is bounded because the caller may be a
   * handler.
   */
  close(): Promise<void> {
    const { drainMs = DRAIN_MS_DEFAULT } = this.#options;
    this.#interrupt();
    // A program that closes after it has left its loop gives no more results.
    if (this.#exit !== null) this.#endGrace();
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(drainMs, () => {
        // The grace ends at about the same time. Its results have a deadline of their own.
        if (this.#hasNeededGrace && this.#running.size === 0) return;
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
      this.#idle.shift()!(this.#begin(this.#prefetched.pop()!, nowMs));
    }
    if (this.#batch !== null) this.#fillBatch(this.#batch, nowMs);
    if (this.#prefetched.length === 0) this.#endHold();
    const isBlocked = this.#isTaking || this.#pause !== null ||
      this.#acknowledger.unsettled >= UNSETTLED_MAX;
    // Acquire only if a handler is idle. The response may contain a job on its final attempt, which
    // must start at once: if it waited, a crash by another job would dead-letter it.
    if (this.#wantedCount > 0 && !isBlocked) this.#acquire();
  }

  /** Number of jobs that could start now. */
  get #wantedCount(): number {
    return this.#batch?.freeCount ?? this.#idle.length;
  }

  #fillBatch(batch: JobBatch, nowMs: number): void {
    while (batch.freeCount > 0 && this.#prefetched.length > 0) {
      const taken = this.#prefetched.pop()!;
      // An isolated job is a batch of its own.
      if (taken.needsIsolation) batch.stopWaiting();
      if (taken.needsIsolation && batch.jobs.length > 0) this.#releaseUnstarted([taken]);
      else {
        batch.add(taken);
        this.#leases.add(taken);
      }
    }
    if (!batch.isDue) return;
    this.#batch = null;
    batch.end(batch.jobs.map((taken) => this.#begin(taken, nowMs)));
  }

  #begin(taken: AcquiredJob, startedMs: number): RunningJob {
    const running = { taken, startedMs };
    this.#running.add(running);
    this.#leases.add(taken);
    this.#watchdog.add(running);
    // Isolate a final retry. Its earlier attempts may have failed because a concurrent job crashed
    // the process.
    if (taken.needsIsolation) this.#pauseFor([running]);
    return running;
  }

  #drain(): void {
    this.#releaseUnstarted(this.#prefetched.splice(0));
    this.#endHold();
    for (const resolve of this.#idle.splice(0)) resolve(null);
    this.#releaseUnstarted(this.#batch?.jobs ?? []);
    this.#batch?.end([]);
    this.#batch = null;
    if (this.#held.size > 0 || this.#overdue.size > 0) return this.#maybeStartGrace();
    const isBusy = this.#isTaking || this.#running.size > 0 || this.#acknowledger.unsettled > 0;
    if (!isBusy) this.#onDrained();
  }

  #maybeStartGrace(): void {
    const { drainMs = DRAIN_MS_DEFAULT } = this.#options;
    const graceMs = this.#exit === null ? drainMs : Math.min(drainMs, EXIT_GRACE_MS);
    this.#hasNeededGrace = true;
    this.#grace ??= this.#deps.clock.after(graceMs, () => this.#endGrace());
  }

  /** Gives up the held jobs and the overdue handlers. */
  #endGrace(): void {
    this.#grace?.cancel();
    this.#grace = null;
    const held = [...this.#held.values()];
    // Only a failure counts as an attempt. Otherwise five deployments could dead-letter a job.
    const reason = this.#exit?.reason ?? "the worker stopped before the program gave it a result";
    if (held.length > 0) this.#reportFailure(held, { reason });
    const result = releasedResult(this.#exit === null ? { started: false } : { reason });
    for (const { taken } of held) taken.end(result, "worker");
    if (this.#overdue.size > 0) {
      this.#reportOverdue("The worker stops without waiting for the handlers any longer.");
    }
    for (const { abandon } of this.#overdue) abandon?.();
    this.#overdue.clear();
    this.#advance();
  }

  async #acquire(): Promise<void> {
    const { signal } = this.#stopped;
    this.#isTaking = true;
    try {
      // Let other handlers become idle in this event loop turn.
      await Promise.resolve();
      const timeoutMs = this.#options.follow === false ? this.#deps.timeoutMs : Infinity;
      await this.#errors.retry(() => this.#acquireOnce(), { signal, timeoutMs });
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
      const count = Math.min(this.#wantedCount + prefetchCount, REQUEST_JOBS_MAX);
      if (this.#isStopping || count === 0) return;
      const hadJobs = this.#hasJobs;
      const response = await this.#deps.requests.acquire(count);
      this.#receive(response);
      if (response.jobs.length === 0 && this.#options.follow === false) {
        await this.#onEmpty(hadJobs);
      }
    } catch (error) {
      if (error instanceof UnknownTopicError && isStarting) {
        error.message = `Waiting until topic ${this.#deps.topic} exists.`;
      }
      throw error;
    }
  }

  /** Whether the program has jobs that it has not finished. */
  get #hasJobs(): boolean {
    return this.#running.size > 0 || this.#held.size > 0;
  }

  /** With `follow: false`, the worker stops. A batch that is filling is processed first. */
  async #onEmpty(hadJobs: boolean): Promise<void> {
    if (this.#batch !== null && this.#batch.jobs.length > 0) return this.#batch.stopWaiting();
    if ((hadJobs || this.#hasJobs) && await this.#mustAwaitLeases()) return;
    if (this.#isStopping) return;
    this.#isGraceRenewable = true;
    this.stop();
  }

  /**
   * Returns whether a worker with `follow: false` must continue although it has received no jobs.
   * The queue may still have jobs, but be at its limit of leases. For example, RxJS takes 2,000 of
   * 6,000 jobs at once, and gets no more until it finishes one.
   *
   * It returns false anyway if the program holds jobs and has given no result for `drainMs`. The
   * program may be waiting for the end of the loop.
   */
  async #mustAwaitLeases(): Promise<boolean> {
    if (this.#isStopping) return false;
    const available = await this.#deps.requests.countAvailable();
    if (available === 0) return false;
    const { drainMs = DRAIN_MS_DEFAULT } = this.#options;
    const isStalled = this.#running.size === 0 && this.#held.size > 0 &&
      this.#deps.clock.nowMs() - this.#progressMs >= drainMs;
    if (!isStalled) return true;
    const message = `The worker of ${this.#deps.topic} stops although ${available} jobs are ` +
      `available, because the program holds ${this.#held.size} without a result. ` +
      "Give results earlier, or raise share.partition.max.record.locks.";
    this.#errors.report(new ClientError(message));
    return false;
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
        this.#removeHeld(taken);
        return this.#acknowledger.add(taken, result);
      },
      onLateResult: (taken, result) => this.#reportLateResult(taken, result),
    };
    this.#errors.phase = "running";
    this.#maxAttempts = maxAttempts;
    if (jobs.length > 0) this.#progressMs = delivery.receivedMs;
    const all = jobs.map((json) => new AcquiredJob(json, delivery));
    // There are more final attempts than idle handlers only if `share.delivery.count.limit` was
    // just lowered.
    const isLeftOver = (taken: AcquiredJob, at: number) =>
      at >= this.#wantedCount && taken.isLastAttempt;
    this.#releaseUnstarted(all.filter(isLeftOver));
    this.#separateRetries(all.filter(({ hasResult, isRetry }) => isRetry && !hasResult));
    this.#prefetched = all.filter(({ hasResult }) => !hasResult).reverse();
    if (this.#prefetched.length <= this.#wantedCount) return;
    const holdMs = Math.min(HOLD_MS_MAX, leaseMs / 3);
    const timer = clock.after(holdMs, () => this.#releaseStale());
    this.#hold = { timer, untilMs: delivery.receivedMs + holdMs };
  }

  #removeHeld(taken: AcquiredJob): void {
    const running = this.#held.get(taken);
    if (running === undefined) return;
    this.#held.delete(taken);
    this.#progressMs = this.#deps.clock.nowMs();
    this.#watchdog.delete(running, this.#progressMs - running.startedMs);
    if (!this.#isGraceRenewable) return;
    this.#grace?.cancel();
    this.#grace = null;
    if (this.#held.size > 0) this.#maybeStartGrace();
  }

  #reportLateResult(taken: AcquiredJob, result: JobResult): void {
    // Such an accept has changed nothing, so one warning is enough. Any other result is lost.
    const isHarmless = result === ACCEPTED && taken.decider === "autoAccept";
    // A program's `onError` gets each lost result. The default would only repeat its advice.
    if (isHarmless || this.#options.onError === undefined) {
      const kind = `${result.action} after ${taken.decider}`;
      if (this.#reportedLateResults.has(kind)) return;
      this.#reportedLateResults.add(kind);
    }
    this.#errors.report(lateResultError(taken, result));
  }

  /**
   * Keeps newly acquired retries apart from *isolated* jobs. A job is isolated if it is on its
   * final attempt after a possible crash (`needsIsolation`). If another job crashed the process
   * now, the isolated job would be dead-lettered. All `retries` go back to the queue in two cases:
   *
   * - An isolated job is running. They go back with a delay.
   * - One of them is isolated, and some running jobs started less than `ISOLATION_MS_MAX` ago. The
   *   worker then also stops acquiring until those have finished, for at most `ISOLATION_MS_MAX`.
   *
   * First attempts are not affected.
   */
  #separateRetries(retries: readonly AcquiredJob[]): void {
    if (retries.length === 0) return;
    const running = [...this.#running];
    if (running.some(({ taken }) => taken.needsIsolation)) {
      // Add a delay. Otherwise the next `acquire` request would acquire them again.
      const postponed = releasedResult({ started: false, delayMs: POSTPONE_MS });
      for (const taken of retries) taken.end(postponed, "worker");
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
    for (const taken of jobs) taken.end(releasedResult({ started: false }), "worker");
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

  #endPause(): void {
    this.#pause?.timer.cancel();
    this.#pause = null;
  }

  #resume(): void {
    this.#endPause();
    this.#advance();
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.stop();
  }
}
