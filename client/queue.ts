/**
 * A worker of a queue.
 *
 * @module
 */

import { type Clock, sleep } from "../world/clock.ts";
import {
  ClientClosedError,
  OutcomeUnknownError,
  RequestTimeoutError,
  UnavailableError,
} from "./errors.ts";
import type { HttpOptions, HttpRequest } from "./http.ts";
import type { Message } from "./message.ts";

/** A lease is extended after this part of its time. */
const EXTEND_AFTER = 1 / 3;
/** The wait after no node could be asked, milliseconds. */
const RETRY_MS = 250;

/** A message that this worker has taken. Nobody else gets it while the worker lives and works on it. */
export interface Job extends Message {
  /** 1 the first time. */
  readonly attempt: number;
  /** Is aborted if the lease is lost: another worker may have the message now. */
  readonly lost: AbortSignal;
  /** Finishes it. These three resolve with whether this worker still had it, and only the first of them counts. */
  accept(): Promise<boolean>;
  /** Gives it back for another attempt. `delayMs`: in place of the queue's delay. */
  release(options?: { delayMs?: number; reason?: string }): Promise<boolean>;
  /** Sends it to the dead letters. */
  reject(reason?: string): Promise<boolean>;
}

/** How a worker takes jobs. */
export interface QueueOptions {
  /** Ends the loop after the job in hand. */
  readonly signal?: AbortSignal;
  /** If the worker dies, others get its job after this time, milliseconds. Default: the queue's `lease_ms`. */
  readonly leaseMs?: number;
  /** What reports call this worker. Default: its address. */
  readonly worker?: string;
}

/** What a queue needs from its client. */
export interface QueueParts {
  readonly http: <T>(request: HttpRequest, body?: unknown, options?: HttpOptions) => Promise<T>;
  readonly clock: Clock;
  readonly closed: AbortSignal;
  /** How long one request may wait for a job, milliseconds. */
  readonly waitMs: number;
}

type BytesJson = string | { base64: string } | null;

interface JobJson {
  partition: number;
  offset: number;
  time: string | null;
  key: BytesJson;
  value: BytesJson;
  headers: { name: string; value: BytesJson }[];
  receipt: string;
  attempt: number;
}

/**
 * The jobs of a queue, one at a time. A job is accepted when the loop asks for the next one, and released if the loop is left,
 * by an error or by `break`. Its lease is extended for as long as the work takes. A job may come twice, for example after its
 * worker has died.
 */
export class Queue implements AsyncIterable<Job> {
  readonly #topic: string;
  readonly #path: `/${string}`;
  readonly #options: QueueOptions;
  readonly #parts: QueueParts;

  /** Use `client.queue()`. */
  constructor(
    { name, topic, ...options }: QueueOptions & { topic: string; name: string },
    parts: QueueParts,
  ) {
    this.#topic = topic;
    this.#path = `/v1/topics/${encodeURIComponent(topic)}/queues/${encodeURIComponent(name)}`;
    this.#options = options;
    this.#parts = parts;
  }

  /** Waits while no node can be reached. Throws what a node refuses, such as an unknown topic. */
  [Symbol.asyncIterator](): AsyncGenerator<Job, void, undefined> {
    return this.#jobs([]);
  }

  /**
   * Calls `handle` for each job, for `concurrency` of them at a time. If it throws, the job is released with the error as its
   * reason, and the work goes on. Resolves when the signal is aborted or the client is closed.
   */
  async each(
    handle: (job: Job) => unknown,
    { concurrency = 1 }: { concurrency?: number } = {},
  ): Promise<void> {
    const failed = new AbortController();
    const work = async () => {
      for await (const job of this.#jobs([failed.signal])) {
        try {
          await handle(job);
        } catch (error) {
          await job.release({ reason: `${error}` });
        }
      }
    };
    const all = Array.from(
      { length: concurrency },
      () => work().catch((error) => failed.abort(error)),
    );
    await Promise.all(all);
    failed.signal.throwIfAborted();
  }

  async *#jobs(ends: readonly AbortSignal[]): AsyncGenerator<Job, void, undefined> {
    const { clock, closed, http, waitMs } = this.#parts;
    const { leaseMs, signal: given, worker } = this.#options;
    const signal = AbortSignal.any([closed, ...ends, ...given ? [given] : []]);
    const query = new URLSearchParams({ waitMs: `${waitMs}` });
    if (leaseMs !== undefined) query.set("leaseMs", `${leaseMs}`);
    if (worker !== undefined) query.set("worker", worker);
    while (!signal.aborted) {
      let taken: { jobs: JobJson[]; leaseMs: number };
      try {
        taken = await http(`POST ${this.#path}/take?${query}`, undefined, { signal });
      } catch (error) {
        if (!signal.aborted && !mayPass(error)) throw error;
        await sleep(clock, RETRY_MS, signal).catch(() => {});
        continue;
      }
      if (taken.jobs.length === 0) continue;
      const job = this.#hold(taken.jobs[0]!, taken.leaseMs);
      try {
        yield job;
        await job.accept();
      } finally {
        await job.release({ reason: "its worker has left the loop" });
      }
    }
  }

  #hold({ receipt, ...json }: JobJson, leaseMs: number): Job {
    const { clock, closed } = this.#parts;
    const lost = new AbortController(), over = new AbortController();
    closed.addEventListener("abort", () => over.abort(), { signal: over.signal });
    let untilMs = clock.nowMs() + leaseMs;
    let ending: Promise<boolean> | null = null;
    const say = (action: string, more: object) =>
      this.#say(action, { receipts: [receipt], ...more }, untilMs);
    const end = (action: string, more: object) => {
      over.abort();
      return ending ??= say(action, more);
    };
    const keep = async () => {
      for (;;) {
        await sleep(clock, EXTEND_AFTER * leaseMs, over.signal).catch(() => {});
        if (over.signal.aborted) return;
        const askedMs = clock.nowMs();
        if (!await say("extend", { leaseMs }).catch(() => false)) break;
        untilMs = askedMs + leaseMs;
      }
      if (!over.signal.aborted) lost.abort();
    };
    keep();
    return {
      ...{ topic: this.#topic, partition: json.partition, offset: json.offset },
      timestampMs: json.time === null ? null : Date.parse(json.time),
      ...{ key: bytesOf(json.key), value: bytesOf(json.value) },
      headers: json.headers.map(({ name, value }) => ({ name, value: bytesOf(value) })),
      attempt: json.attempt,
      lost: lost.signal,
      accept: () => end("accept", {}),
      release: (options = {}) => end("release", options),
      reject: (reason) => end("reject", { reason }),
    };
  }

  /** Repeats it until there is an answer, or the lease is over. Returns whether it was done. */
  async #say(action: string, body: object, untilMs: number): Promise<boolean> {
    const { clock, closed, http } = this.#parts;
    for (;;) {
      try {
        const { results } = await http<{ results: { code: string }[] }>(
          `POST ${this.#path}/${action}`,
          body,
        );
        const { code } = results[0]!;
        if (code === "done" || code === "leaseLost") return code === "done";
      } catch (error) {
        if (!mayPass(error)) throw error;
      }
      if (closed.aborted || clock.nowMs() >= untilMs) return false;
      await sleep(clock, RETRY_MS, closed).catch(() => {});
    }
  }
}

function mayPass(error: unknown): boolean {
  return error instanceof OutcomeUnknownError || error instanceof RequestTimeoutError ||
    error instanceof UnavailableError || error instanceof ClientClosedError;
}

function bytesOf(json: BytesJson): Uint8Array | null {
  if (json === null) return null;
  if (typeof json === "string") return new TextEncoder().encode(json);
  return Uint8Array.from(atob(json.base64), (char) => char.charCodeAt(0));
}
