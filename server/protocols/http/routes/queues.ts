/**
 * Queue routes for workers and operators.
 *
 * A worker acknowledges a message with its *receipt*, the string `partition.offset.holder`.
 * `holder` identifies the owner of the lease. It is a random id, generated for each acquire
 * request.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Broker } from "../../../broker/mod.ts";
import { ABSENT, parseSettings } from "../../../common/mod.ts";
import { MessageReader } from "../../../records/mod.ts";
import {
  type Acknowledgement,
  availableRangeOf,
  DELAY_MS_MAX,
  GROUP_SETTINGS,
  LEASE_MS_MAX,
  QUEUE_NAME_CHARS_MAX,
  type QueueName,
  type QueueNumbers,
  type QueueReport,
  type Taken,
  unknownQueue,
  type Versioned,
} from "../../../features/queues/mod.ts";
import { Message, timeText } from "../common/message_json.ts";
import { MessageWriter, objectWithList } from "../common/message_writer.ts";
import { JSON_TYPE } from "../common/request_body.ts";
import { PAGE_BYTES_MAX } from "./messages.ts";
import { HttpError, invalidRequest, problemOf } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import {
  count,
  integer,
  listOf,
  only,
  page,
  pageOf,
  PageQuery,
  time,
  TopicName,
  UNSTABLE,
} from "../common/schemas.ts";
import { Setting, SettingChanges, settingsJson } from "../common/settings.ts";
import { conditionOf, IfMatch, Version } from "../common/versions.ts";
import { REASON_CHARS_MAX, shortReason } from "../../../../wire/failure_reason.ts";

/** Maximum number of messages per request. */
const JOBS_MAX = 1000;
/** Maximum long-poll time, in milliseconds. It is below the usual proxy timeout. */
const WAIT_MS_MAX = 50_000;
const RECEIPT = /^(\d{1,5})\.(\d{1,15})\.(\w{16})$/;
const LEASE_LOST =
  "the lease has expired, and the job was redelivered, acknowledged, dead-lettered or requeued";
const HTTP_QUEUE = { isShareGroup: false };

/** A message that a worker has acquired. */
export const Job = Message.extend({
  receipt: z.string().describe("Pass it to accept, release, reject or renew the job"),
  attempt: count.describe("The delivery attempt, starting at 1"),
}).openapi("Job");
export type Job = z.infer<typeof Job>;

/** The response to an acquire request. */
export const Jobs = z.object({
  jobs: z.array(Job),
  leaseMs: count.describe("Lease duration. No other worker receives the jobs during it"),
  maxAttempts: count.describe("The queue's `share.delivery.count.limit`"),
  isolated: z.boolean().describe(
    "Whether the single job is an isolated retry. The process should run no other job concurrently",
  ).openapi(UNSTABLE),
  afterExpiry: z.boolean().describe(
    "Whether that job's previous lease may have expired, as it does if a worker crashes",
  ).openapi(UNSTABLE),
}).openapi("Jobs");
export type Jobs = z.infer<typeof Jobs>;

/** The result for each receipt. */
export const JobResults = z.object({
  results: z.array(z.object({
    receipt: z.string(),
    code: z.string().describe(
      "`done`, `leaseLost`, or an error code such as `unavailable`",
    ),
    detail: z.string().optional(),
  })),
}).openapi("JobResults");
export type JobResults = z.infer<typeof JobResults>;

const numbers = {
  available: count.describe("Messages available for delivery"),
  availableMin: count.describe("Lower bound of the available messages"),
  availableMax: count.describe(
    "Upper bound. If it exceeds `availableMin`, `available` and `delayed` are estimates",
  ),
  acquired: count.describe("Messages acquired by workers"),
  delayed: count.describe("Messages that are not due yet"),
  deadLettersPending: count.describe("Failed messages whose dead letters are not written yet"),
  deadLetters: count.describe("Dead letters that have not been redriven"),
  finished: count.describe(
    "Upper bound of the messages that were accepted or skipped: transaction markers count too",
  ),
  retriedTotal: count.describe("Total number of failed delivery attempts that were retried"),
  deadTotal: count.describe("Total number of messages that failed permanently"),
  lostTotal: count.describe(
    "Jobs and pending dead letters that were deleted, or lost in a restore",
  ),
  unacceptedLost: count.describe(
    "The part of `lostTotal` that `check` reports until it is accepted",
  ),
  behindTransaction: count.describe(
    "Offsets that an open transaction hides: its own, and all later ones. `available` excludes them",
  ),
  oldestTime: time.nullable().describe("Timestamp of the first available message"),
  isFull: z.boolean().describe(
    "Whether delivery of new messages is paused because too many are delayed or await their dead letters",
  ),
  problem: z.string().nullable().describe(
    "The current error with dead letters or delayed messages, if any",
  ),
};

/** A queue's summary, as listed. */
export const Queue = z.object({
  topic: z.string(),
  name: z.string(),
  ...numbers,
  unavailablePartitions: count.describe("Unavailable partitions, which the counts exclude"),
  version: Version,
}).openapi("Queue");
export type Queue = z.infer<typeof Queue>;

/** A queue with its workers, partitions and settings. */
export const QueueDetails = Queue.extend({
  workers: z.array(z.object({ worker: z.string(), acquired: count })).describe("The lease holders"),
  partitions: z.array(z.object({
    partition: count,
    startOffset: count.describe("Start offset. No message before it is pending"),
    endOffset: count,
    ...numbers,
  })),
  settings: z.array(Setting),
}).openapi("QueueDetails");
export type QueueDetails = z.infer<typeof QueueDetails>;

/** A page of queues. */
export const QueuePage = z.object({ queues: z.array(Queue), ...page }).openapi("QueuePage");
export type QueuePage = z.infer<typeof QueuePage>;

/** The result of a redrive. */
export const RedriveResult = z.object({
  redriven: count.describe("Dead letters whose messages are available again"),
  deleted: count.describe(
    "Dead letters that can't be delivered, because their messages are gone and no copy can be appended",
  ),
  remaining: count.describe(
    "Dead letters that are left. Repeat the request while it makes progress, and then when the queue has capacity",
  ),
  before: count.optional().describe(
    "Pass it when you repeat the request, to spare jobs that have failed again. It may be absent during an upgrade",
  ),
}).openapi("RedriveResult");
export type RedriveResult = z.infer<typeof RedriveResult>;

/** The queue's path parameters. */
export const QueueParams = z.object({
  topic: TopicName,
  queue: z.string().min(1).max(QUEUE_NAME_CHARS_MAX).openapi({ example: "senders" }),
});
const receipts = listOf(z.string().regex(RECEIPT, "expected a receipt returned by `acquire`"))
  .refine(({ length }) => length <= JOBS_MAX, `expected at most ${JOBS_MAX} receipts`);
const reason = z.string().optional()
  .describe(`Stored in the dead letter, cut in the middle to ${REASON_CHARS_MAX} characters`);
const JOB_RESULTS = jsonOf(JobResults, "The durable result for each receipt");

/** Selects the dead letters of a redrive or a discard. */
export const deadLettersBefore = integer(0, Number.MAX_SAFE_INTEGER).optional().describe(
  "Only those before this offset of the dead-letter topic, such as a list's `endOffset`",
);

/** The queue routes. */
export const QUEUE_ROUTES: readonly Route[] = [
  route("GET /v1/queues", {
    id: "listQueues",
    summary: "List queues by topic and name",
    query: PageQuery.extend({
      topic: TopicName.optional().describe("Only the queues of this topic"),
    }),
    response: jsonOf(QueuePage, "A page"),
  }, async ({ broker: { queues }, query }) => {
    const all = (await queues.list()).filter(({ topic }) => topic === (query.topic ?? topic)).map((
      { name: queue, topic },
    ) => ({ queue, topic }));
    // A space sorts before every character of a topic name, so the key preserves the order.
    const { items, paging } = pageOf(all, ({ queue, topic }) => `${topic} ${queue}`, query);
    return {
      ...paging,
      queues: (await queues.reports(items)).map(queueOf),
    };
  }),

  route("GET /v1/topics/{topic}/queues/{queue}", {
    id: "describeQueue",
    summary: "Describe a queue",
    params: QueueParams,
    response: jsonOf(QueueDetails, "The queue"),
  }, ({ broker, params }) => detailsOf(broker, params)),

  route("PUT /v1/topics/{topic}/queues/{queue}", {
    id: "putQueue",
    summary: "Create a queue or change its settings",
    description: "Settings are shared by all queues with the same name, across topics. " +
      "With `If-None-Match: *`, the queue must be new, and inherits no settings of deleted queues.",
    params: QueueParams,
    headers: IfMatch,
    json: only({ settings: SettingChanges }),
    response: jsonOf(QueueDetails, "The queue"),
  }, async ({ access, broker, headers, json, params: name }) => {
    const changes = parseSettings(GROUP_SETTINGS, Object.entries(json.settings));
    // Check the ACLs first, so that a denied request changes nothing.
    access.must("read", "group", name.queue);
    access.must("read", "topic", name.topic);
    await broker.logStartOffset(name.topic);
    const { expected } = conditionOf(headers);
    if (expected?.includes(ABSENT)) {
      const all = { ...await resetsForNew(broker, name), ...changes };
      await broker.queues.create({ ...name, expected }, { ...HTTP_QUEUE, changes: all });
    } else if (Object.keys(changes).length > 0 || expected) {
      await broker.queues.configure(name.queue, changes, { expected, topic: name.topic });
    }
    if (expected === undefined) await broker.queues.create(name, HTTP_QUEUE);
    return await detailsOf(broker, name);
  }),

  route("DELETE /v1/topics/{topic}/queues/{queue}", {
    id: "deleteQueue",
    summary: "Delete a queue",
    description:
      "The topic keeps its messages. Workers get `unknownQueue` until PUT creates the queue again.",
    params: QueueParams,
    headers: IfMatch,
    response: noContent("The queue was deleted"),
  }, async ({ broker, headers, params }) => {
    await broker.queues.delete({ ...params, ...conditionOf(headers) }, { withSettings: true });
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/acquire", {
    id: "acquireJobs",
    summary: "Acquire jobs with a lease",
    description:
      "Creates the queue, unless it was deleted or the topic has `auto.create.queues.enable=false`.",
    params: QueueParams,
    query: z.object({
      limit: integer(1, JOBS_MAX).default(1).describe("Maximum number of jobs to acquire"),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe("Maximum time to wait for a job"),
      leaseMs: integer(1, LEASE_MS_MAX).optional().describe(
        "Default: the queue's `share.record.lock.duration.ms`",
      ),
      worker: z.string().max(100).optional().describe(
        "The worker's name in reports. Default: the client's address",
      ),
    }),
    response: jsonOf(Jobs, "The jobs; empty if the wait timed out"),
  }, async (call) => {
    const { broker: { queues }, context, largeValues, params: name, query, session } = call;
    // Reject a body, which the other worker routes have. Ignoring it would silently drop `waitMs`.
    if (Number(context.req.header("content-length")) > "{}".length) {
      const detail =
        "acquire accepts no body: use query parameters, as in acquire?limit=10&waitMs=5000";
      throw invalidRequest(detail);
    }
    const { limit: count, leaseMs = null, waitMs, worker } = query;
    const holder = queues.newLeaseHolder();
    const acquired = await queues.take({
      queue: name.queue,
      topics: [{ topic: name.topic, partitions: null }],
      count,
      holder,
      isPortable: true,
      leaseMs,
      waitMs,
      worker: worker ?? call.access.remote,
      // Reserve nothing during the wait, because thousands of workers may be waiting.
      bytesMax: () => session.memoryGate.responses.limitOf(PAGE_BYTES_MAX),
      signals: call.stopSignals,
    });
    const writer = new MessageWriter(largeValues);
    const jobs = acquired.flatMap((messages) => jobsOf(messages, { holder, writer }));
    const { maxAttempts, leaseMs: defaultMs } = queues.settings(name, HTTP_QUEUE);
    const isolated = acquired.some(({ deliveryMax }) => deliveryMax === 1);
    const afterExpiry = acquired.some(({ isAfterExpiry }) => isAfterExpiry);
    const rest: Omit<Jobs, "jobs"> = {
      leaseMs: leaseMs ?? defaultMs,
      maxAttempts,
      isolated,
      afterExpiry,
    };
    call.responseHeaders["content-type"] = JSON_TYPE;
    return objectWithList("jobs", jobs, rest);
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/accept", {
    id: "acceptJobs",
    summary: "Acknowledge completed jobs",
    params: QueueParams,
    json: only({ receipts }),
    response: JOB_RESULTS,
  }, ({ broker, json, params }) => acknowledge(broker, params, { ...json, action: "accept" })),

  route(
    "POST /v1/topics/{topic}/queues/{queue}/release",
    {
      id: "releaseJobs",
      summary: "Release jobs for another delivery attempt",
      params: QueueParams,
      json: only({
        receipts,
        reason,
        delayMs: count.max(DELAY_MS_MAX).optional().describe("Default: the queue's backoff"),
        started: z.boolean().optional().describe(
          "false if the worker has not started these jobs. No attempt is counted, and no default delay applies",
        ),
      }),
      response: JOB_RESULTS,
    },
    ({ broker, json: { delayMs: ms, started = true, ...rest }, params }) =>
      acknowledge(broker, params, { ...rest, ms, action: started ? "release" : "return" }),
  ),

  route("POST /v1/topics/{topic}/queues/{queue}/reject", {
    id: "rejectJobs",
    summary: "Reject and dead-letter jobs",
    params: QueueParams,
    json: only({ receipts, reason }),
    response: JOB_RESULTS,
  }, ({ broker, json, params }) => acknowledge(broker, params, { ...json, action: "reject" })),

  route(
    "POST /v1/topics/{topic}/queues/{queue}/renew",
    {
      id: "renewLeases",
      summary: "Renew the leases of jobs",
      params: QueueParams,
      json: only({
        receipts,
        leaseMs: count.min(1).max(LEASE_MS_MAX).optional().describe("New lease duration, from now"),
      }),
      response: JOB_RESULTS,
    },
    ({ broker, json: { leaseMs: ms, receipts }, params }) =>
      acknowledge(broker, params, { receipts, ms, action: "renew" }),
  ),

  route(
    "POST /v1/topics/{topic}/queues/{queue}/redrive",
    {
      id: "redriveDeadLetters",
      summary: "Redrive dead letters",
      description:
        "Makes their messages available again, in this queue only. A deleted message is appended again, " +
        "unless the topic is compacted. A dead letter that can't be delivered stays pending.",
      params: QueueParams,
      headers: IfMatch,
      query: z.object({
        discardDeleted: z.enum(["true", "false"]).optional()
          .describe("Discard the dead letters that can't be delivered"),
        before: deadLettersBefore,
      }),
      response: jsonOf(RedriveResult, "The result of the redrive"),
    },
    ({ broker, headers, params, query }) =>
      broker.queues.redriveMessages(
        { ...params, ...conditionOf(headers) },
        { before: query.before, discardsDeleted: query.discardDeleted === "true" },
      ),
  ),
];

/** Returns the changes that remove the settings which deleted queues of this name have left. */
async function resetsForNew({ queues }: Broker, name: QueueName): Promise<Record<string, null>> {
  const namesakes = await queues.list({ queue: name.queue });
  const left = namesakes.length > 0 ? [] : Object.keys(queues.settings(name, HTTP_QUEUE).overrides);
  return Object.fromEntries(
    left.filter((key) => !key.startsWith("consumer.")).map((key) => [key, null]),
  );
}

/** Returns the JSON of each job. */
function jobsOf(
  acquired: Taken,
  { holder, writer }: { holder: string; writer: MessageWriter },
): Uint8Array[] {
  const { partition, spans } = acquired;
  const jobs: Uint8Array[] = [];
  const reader = new MessageReader(acquired, { offset: spans[0]!.first });
  for (const { attempt, end, first } of spans) {
    while (reader.offset < end - 1 && reader.next()) {
      if (reader.offset < first) continue;
      const rest = `,"receipt":"${partition}.${reader.offset}.${holder}","attempt":${attempt}}`;
      jobs.push(writer.openMessage(partition, reader.message()).ascii(rest).take());
    }
  }
  return jobs;
}

async function acknowledge(
  { queues }: Broker,
  name: QueueName,
  { action, ms, reason, receipts }: Pick<Acknowledgement, "action" | "ms" | "reason"> & {
    receipts: readonly string[];
  },
): Promise<JobResults> {
  const results: JobResults["results"] = receipts.map((receipt) => ({ receipt, code: "done" }));
  const cause = shortReason(reason);
  const all = receipts.map((receipt, index) => {
    const [, partition, offset, holder] = RECEIPT.exec(receipt)!;
    const first = Number(offset);
    const acknowledgement = { first, end: first + 1, holder: holder!, action, ms, reason: cause };
    return { index, partition: Number(partition), acknowledgement };
  });
  await Promise.all(
    [...Map.groupBy(all, ({ partition }) => partition)].map(async ([partition, group]) => {
      const fail = (index: number, error: unknown) => {
        const { code, detail } = problemOf(error);
        results[index] = { receipt: receipts[index]!, code, detail };
      };
      try {
        const target = { queue: name.queue, topic: name.topic, partition };
        const acknowledgements = group.map((each) => each.acknowledgement);
        const done = await queues.acknowledge(target, acknowledgements, { isAllOrNothing: false });
        const lost = done.includes(false) && new HttpError(409, "leaseLost", LEASE_LOST);
        if (lost) group.forEach(({ index }, at) => done[at] || fail(index, lost));
      } catch (error) {
        // These errors apply to the entire request.
        if (["forbidden", "unknownQueue"].includes(problemOf(error).code)) throw error;
        for (const { index } of group) fail(index, error);
      }
    }),
  );
  return { results };
}

function numbersOf(report: QueueNumbers): Pick<Queue, keyof typeof numbers> {
  return {
    available: report.available,
    ...availableRangeOf(report),
    acquired: report.acquired,
    delayed: report.delayed,
    deadLettersPending: report.deadLettersPending,
    deadLetters: report.deadLetters,
    finished: report.finished ?? 0,
    retriedTotal: report.retriedTotal,
    deadTotal: report.deadTotal,
    lostTotal: report.lostTotal,
    unacceptedLost: report.unacceptedLost ?? 0,
    behindTransaction: report.behindTransaction ?? 0,
    isFull: report.isFull,
    problem: report.problem,
    oldestTime: timeText(report.oldestMs ?? -1),
  };
}

function queueOf(report: Versioned<QueueReport>): Queue {
  const { queue: name, topic, unavailable: unavailablePartitions, version } = report;
  return { topic, name, ...numbersOf(report), unavailablePartitions, version };
}

async function detailsOf({ queues }: Broker, name: QueueName): Promise<QueueDetails> {
  await queues.list(name); // this node's metadata may not have the queue yet
  const [report] = await queues.reports([name]);
  if (report === undefined) throw unknownQueue(name);
  return {
    ...queueOf(report),
    workers: [...report.workers],
    partitions: report.partitions.map((each) => (
      {
        partition: each.partition,
        startOffset: each.start,
        endOffset: each.end,
        ...numbersOf(each),
      }
    )),
    settings: settingsJson(queues.settings(name, HTTP_QUEUE).describe()),
  };
}
