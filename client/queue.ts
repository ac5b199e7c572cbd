/**
 * A queue, as a program sees it: a loop over jobs, or a handler for each of them (spec/QUEUES.md).
 *
 * Each loop runs one `QueueWorker`. That takes jobs in batches, which `Prefetch` sizes. `LeaseRenewer` extends their
 * leases, and `Acknowledger` sends their results. All requests go through the client's `HttpTransport`.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import { InvalidRequestError } from "./errors.ts";
import type { HttpRequest, HttpTransport } from "./http_transport.ts";
import type { Job } from "./job.ts";
import { emptyReport, type QueueOptions, type WorkerReport } from "./queue_options.ts";
import { QueueRequests, REQUEST_JOBS_MAX } from "./queue_requests.ts";
import type {
  DeadLetter,
  RedriveResult,
  SeekChange,
  SeekOptions,
  SeekPosition,
} from "./queue_types.ts";
import { QueueWorker } from "./queue_worker.ts";
import type { RunningWorkers } from "./running_workers.ts";

const CONCURRENCY_MAX = 10_000;
/** The runtime ends a longer timer at once. */
const DRAIN_MS_MAX = 2 ** 31 - 1;
const LEFT_LOOP = "its worker has left the loop, by an error or by break before accept()";

/** What a queue needs from its client. */
export interface QueueParts {
  readonly transport: HttpTransport;
  /** Sends an operator's request. Unlike the transport, it refuses after the client is closed. */
  readonly http: <T>(request: HttpRequest, body?: unknown) => Promise<T>;
  readonly workers: RunningWorkers;
  readonly clock: Clock;
  /** The client's time limit of a request, milliseconds. */
  readonly timeoutMs: number;
}

/**
 * The jobs of a queue, one at a time. A job is accepted when the loop goes on to the next one. Its lease is extended
 * for as long as the work takes. Jobs are taken and acknowledged in batches if the work is fast. A job may come
 * twice, for example after its worker has died.
 *
 * A loop can't tell `break` from an error, so both release the current job as failed. Call `job.accept()` before
 * `break`.
 */
export class Queue implements AsyncIterable<Job> {
  readonly #topic: string;
  readonly #options: QueueOptions;
  readonly #parts: QueueParts;
  readonly #requests: QueueRequests;
  readonly #total = emptyReport();

  /** Use `client.queue()`. */
  constructor(options: QueueOptions & { topic: string; name: string }, parts: QueueParts) {
    mustBeWithin("prefetchMax", options.prefetchMax ?? 0, { min: 0, max: REQUEST_JOBS_MAX });
    mustBeWithin("drainMs", options.drainMs ?? 0, { min: 0, max: DRAIN_MS_MAX });
    this.#topic = options.topic;
    this.#options = options;
    this.#parts = parts;
    this.#requests = new QueueRequests(parts.transport, options);
  }

  /** What became of the jobs of all loops of this object, so far. It is complete when they have ended. */
  get report(): WorkerReport {
    return { ...this.#total };
  }

  /**
   * Waits while no node can be reached. Ends after a graceful stop, when all results are final.
   *
   * @throws {ServerError} if a node refuses the worker, for example because the topic is unknown.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Job, void, undefined> {
    const worker = this.#startWorker(1);
    try {
      for (let running; (running = await worker.next()) !== null;) {
        let isLeft = true;
        try {
          yield running.taken.job;
          isLeft = false;
        } finally {
          await worker.finish(running, isLeft ? { reason: LEFT_LOOP } : null);
        }
      }
    } finally {
      await worker.end();
    }
  }

  /**
   * Calls `handle` for each job, for `concurrency` of them at a time. If it throws, the job is released with the
   * error as its reason, and the work goes on.
   *
   * @returns What became of the jobs, after a graceful stop by `signal` or `client.close()`.
   * @throws {ServerError} if a node refuses the worker. It stops gracefully first.
   */
  async each(
    handle: (job: Job) => unknown,
    { concurrency = 1 }: { concurrency?: number } = {},
  ): Promise<WorkerReport> {
    mustBeWithin("concurrency", concurrency, { min: 1, max: CONCURRENCY_MAX });
    const worker = this.#startWorker(concurrency);
    const work = async () => {
      for (let running; (running = await worker.next()) !== null;) {
        let failure = null;
        try {
          await handle(running.taken.job);
        } catch (cause) {
          failure = { reason: reasonOf(cause), cause };
        }
        await worker.finish(running, failure);
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    return await worker.end();
  }

  /**
   * Drops all waiting and delayed jobs, and returns their number. Workers keep the jobs that they have.
   *
   * @throws {ServerError} if the queue doesn't exist, or a partition is unavailable.
   */
  async purge(): Promise<number> {
    return (await this.#parts.http<{ purged: number }>(`POST ${this.#requests.path}/purge`)).purged;
  }

  /**
   * Moves the queue. Earlier jobs count as finished, all later messages are new jobs, and all leases end.
   *
   * @throws {ServerError} like {@link purge}, or if an offset is out of range.
   */
  async seek(to: SeekPosition, options: SeekOptions = {}): Promise<SeekChange[]> {
    const position = to instanceof Date
      ? { time: to.toISOString() }
      : typeof to === "number"
      ? { offset: to }
      : { to };
    const request = `POST ${this.#requests.path}/seek` as const;
    return (await this.#parts.http<{ changes: SeekChange[] }>(request, { ...options, ...position }))
      .changes;
  }

  /**
   * Iterates over the dead letters that were not sent back, the oldest first.
   *
   * @throws {ServerError} like {@link purge}.
   */
  async *deadLetters(): AsyncGenerator<DeadLetter, void, undefined> {
    for (let from: number | null = 0; from !== null;) {
      const page: { letters: DeadLetter[]; next: number | null } = await this.#parts.http(
        `GET ${this.#requests.path}/dead-letters?from=${from}`,
      );
      yield* page.letters;
      from = page.next;
    }
  }

  /**
   * Redrives one dead letter: its job waits again, with all its attempts.
   *
   * @throws {ServerError} if the queue has no such letter, or it was sent back already.
   */
  async redriveMessages({ deadLetterOffset }: Pick<DeadLetter, "deadLetterOffset">): Promise<void> {
    await this.#parts.http(`POST ${this.#requests.path}/dead-letters/${deadLetterOffset}/redrive`);
  }

  /**
   * Redrives as many dead letters as the queue has room for.
   *
   * @throws {ServerError} like {@link purge}.
   */
  redriveAll(): Promise<RedriveResult> {
    return this.#parts.http(`POST ${this.#requests.path}/redrive`);
  }

  #startWorker(concurrency: number): QueueWorker {
    const { clock, timeoutMs, workers } = this.#parts;
    const worker = new QueueWorker({
      topic: this.#topic,
      requests: this.#requests,
      total: this.#total,
      clock,
      timeoutMs,
      concurrency,
    }, this.#options);
    workers.add(worker);
    return worker;
  }
}

/** A handler can throw anything, also an object that has no text. */
function reasonOf(thrown: unknown): string {
  try {
    return String(thrown);
  } catch {
    return "the handler threw an object without a text";
  }
}

function mustBeWithin(
  name: string,
  value: number,
  { max, min }: { min: number; max: number },
): void {
  if (Number.isInteger(value) && value >= min && value <= max) return;
  throw new InvalidRequestError(
    `${name} is ${value}: it must be a whole number from ${min} to ${max}.`,
  );
}
