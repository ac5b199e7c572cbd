/**
 * Routes for queues: what workers do, and what operators see.
 *
 * A receipt is `partition.offset.holder`. The holder is random, and differs from take to take.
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
import { type LongValueSink, Message, messageJson, timeText } from "./message_json.ts";
import { pageBytes, takeBytes } from "./messages.ts";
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

/** Messages in one request. */
const JOBS_MAX = 1000;
/** Shorter than the time after which proxies usually give a request up. */
const WAIT_MS_MAX = 50_000;
const REASON_CHARS_MAX = 200;
const RECEIPT = /^(\d{1,5})\.(\d{1,15})\.(\w{16})$/;
const LEASE_LOST =
  "the lease has ended, and the job is with another worker, finished, dead or queued again";
const OF_HTTP = { isShareGroup: false };

/** A message that a worker has taken. */
export const Job = Message.extend({
  receipt: z.string().describe("Name it to accept, release, reject or extend the job"),
  attempt: count.describe("1 the first time"),
}).openapi("Job");
export type Job = z.infer<typeof Job>;

/** What a worker gets. */
export const Jobs = z.object({
  jobs: z.array(Job),
  leaseMs: count.describe("Nobody else gets them for so long"),
  attemptsMax: count.describe("The queue's `share.delivery.count.limit`"),
  alone: z.boolean().describe(
    "The only job is a retry that must be isolated: run it while the process runs no other job",
  ),
  afterExpiry: z.boolean().describe(
    "That job's previous lease expired without a result, so its worker may have crashed",
  ),
}).openapi("Jobs");
export type Jobs = z.infer<typeof Jobs>;

/** What became of each receipt. */
export const JobResults = z.object({
  results: z.array(z.object({
    receipt: z.string(),
    code: z.string().describe(
      "`done`, `leaseLost`, or the code of a problem such as `unavailable`",
    ),
    detail: z.string().optional(),
  })),
}).openapi("JobResults");
export type JobResults = z.infer<typeof JobResults>;

const numbers = {
  waiting: count.describe("Messages that a worker could get now"),
  taken: count.describe("Messages that workers have"),
  delayed: count.describe("Messages that wait for their time, as far as the queue has looked"),
  dying: count.describe("Dead messages whose letters are not written yet"),
  deadLetters: count.describe("Dead letters that were not sent back"),
  retried: count.describe("Attempts that have failed and were repeated, ever"),
  dead: count.describe("Messages that have died, ever"),
  lost: count.describe(
    "Messages that were deleted, or lost in a restore, before they were finished",
  ),
  oldestTime: time.nullable().describe("The time of the first waiting message"),
  isFull: z.boolean().describe("So many are delayed or dying that no new messages are given out"),
  problem: z.string().nullable().describe(
    "What is wrong with its dead letters or delayed messages",
  ),
};

/** A queue in a list. */
export const Queue = z.object({
  topic: z.string(),
  name: z.string(),
  ...numbers,
  unavailablePartitions: count.describe("Partitions that don't answer. The numbers lack them"),
}).openapi("Queue");
export type Queue = z.infer<typeof Queue>;

/** Everything about one queue. */
export const QueueDetails = Queue.extend({
  workers: z.array(z.object({ worker: z.string(), taken: count })).describe("Who has messages"),
  partitions: z.array(z.object({
    partition: count,
    start: count.describe("All messages before this offset are finished"),
    end: count,
    ...numbers,
  })),
  settings: z.array(Setting),
}).openapi("QueueDetails");
export type QueueDetails = z.infer<typeof QueueDetails>;

/** A page of queues. */
export const QueuePage = z.object({ queues: z.array(Queue), ...page }).openapi("QueuePage");
export type QueuePage = z.infer<typeof QueuePage>;

/** What happened to dead letters. */
export const RedriveResult = z.object({
  sent: count.describe("Their messages wait again"),
  deleted: count.describe("Neither the topic nor a letter has the message any more"),
  left: count.describe("Repeat the request for these, when workers have made room"),
}).openapi("RedriveResult");
export type RedriveResult = z.infer<typeof RedriveResult>;

/** A message that isn't finished. */
export const PendingMessage = z.object({
  partition: count,
  offset: count,
  state: z.enum(["waiting", "delayed", "taken"]),
  attempts: count.describe("Attempts that have ended"),
  dueTime: time.nullable().describe("When a delayed one is due"),
  worker: z.string().nullable().describe("Who has a taken one"),
  time: time.nullable().describe("The time of the message"),
  preview: z.string().nullable().describe("The beginning of its value"),
}).openapi("PendingMessage");
export type PendingMessage = z.infer<typeof PendingMessage>;

/** The first of them. */
export const PendingMessages = z.object({ jobs: z.array(PendingMessage) }).openapi(
  "PendingMessages",
);
export type PendingMessages = z.infer<typeof PendingMessages>;

/** The path of a queue. */
export const QUEUE_PATH = "/v1/topics/{topic}/queues/{queue}";
/** Its parameters. */
export const QueueParams = z.object({
  topic: TopicName,
  queue: z.string().min(1).max(QUEUE_NAME_CHARS_MAX).openapi({ example: "senders" }),
});
const receipts = listOf(z.string().regex(RECEIPT, "give a receipt as `take` has returned it"))
  .refine(({ length }) => length <= JOBS_MAX, `a request has at most ${JOBS_MAX} receipts`);
const reason = z.string().optional()
  .describe(`For the dead letter, which has its first ${REASON_CHARS_MAX} characters`);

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
  summary: "Create a queue, or change its settings",
  description: "Queues of the same name on other topics have the same settings.",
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
  responses: { 204: { description: "It is gone" }, ...PROBLEMS },
});

const take = createRoute({
  tags,
  method: "post",
  path: `${path}/take`,
  summary: "Take messages for a time",
  description:
    "Creates the queue, unless it was deleted or the topic has `auto.create.queues.enable=false`.",
  request: {
    params,
    query: z.object({
      count: integer(1, JOBS_MAX).default(1).describe("The most messages to take"),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe("How long to wait if there are none"),
      leaseMs: integer(1, LEASE_MS_MAX).optional().describe(
        "Default: the queue's `share.record.lock.duration.ms`",
      ),
      worker: z.string().max(100).optional().describe("A name for reports. Default: the address"),
    }),
  },
  responses: { 200: jsonOf(Jobs, "The jobs; none if the time is over"), ...PROBLEMS },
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
    responses: { 200: jsonOf(JobResults, "A result for each, once it is on disk"), ...PROBLEMS },
  });
}

const accept = acknowledgeRoute("accept", { summary: "Finish jobs", more: {} });
const release = acknowledgeRoute("release", {
  summary: "Give jobs back for another attempt",
  more: {
    reason,
    delayMs: count.max(DELAY_MS_MAX).optional().describe("Default: the queue's"),
    begun: z.boolean().optional().describe(
      "false: the worker has not begun these jobs. They lose no attempt, and have no default delay",
    ),
  },
});
const reject = acknowledgeRoute("reject", {
  summary: "Send jobs to the dead letters",
  more: { reason },
});
const extend = acknowledgeRoute("extend", {
  summary: "Keep jobs for longer",
  more: { leaseMs: count.min(1).max(LEASE_MS_MAX).optional().describe("From now on") },
});

const redriveMessages = createRoute({
  tags,
  method: "post",
  path: `${path}/redrive`,
  summary: "Send dead letters back",
  description:
    "Their messages wait again, in this queue only. One that was deleted is appended again.",
  request: { params },
  responses: { 200: jsonOf(RedriveResult, "What has happened"), ...PROBLEMS },
});

const listJobs = createRoute({
  tags,
  method: "get",
  path: `${path}/jobs`,
  summary: "Show jobs that aren't finished",
  description: "The first ten of each state. Of hundreds of delayed ones, most are only counted.",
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
  summary: "Release such a job, or put it aside",
  description:
    "Needs no receipt. `release`: it is due at once. `reject`: it goes to the dead letters.",
  request: {
    params: params.extend({
      partition: integer(0, PARTITION_MAX),
      offset: integer(0, Number.MAX_SAFE_INTEGER),
      action: z.enum(["release", "reject"]),
    }),
  },
  responses: { 204: { description: "It is on disk" }, ...PROBLEMS },
});

/** Makes the routes. */
export function queueRoutes(): App {
  const app = newApp();
  app.openapi(listQueues, async (context) => {
    const { queues } = context.var.access.broker();
    const all = (await queues.list()).map(({ name: queue, topic }) => ({ queue, topic }));
    const query = context.req.valid("query");
    // A space comes before all that a topic's name can have, so the order stays.
    const { items, place } = pageOf(all, ({ queue, topic }) => `${topic} ${queue}`, query);
    return context.json({ ...place, queues: (await queues.reports(items)).map(queueOf) }, 200);
  });
  app.openapi(getQueue, async (context) => {
    const name = context.req.valid("param");
    return context.json(await detailsOf(context.var.access.broker(), name), 200);
  });
  app.openapi(putQueue, async (context) => {
    const name = context.req.valid("param");
    const broker = context.var.access.broker();
    const given = Object.entries(context.req.valid("json").settings);
    const changes = parseSettings(GROUP_SETTINGS, given);
    // A request that is refused changes nothing.
    context.var.access.must("read", "group", name.queue);
    context.var.access.must("read", "topic", name.topic);
    await broker.firstOffset(name.topic);
    if (given.length > 0) await broker.queues.configure(name.queue, changes);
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
    const { action, offset, ...place } = context.req.valid("param");
    const { queues } = context.var.access.broker();
    if (await queues.decide(place, offset, action)) return context.body(null, 204);
    const text = `message ${offset} is finished, dead, or not among the jobs that are shown`;
    throw new HttpError(409, "leaseLost", text);
  });
  addWorkerRoutes(app);
  return app;
}

function addWorkerRoutes(app: App): void {
  app.openapi(take, async (context) => {
    // The other calls of a worker have a body. Here it would be ignored, and the worker would never wait.
    if (Number(context.req.header("content-length")) > "{}".length) {
      const detail = "take has no body: write its parameters as in take?count=10&waitMs=5000";
      throw new HttpError(400, "invalidRequest", detail);
    }
    const { session } = context.env;
    const { client } = session;
    const name = context.req.valid("param");
    const { count, leaseMs = null, waitMs, worker } = context.req.valid("query");
    const { queues } = context.var.access.broker();
    const closed = context.req.raw.signal;
    const holder = queues.newLeaseHolder();
    const taken = await queues.take({
      queue: name.queue,
      topics: [{ topic: name.topic, partitions: null }],
      count,
      holder,
      isPortable: true,
      leaseMs,
      waitMs,
      worker: worker ?? client.connection.remote,
      // Workers that wait reserve nothing: there may be thousands.
      bytesMax: () => pageBytes(client.budgets.responses),
      signals: [closed, session.finishing],
    });
    if (taken.length > 0) takeBytes(client, closed);
    const jobs = taken.flatMap((some) =>
      jobsOf(some, { holder, longValues: context.env.longValues })
    );
    const { attemptsMax, leaseMs: defaultMs } = queues.settings(name, OF_HTTP);
    const alone = taken.some(({ deliveryMax }) => deliveryMax === 1);
    const afterExpiry = taken.some(({ isAfterExpiry }) => isAfterExpiry);
    const response = { jobs, leaseMs: leaseMs ?? defaultMs, attemptsMax, alone, afterExpiry };
    return context.json(response, 200);
  });
  app.openapi(accept, async (context) => {
    const said = { ...context.req.valid("json"), action: "accept" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), said),
      200,
    );
  });
  app.openapi(release, async (context) => {
    const { begun = true, delayMs: ms, ...rest } = context.req.valid("json");
    const said = { ...rest, ms, action: begun ? "release" as const : "return" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), said),
      200,
    );
  });
  app.openapi(reject, async (context) => {
    const said = { ...context.req.valid("json"), action: "reject" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), said),
      200,
    );
  });
  app.openapi(extend, async (context) => {
    const { leaseMs: ms, receipts } = context.req.valid("json");
    const said = { receipts, ms, action: "extend" as const };
    return context.json(
      await acknowledge(context.var.access.broker(), context.req.valid("param"), said),
      200,
    );
  });
}

function jobsOf(
  taken: Taken,
  { holder, longValues }: { holder: string; longValues: LongValueSink },
): Job[] {
  const { partition, spans } = taken;
  const jobs: Job[] = [];
  const reader = new MessageReader(taken, { offset: spans[0]!.first });
  for (const { attempt, end, first } of spans) {
    while (reader.offset < end - 1 && reader.next()) {
      if (reader.offset < first) continue;
      const receipt = `${partition}.${reader.offset}.${holder}`;
      const message = messageJson(partition, reader.message(), longValues);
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
    const said = { first, end: first + 1, holder: holder!, action, ms, reason: cause };
    return { index, partition: Number(partition), said };
  });
  await Promise.all(
    [...Map.groupBy(all, ({ partition }) => partition)].map(async ([partition, some]) => {
      const fail = (index: number, error: unknown) => {
        const { code, detail } = problemOf(error);
        results[index] = { receipt: receipts[index]!, code, detail };
      };
      try {
        const said = some.map((each) => each.said);
        const done = await queues.acknowledge(
          { queue: name.queue, topic: name.topic, partition },
          said,
          {
            isAllOrNothing: false,
          },
        );
        const lost = done.includes(false) && new HttpError(409, "leaseLost", LEASE_LOST);
        if (lost) some.forEach(({ index }, at) => done[at] || fail(index, lost));
      } catch (error) {
        // Nothing of the request can succeed then.
        if (["forbidden", "unknownQueue"].includes(problemOf(error).code)) throw error;
        for (const { index } of some) fail(index, error);
      }
    }),
  );
  return { results };
}

function numbersOf(report: QueueNumbers): Pick<Queue, keyof typeof numbers> {
  const { dead, deadLetters, delayed, dying, isFull, lost, problem, retried, taken, waiting } =
    report;
  return {
    waiting,
    taken,
    delayed,
    dying,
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
  await queues.list(name); // this node may not know it yet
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
