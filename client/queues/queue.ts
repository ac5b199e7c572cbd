/**
 * The queue API: an async iterator over jobs, or a handler that is called for each job
 * (docs/guides/queues.md).
 *
 * Each loop runs one `QueueWorker`, which acquires jobs in batches sized by `Prefetch`.
 * `LeaseRenewer` renews their leases, and `Acknowledger` sends their results. All requests use the
 * client's `HttpTransport`.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import { untilReturned } from "../../world/until_returned.ts";
import {
  ClientError,
  InvalidRequestError,
  ServerError,
  UnavailableError,
} from "../common/errors.ts";
import type { AbortLinks } from "../calls/abort_links.ts";
import type { HttpTransport } from "../transport/http_transport.ts";
import { makeObservable, requireChoice } from "../calls/iteration.ts";
import type { Job, RunningJob } from "./job.ts";
import {
  emptyReport,
  type JobBatchOptions,
  type QueueOptions,
  type RetrySettings,
  type WorkerReport,
} from "../common/queue_options.ts";
import { QueueRequests, REQUEST_JOBS_MAX, RETRY_MS, settingsOf } from "./queue_requests.ts";
import type {
  DeadLetter,
  JobFilter,
  ListedJob,
  QueueCounts,
  RedriveResult,
  SeekChange,
  SeekOptions,
  SeekPosition,
} from "../common/queue_types.ts";
import { reasonOf } from "../calls/loop_errors.ts";
import { type JobFailure, QueueWorker } from "./queue_worker.ts";
import type { RunningWorkers } from "../calls/running_workers.ts";
import { QUEUE } from "../calls/signatures.ts";
import { redriveAll } from "./redrive_all.ts";
import type { Bytes, MessagePosition } from "../common/message_types.ts";
import { messageOfJson, ReceivedMessage } from "../common/received_message.ts";
import type { Consumer } from "../consumer/consumer.ts";
import type { TransactionPosition } from "../consumer/transaction.ts";
import {
  decideByKey,
  decideJobs,
  gapsOf,
  type Http,
  isKey,
  type JobOutcome,
  jobPages,
  keyText,
} from "../calls/job_listing.ts";

const CONCURRENCY_MAX = 10_000;
/** Maximum timer delay. The runtime fires longer timers immediately. */
const DRAIN_MS_MAX = 2 ** 31 - 1;
/** The same as for `WalrusClient.batches`. */
const BATCH_JOBS_DEFAULT = 500;
const LOOP_EXIT: JobFailure = {
  reason: "the worker's loop ended with an exception or break before the job was accepted",
};

/** Dependencies of a {@link Queue}. */
export interface QueueDeps {
  readonly transport: HttpTransport;
  /**
   * Sends an administrative request. Unlike the transport, it rejects after the client is closed.
   */
  readonly http: Http;
  readonly consumer: Pick<Consumer, "fetch">;
  readonly workers: RunningWorkers;
  readonly links: AbortLinks;
  readonly clock: Clock;
  /** The client's request timeout. */
  readonly timeoutMs: number;
}

/** A job's position. With `topicId`, it can't name a job of a re-created topic. */
type JobPosition = MessagePosition & { readonly topicId?: string };
/** All jobs with a key, or those at some positions. */
type JobChoice = { readonly key: Bytes; readonly partition?: number } | readonly JobPosition[];

/** What differs between the loop over jobs and the loop over batches. */
interface LoopShape<T> {
  readonly hasBatches: boolean;
  /** Waits for the jobs of the next value. Returns none when the worker stops. */
  readonly next: (worker: QueueWorker) => Promise<RunningJob[]>;
  readonly valueOf: (running: readonly RunningJob[]) => T;
}

/**
 * The jobs of a queue. {@link Queue.each} calls a handler for each of them. A job's lease is
 * renewed until it has a result. If processing is fast, jobs are acquired and acknowledged in
 * batches. Delivery is at least once: a job is redelivered if, for example, its worker crashes.
 *
 * Iterating requires the option `autoAccept`. An iterator can't distinguish `break` from an
 * exception, so both release the current job as failed. Call `job.accept()` before `break`.
 */
export class Queue implements AsyncIterable<Job> {
  readonly #name: { readonly topic: string; readonly queue: string };
  readonly #options: QueueOptions;
  readonly #deps: QueueDeps;
  readonly #requests: QueueRequests;
  readonly #total = emptyReport();

  /**
   * Use `client.queue()` instead.
   *
   * @experimental
   */
  constructor(options: QueueOptions & { topic: string; name: string }, deps: QueueDeps) {
    validateRange("maxPrefetch", options.maxPrefetch ?? 0, { min: 0, max: REQUEST_JOBS_MAX });
    validateRange("drainMs", options.drainMs ?? 0, { min: 0, max: DRAIN_MS_MAX });
    this.#name = { topic: options.topic, queue: options.name };
    this.#options = options;
    this.#deps = deps;
    this.#requests = new QueueRequests(deps.transport, options);
    makeObservable(this, { isRestartable: true });
  }

  /**
   * Job outcomes so far, across all loops on this object. The counts are final once the loops have
   * ended.
   */
  get report(): WorkerReport {
    return { ...this.#total };
  }

  /**
   * Yields jobs, and keeps retrying while no node is reachable, or the topic doesn't exist yet.
   * Ends after a graceful stop, when all results are final.
   *
   * @throws {InvalidRequestError} without the option `autoAccept`.
   * @throws {ServerError} if a node rejects the worker's requests, for example because the topic
   * was deleted.
   */
  [Symbol.asyncIterator](): AsyncGenerator<Job, void, undefined> {
    return this.#openLoop({
      hasBatches: false,
      next: (worker) => worker.next().then((running) => running === null ? [] : [running]),
      valueOf: ([running]) => running!.taken.job,
    });
  }

  /**
   * Like the loop over single jobs, but yields arrays of them. A batch is never empty.
   *
   * With `autoAccept: true`, asking for the next batch accepts the jobs that have no result yet.
   * After `break` or an exception, the loop releases them. To fail only one job, call its
   * `release()` or `reject()`.
   *
   * @throws {InvalidRequestError} if an option is out of range.
   * @example
   * ```ts ignore
   * const queue = client.queue("mails", "senders", { autoAccept: true });
   * for await (const jobs of queue.batches({ maxMessages: 50 })) {
   *   await sendAll(jobs.map((job) => job.json()));
   * }
   * ```
   */
  batches(options: JobBatchOptions = {}): AsyncGenerator<Job[], void, undefined> {
    QUEUE.batches.validate(arguments);
    const { maxMessages = BATCH_JOBS_DEFAULT, maxWaitMs = 0 } = options;
    validateRange("maxMessages", maxMessages, { min: 1, max: REQUEST_JOBS_MAX });
    const limits = { maxMessages, maxWaitMs: Math.min(maxWaitMs, DRAIN_MS_MAX) };
    const loop = this.#openLoop({
      hasBatches: true,
      next: (worker) => worker.nextBatch(limits),
      valueOf: (all) => all.map(({ taken }) => taken.job),
    });
    makeObservable(loop, { isRestartable: false });
    return loop;
  }

  #openLoop<T>(shape: LoopShape<T>): AsyncGenerator<T, void, undefined> {
    return untilReturned(({ signal }) => this.#loop(signal, shape));
  }

  /** `returned` aborts when the program leaves the loop, also while the loop waits for a job. */
  async *#loop<T>(
    returned: AbortSignal,
    { hasBatches, next, valueOf }: LoopShape<T>,
  ): AsyncGenerator<T, void, undefined> {
    const { autoAccept } = this.#options;
    requireChoice("autoAccept", autoAccept);
    const worker = this.#startWorker({ concurrency: 1, hasBatches });
    returned.addEventListener("abort", () => worker.exit(LOOP_EXIT));
    try {
      while (true) {
        const running = await next(worker);
        if (running.length === 0) break;
        // Held jobs get their results, or fail, after the loop.
        let failure = autoAccept === false ? null : LOOP_EXIT;
        try {
          yield valueOf(running);
          failure = null;
        } finally {
          await worker.finish(running, failure);
        }
      }
    } finally {
      await worker.endLoop();
    }
  }

  /**
   * Calls `handle` for each job, with up to `concurrency` calls at a time. If it throws, the job is
   * released with the error as the reason, and processing continues. A call that has exceeded
   * `maxProcessingMs` still counts toward `concurrency`.
   *
   * @returns The job outcomes, after a graceful stop by `signal` or `client.close()`.
   * @throws {ServerError} if a node rejects the worker's requests. The worker stops gracefully
   * first.
   */
  async each(
    handle: (job: Job) => unknown,
    options: { concurrency?: number } = {},
  ): Promise<WorkerReport> {
    QUEUE.each.validate(arguments);
    const { concurrency = 1 } = options;
    validateRange("concurrency", concurrency, { min: 1, max: CONCURRENCY_MAX });
    const worker = this.#startWorker({ concurrency, hasBatches: false });
    const work = async () => {
      while (true) {
        const running = await worker.next();
        if (running === null) break;
        let failure = null;
        try {
          const handled = handle(running.taken.job);
          if (this.#options.maxProcessingMs === undefined) await handled;
          else await Promise.race([handled, new Promise<void>((end) => running.abandon = end)]);
        } catch (cause) {
          failure = { reason: reasonOf(cause), cause };
        }
        await worker.finish([running], failure);
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    return await worker.end();
  }

  /**
   * Creates the queue, unless it exists. Otherwise its first worker or cancel does that.
   *
   * @throws {UnknownTopicError} if the topic doesn't exist.
   */
  async create(): Promise<void> {
    QUEUE.create.validate(arguments);
    await this.#deps.http(`PUT ${this.#requests.path()}`, { settings: {} });
  }

  /**
   * Counts the jobs by their state.
   *
   * @throws {ServerError} if the queue doesn't exist, or a partition is unavailable.
   */
  async counts(): Promise<QueueCounts> {
    QUEUE.counts.validate(arguments);
    const all = await this.#deps.http<QueueCounts & { unavailablePartitions: number }>(
      `GET ${this.#requests.path()}`,
    );
    if (all.unavailablePartitions > 0) {
      throw new UnavailableError("The jobs of an unavailable partition can't be counted: retry.");
    }
    const { acquired, available, availableMax, availableMin, delayed } = all;
    const { behindTransaction, deadLetters } = all;
    return {
      available,
      availableMin,
      availableMax,
      acquired,
      delayed,
      behindTransaction,
      deadLetters,
    };
  }

  /**
   * Iterates over the jobs and their states, oldest first. It takes no job from the workers.
   *
   * @throws {ClientError} after the last job, if some messages could not be examined.
   * @example
   * ```ts ignore
   * for await (const job of queue.jobs({ key: "order 17" })) console.log(job.state, job.dueMs);
   * ```
   */
  async *jobs(filter: JobFilter = {}): AsyncGenerator<ListedJob, void, undefined> {
    QUEUE.jobs.validate(arguments);
    const state = filter.state && [filter.state].flat();
    const { clock, http } = this.#deps;
    const gaps: string[] = [];
    for await (const page of jobPages(http, { ...filter, ...this.#name, clock, state })) {
      for (const job of page.jobs) {
        const { attempts, dueTime, state, worker } = job;
        const dueMs = dueTime === null ? null : Date.parse(dueTime);
        const status = { topicId: page.topicId, state, attempts, dueMs, worker };
        const message = new ReceivedMessage(messageOfJson({ ...job, headers: [...job.headers] }));
        yield Object.assign(message, status);
      }
      gaps.push(...gapsOf(page));
    }
    if (gaps.length > 0) throw new ClientError(`The list is incomplete. ${gaps.join(" ")}`);
  }

  /**
   * Changes the given retry settings of the queue, which all its workers share. Creates the queue
   * if it doesn't exist.
   *
   * @throws {ServerError} if the topic doesn't exist, or a value is out of range.
   */
  async alterRetry(retry: RetrySettings): Promise<void> {
    QUEUE.alterRetry.validate(arguments);
    await this.#deps.http(`PUT ${this.#requests.path()}`, { settings: settingsOf(retry) });
  }

  /**
   * Discards all available and delayed jobs, and returns their count. In-flight jobs are not
   * affected.
   *
   * @throws {ServerError} if the queue doesn't exist, or a partition is unavailable.
   */
  async purge(): Promise<number> {
    QUEUE.purge.validate(arguments);
    const path = this.#requests.path(["purge"]);
    return (await this.#deps.http<{ purged: number }>(`POST ${path}`)).purged;
  }

  /**
   * Cancels the jobs with a key, or at the positions that `produce()` has returned. They don't
   * become dead letters, and only a {@link seek} back replays them. Creates the queue if needed.
   *
   * @returns The outcome for each job, so none if no job has the key. The code `done` means that
   * this call has cancelled it. With `mayHaveRun`, a worker may have started it before.
   * @throws {TopicRecreatedError} if a position is from a deleted topic of the same name.
   * @throws {ClientError} if a job with the key may have been missed. Repeat the call.
   */
  cancel(jobs: JobChoice & { offset?: never }): Promise<JobOutcome[]>;
  /**
   * Cancels one job. To learn the reason, or whether the job may have run, pass an array.
   *
   * @returns `false` if the job is not pending: it is done, cancelled or dead-lettered.
   * @throws {ServerError} with the code `conflict` if a worker holds the job.
   */
  cancel(job: JobPosition): Promise<boolean>;
  async cancel(jobs: JobChoice | JobPosition): Promise<JobOutcome[] | boolean> {
    QUEUE.cancel.validate(arguments);
    return await this.#actOn(jobs, "cancel");
  }

  /** Ends the delay or the backoff of jobs. It takes and returns the same as {@link cancel}. */
  runNow(jobs: JobChoice & { offset?: never }): Promise<JobOutcome[]>;
  /** Ends the delay or the backoff of one job. Returns `false` if it is not pending. */
  runNow(job: JobPosition): Promise<boolean>;
  async runNow(jobs: JobChoice | JobPosition): Promise<JobOutcome[] | boolean> {
    QUEUE.runNow.validate(arguments);
    return await this.#actOn(jobs, "run");
  }

  async #actOn(
    jobs: JobChoice | JobPosition,
    action: "cancel" | "run",
  ): Promise<JobOutcome[] | boolean> {
    const { clock, http } = this.#deps;
    const decision = { ...this.#name, action, clock };
    if ("length" in jobs) {
      const [topicId, otherId] = new Set(jobs.flatMap(({ topicId }) => topicId ?? []));
      const all = jobs.flatMap(jobsAt);
      if (otherId === undefined) return await decideJobs(http, { ...decision, jobs: all, topicId });
      throw new InvalidRequestError(
        "The positions are from different topics, or from a deleted one.",
      );
    }
    if (!("offset" in jobs) || jobs.offset === undefined) {
      const { key, partition } = jobs as Extract<JobChoice, { key: Bytes }>;
      const { gaps, outcomes } = await decideByKey(http, { ...decision, key, partition });
      if (gaps.length === 0) return outcomes;
      throw new ClientError(`A job with this key may have been missed. ${gaps.join(" ")}`);
    }
    const { length } = jobsAt(jobs);
    if (length > 1) {
      throw new InvalidRequestError(`The position has ${length} jobs: pass it in an array.`);
    }
    const { offset, partition, topicId } = jobs;
    try {
      await http(`POST ${this.#requests.path(["jobs", partition, offset, action], { topicId })}`);
      return true;
    } catch (error) {
      if (error instanceof ServerError && error.code === "leaseLost") return false;
      throw error;
    }
  }

  /**
   * Resets the queue's offset. Earlier messages count as acknowledged, later ones become available,
   * and all leases are revoked.
   *
   * @throws {ServerError} if the queue doesn't exist, a partition is unavailable, or an offset is
   * out of range.
   */
  async seek(to: SeekPosition, options: SeekOptions = {}): Promise<SeekChange[]> {
    QUEUE.seek.validate(arguments);
    const position = to instanceof Date
      ? { time: to.toISOString() }
      : typeof to === "number"
      ? { offset: to }
      : { to };
    const request = `POST ${this.#requests.path(["seek"])}` as const;
    return (await this.#deps.http<{ changes: SeekChange[] }>(request, { ...options, ...position }))
      .changes;
  }

  /**
   * Iterates over the dead letters that have not been redriven, oldest first.
   *
   * @param options `waitMs` is the maximum time to wait for the queue and its first dead letter.
   * Default: 0. `key` selects those with this key.
   * @throws {ServerError} if the queue doesn't exist, or a partition is unavailable.
   */
  async *deadLetters(
    options: { key?: Bytes; waitMs?: number } = {},
  ): AsyncGenerator<DeadLetter, void, undefined> {
    QUEUE.deadLetters.validate(arguments);
    const { clock } = this.#deps;
    const endMs = clock.nowMs() + (options.waitMs ?? 0);
    while (clock.nowMs() < endMs && !await this.#hasDeadLetters()) await sleep(clock, RETRY_MS);
    const { key: wanted } = options;
    const key = wanted === undefined ? undefined : keyText(wanted);
    let after: number | undefined;
    while (true) {
      const page: { topic: string; deadLetters: DeadLetter[]; next: number | null } = await this
        .#deps.http(
          `GET ${this.#requests.path(["dead-letters"], { after, key })}`,
        );
      for (const listed of page.deadLetters) {
        const letter = { ...listed, deadLetterTopic: page.topic };
        if (wanted === undefined || isKey((await this.readDeadLetter(letter)).key, wanted)) {
          yield letter;
        }
      }
      if (page.next === null) return;
      after = page.next;
    }
  }

  /**
   * Returns the whole message of a dead letter, with its key and headers. It needs the right to
   * read the dead-letter topic.
   *
   * @throws {ClientError} if the message was deleted from that topic.
   */
  async readDeadLetter(deadLetter: DeadLetter): Promise<ReceivedMessage> {
    QUEUE.readDeadLetter.validate(arguments);
    const { deadLetterOffset: offset, deadLetterTopic: topic } = deadLetter;
    const { messages } = await this.#deps.consumer.fetch(`${topic}/0`, offset, { maxBytes: 1 });
    if (messages[0]?.offset === offset) return messages[0];
    throw new ClientError(`${topic} has no readable message at offset ${offset}.`);
  }

  /**
   * Redrives one dead letter. Its job becomes available again, with its delivery count reset.
   *
   * @throws {ServerError} if the dead letter doesn't exist, or has already been redriven.
   */
  async redrive(deadLetter: Pick<DeadLetter, "deadLetterOffset">): Promise<void> {
    QUEUE.redrive.validate(arguments);
    const path = this.#requests.path(["dead-letters", deadLetter.deadLetterOffset, "redrive"]);
    await this.#deps.http(`POST ${path}`);
  }

  /**
   * Discards one dead letter. It stays in the dead-letter topic, but can't be redriven.
   *
   * @throws {ServerError} as for {@link redrive}.
   */
  async discard(deadLetter: Pick<DeadLetter, "deadLetterOffset">): Promise<void> {
    QUEUE.discard.validate(arguments);
    const path = this.#requests.path(["dead-letters", deadLetter.deadLetterOffset, "discard"]);
    await this.#deps.http(`POST ${path}`);
  }

  /**
   * Redrives as many dead letters as the queue has capacity for.
   *
   * @throws {ServerError} as for {@link purge}.
   */
  async redriveAll(): Promise<RedriveResult> {
    QUEUE.redriveAll.validate(arguments);
    return await redriveAll((before) =>
      this.#deps.http(`POST ${this.#requests.path(["redrive"], { before })}`)
    );
  }

  async #hasDeadLetters(): Promise<boolean> {
    try {
      return (await this.#deps.http<{ deadLetters: number }>(`GET ${this.#requests.path()}`))
        .deadLetters > 0;
    } catch (error) {
      if (error instanceof ServerError && ["unknownQueue", "unknownTopic"].includes(error.code!)) {
        return false;
      }
      throw error;
    }
  }

  #startWorker(shape: { concurrency: number; hasBatches: boolean }): QueueWorker {
    const { clock, timeoutMs, workers } = this.#deps;
    const worker = new QueueWorker({
      topic: this.#name.topic,
      requests: this.#requests,
      links: this.#deps.links,
      total: this.#total,
      clock,
      timeoutMs,
      ...shape,
    }, this.#options);
    workers.add(worker);
    return worker;
  }
}

/** A position from a transaction, which names its topic, stands for `count` consecutive jobs. */
function jobsAt(position: JobPosition & Partial<TransactionPosition>): MessagePosition[] {
  const { count = 1, offset, partition, topic } = position;
  const length = topic === undefined ? 1 : count;
  return Array.from({ length }, (_, index) => ({ partition, offset: offset + index }));
}

function validateRange(
  name: string,
  value: number,
  { max, min }: { min: number; max: number },
): void {
  if (Number.isInteger(value) && value >= min && value <= max) return;
  throw new InvalidRequestError(
    `Invalid ${name} ${value}: expected an integer from ${min} to ${max}.`,
  );
}
