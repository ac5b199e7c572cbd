/**
 * Lists a queue's jobs, and cancels or runs them by their key. The client and the CLI share it.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import { apiPath } from "../common/api_path.ts";
import { decodeJsonBytes, type JsonBytes } from "../common/json_bytes.ts";
import type { JobState } from "../common/queue_types.ts";
import type { HttpOptions, HttpRequest } from "../transport/http_transport.ts";

/** Maximum number of jobs per decision request. It is the node's limit. */
const DECIDED_JOBS_MAX = 100;
/** The default number of jobs per page. */
const PAGE_JOBS = 1000;
/** How long a listing waits for open transactions, and how often it looks, in milliseconds. */
const TRANSACTION_WAIT = { totalMs: 5000, pauseMs: 50 } as const;

/** `WalrusClient.http`, bound to its client. */
export type Http = <T>(request: HttpRequest, body?: unknown, options?: HttpOptions) => Promise<T>;

interface QueueCall {
  readonly topic: string;
  readonly queue: string;
  readonly signal?: AbortSignal | undefined;
  /** With it, a listing waits for the transactions that are open at its end. Default: no wait. */
  readonly clock?: Clock | undefined;
}

interface Position {
  readonly partition: number;
  readonly offset: number;
}

/** Selects jobs. The filters are those of `GET /v1/topics/{topic}/queues/{queue}/jobs`. */
export interface JobQuery extends QueueCall {
  /** Only the jobs with exactly these bytes as their key. */
  readonly key?: string | Uint8Array | undefined;
  readonly partition?: number | undefined;
  /** Only the job at this offset. */
  readonly offset?: number | undefined;
  /** Default: the pending states. */
  readonly state?: readonly (JobState | "all")[] | undefined;
  readonly search?: string | undefined;
  readonly header?: readonly string[] | undefined;
  readonly field?: readonly string[] | undefined;
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  /** Maximum number of jobs per page. */
  readonly limit?: number | undefined;
}

/** A listed job, as the node sends it. */
export interface ListedJobJson extends Position {
  readonly timestamp: string | null;
  readonly key: JsonBytes;
  readonly value: JsonBytes;
  readonly headers: readonly { readonly name: string; readonly value: JsonBytes }[];
  readonly state: JobState | "notPending";
  readonly attempts: number | null;
  readonly dueTime: string | null;
  readonly worker: string | null;
}

/** A page of jobs, as the node sends it. */
export interface JobPageJson {
  readonly jobs: readonly ListedJobJson[];
  readonly topicId: string;
  readonly queueExists: boolean;
  readonly partitions: readonly number[];
  readonly after: string;
  readonly isEnd: boolean;
  readonly unscanned: readonly { partition: number; firstOffset: number; endOffset: number }[];
  readonly unreadable: readonly { partition: number; firstOffset: number; lastOffset: number }[];
  readonly untested?: number | undefined;
}

/** What a decision has done to one job, or why it has changed nothing. */
export interface JobOutcome extends Position {
  /** `done`, the reason such as `running` or `finished`, or an error code. */
  readonly code: string;
  readonly detail: string;
  /** With `done`: whether a worker may have started the job before. */
  readonly mayHaveRun?: boolean | undefined;
}

interface Decision extends QueueCall {
  readonly action: "cancel" | "run";
}

/** Yields all pages of a listing, oldest jobs first. A page may be empty. */
export async function* jobPages(http: Http, query: JobQuery): AsyncGenerator<JobPageJson> {
  const { field, header, key, limit = PAGE_JOBS, offset, partition, search, since, state, until } =
    query;
  const endOffset = offset === undefined ? undefined : offset + 1;
  const range = { partition, offset, endOffset, since, until };
  const filters = { key: key === undefined ? key : keyText(key), state, search, header, field };
  const { clock } = query;
  let after: string | undefined;
  /** What was hidden when the listing first reached its end. */
  let first: { ends: ReadonlyMap<number, number>; nowMs: number } | undefined;
  while (true) {
    const path = apiPath(pathOf(query), { ...range, ...filters, limit, after });
    const found = await http<JobPageJson>(`GET ${path}`, undefined, optionsOf(query));
    const jobs = found.jobs.filter((job) =>
      key === undefined || isKey(decodeJsonBytes(job.key), key)
    );
    const page = { ...found, jobs };
    after = page.after;
    if (!page.isEnd) {
      yield page;
      continue;
    }
    // A busy topic always has an open transaction. Those that begin later don't count.
    const ends: ReadonlyMap<number, number> = first?.ends ??
      new Map(page.unscanned.map((each) => [each.partition, each.endOffset]));
    first ??= { ends, nowMs: clock?.nowMs() ?? 0 };
    const unscanned = page.unscanned.filter((each) =>
      each.firstOffset < (ends.get(each.partition) ?? 0)
    );
    const isEnd = unscanned.length === 0 || clock === undefined ||
      clock.nowMs() - first.nowMs >= TRANSACTION_WAIT.totalMs;
    yield { ...page, isEnd, unscanned };
    if (isEnd) return;
    await sleep(clock, TRANSACTION_WAIT.pauseMs);
  }
}

/** Describes the messages that a listing can't examine. They may include a wanted job. */
export function gapsOf({ isEnd, unreadable, unscanned, untested }: JobPageJson): string[] {
  const hidden = (isEnd ? unscanned : []).map(({ firstOffset, partition }) =>
    `An open transaction hides partition ${partition} from offset ${firstOffset} on.`
  );
  const damaged = unreadable.map(({ firstOffset, lastOffset, partition }) =>
    `Offsets ${firstOffset} to ${lastOffset} of partition ${partition} are unreadable.`
  );
  const large = untested ? [`${untested} messages are too large for a field condition.`] : [];
  return [...hidden, ...damaged, ...large];
}

/** Cancels or runs jobs by their positions. With `topicId`, a re-created topic fails the call. */
export async function decideJobs(
  http: Http,
  decision: Decision & { jobs: readonly Position[]; topicId?: string | undefined },
): Promise<JobOutcome[]> {
  const { action, topicId } = decision;
  const request = `POST ${apiPath([...pathOf(decision), action])}` as const;
  const outcomes: JobOutcome[] = [];
  for (let at = 0; at < decision.jobs.length; at += DECIDED_JOBS_MAX) {
    const jobs = decision.jobs.slice(at, at + DECIDED_JOBS_MAX).map(positionOf);
    const { results } = await http<{ results: JobOutcome[] }>(
      request,
      { jobs, topicId },
      optionsOf(decision),
    );
    outcomes.push(...results);
  }
  return outcomes;
}

/**
 * Cancels or runs each job with the key. A job that is no longer pending has an outcome too, so no
 * outcome means no job. If there are `gaps` ({@link gapsOf}), a job may have been missed.
 *
 * If the partitions that the key hashes to have no such job, it reads the others too. A producer
 * may have chosen the partition, and a mirror doesn't know its source's earlier partition counts.
 */
export async function decideByKey(
  http: Http,
  decision: Decision & { key: string | Uint8Array; partition?: number | undefined },
): Promise<{ outcomes: JobOutcome[]; gaps: string[] }> {
  const { clock, key, partition, queue, signal, topic } = decision;
  const jobs: Position[] = [];
  const gaps: string[] = [];
  let topicId: string | undefined;
  const searched = new Set<number>();
  const search = async (partition: number | undefined) => {
    const query = { topic, queue, clock, key, partition, signal, state: ["all" as const] };
    for await (const page of jobPages(http, query)) {
      jobs.push(...page.jobs.map(positionOf));
      gaps.push(...gapsOf(page));
      topicId ??= page.topicId;
      for (const index of page.partitions) searched.add(index);
    }
  };
  // List everything first. A job that runs now may produce its successor, with the same key.
  await search(partition);
  if (partition === undefined && jobs.length === 0 && gaps.length === 0) {
    const request = `GET ${apiPath(["topics", topic])}` as const;
    const all = await http<{ partitions: unknown[] }>(request, undefined, optionsOf(decision));
    for (const index of all.partitions.keys()) if (!searched.has(index)) await search(index);
  }
  return { outcomes: await decideJobs(http, { ...decision, jobs, topicId }), gaps };
}

/** Returns a key as a query parameter. `apiPath()` omits an empty one, which selects all keys. */
export function keyText(key: string | Uint8Array): string {
  if (typeof key === "string") return key === "" ? "0x" : key;
  return `0x${Array.from(key, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

/**
 * Whether a message's key is exactly `wanted`. A node matches every encoding of {@link keyText}, so
 * for "825373492" it also returns the key "1234", whose bytes are that 32-bit integer.
 */
export function isKey(key: Uint8Array | null, wanted: string | Uint8Array): boolean {
  return key !== null && Buffer.from(wanted).equals(key);
}

function pathOf({ queue, topic }: QueueCall): string[] {
  return ["topics", topic, "queues", queue, "jobs"];
}

function optionsOf({ signal }: QueueCall): HttpOptions {
  return signal === undefined ? {} : { signal };
}

function positionOf({ offset, partition }: Position): Position {
  return { partition, offset };
}
