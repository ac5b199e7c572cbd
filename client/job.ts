/**
 * A queue job, from its delivery to its acknowledgement.
 *
 * @module
 */

import { JOB } from "./signatures.ts";
import { type MessageJson, messageOfJson, ReceivedMessage } from "./received_message.ts";

/**
 * A message that this worker has acquired. No other worker receives it while this worker holds the
 * lease.
 *
 * Only the first call to `accept`, `release` or `reject` takes effect. Each resolves to whether a
 * node confirmed the result. They never reject: errors go to `QueueOptions.onError`. An argument of
 * the wrong type throws a `TypeError` synchronously, and sends no result.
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
   *
   * With `started: false`, returns an unstarted job instead. No delivery attempt is counted, and no
   * backoff applies.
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
  /** Stops waiting for the handler, if the loop can. */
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
}

const ACCEPTED: JobResult = { kind: "accepted", action: "accept", fields: {} };
/** Nodes truncate a reason to this length. */
const REASON_CHARS_MAX = 200;

/** The worker's internal state for an acquired job. */
export class AcquiredJob {
  /** The object that is passed to the handler. */
  readonly job: Job;
  readonly receipt: string;
  readonly delivery: Delivery;
  /** Time at which the lease was granted or last renewed. */
  leasedMs: number;
  #result: Promise<boolean> | null = null;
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
    return this.#result !== null;
  }

  get lost(): AbortController {
    return this.#lost ??= new AbortController();
  }

  /** Sends the job's result. Only the first call takes effect. */
  end(result: JobResult): Promise<boolean> {
    return this.#result ??= this.delivery.acknowledge(this, result);
  }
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
  readonly accept: Job["accept"] = () => this.#taken.end(ACCEPTED);
  readonly release: Job["release"] = (...values) => {
    JOB.release.validate(values);
    const [{ delayMs, reason, started = true } = {}] = values;
    // Round up, because a jittered delay can be fractional and nodes accept only integers.
    const fields = {
      delayMs: delayMs && Math.ceil(delayMs),
      reason: reason?.slice(0, REASON_CHARS_MAX),
      ...!started && { started },
    };
    return this.#taken.end({ kind: started ? "released" : "returned", action: "release", fields });
  };
  readonly reject: Job["reject"] = (...values) => {
    JOB.reject.validate(values);
    const [reason] = values;
    const fields = { reason: reason?.slice(0, REASON_CHARS_MAX) };
    return this.#taken.end({ kind: "rejected", action: "reject", fields });
  };
}

/** Describes jobs for an error message: `job mails/0@17`, or `3 jobs, first mails/0@17`. */
export function describeJobs(jobs: readonly Job[]): string {
  const { offset, partition, topic } = jobs[0]!;
  const location = `${topic}/${partition}@${offset}`;
  return jobs.length === 1 ? `job ${location}` : `${jobs.length} jobs, first ${location}`;
}
