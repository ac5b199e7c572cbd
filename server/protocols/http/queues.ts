/**
 * Queue routes for workers and operators.
 *
 * A receipt is `partition.offset.holder`. The lease holder is a random id, generated for each take request.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { Broker } from "../../broker/mod.ts";
import { parseSettings } from "../../common/mod.ts";
import { MessageReader } from "../../records/mod.ts";
import {
  type Acknowledgement,
  DELAY_MS_MAX,
  GROUP_SETTINGS,
  LEASE_MS_MAX,
  QUEUE_NAME_CHARS_MAX,
  type QueueName,
  type QueueNumbers,
  type QueueReport,
  type Taken,
  unknownQueue,
} from "../../features/queues/mod.ts";
import { type LargeValueSink, Message, messageJson, timeText } from "./message_json.ts";
import { pageBytes, reservePageBytes } from "./messages.ts";
import { HttpError, problemOf } from "./problems.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import {
  count,
  integer,
  listOf,
  only,
  page,
  pageOf,
  PageQuery,
  PARTITION_MAX,
  time,
  TopicName,
} from "./schemas.ts";
import { Setting, SettingChanges, settingsJson } from "./settings.ts";

/** Maximum number of messages per request. */
const JOBS_MAX = 1000;
/** Maximum long-poll time, in milliseconds. It is below the usual proxy timeout. */
const WAIT_MS_MAX = 50_000;
const REASON_CHARS_MAX = 200;
const RECEIPT = /^(\d{1,5})\.(\d{1,15})\.(\w{16})$/;
const LEASE_LOST =
  "the lease has expired, and the job was redelivered, acknowledged, dead-lettered or requeued";
const OF_HTTP = { isShareGroup: false };

/** A message that a worker has acquired. */
export const Job = Message.extend({
  receipt: z.string().describe("Pass it to accept, release, reject or extend the job"),
  attempt: count.describe("The delivery attempt, starting at 1"),
}).openapi("Job");
export type Job = z.infer<typeof Job>;

/** The response to a take request. */
export const Jobs = z.object({
  jobs: z.array(Job),
  leaseMs: count.describe("Lease duration. No other worker receives the jobs during it"),
  attemptsMax: count.describe("The queue's `share.delivery.count.limit`"),
  isolated: z.boolean().describe(
    "Whether the single job is an isolated retry. The process should run no other job concurrently",
  ),
  afterExpiry: z.boolean().describe(
    "Whether that job's previous lease expired unacknowledged, so its worker may have crashed",
  ),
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
  waiting: count.describe("Messages available for delivery"),
  acquired: count.describe("Messages acquired by workers"),
  delayed: count.describe("Delayed messages, in the range that the queue has scanned"),
  archiving: count.describe("Failed messages whose dead letters are not written yet"),
  deadLetters: count.describe("Dead letters that have not been redriven"),
  retried: count.describe("Total number of failed delivery attempts that were retried"),
  dead: count.describe("Total number of messages that failed permanently"),
  lost: count.describe(
    "Messages that were deleted, or lost in a restore, before they were acknowledged",
  ),
  oldestTime: time.nullable().describe("Timestamp of the first available message"),
  isFull: z.boolean().describe(
    "Whether delivery of new messages is paused because too many are delayed or archiving",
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
}).openapi("Queue");
export type Queue = z.infer<typeof Queue>;

/** A queue with its workers, partitions and settings. */
export const QueueDetails = Queue.extend({
  workers: z.array(z.object({ worker: z.string(), acquired: count })).describe("The lease holders"),
  partitions: z.array(z.object({
    partition: count,
    start: count.describe("Start offset. No message before it is pending"),
    end: count,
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
  deleted: count.describe("Messages that exist neither in the topic nor in a dead letter"),
  remaining: count.describe("Dead letters that did not fit. Retry when the queue has capacity"),
}).openapi("RedriveResult");
export type RedriveResult = z.infer<typeof RedriveResult>;

/** A message that has not been acknowledged yet. */
export const PendingMessage = z.object({
  partition: count,
  offset: count,
  state: z.enum(["waiting", "delayed", "acquired"]),
  attempts: count.describe("Number of completed delivery attempts"),
  dueTime: time.nullable().describe("When the message is due, if it is delayed"),
  worker: z.string().nullable().describe("The lease holder, if the message is acquired"),
  time: time.nullable().describe("The message's timestamp"),
  preview: z.string().nullable().describe("A prefix of the value"),
}).openapi("PendingMessage");
export type PendingMessage = z.infer<typeof PendingMessage>;

/** A sample of a queue's pending messages. */
export const PendingMessages = z.object({ jobs: z.array(PendingMessage) }).openapi(
  "PendingMessages",
);
export type PendingMessages = z.infer<typeof PendingMessages>;

/** The path of a queue. */
export const QUEUE_PATH = "/v1/topics/{topic}/queues/{queue}";
/** The parameters of {@link QUEUE_PATH}. */
export const QueueParams = z.object({
  topic: TopicName,
  queue: z.string().min(1).max(QUEUE_NAME_CHARS_MAX).openapi({ example: "senders" }),
});
const receipts = listOf(z.string().regex(RECEIPT, "expected a receipt returned by `take`"))
  .refine(({ length }) => length <= JOBS_MAX, `expected at most ${JOBS_MAX} receipts`);
const reason = z.string().optional()
  .describe(`Stored in the dead letter, truncated to ${REASON_CHARS_MAX} characters`);

const tags = ["Queues"];
const path = QUEUE_PATH, params = QueueParams;

const listQueues = createRoute({
  tags,
  method: "get",
  path: "/v1/queues",
  summary: "List queues by topic and name",
  request: { query: PageQuery },
  responses: { 200: jsonOf(QueuePage, "A page"), ...PROBLEMS },
});

const getQueue = createRoute({
  tags,
  method: "get",
  path,
  summary: "Describe a queue",
  request: { params },
  responses: { 200: jsonOf(QueueDetails, "The queue"), ...PROBLEMS },
});

const putQueue = createRoute({
  tags,
  method: "put",
  path,
  summary: "Create a queue or change its settings",
  description: "Settings are shared by all queues with the same name, across topics.",
  request: { params, body: { required: true, ...contentOf(only({ settings: SettingChanges })) } },
  responses: { 200: jsonOf(QueueDetails, "The queue"), ...PROBLEMS },
});

const deleteQueue = createRoute({
  tags,
  method: "delete",
  path,
  summary: "Delete a queue",
  description:
    "The topic keeps its messages. Workers get `unknownQueue` until PUT creates the queue again.",
  request: { params },
  responses: { 204: { description: "The queue was deleted" }, ...PROBLEMS },
});

const take = createRoute({
  tags,
  method: "post",
  path: `${path}/take`,
  summary: "Acquire jobs with a lease",
  description:
    "Creates the queue, unless it was deleted or the topic has `auto.create.queues.enable=false`.",
  request: {
    params,
    query: z.object({
      count: integer(1, JOBS_MAX).default(1).describe("Maximum number of jobs to acquire"),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe("Maximum time to wait for a job"),
      leaseMs: integer(1, LEASE_MS_MAX).optional().describe(
        "Default: the queue's `share.record.lock.duration.ms`",
      ),
      worker: z.string().max(100).optional().describe(
        "The worker's name in reports. Default: the client's address",
      ),
    }),
  },
  responses: { 200: jsonOf(Jobs, "The jobs; empty if the wait timed out"), ...PROBLEMS },
});

function acknowledgeRoute<
  const Action extends Acknowledgement["action"],
  More extends z.ZodRawShape,
>(
  action: Action,
  { more, summary }: { summary: string; more: More },
) {
  return createRoute({
    tags,
    method: "post",
    path: `${path}/${action}`,
    summary,
    request: { params, body: { required: true, ...contentOf(only({ receipts, ...more })) } },
    responses: { 200: jsonOf(JobResults, "The durable result for each receipt"), ...PROBLEMS },
  });
}

const accept = acknowledgeRoute("accept", { summary: "Acknowledge completed jobs", more: {} });
const release = acknowledgeRoute("release", {
  summary: "Release jobs for another delivery attempt",
  more: {
    reason,
    delayMs: count.max(DELAY_MS_MAX).optional().describe("Default: the queue's backoff"),
    started: z.boolean().optional().describe(
      "false if the worker has not started these jobs. No attempt is counted, and no default delay applies",
    ),
  },
});
const reject = acknowledgeRoute("reject", {
  summary: "Reject and dead-letter jobs",
  more: { reason },
});
const extend = acknowledgeRoute("extend", {
  summary: "Renew the leases of jobs",
  more: {
    leaseMs: count.min(1).max(LEASE_MS_MAX).optional().describe("New lease duration, from now"),
  },
});

const redriveMessages = createRoute({
  tags,
  method: "post",
  path: `${path}/redrive`,
  summary: "Redrive dead letters",
  description:
    "Makes their messages available again, in this queue only. A deleted message is appended again.",
  request: { params },
  responses: { 200: jsonOf(RedriveResult, "The result of the redrive"), ...PROBLEMS },
});

const listJobs = createRoute({
  tags,
  method: "get",
  path: `${path}/jobs`,
  summary: "List pending jobs",
  description:
    "Returns the first ten jobs in each state. If hundreds are delayed, most are only counted.",
  request: {
    params,
    query: z.object({
      partition: integer(0, PARTITION_MAX).optional().describe("Default: the first four with jobs"),
    }),
  },
  responses: { 200: jsonOf(PendingMessages, "The jobs"), ...PROBLEMS },
});

const decide = createRoute({
  tags,
  method: "post",
  path: `${path}/jobs/{partition}/{offset}/{action}`,
  summary: "Release or reject a pending job",
  description:
    "Requires no receipt. `release` makes the job available immediately. `reject` dead-letters it.",
  request: {
    params: params.extend({
      partition: integer(0, PARTITION_MAX),
      offset: integer(0, Number.MAX_SAFE_INTEGER),
      action: z.enum(["release", "reject"]),
    }),
  },
  responses: { 204: { description: "The change is durable" }, ...PROBLEMS },
});

/** Creates the queue routes. */
export function queueRoutes(): App {
  const app = newApp();
  app.openapi(listQueues, async (context) => {
    const { queues } = context.var.access.broker();
    const all = (await queues.list()).map(({ name: queue, topic }) => ({ queue, topic }));
    const query = context.req.valid("query");
    // A space sorts before every character of a topic name, so the key preserves the order.
    const { items, paging } = pageOf(all, ({ queue, topic }) => `${topic} ${queue}`, query);
    return context.json({ ...paging, queues: (await queues.reports(items)).map(queueOf) }, 200);
  });
  app.openapi(getQueue, async (context) => {
    const name = context.req.valid("param");
    return context.json(await detailsOf(context.var.access.broker(), name), 200);
  });
  app.openapi(putQueue, async (context) => {
    const name = context.req.valid("param");
    const broker = context.var.access.broker();
    const settingEntries = Object.entries(context.req.valid("json").settings);
    const changes = parseSettings(GROUP_SETTINGS, settingEntries);
    // Check the ACLs first, so that a denied request changes nothing.
    context.var.access.must("read", "group", name.queue);
    context.var.access.must("read", "topic", name.topic);
    await broker.firstOffset(name.topic);
    if (settingEntries.length > 0) await broker.queues.configure(name.queue, changes);
    await broker.queues.create(name, OF_HTTP);
    return context.json(await detailsOf(broker, name), 200);
  });
  app.openapi(deleteQueue, async (context) => {
    const { queues } = context.var.access.broker();
    await queues.delete(context.req.valid("param"), { withSettings: true });
    return context.body(null, 204);
  });
  app.openapi(redriveMessages, async (context) => {
    const { queues } = context.var.access.broker();
    return context.json(await queues.redriveMessages(context.req.valid("param")), 200);
  });
  app.openapi(listJobs, async (context) => {
    const { queues } = context.var.access.broker();
    const { partition = null } = context.req.valid("query");
    const found = await queues.unfinished(context.req.valid("param"), partition);
    const jobs = found.map(({ dueMs, timestampMs, ...job }) => (
      { ...job, dueTime: timeText(dueMs ?? -1), time: timeText(timestampMs) }
    ));
    return context.json({ jobs }, 200);
  });
  app.openapi(decide, async (context) => {
    const { action, offset, ...target } = context.req.valid("param");
    const { queues } = context.var.access.broker();
    if (await queues.decide(target, offset, action)) return context.body(null, 204);
    const text =
      `message ${offset} of ${target.topic}/${target.partition} is not among the listed pending jobs of queue ${target.queue}`;
    throw new HttpError(409, "leaseLost", text);
  });
  addWorkerRoutes(app);
  return app;
}

function addWorkerRoutes(app: App): void {
  app.openapi(take, async (context) => {
    // Reject a body, which the other worker routes have. Ignoring it would silently drop `waitMs`.
    if (Number(context.req.header("content-length")) > "{}".length) {
      const detail = "take accepts no body: use query parameters, as in take?count=10&waitMs=5000";
      throw new HttpError(400, "invalidRequest", detail);
    }
    const { session } = context.env;
    const { client } = session;
    const name = context.req.valid("param");
    const { count, leaseMs = null, waitMs, worker } = context.req.valid("query");
    const { queues } = context.var.access.broker();
    const closed = context.req.raw.signal;
    const holder = queues.newLeaseHolder();
    const acquired = await queues.take({
      queue: name.queue,
      topics: [{ topic: name.topic, partitions: null }],
      count,
      holder,
      isPortable: true,
      leaseMs,
      waitMs,
      worker: worker ?? client.connection.remote,
      // Reserve nothing during the wait, because thousands of workers may be waiting.
      bytesMax: () => pageBytes(client.budgets.responses),
      signals: [closed, session.finishing],
    });
    if (acquired.length > 0) reservePageBytes(client, closed);
    const jobs = acquired.flatMap((messages) =>
      jobsOf(messages, { holder, largeValues: context.env.largeValues })
    );
    const { attemptsMax, leaseMs: defaultMs } = queues.settings(name, OF_HTTP);
    const isolated = acquired.some(({ deliveryMax }) => deliveryMax === 1);
    const afterExpiry = acquired.some(({ isAfterExpiry }) => isAfterExpiry);
    const response = { jobs, leaseMs: leaseMs ?? defaultMs, attemptsMax, isolated, afterExpiry };
    return context.json(response, 200);
  });
  app.openapi(accept, async (context) => {
    const acknowledgement = { ...context.req.valid("json"), action: "accept" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), acknowledgement),
      200,
    );
  });
  app.openapi(release, async (context) => {
    const { started = true, delayMs: ms, ...rest } = context.req.valid("json");
    const acknowledgement = {
      ...rest,
      ms,
      action: started ? "release" as const : "return" as const,
    };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), acknowledgement),
      200,
    );
  });
  app.openapi(reject, async (context) => {
    const acknowledgement = { ...context.req.valid("json"), action: "reject" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), acknowledgement),
      200,
    );
  });
  app.openapi(extend, async (context) => {
    const { leaseMs: ms, receipts } = context.req.valid("json");
    const acknowledgement = { receipts, ms, action: "extend" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), acknowledgement),
      200,
    );
  });
}

function jobsOf(
  acquired: Taken,
  { holder, largeValues }: { holder: string; largeValues: LargeValueSink },
): Job[] {
  const { partition, spans } = acquired;
  const jobs: Job[] = [];
  const reader = new MessageReader(acquired, { offset: spans[0]!.first });
  for (const { attempt, end, first } of spans) {
    while (reader.offset < end - 1 && reader.next()) {
      if (reader.offset < first) continue;
      const receipt = `${partition}.${reader.offset}.${holder}`;
      const message = messageJson(partition, reader.message(), largeValues);
      jobs.push(Object.assign(message, { receipt, attempt }));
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
  const cause = reason?.slice(0, REASON_CHARS_MAX).toWellFormed();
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
        const acknowledgement = group.map((each) => each.acknowledgement);
        const done = await queues.acknowledge(
          { queue: name.queue, topic: name.topic, partition },
          acknowledgement,
          {
            isAllOrNothing: false,
          },
        );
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
  const {
    dead,
    deadLetters,
    delayed,
    archiving,
    isFull,
    lost,
    problem,
    retried,
    acquired,
    waiting,
  } = report;
  return {
    waiting,
    acquired,
    delayed,
    archiving,
    deadLetters,
    retried,
    dead,
    lost,
    isFull,
    problem,
    oldestTime: timeText(report.oldestMs ?? -1),
  };
}

function queueOf(report: QueueReport): Queue {
  const { queue: name, topic, unavailable: unavailablePartitions } = report;
  return { topic, name, ...numbersOf(report), unavailablePartitions };
}

async function detailsOf({ queues }: Broker, name: QueueName): Promise<QueueDetails> {
  await queues.list(name); // this node's metadata may not have the queue yet
  const [report] = await queues.reports([name]);
  if (report === undefined) throw unknownQueue(name);
  return {
    ...queueOf(report),
    workers: [...report.workers],
    partitions: report.partitions.map((each) => (
      { partition: each.partition, start: each.start, end: each.end, ...numbersOf(each) }
    )),
    settings: settingsJson(queues.settings(name, OF_HTTP).describe()),
  };
}
