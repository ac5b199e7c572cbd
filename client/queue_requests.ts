/**
 * The HTTP requests of a queue's workers.
 *
 * @module
 */

import type { HttpTransport } from "./http_transport.ts";
import type { JobJson, JobResult, TakenJob } from "./job.ts";
import type { QueueOptions } from "./queue_options.ts";

/** Maximum number of jobs or receipts in one request. */
export const REQUEST_JOBS_MAX = 1000;
/** Backoff after a request that no node has served, milliseconds. */
export const RETRY_MS = 250;
/** How long a `take` waits for jobs, milliseconds. A stop waits for its response, so this is short. */
const TAKE_WAIT_MS = 2000;

/** The response of `take`. */
export interface TakeResponse {
  jobs: JobJson[];
  leaseMs: number;
  attemptsMax: number;
  /** The only job is a retry whose previous lease expired. */
  afterExpiry: boolean;
}

/** The result for one receipt. Codes other than `done` and `leaseLost` are worth a retry. */
export interface ReceiptResult {
  code: string;
  detail?: string;
}

/** One per queue. */
export class QueueRequests {
  /** The queue's resource. */
  readonly path: `/${string}`;
  readonly #transport: HttpTransport;
  readonly #query: string;

  constructor(
    transport: HttpTransport,
    { leaseMs, name, topic, worker }: QueueOptions & { topic: string; name: string },
  ) {
    this.#transport = transport;
    this.path = `/v1/topics/${encodeURIComponent(topic)}/queues/${encodeURIComponent(name)}`;
    const query = new URLSearchParams({ waitMs: `${TAKE_WAIT_MS}` });
    if (leaseMs !== undefined) query.set("leaseMs", `${leaseMs}`);
    if (worker !== undefined) query.set("worker", worker);
    this.#query = `${query}`;
  }

  /** ⛔ It has no signal. A node may have sent jobs already, and each would lose an attempt if nobody read them. */
  take(count: number): Promise<TakeResponse> {
    return this.#transport.send(`POST ${this.path}/take?count=${count}&${this.#query}`);
  }

  /** Acknowledges or extends jobs. Idempotent. Returns a result for each job, in order. */
  async update(
    jobs: readonly TakenJob[],
    { action, fields, ...limit }: {
      action: JobResult["action"] | "extend";
      fields: object;
      timeoutMs?: number;
    },
  ): Promise<ReceiptResult[]> {
    const { results } = await this.#transport.send<{ results: ReceiptResult[] }>(
      `POST ${this.path}/${action}`,
      {
        ...limit,
        body: { receipts: jobs.map(({ receipt }) => receipt), ...fields },
        isPartialFailure: ({ results }) =>
          results.some(({ code }) => code !== "done" && code !== "leaseLost"),
      },
    );
    return results;
  }
}
