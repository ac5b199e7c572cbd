/**
 * The HTTP requests of queue workers.
 *
 * @module
 */

import { apiPath, type Query } from "../common/api_path.ts";
import type { HttpTransport } from "../transport/http_transport.ts";
import type { AcquiredJob, JobJson, JobResult } from "./job.ts";
import type { QueueOptions, RetrySettings } from "../common/queue_options.ts";

/** Maximum number of jobs or receipts in one request. */
export const REQUEST_JOBS_MAX = 1000;
/** Backoff after a request that no node served. */
export const RETRY_MS = 250;
/**
 * Long-poll time of an `acquire` request. It is short because a stopping worker waits for the
 * response.
 */
const ACQUIRE_WAIT_MS = 2000;

/** The response to an `acquire` request. */
export interface AcquireResponse {
  jobs: JobJson[];
  leaseMs: number;
  maxAttempts: number;
  /** Whether the response contains a single job whose previous lease may have expired. */
  afterExpiry: boolean;
}

/** The result for one receipt. Codes other than `done` and `leaseLost` are retriable. */
export interface ReceiptResult {
  code: string;
  detail?: string;
}

/** Builds and sends the requests for one queue. All workers of a `Queue` share it. */
export class QueueRequests {
  readonly #transport: HttpTransport;
  readonly #segments: readonly string[];
  readonly #acquireQuery: Query;

  constructor(
    transport: HttpTransport,
    { leaseMs, name, topic, worker }: QueueOptions & { topic: string; name: string },
  ) {
    this.#transport = transport;
    this.#segments = ["topics", topic, "queues", name];
    this.#acquireQuery = { waitMs: ACQUIRE_WAIT_MS, leaseMs, worker };
  }

  /**
   * Returns the path of the queue, or of a route below it.
   *
   * @throws {InvalidRequestError} if the name of the topic or the queue is malformed.
   */
  path(below: readonly (string | number)[] = [], query: Query = {}): `/${string}` {
    return apiPath([...this.#segments, ...below], query);
  }

  /**
   * Creates the queue, and stores the settings that have no value yet. Returns those that differ,
   * as `name=value`.
   */
  async initialize(retry: RetrySettings): Promise<string[]> {
    const wanted = settingsOf(retry);
    const put = (settings: object) =>
      this.#transport.send<{ settings: { name: string; value: string; isOverridden: boolean }[] }>(
        `PUT ${this.path()}`,
        { body: { settings }, isIdempotent: true },
      );
    const stored = (await put({})).settings.filter(({ name }) => wanted[name] !== undefined);
    // Store a default too. Otherwise a queue of this name on another topic could replace it.
    const unset = stored.filter(({ isOverridden }) => !isOverridden);
    if (unset.length > 0) {
      await put(Object.fromEntries(unset.map(({ name }) => [name, wanted[name]])));
    }
    const kept = stored.filter(({ isOverridden, name, value }) =>
      isOverridden && `${wanted[name]}` !== `${value}`
    );
    return kept.map(({ name, value }) => `${name}=${value}`);
  }

  /**
   * Acquires jobs. Never cancel this request: each job in an unread response would use up a
   * delivery attempt.
   */
  async acquire(count: number): Promise<AcquireResponse> {
    const path = this.path(["acquire"], { limit: count, ...this.#acquireQuery });
    return await this.#transport.send(`POST ${path}`);
  }

  /** Returns the number of jobs that are due, and that no worker has acquired. */
  async countAvailable(): Promise<number> {
    return (await this.#transport.send<{ available: number }>(`GET ${this.path()}`)).available;
  }

  /** Acknowledges jobs or renews their leases. Idempotent. Returns one result per job, in order. */
  async update(
    jobs: readonly AcquiredJob[],
    { action, fields, ...limit }: {
      action: JobResult["action"] | "renew";
      fields: object;
      timeoutMs?: number;
    },
  ): Promise<ReceiptResult[]> {
    const { results } = await this.#transport.send<{ results: ReceiptResult[] }>(
      `POST ${this.path([action])}`,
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

/** Returns the settings by their names on the nodes. */
export function settingsOf(
  { attempts, backoffMs, maxBackoffMs }: RetrySettings,
): Record<string, number | undefined> {
  return {
    "share.delivery.count.limit": attempts,
    "share.release.backoff.ms": backoffMs,
    "share.release.backoff.max.ms": maxBackoffMs,
  };
}
