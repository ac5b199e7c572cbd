/**
 * The route that lists a queue's jobs. A queue has no index of its jobs, so the route searches the
 * topic, and asks the queue for the state of each match.
 *
 * It works in *rounds*: it scans for some matches, looks up their states, and keeps those in a
 * wanted state. If only pending jobs are wanted, the next round starts at the next offset that may
 * have one. For example, if job 5 is delayed and jobs 6 to 999,999 are finished, the second round
 * starts at 1,000,000.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { concatBytes } from "../../../../world/mod.ts";
import type { TopicDescription } from "../../../broker/mod.ts";
import { HASHES } from "../../../features/compaction/key_lookup/write_order.ts";
import {
  JOB_STATES,
  type JobMessage,
  jobMessageOf,
  type JobStatesResult,
  type JobStatus,
  PENDING_STATES,
  previewOf,
  type QueueName,
  type Versioned,
} from "../../../features/queues/mod.ts";
import { encodingsOf } from "../../../features/search/bytes_literal.ts";
import type { MatchWriter, ReadOffsets } from "../../../features/search/merged_reader.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { Message, timeText } from "../common/message_json.ts";
import { MessageWriter, objectWithList } from "../common/message_writer.ts";
import { formatPageCursor, type Selection, startOf } from "../common/page_cursor.ts";
import { JSON_TYPE } from "../common/request_body.ts";
import { jsonOf, type Route, route, type RouteCall } from "../common/routes.ts";
import { count, time } from "../common/schemas.ts";
import { requireTopic } from "../common/topic_lookup.ts";
import { Version } from "../common/versions.ts";
import {
  conditions,
  MessagePage,
  MessagesQuery,
  PAGE_BYTES_MAX,
  readFrom,
  type Scan,
  scanPage,
} from "./messages.ts";
import { QueueParams } from "./queues.ts";

/** Maximum number of matches per round, after the first. */
const ROUND_MESSAGES = 1000;
const STATE_CHOICES: readonly string[] = [...JOB_STATES, "all"];
const ENCODER = new TextEncoder();

/** A message with its state in a queue. */
export const ListedJob = Message.extend({
  state: z.enum([...JOB_STATES, "notPending"]).describe(
    "`notPending` is finished or dead-lettered: the dead letters are too many to search",
  ),
  attempts: count.nullable()
    .describe("Number of completed delivery attempts; null if the job is finished or cancelled"),
  dueTime: time.nullable().describe("When the job is due, if it is delayed"),
  worker: z.string().nullable().describe("The lease holder, if the job is acquired"),
  preview: z.string().nullable().describe("A prefix of the value, as text"),
  version: Version,
}).openapi("ListedJob");
export type ListedJob = z.infer<typeof ListedJob>;

/** A page of a queue's jobs, oldest first. */
export const JobPage = z.object({
  jobs: z.array(ListedJob),
  topicId: z.string().describe("Pass it with a decision on these jobs"),
  queueExists: z.boolean()
    .describe("If false, the jobs have the states with which the queue would start"),
  partitions: z.array(count).describe("The partitions that the listing reads"),
  unscanned: z.array(z.object({ partition: count, firstOffset: count, endOffset: count })).describe(
    "The offsets that remain after this page. With `isEnd`, an open transaction hides them",
  ),
  ...MessagePage.omit({ messages: true, before: true, behindTransaction: true }).shape,
}).openapi("JobPage");
export type JobPage = z.infer<typeof JobPage>;

const JobsQuery = MessagesQuery.omit({ before: true }).extend({
  state: conditions((text) => STATE_CHOICES.includes(text), `expected ${STATE_CHOICES.join(", ")}`)
    .describe(
      `${STATE_CHOICES.map((each) => `\`${each}\``).join(", ")}. Default: the first three`,
    ),
});

type ListCall = RouteCall & { params: QueueName; query: z.output<typeof JobsQuery> };

/** A message that the filters have matched. */
interface Match extends JobMessage {
  readonly partition: number;
  readonly preview: string | null;
  readonly json: Uint8Array;
}

/** The route that lists jobs. */
export const JOB_LISTING_ROUTE: Route = route("GET /v1/topics/{topic}/queues/{queue}/jobs", {
  id: "listJobs",
  summary: "List jobs with their states",
  description: "Starts at the oldest job, and scans for a limited time: repeat the request with " +
    "`after` until `isEnd`. `key` reads only the partitions that the usual partitioners choose, " +
    "unless `partition` is given. For one job, give `partition`, `offset` and `endOffset`.",
  params: QueueParams,
  query: JobsQuery,
  response: jsonOf(JobPage, "Jobs in timestamp order"),
}, async (call) => {
  const { broker, params, query } = call;
  const topic = await requireTopic(broker, params.topic);
  const offset = query.offset ?? (query.time === undefined ? 0 : undefined);
  // The bytes of a key with a schema, and so its partition, don't follow from its JSON.
  const isByKey = query.key !== undefined && query.decode !== "true";
  const among = isByKey ? partitionsOfKey(topic, query.key!) : undefined;
  const selection = await startOf(broker, topic, { ...query, among, offset });
  const page = await new JobListing(call, { selection, topic }).readPage();
  call.responseHeaders["content-type"] = JSON_TYPE;
  return page;
});

/** Owns the read offsets and the jobs of one request. */
class JobListing {
  readonly #call: ListCall;
  readonly #topic: TopicDescription;
  readonly #selection: Selection;
  readonly #places: ReadOffsets;
  readonly #states: ReadonlySet<string>;
  readonly #isPendingOnly: boolean;
  readonly #jobs: Uint8Array[] = [];
  readonly #bytesMax: number;
  #jsonBytes = 0;
  readonly #total: Omit<Scan, "messages"> = {
    unreadable: [],
    trimmed: [],
    isEnd: false,
    scanned: 0,
    undecoded: 0,
    untested: 0,
  };

  constructor(call: ListCall, start: { selection: Selection; topic: TopicDescription }) {
    this.#call = call;
    this.#topic = start.topic;
    this.#selection = start.selection;
    this.#places = new Map(start.selection.places);
    this.#states = statesOf(call.query.state);
    this.#isPendingOnly = this.#states.isSubsetOf(new Set(PENDING_STATES));
    this.#bytesMax = call.session.memoryGate.responses.reserve(PAGE_BYTES_MAX);
  }

  /** Large values count even if their jobs aren't listed, because the request retains them. */
  get #freeBytes(): number {
    return this.#bytesMax - this.#jsonBytes - this.#call.largeValues.sizeBytes;
  }

  /** Returns the JSON of a {@link JobPage}. */
  async readPage(): Promise<Uint8Array> {
    const { broker, closed, query, session: { client: { clock } } } = this.#call;
    const { name, topicId } = this.#topic;
    const places = this.#places;
    // Get the ends first. Otherwise a message that arrives during the scan would count as hidden.
    const ends = await Promise.all([...places.keys()].map(async (partition) => (
      { partition, ...await broker.listOffsets(partitionName(name, partition), topicId) }
    )));
    // A lookup opens the queue in its partition, which an empty partition doesn't need.
    const used = ends.filter(({ highWatermark }) => highWatermark > 0).map((each) =>
      each.partition
    );
    const { isUncommitted, queueExists } = await this.#lookUp([], used);
    const deadlineMs = clock.nowMs() + query.scanMs;
    for (let count = query.limit, scanMs = query.scanMs; scanMs > 0; count = ROUND_MESSAGES) {
      const matches = await this.#scan({ count, isUncommitted, scanMs });
      const isFull = this.#keep(matches, (await this.#lookUp(matches, used)).statuses);
      if (isFull || this.#total.isEnd || closed.aborted) break;
      scanMs = deadlineMs - clock.nowMs();
    }
    const { undecoded, untested, ...total } = this.#total;
    const unscanned = ends.map(({ highWatermark, lastStableOffset, partition }) => ({
      partition,
      firstOffset: Math.max(places.get(partition)!, total.isEnd ? lastStableOffset : 0),
      endOffset: Math.min(highWatermark, query.endOffset ?? Infinity),
    })).filter(({ endOffset, firstOffset }) => firstOffset < endOffset);
    const rest: Omit<JobPage, "jobs"> = {
      topicId,
      queueExists,
      partitions: [...places.keys()],
      unscanned,
      after: formatPageCursor({ ...this.#selection, places }, topicId),
      ...total,
      ...undecoded > 0 && { undecoded },
      ...untested > 0 && { untested },
    };
    return objectWithList("jobs", this.#jobs, rest);
  }

  /** Reads the matches of one round, and advances the read offsets. */
  async #scan(
    { count, isUncommitted, scanMs }: { count: number; isUncommitted: boolean; scanMs: number },
  ): Promise<Match[]> {
    const {
      broker,
      closed,
      largeValues,
      params: { queue },
      query,
      session: { client: { clock } },
    } = this.#call;
    const matches = new WeakMap<Uint8Array, Match>();
    const writer = new MessageWriter(largeValues);
    const dateMs = clock.wallMs();
    const message: MatchWriter["message"] = (partition, message, decoded) => {
      const json = writer.message(partition, message, decoded).take();
      const job = jobMessageOf(message, { queue, dateMs });
      matches.set(json, { ...job, partition, preview: previewOf(message.value), json });
      return { take: () => json };
    };
    const bytesMax = this.#freeBytes;
    const { reader } = await readFrom(this.#call, {
      topic: this.#topic,
      selection: { ...this.#selection, places: this.#places },
      query: { ...query, limit: count },
      isBackward: false,
      aheadBytesMax: () => bytesMax,
      overrides: {
        isBulk: true,
        newWriter: () => ({ message }),
        broker: {
          fetch: (partition, spec) => broker.fetch(partition, { ...spec, isUncommitted }),
          listOffsets: (...args) => broker.listOffsets(...args),
        },
      },
    });
    const scan = await scanPage({ reader, scanMsMax: scanMs }, { bytesMax, clock, closed, count });
    for (const [partition, offset] of reader.places) this.#places.set(partition, offset);
    const total = this.#total;
    total.isEnd = scan.isEnd;
    total.unreadable.push(...scan.unreadable);
    total.trimmed.push(...scan.trimmed);
    for (const name of ["scanned", "undecoded", "untested"] as const) total[name] += scan[name];
    return scan.messages.map((json) => matches.get(json)!);
  }

  /** Gets the states of the matches. If only pending jobs are wanted, skips to the next ones. */
  async #lookUp(
    matches: readonly Match[],
    used: readonly number[],
  ): Promise<JobStatesResult & { statuses: Map<string, Versioned<JobStatus>> }> {
    const { broker, params } = this.#call;
    const byPartition = Map.groupBy(matches, ({ partition }) => partition);
    const asked = new Set([...byPartition.keys(), ...this.#isPendingOnly ? used : []]);
    const lookups = [...asked].map((partition) => ({
      partition,
      from: this.#places.get(partition)!,
      messages: (byPartition.get(partition) ?? [])
        .map(({ dueMs, namesOtherQueue, offset }) => ({ offset, dueMs, namesOtherQueue })),
    }));
    const result = await broker.queues.jobStates(params, {
      topicId: this.#topic.topicId,
      lookups,
      searchesDeadLetters: this.#states.has("notPending"),
    });
    const statuses = new Map<string, Versioned<JobStatus>>();
    for (const [index, { jobs, nextPending }] of result.partitions.entries()) {
      const { partition } = lookups[index]!;
      if (this.#isPendingOnly) this.#places.set(partition, nextPending);
      for (const job of jobs) statuses.set(`${partition}/${job.offset}`, job);
    }
    return { ...result, statuses };
  }

  /** Adds the matches in a wanted state to the page. Returns whether the page is full. */
  #keep(matches: readonly Match[], statuses: ReadonlyMap<string, Versioned<JobStatus>>): boolean {
    const { limit } = this.#call.query;
    for (const { json, offset, partition, preview } of matches) {
      const status = statuses.get(`${partition}/${offset}`);
      if (status === undefined || !this.#states.has(status.state)) continue;
      if (this.#jobs.length === limit) {
        // The next page starts at this job.
        this.#places.set(partition, Math.min(offset, this.#places.get(partition)!));
        this.#total.isEnd = false;
        continue;
      }
      const { attempts, dueMs, state, version, worker } = status;
      const fields = { state, attempts, dueTime: timeText(dueMs ?? -1), worker, preview, version };
      const tail = ENCODER.encode(`,${JSON.stringify(fields).slice(1)}`);
      this.#jobs.push(concatBytes([json.subarray(0, -1), tail]));
      this.#jsonBytes += json.length;
    }
    return this.#jobs.length === limit || this.#freeBytes <= 0;
  }
}

/** Returns the states to list. A `notPending` job may be in either of two states. */
function statesOf(chosen: readonly string[]): Set<string> {
  if (chosen.length === 0) return new Set(PENDING_STATES);
  const states = new Set(chosen.includes("all") ? JOB_STATES : chosen);
  if (states.has("finished") || states.has("deadLettered")) states.add("notPending");
  return states;
}

/** Returns the partitions that the usual partitioners choose, now and before the topic grew. */
function partitionsOfKey({ earlierCounts, partitions }: TopicDescription, key: string): number[] {
  const hashes = encodingsOf(key).flatMap((bytes) => HASHES.map((hashOf) => hashOf(bytes)));
  const counts = [partitions.length, ...earlierCounts];
  const chosen = new Set(counts.flatMap((count) => hashes.map((hash) => hash % count)));
  return [...chosen].sort((a, b) => a - b);
}
