/**
 * Health tracking for a node's background jobs, that is, all work that no client waits for. A job
 * records the outcome of each attempt here. This module logs failures and recoveries, detects
 * stalled attempts, and provides the status for the metrics and `walrus cli check`.
 *
 * A job may work on many *subjects*, such as partitions. Each subject fails and recovers
 * independently, so a success for one does not mask the failure of another. The subject "" stands
 * for the entire job.
 *
 * | state     | when                                                                       |
 * | --------- | -------------------------------------------------------------------------- |
 * | `failing` | all attempts for a subject, or for all subjects, have failed for `graceMs` |
 * | `stalled` | an attempt is running, and has made no progress for `stalledAfterMs`       |
 * | `ok`      | otherwise, including transient failures such as those of a leader election |
 *
 * @module
 */

import { Backoff, type Clock, type Logger, ObjectStoreError, type Timer } from "../../world/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";

/**
 * Default grace period, in milliseconds. It exceeds the duration of a failover or a node restart.
 */
const GRACE_MS_DEFAULT = 60_000;
const STALLED_AFTER_MS_DEFAULT = 600_000;
/**
 * Minimum interval between warnings about one job, in milliseconds. The log may be on the disk that
 * is full.
 */
const WARNING_INTERVAL_MS = 300_000;
/**
 * Shorter minimum interval that applies after a recovery, so that a new problem is logged sooner.
 */
const WARNING_INTERVAL_AFTER_RECOVERY_MS = 30_000;
/** Maximum number of subjects whose failures a job tracks. Further failures are only counted. */
const SUBJECTS_MAX = 20_000;
/**
 * Maximum length of a reported error, in characters. An error may quote another server's response.
 */
const ERROR_LENGTH_MAX = 500;

/** The static description of a job. */
export interface JobDefinition {
  /**
   * Name in kebab-case. It is a Prometheus label, and needs a row in
   * docs/operating/monitoring.md#background-jobs.
   */
  readonly name: string;
  /**
   * The consequence of a failure, as a clause: "segments are not offloaded". It must not name a
   * topic.
   */
  readonly impact: string;
  /** What the operator should do, as a sentence without the final period. */
  readonly advice: string;
  /**
   * Severity of a problem in `walrus cli check`, which fails for all but `note`. Default:
   * `warning`.
   */
  readonly severity?: "error" | "warning" | "note";
  /**
   * How long failures must persist before the job is `failing`, in milliseconds. 0: immediately.
   * Default: 60 s.
   */
  readonly graceMs?: number;
  /**
   * Time without progress after which an attempt is stalled, in milliseconds. Default: 10 minutes.
   */
  readonly stalledAfterMs?: number;
}

/**
 * The status of a background job. Counters start at node startup. Timestamps are Unix time in
 * milliseconds.
 */
export interface BackgroundJobReport {
  name: string;
  /**
   * Transient failures leave a job `ok`. A job is `stalled` if a running attempt makes no progress.
   */
  state: "ok" | "failing" | "stalled";
  successes: number;
  failures: number;
  lastSuccessMs: number | null;
  lastErrorMs: number | null;
  /** The last error. It is retained after the job recovers. */
  lastError: string | null;
  /** `null` while the job is `ok`. */
  problem: {
    severity: "error" | "warning" | "note";
    impact: string;
    advice: string;
    /** Duration of the problem, in milliseconds. */
    forMs: number;
    /** Number of affected subjects, such as partitions. */
    subjects: number;
    /** The error of the subject that has been failing the longest. */
    error: string;
  } | null;
}

/** The consecutive failures of one subject. Times are from `Clock.nowMs()`. */
export interface JobFailure {
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** The last error. */
  readonly error: Error;
}

/** An attempt in progress. */
interface Attempt {
  readonly subject: string;
  progressMs: number;
}

/** The state that survives when a job is registered again. Times are from `Clock.nowMs()`. */
interface History {
  successes: number;
  failures: number;
  lastSuccessMs: number | null;
  lastError: { atMs: number; subject: string; error: Error } | null;
  warnedMs: number;
}

/** Dependencies of a job. */
interface JobDeps {
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The registry of a node's jobs. The node owns it, and passes it to each component that has
 * background work.
 */
export class BackgroundJobs {
  readonly #deps: JobDeps;
  readonly #jobs: Map<string, { job: BackgroundJob; history: History }> = new Map();
  readonly metrics: Metrics = [
    // The label is `name`, because Prometheus reserves `job`.
    defineRowMetrics(
      { rows: () => this.report, labels: ["name"], unstableLabels: ["name"] },
      {
        walrus_background_job_failing: gauge(
          "1 if the job is failing persistently or is stalled. Run `walrus cli check` for details.",
          (job) => job.state !== "ok",
        ),
        walrus_background_job_successes_total: counter(
          "Number of successful attempts of the background job.",
          (job) => job.successes,
        ),
        walrus_background_job_failures_total: counter(
          "Number of failed attempts of the background job.",
          (job) => job.failures,
        ),
        walrus_background_job_last_success_timestamp_seconds: gauge(
          "Unix time of the job's last success, or 0 if it has not succeeded since the node started.",
          (job) => (job.lastSuccessMs ?? 0) / 1000,
        ),
        walrus_background_job_last_failure_timestamp_seconds: gauge(
          "Unix time of the job's last failure, or 0 if it has not failed since the node started.",
          (job) => (job.lastErrorMs ?? 0) / 1000,
        ),
      },
    ),
  ];

  constructor(deps: JobDeps) {
    this.#deps = deps;
  }

  /**
   * Adds a job. An earlier job with the same name is stopped, and the new one inherits its
   * counters. A component that exists only while the node has some role can thus register its jobs
   * on creation, and stop them when the role ends.
   */
  register(definition: JobDefinition): BackgroundJob {
    const earlier = this.#jobs.get(definition.name);
    earlier?.job.stop();
    const history = earlier?.history ??
      { successes: 0, failures: 0, lastSuccessMs: null, lastError: null, warnedMs: -Infinity };
    const job = new BackgroundJob(definition, { ...this.#deps, history });
    this.#jobs.set(definition.name, { job, history });
    return job;
  }

  /**
   * Logs failing and stalled jobs. Housekeeping calls this periodically, because a stalled job
   * triggers no event.
   */
  logProblems(): void {
    for (const { job } of this.#jobs.values()) job.logProblem();
  }

  /** Stops all jobs. */
  stop(): void {
    for (const { job } of this.#jobs.values()) job.stop();
  }

  /** All jobs, sorted by name. */
  get report(): BackgroundJobReport[] {
    return [...this.#jobs.keys()].sort().map((name) => this.#jobs.get(name)!.job.report);
  }
}

/**
 * One job. Use {@link every} for a periodic job, {@link run} for a job with its own schedule, and
 * {@link track} if the caller needs the result or the error. If the outcome is a value, use
 * {@link succeeded} and {@link failed}.
 */
export class BackgroundJob {
  readonly #definition: Required<JobDefinition>;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #history: History;
  readonly #failures: Map<string, JobFailure> = new Map();
  /** The subjects in `#failures` whose grace period has expired, in order of expiry. */
  readonly #failing: Set<string> = new Set();
  readonly #attempts: Set<Attempt> = new Set();
  /** The attempts that cover the entire job (subject ""). */
  readonly #passes: Set<Attempt> = new Set();
  /**
   * Time of the first failure since any subject last succeeded. Valid only while `#failures` is not
   * empty.
   */
  #allFailSinceMs = Infinity;
  #timer: Timer | null = null;
  /** Whether a warning was logged and the recovery has not been logged yet. */
  #isWarned = false;
  #isStopped = false;

  /** Use {@link BackgroundJobs.register}. */
  constructor(definition: JobDefinition, deps: JobDeps & { history: History }) {
    this.#definition = {
      severity: "warning",
      graceMs: GRACE_MS_DEFAULT,
      stalledAfterMs: STALLED_AFTER_MS_DEFAULT,
      ...definition,
    };
    this.#clock = deps.clock;
    this.#logger = deps.logger;
    this.#history = deps.history;
  }

  /** Runs `work` with {@link run} until {@link stop}, waiting `intervalMs` before each attempt. */
  every(intervalMs: number, work: () => unknown): void {
    if (this.#isStopped) return;
    this.#timer = this.#clock.after(intervalMs, async () => {
      await this.run(work);
      this.every(intervalMs, work);
    });
  }

  /**
   * Runs one attempt and records its outcome. Attempts may overlap. Resolves with `true` if `work`
   * succeeded.
   */
  run(work: () => unknown, subject = ""): Promise<boolean> {
    return this.track((async () => await work())(), subject).then(() => true, () => false);
  }

  /**
   * Records the outcome of an attempt in progress. Returns `work` itself, whose rejection the
   * caller must handle.
   */
  track<T>(work: Promise<T>, subject = ""): Promise<T> {
    const attempt = { subject, progressMs: this.#clock.nowMs() };
    this.#attempts.add(attempt);
    if (subject === "") this.#passes.add(attempt);
    const end = () => {
      this.#passes.delete(attempt);
      return this.#attempts.delete(attempt);
    };
    work.then(
      () => end() && this.succeeded(subject),
      (error) => end() && this.failed(error, subject),
    );
    return work;
  }

  /** Whether an attempt is running. */
  get isRunning(): boolean {
    return this.#attempts.size > 0;
  }

  /**
   * Records progress for all running attempts, so they are not stalled. Long-running work calls it
   * after each step.
   */
  progressed(): void {
    const nowMs = this.#clock.nowMs();
    for (const attempt of this.#attempts) attempt.progressMs = nowMs;
  }

  /**
   * Records a success. A pass over all subjects ("") is not counted as a success while any subject
   * has a failure.
   */
  succeeded(subject = ""): void {
    if (this.#isStopped) return;
    this.#failures.delete(subject);
    this.#failing.delete(subject);
    if (subject !== "" || this.#failures.size === 0) {
      this.#allFailSinceMs = Infinity;
      this.#history.successes++;
      this.#history.lastSuccessMs = this.#clock.nowMs();
    }
    if (subject !== "") this.#passProgressed();
    this.#maybeLogRecovery();
  }

  /** Records a failure. It persists until the subject succeeds or is removed. */
  failed(reason: unknown, subject = ""): void {
    if (this.#isStopped) return;
    const error = reason instanceof Error ? reason : new Error(`${reason}`);
    const nowMs = this.#clock.nowMs();
    this.#history.failures++;
    this.#history.lastError = { atMs: nowMs, subject, error };
    // Also track since when all attempts have failed, across the job's subjects (such as
    // partitions). With thousands of subjects, hours may pass before one is retried, so tracking
    // each alone would report the failure too late.
    if (this.#failures.size === 0 || this.#allFailSinceMs > nowMs) this.#allFailSinceMs = nowMs;
    const { count = 0, firstMs = nowMs } = this.#failures.get(subject) ?? {};
    if (count > 0 || this.#failures.size < SUBJECTS_MAX) {
      this.#failures.set(subject, { count: count + 1, firstMs, lastMs: nowMs, error });
      const sinceMs = Math.min(firstMs, this.#allFailSinceMs);
      if (nowMs - sinceMs >= this.#definition.graceMs) this.#failing.add(subject);
    }
    if (subject !== "") this.#passProgressed();
    this.#logger.log("debug", "background job attempt failed", {
      job: this.#definition.name,
      subject: subject || undefined,
      reason: error.message,
    });
    this.logProblem();
  }

  /** Returns a subject's failures since its last success, if any. */
  failureOf(subject = ""): JobFailure | undefined {
    return this.#failures.get(subject);
  }

  /**
   * Whether the job must wait before it retries `subject`, an item of its work such as a partition.
   * After the n-th consecutive failure the backoff is `stepMs` × (2^(n − 1) − 1), so the first
   * retry is not delayed. The exponent is at most `doublingsMax`.
   */
  isBackingOff(
    subject: string,
    { doublingsMax, stepMs }: { stepMs: number; doublingsMax: number },
  ): boolean {
    const failure = this.#failures.get(subject);
    if (failure === undefined) return false;
    // Use the backoff without jitter, because callers poll this method. With a new random delay in
    // each call, some call would soon draw a short one, and end the backoff early.
    const backoff = new Backoff({ minMs: stepMs, maxMs: stepMs * 2 ** doublingsMax });
    return this.#clock.nowMs() < failure.lastMs + backoff.ceilingMs(failure.count) - stepMs;
  }

  /**
   * Clears the recorded failures of the work items (*subjects*) for which `isPending` is false,
   * such as partitions that were deleted or have a new leader. Otherwise they would be reported as
   * failing forever. A failure of the entire job is not cleared.
   */
  retain(isPending: (subject: string) => boolean): void {
    for (const subject of this.#failures.keys()) {
      if (subject !== "" && !isPending(subject)) this.forget(subject);
    }
  }

  /** Clears the failures of one subject. */
  forget(subject: string): void {
    if (!this.#failures.delete(subject)) return;
    this.#failing.delete(subject);
    this.#maybeLogRecovery();
  }

  /**
   * Clears all failures and running attempts. Call it when the node loses the role that the job
   * needs.
   */
  reset(): void {
    this.#forgetAll();
    this.#maybeLogRecovery();
  }

  /**
   * Stops {@link every} and ignores all later outcomes, because aborted work does not count as
   * failed.
   */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#forgetAll();
  }

  /** Logs a warning if the job is failing or stalled, unless the last warning is recent. */
  logProblem(): void {
    const nowMs = this.#clock.nowMs();
    const intervalMs = this.#isWarned ? WARNING_INTERVAL_MS : WARNING_INTERVAL_AFTER_RECOVERY_MS;
    if (nowMs - this.#history.warnedMs < intervalMs) return;
    const problem = this.#problem();
    if (problem === null) return;
    this.#history.warnedMs = nowMs;
    this.#isWarned = true;
    const { impact, name, severity } = this.#definition;
    const message = `background job is ${problem.state}; ${impact}`;
    this.#logger.log(severity === "error" ? "error" : "warn", message, {
      job: name,
      subject: problem.subject || undefined,
      seconds: Math.round((nowMs - problem.sinceMs) / 1000),
      reason: problem.error?.message,
    });
  }

  /** The job's state, counters and last error. */
  get report(): BackgroundJobReport {
    const { advice, impact, name, severity } = this.#definition;
    const { failures, lastError, lastSuccessMs, successes } = this.#history;
    const nowMs = this.#clock.nowMs();
    const wallMs = this.#clock.wallMs();
    const dateOf = (atMs: number) => Math.round(wallMs - (nowMs - atMs));
    const problem = this.#problem();
    return {
      name,
      state: problem?.state ?? "ok",
      successes,
      failures,
      lastSuccessMs: lastSuccessMs === null ? null : dateOf(lastSuccessMs),
      lastErrorMs: lastError && dateOf(lastError.atMs),
      lastError: lastError && errorText(lastError),
      problem: problem && {
        severity,
        impact,
        // Prefer the object store's more specific advice, for example about its encryption
        // settings.
        advice: (problem.error instanceof ObjectStoreError && problem.error.advice) || advice,
        forMs: Math.round(nowMs - problem.sinceMs),
        subjects: Math.max(1, this.#failing.size),
        error: errorText(problem),
      },
    };
  }

  #problem():
    | { state: "failing" | "stalled"; subject: string; sinceMs: number; error?: Error }
    | null {
    const [subject] = this.#failing;
    if (subject !== undefined) {
      const { error, firstMs } = this.#failures.get(subject)!;
      return { state: "failing", subject, sinceMs: Math.min(firstMs, this.#allFailSinceMs), error };
    }
    if (this.#isStopped) return null;
    const limitMs = this.#clock.nowMs() - this.#definition.stalledAfterMs;
    // Report the innermost (last) attempt: a subject is more specific than the pass that waits for
    // it.
    const stalled = [...this.#attempts].findLast(({ progressMs }) => progressMs <= limitMs);
    if (stalled === undefined) return null;
    return { state: "stalled", subject: stalled.subject, sinceMs: stalled.progressMs };
  }

  /** Each finished subject counts as progress for the passes over all subjects. */
  #passProgressed(): void {
    for (const pass of this.#passes) pass.progressMs = this.#clock.nowMs();
  }

  #maybeLogRecovery(): void {
    if (!this.#isWarned || this.#isStopped || this.#problem() !== null) return;
    this.#isWarned = false;
    this.#logger.log("info", "background job recovered", { job: this.#definition.name });
  }

  #forgetAll(): void {
    this.#failures.clear();
    this.#failing.clear();
    this.#attempts.clear();
    this.#passes.clear();
  }
}

/** The subject for one segment: `logs/3, segment 12`. */
export function segmentSubject(
  { partition, segment }: { partition: string; segment: number },
): string {
  return `${partition}, segment ${segment}`;
}

function errorText({ error, subject }: { subject: string; error?: Error }): string {
  const message = error?.message.slice(0, ERROR_LENGTH_MAX) ?? "the job is not making progress";
  return subject === "" ? message : `${subject}: ${message}`;
}
