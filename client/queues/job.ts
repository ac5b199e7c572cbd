/**
 * A queue job, from its delivery to its acknowledgement.
 *
 * @module
 */

import { JobError } from "../common/errors.ts";
import { JOB } from "../calls/signatures.ts";
import { type MessageJson, messageOfJson, ReceivedMessage } from "../common/received_message.ts";
import { shortReason } from "../../wire/failure_reason.ts";

/**
 * A message that this worker has acquired. No other worker receives it while this worker holds the
 * lease.
 *
 * A job gets only one result, and the first one counts. That is your call of `accept`, `release` or
 * `reject`, unless the worker has already accepted the job automatically, or failed it for
 * exceeding `maxProcessingMs`.
 *
 * Each of the three methods resolves to `true` if a node has confirmed the result that it asked
 * for. For example, `release()` after `accept()` resolves to `false`. Their promises never reject:
 * errors go to `QueueOptions.onError`. An invalid argument throws a `TypeError`
 * synchronously, and sends no result.
 */
export interface Job extends ReceivedMessage {
  readonly topic: string;
  /** The delivery attempt, starting at 1. */
  readonly attempt: number;
  /** Whether the job becomes a dead letter if this attempt fails. */
  readonly isLastAttempt: boolean;
  /**
   * Aborts if the lease is lost, the time limit is exceeded, or the result is unconfirmed. Another
   * worker may then process the job again.
   */
  readonly lost: AbortSignal;
  /** Acknowledges the job as successfully processed. */
  accept(): Promise<boolean>;
  /**
   * Marks this attempt as failed. `delayMs` overrides the queue's backoff before the next attempt.
   * A negative delay means now, and the maximum is a year.
   *
   * With `started: false`, it instead gives back a job that you haven't begun to process. No
   * delivery attempt is counted. The job is available at once, or after `delayMs`.
   */
  release(options?: { delayMs?: number; reason?: string; started?: boolean }): Promise<boolean>;
  /** Dead-letters the job. */
  reject(reason?: string): Promise<boolean>;
}

/** A job in the response to an `acquire` request. */
export interface JobJson extends MessageJson {
  receipt: string;
  attempt: number;
}

/** The result of a job. Identical results are batched into one request. */
export interface JobResult {
  /** The counter that it increments in the worker's report. */
  readonly kind: "accepted" | "released" | "rejected" | "returned";
  readonly action: "accept" | "release" | "reject";
  /** The request body, without the receipts. */
  readonly fields: object;
}

/** A job that a handler is processing. */
export interface RunningJob {
  readonly taken: AcquiredJob;
  readonly startedMs: number;
  /** Stops waiting for a handler that has exceeded its time limit, if the loop can. */
  abandon?: () => void;
}

/** State shared by all jobs of one `acquire` response. */
export interface Delivery {
  readonly topic: string;
  readonly leaseMs: number;
  readonly maxAttempts: number;
  /** See `AcquireResponse`. */
  readonly afterExpiry: boolean;
  readonly receivedMs: number;
  /** Sends the result. Resolves to whether it was confirmed. */
  readonly acknowledge: (job: AcquiredJob, result: JobResult) => Promise<boolean>;
  /** Called when the program gives a job a result although it has one. */
  readonly onLateResult: (job: AcquiredJob, result: JobResult) => void;
}

/** Who gave a job its result. `worker` returns unstarted jobs, and releases failed ones. */
export type Decider = "program" | "autoAccept" | "timeLimit" | "worker";

/** The result of a processed job. */
export const ACCEPTED: JobResult = { kind: "accepted", action: "accept", fields: {} };

/** The worker's internal state for an acquired job. */
export class AcquiredJob {
  /** The object that is passed to the handler. */
  readonly job: Job;
  readonly receipt: string;
  readonly delivery: Delivery;
  /** Time at which the lease was granted or last renewed. */
  leasedMs: number;
  #ending: { result: JobResult; decider: Decider; isConfirmed: Promise<boolean> } | null = null;
  /**
   * Created lazily, because an `AbortController` is more expensive to create than the rest of the
   * job.
   */
  #lost: AbortController | null = null;

  constructor(json: JobJson, delivery: Delivery) {
    this.receipt = json.receipt;
    this.delivery = delivery;
    this.leasedMs = delivery.receivedMs;
    this.job = new HandlerJob(json, this);
  }

  get isLastAttempt(): boolean {
    return this.job.attempt >= this.delivery.maxAttempts;
  }

  /** Whether an earlier attempt failed. If so, the job may have crashed its previous worker. */
  get isRetry(): boolean {
    return this.job.attempt > 1;
  }

  /**
   * Whether this is a last attempt after a possible crash. An exception is no reason to isolate.
   */
  get needsIsolation(): boolean {
    return this.isRetry && this.isLastAttempt && this.delivery.afterExpiry;
  }

  get leaseEndMs(): number {
    return this.leasedMs + this.delivery.leaseMs;
  }

  get hasResult(): boolean {
    return this.#ending !== null;
  }

  /** Who gave the job its result, or `null` if it has none. */
  get decider(): Decider | null {
    return this.#ending?.decider ?? null;
  }

  get lost(): AbortController {
    return this.#lost ??= new AbortController();
  }

  /** Sends a result, unless the job has one. Resolves to whether the job's first was confirmed. */
  end(result: JobResult, decider: Decider): Promise<boolean> {
    if (this.#ending !== null) return this.#ending.isConfirmed;
    const isConfirmed = this.delivery.acknowledge(this, result);
    this.#ending = { result, decider, isConfirmed };
    return isConfirmed;
  }

  /** Sends the program's result. ⛔ Resolves to `true` only if that result was recorded. */
  decide(result: JobResult): Promise<boolean> {
    const first = this.#ending;
    if (first === null) return this.end(result, "program");
    const isRepeat = JSON.stringify(result) === JSON.stringify(first.result);
    if (!isRepeat || first.decider !== "program") this.delivery.onLateResult(this, result);
    return isRepeat ? first.isConfirmed : Promise.resolve(false);
  }
}

/** Returns the result of `Job.release` with these options. */
export function releasedResult(
  { delayMs, reason, started = true }: NonNullable<Parameters<Job["release"]>[0]>,
): JobResult {
  // Round up, because a jittered delay can be fractional and nodes accept only integers.
  const fields = {
    delayMs: delayMs && Math.ceil(Math.max(0, delayMs)),
    reason: shortReason(reason),
    ...!started && { started },
  };
  return { kind: started ? "released" : "returned", action: "release", fields };
}

class HandlerJob extends ReceivedMessage implements Job {
  readonly topic: string;
  readonly attempt: number;
  readonly #taken: AcquiredJob;

  constructor(json: JobJson, taken: AcquiredJob) {
    super(messageOfJson(json));
    this.topic = taken.delivery.topic;
    this.attempt = json.attempt;
    this.#taken = taken;
  }

  get isLastAttempt(): boolean {
    return this.#taken.isLastAttempt;
  }

  get lost(): AbortSignal {
    return this.#taken.lost.signal;
  }

  // These are arrow functions, so that a handler can destructure its job.
  readonly accept: Job["accept"] = () => this.#taken.decide(ACCEPTED);
  readonly release: Job["release"] = (...values) => {
    JOB.release.validate(values);
    return this.#taken.decide(releasedResult(values[0] ?? {}));
  };
  readonly reject: Job["reject"] = (...values) => {
    JOB.reject.validate(values);
    const [reason] = values;
    const fields = { reason: shortReason(reason) };
    return this.#taken.decide({ kind: "rejected", action: "reject", fields });
  };
}

/** Describes jobs for an error message: `job mails/0@17`, or `3 jobs, first mails/0@17`. */
export function describeJobs(jobs: readonly Job[]): string {
  const { offset, partition, topic } = jobs[0]!;
  const location = `${topic}/${partition}@${offset}`;
  return jobs.length === 1 ? `job ${location}` : `${jobs.length} jobs, first ${location}`;
}

/** Says why a job had a result before the program's, and what to change. */
const LATE_REASONS: Readonly<Record<Decider, string>> = {
  autoAccept: "the worker had accepted it when the program went on to the next job. " +
    "To give the results later, set autoAccept: false, or use queue.batches()",
  timeLimit: "its attempt had failed by maxProcessingMs. The job may run again: raise that limit",
  program: "the program had given it another result",
  worker: "the worker had released it, after an exception or a stop. The job may run again",
};

/** Describes a result that the program gave to a job that had one. */
export function lateResultError({ decider, job }: AcquiredJob, { action }: JobResult): JobError {
  const message = `${action}() of ${describeJobs([job])} had no effect: ${LATE_REASONS[decider!]}.`;
  return new JobError(message, { jobs: [job], outcome: "ignored" });
}
