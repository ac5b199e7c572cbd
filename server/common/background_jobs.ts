/**
 * The background jobs of a node: all work that no client waits for. A job records the outcome of each attempt here. This
 * module logs failures and recoveries, detects attempts that hang, and makes the report for the metrics and
 * `walrus cli check`.
 *
 * A job may work on many *subjects*, such as partitions. Each subject fails and recovers independently, so a success for
 * one doesn't hide the failure of another. The subject "" is the job as a whole.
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

/** Longer than a failover or the restart of a node, milliseconds. */
const GRACE_MS_DEFAULT = 60_000;
const STALLED_AFTER_MS_DEFAULT = 600_000;
/** Minimum time between two warnings about one job, milliseconds. ⛔ The log may be on the disk that is full. */
const WARNING_INTERVAL_MS = 300_000;
/** The same after a recovery: a new problem is logged sooner. */
const WARNING_INTERVAL_AFTER_RECOVERY_MS = 30_000;
/** Maximum number of subjects whose failures a job tracks. Further failures are only counted. */
const SUBJECTS_MAX = 20_000;
/** Maximum length of an error in a report, characters. It may quote the response of another server. */
const ERROR_LENGTH_MAX = 500;

/** Describes a job. */
export interface JobDefinition {
  /** In kebab-case. It is a label in Prometheus, and has a row in "Background jobs" of spec/OPERATIONS.md. */
  readonly name: string;
  /** The consequence while the job doesn't work, as a clause: "segments stay on the disks". It names no topic. */
  readonly impact: string;
  /** What the operator should do, as a sentence without the final period. */
  readonly advice: string;
  /** Of the problem in `check`. All but `note` make `check` fail. Default: `warning`. */
  readonly severity?: "error" | "warning" | "note";
  /** Time that consecutive failures must span before the job is failing, milliseconds. 0: one failure. Default: 60 s. */
  readonly graceMs?: number;
  /** Time without progress after which an attempt is stalled, milliseconds. Default: 10 minutes. */
  readonly stalledAfterMs?: number;
}

/** A background job of a node. Counts begin with the node's start. Dates are milliseconds since 1970. */
export interface BackgroundJobReport {
  name: string;
  /** Transient failures leave a job `ok`. `stalled`: an attempt neither ends nor makes progress. */
  state: "ok" | "failing" | "stalled";
  successes: number;
  failures: number;
  lastSuccessMs: number | null;
  lastErrorMs: number | null;
  /** It stays after the job has recovered. */
  lastError: string | null;
  /** `null` while the job is `ok`. */
  problem: {
    severity: "error" | "warning" | "note";
    impact: string;
    advice: string;
    /** Duration of the problem, milliseconds. */
    forMs: number;
    /** Number of affected subjects, such as partitions. */
    subjects: number;
    /** The error of the subject that began to fail first. */
    error: string;
  } | null;
}

/** The consecutive failures of one subject. Times are those of `Clock.nowMs()`. */
export interface JobFailure {
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** The last error. */
  readonly error: Error;
}

/** An attempt that is running. */
interface Attempt {
  readonly subject: string;
  progressMs: number;
}

/** What a job keeps when it is registered again. Times are those of `Clock.nowMs()`. */
interface History {
  successes: number;
  failures: number;
  lastSuccessMs: number | null;
  lastError: { atMs: number; subject: string; error: Error } | null;
  warnedMs: number;
}

/** What jobs need of the world. */
interface JobParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The registry of a node's jobs. The node owns it, and passes it to each part that works in the background. */
export class BackgroundJobs {
  readonly #parts: JobParts;
  readonly #jobs: Map<string, { job: BackgroundJob; history: History }> = new Map();
  readonly metrics: Metrics = [
    // The label is `name`, because Prometheus reserves `job`.
    defineRowMetrics({ rows: () => this.report, labels: ["name"] }, {
      walrus_background_job_failing: gauge(
        "1 if the job fails persistently or is stalled. `walrus cli check` says why.",
        (job) => job.state !== "ok",
      ),
      walrus_background_job_successes_total: counter(
        "Successful attempts.",
        (job) => job.successes,
      ),
      walrus_background_job_failures_total: counter("Failed attempts.", (job) => job.failures),
      walrus_background_job_last_success_timestamp_seconds: gauge(
        "Last success, as Unix time. 0: none since the node's start.",
        (job) => (job.lastSuccessMs ?? 0) / 1000,
      ),
      walrus_background_job_last_failure_timestamp_seconds: gauge(
        "Last failure, as Unix time. 0: none since the node's start.",
        (job) => (job.lastErrorMs ?? 0) / 1000,
      ),
    }),
  ];

  constructor(parts: JobParts) {
    this.#parts = parts;
  }

  /**
   * Adds a job. An earlier job of the same name is stopped, and the new one continues its counters. So a part that exists
   * only while its node has a role registers its jobs in its constructor, and stops them when the role ends.
   */
  register(definition: JobDefinition): BackgroundJob {
    const earlier = this.#jobs.get(definition.name);
    earlier?.job.stop();
    const history = earlier?.history ??
      { successes: 0, failures: 0, lastSuccessMs: null, lastError: null, warnedMs: -Infinity };
    const job = new BackgroundJob(definition, { ...this.#parts, history });
    this.#jobs.set(definition.name, { job, history });
    return job;
  }

  /** Logs jobs that have stalled: such a job causes no event by itself. Housekeeping calls this periodically. */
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
 * One job. Use {@link every} for a periodic job, {@link run} for a job with its own schedule, and {@link track} if the
 * caller needs the result or the error. If the outcome is a value, use {@link succeeded} and {@link failed}.
 */
export class BackgroundJob {
  readonly #definition: Required<JobDefinition>;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #history: History;
  readonly #failures: Map<string, JobFailure> = new Map();
  /** The subjects in `#failures` whose grace period is over, in the order in which it ended. */
  readonly #failing: Set<string> = new Set();
  readonly #attempts: Set<Attempt> = new Set();
  /** The attempts for the job as a whole. */
  readonly #passes: Set<Attempt> = new Set();
  /** When the first failure since the last success of any subject happened. It counts while `#failures` has entries. */
  #allFailSinceMs = Infinity;
  #timer: Timer | null = null;
  /** The log has a warning without a matching line about the recovery. */
  #isWarned = false;
  #isStopped = false;

  /** Use {@link BackgroundJobs.register}. */
  constructor(definition: JobDefinition, parts: JobParts & { history: History }) {
    this.#definition = {
      severity: "warning",
      graceMs: GRACE_MS_DEFAULT,
      stalledAfterMs: STALLED_AFTER_MS_DEFAULT,
      ...definition,
    };
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#history = parts.history;
  }

  /** Runs `work` with {@link run} until {@link stop}, with a pause of `intervalMs` before each attempt. */
  every(intervalMs: number, work: () => unknown): void {
    if (this.#isStopped) return;
    this.#timer = this.#clock.after(intervalMs, async () => {
      await this.run(work);
      this.every(intervalMs, work);
    });
  }

  /** Runs one attempt, and records its outcome. Attempts may overlap. Resolves with whether `work` has succeeded. */
  run(work: () => unknown, subject = ""): Promise<boolean> {
    return this.track((async () => await work())(), subject).then(() => true, () => false);
  }

  /** Records the outcome of an attempt that has begun. Returns `work` itself, whose rejection the caller must handle. */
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

  /** Records that the running attempts are not stalled. Work that may take hours calls this after each step. */
  progressed(): void {
    const nowMs = this.#clock.nowMs();
    for (const attempt of this.#attempts) attempt.progressMs = nowMs;
  }

  /** Records a success. A pass over all subjects ("") doesn't count as one while a subject has a failure. */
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

  /** Records a failure. It lasts until the subject succeeds or is forgotten. */
  failed(reason: unknown, subject = ""): void {
    if (this.#isStopped) return;
    const error = reason instanceof Error ? reason : new Error(`${reason}`);
    const nowMs = this.#clock.nowMs();
    this.#history.failures++;
    this.#history.lastError = { atMs: nowMs, subject, error };
    // With thousands of subjects, the first retry may be hours away.
    if (this.#failures.size === 0 || this.#allFailSinceMs > nowMs) this.#allFailSinceMs = nowMs;
    const { count = 0, firstMs = nowMs } = this.#failures.get(subject) ?? {};
    if (count > 0 || this.#failures.size < SUBJECTS_MAX) {
      this.#failures.set(subject, { count: count + 1, firstMs, lastMs: nowMs, error });
      const sinceMs = Math.min(firstMs, this.#allFailSinceMs);
      if (nowMs - sinceMs >= this.#definition.graceMs) this.#failing.add(subject);
    }
    if (subject !== "") this.#passProgressed();
    this.#logger.log("debug", "an attempt of a background job failed", {
      job: this.#definition.name,
      subject: subject || undefined,
      reason: error.message,
    });
    this.logProblem();
  }

  /** The failures of a subject since its last success; `undefined`: there are none. */
  failureOf(subject = ""): JobFailure | undefined {
    return this.#failures.get(subject);
  }

  /** The failure that makes the job failing; `undefined`: the job isn't failing. */
  get failure(): JobFailure | undefined {
    const [subject] = this.#failing;
    return subject === undefined ? undefined : this.#failures.get(subject);
  }

  /**
   * Whether the next attempt for a subject must wait. After the n-th consecutive failure the backoff is
   * `stepMs` × (2^(n − 1) − 1), so the first retry is not delayed. The exponent is at most `doublingsMax`.
   */
  isBackingOff(
    subject: string,
    { doublingsMax, stepMs }: { stepMs: number; doublingsMax: number },
  ): boolean {
    const failure = this.#failures.get(subject);
    if (failure === undefined) return false;
    // No jitter: the caller asks once in each step, and another result each time would be no backoff.
    const backoff = new Backoff({ minMs: stepMs, maxMs: stepMs * 2 ** doublingsMax });
    return this.#clock.nowMs() < failure.lastMs + backoff.ceilingMs(failure.count) - stepMs;
  }

  /**
   * Forgets the failures of subjects that need no further attempt: deleted partitions, or those that another node leads
   * now. Without this they would be failing forever. The failure of the job as a whole stays.
   */
  retain(isPending: (subject: string) => boolean): void {
    for (const subject of this.#failures.keys()) {
      if (subject !== "" && !isPending(subject)) this.forget(subject);
    }
  }

  /** The same for one subject. */
  forget(subject: string): void {
    if (!this.#failures.delete(subject)) return;
    this.#failing.delete(subject);
    this.#maybeLogRecovery();
  }

  /** Forgets all failures and running attempts. Call it when the node loses the role that the job needs. */
  reset(): void {
    this.#forgetAll();
    this.#maybeLogRecovery();
  }

  /** Ends {@link every}, and ignores all later outcomes: work that is aborted has not failed. */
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
    const message = `a background job is ${problem.state}: ${impact}`;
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
    const nowMs = this.#clock.nowMs(), wallMs = this.#clock.wallMs();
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
        // The store knows better what to change, for example its encryption.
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
    // The last one is the innermost: a subject says more than the pass that waits for it.
    const stalled = [...this.#attempts].findLast(({ progressMs }) => progressMs <= limitMs);
    if (stalled === undefined) return null;
    return { state: "stalled", subject: stalled.subject, sinceMs: stalled.progressMs };
  }

  /** A pass over all subjects makes progress with each subject that ends. */
  #passProgressed(): void {
    for (const pass of this.#passes) pass.progressMs = this.#clock.nowMs();
  }

  #maybeLogRecovery(): void {
    if (!this.#isWarned || this.#isStopped || this.#problem() !== null) return;
    this.#isWarned = false;
    this.#logger.log("info", "a background job has recovered", { job: this.#definition.name });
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
  const message = error?.message.slice(0, ERROR_LENGTH_MAX) ?? "an attempt makes no progress";
  return subject === "" ? message : `${subject}: ${message}`;
}
