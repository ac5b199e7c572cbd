/**
 * A job, from its `take` to its result.
 *
 * @module
 */

import { decodeJsonBytes, type JsonBytes } from "./json_bytes.ts";
import type { Message } from "./message_types.ts";

/**
 * A message that this worker has taken. Nobody else gets it while the worker lives and works on it.
 *
 * Only the first of `accept`, `release`, `reject` and `giveBack` counts. They resolve with whether a node has confirmed
 * that result, and never reject: `QueueOptions.onError` gets the reason.
 */
export interface Job extends Message {
  readonly topic: string;
  /** 1 the first time. */
  readonly attempt: number;
  /** Aborts if the lease is lost, or the result is not confirmed: another worker may do the job again. */
  readonly lost: AbortSignal;
  /** Finishes the job. */
  accept(): Promise<boolean>;
  /** Ends this attempt as failed. `delayMs` replaces the queue's backoff before the next one. */
  release(options?: { delayMs?: number; reason?: string }): Promise<boolean>;
  /** Sends the job to the dead letters. */
  reject(reason?: string): Promise<boolean>;
  /** Returns a job whose work has not begun. No attempt counts. */
  giveBack(): Promise<boolean>;
}

/** A job in the response of `take`. */
export interface JobJson {
  partition: number;
  offset: number;
  time: string | null;
  key: JsonBytes;
  value: JsonBytes;
  headers: { name: string; value: JsonBytes }[];
  receipt: string;
  attempt: number;
}

/** The result of a job. Equal results share a request. */
export interface JobResult {
  /** Its number in the worker's report. */
  readonly kind: "accepted" | "released" | "rejected" | "returned";
  readonly action: "accept" | "release" | "reject";
  /** The request's body, without the receipts. */
  readonly fields: object;
}

/** What the jobs of one `take` have in common. */
export interface Delivery {
  readonly topic: string;
  readonly leaseMs: number;
  readonly attemptsMax: number;
  /** See `TakeResponse`. */
  readonly afterExpiry: boolean;
  readonly receivedMs: number;
  /** Sends the result. Resolves with whether it is confirmed. */
  readonly acknowledge: (job: TakenJob, result: JobResult) => Promise<boolean>;
}

const ACCEPTED: JobResult = { kind: "accepted", action: "accept", fields: {} };
const RETURNED: JobResult = { kind: "returned", action: "release", fields: { begun: false } };
/** Nodes keep no more of a reason. */
const REASON_CHARS_MAX = 200;

/** The worker's side of a job. */
export class TakenJob {
  /** What the handler gets. */
  readonly job: Job;
  readonly receipt: string;
  readonly delivery: Delivery;
  /** When the lease was last granted. */
  leasedMs: number;
  #result: Promise<boolean> | null = null;
  /** Made on demand: it costs more than the rest of the job. */
  #lost: AbortController | null = null;

  constructor(json: JobJson, delivery: Delivery) {
    this.receipt = json.receipt;
    this.delivery = delivery;
    this.leasedMs = delivery.receivedMs;
    this.job = new HandlerJob(json, this);
  }

  get isLastAttempt(): boolean {
    return this.job.attempt >= this.delivery.attemptsMax;
  }

  /** Whether an earlier attempt has failed. The job may have crashed that worker. */
  get isRetry(): boolean {
    return this.job.attempt > 1;
  }

  get isLastRetry(): boolean {
    return this.isRetry && this.isLastAttempt;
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

  /** Returns the job without an attempt. It is due again after `delayMs`. */
  postpone(delayMs: number): void {
    this.end({ ...RETURNED, fields: { ...RETURNED.fields, delayMs } });
  }

  /** Only the first result counts. */
  end(result: JobResult): Promise<boolean> {
    return this.#result ??= this.delivery.acknowledge(this, result);
  }
}

class HandlerJob implements Job {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number | null;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: Job["headers"];
  readonly attempt: number;
  readonly #taken: TakenJob;

  constructor(json: JobJson, taken: TakenJob) {
    this.topic = taken.delivery.topic;
    this.partition = json.partition;
    this.offset = json.offset;
    this.timestampMs = json.time === null ? null : Date.parse(json.time);
    this.key = decodeJsonBytes(json.key);
    this.value = decodeJsonBytes(json.value);
    this.headers = json.headers.map(({ name, value }) => ({ name, value: decodeJsonBytes(value) }));
    this.attempt = json.attempt;
    this.#taken = taken;
  }

  get lost(): AbortSignal {
    return this.#taken.lost.signal;
  }

  // These are fields, so that a handler can destructure its job.
  readonly accept: Job["accept"] = () => this.#taken.end(ACCEPTED);
  readonly giveBack: Job["giveBack"] = () => this.#taken.end(RETURNED);
  readonly release: Job["release"] = ({ delayMs, reason } = {}) => {
    // A delay with jitter has a fraction, which nodes refuse.
    const fields = {
      delayMs: delayMs && Math.ceil(delayMs),
      reason: reason?.slice(0, REASON_CHARS_MAX),
    };
    return this.#taken.end({ kind: "released", action: "release", fields });
  };
  readonly reject: Job["reject"] = (reason) => {
    const fields = { reason: reason?.slice(0, REASON_CHARS_MAX) };
    return this.#taken.end({ kind: "rejected", action: "reject", fields });
  };
}

/** Names jobs in a message: `job mails/0@17`, or `3 jobs, first mails/0@17`. */
export function describeJobs(jobs: readonly Job[]): string {
  const { offset, partition, topic } = jobs[0]!, place = `${topic}/${partition}@${offset}`;
  return jobs.length === 1 ? `job ${place}` : `${jobs.length} jobs, first ${place}`;
}
