/**
 * Routes for operators of queues: purge, seek, and single dead letters.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { SeekTarget } from "../../features/queues/mod.ts";
import { timeText } from "./message_json.ts";
import { HttpError } from "./problems.ts";
import { QUEUE_PATH, QueueParams } from "./queues.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { count, integer, only, PARTITION_MAX, time } from "./schemas.ts";

/** What a purge has dropped. */
export const QueuePurge = z.object({
  purged: count.describe("Jobs that were waiting or delayed when the purge began"),
}).openapi("QueuePurge");
export type QueuePurge = z.infer<typeof QueuePurge>;

const seekOptions = {
  partition: count.max(PARTITION_MAX).optional().describe("Default: all"),
  dryRun: z.boolean().optional().describe("Only say what would change"),
};

/** Where to move a queue. */
export const QueueSeek = z.union([
  only({ ...seekOptions, offset: count }),
  only({
    ...seekOptions,
    time: z.iso.datetime({ offset: true, error: "write it as 2026-12-20T22:50:00Z" }),
  }).describe("To the first message at or after this time"),
  only({ ...seekOptions, to: z.enum(["earliest", "latest"]) }),
]).openapi("QueueSeek");
export type QueueSeek = z.infer<typeof QueueSeek>;

/** What a seek changes. */
export const QueueChanges = z.object({
  changes: z.array(z.object({
    partition: count,
    from: count.describe("The first unfinished offset before the seek"),
    to: count,
  })),
}).openapi("QueueChanges");
export type QueueChanges = z.infer<typeof QueueChanges>;

/** A dead letter that was not sent back. */
export const DeadLetter = z.object({
  deadLetterOffset: count.describe(
    "Its offset in the dead-letter topic. Name it to send the letter back",
  ),
  partition: count.describe("The partition of its job"),
  offset: count.describe("The offset of its job"),
  attempts: count,
  reason: z.string(),
  time: time.nullable().describe("When the letter was written"),
  preview: z.string().nullable()
    .describe("The beginning of its value. It needs `read` on the dead-letter topic"),
}).openapi("DeadLetter");
export type DeadLetter = z.infer<typeof DeadLetter>;

/** A page of them, the oldest first. */
export const DeadLetterPage = z.object({
  topic: z.string().describe("The dead-letter topic; empty: the queue has none"),
  letters: z.array(DeadLetter),
  next: count.nullable().describe(
    "`from` for the next page, also after an empty one; null: the end",
  ),
}).openapi("DeadLetterPage");
export type DeadLetterPage = z.infer<typeof DeadLetterPage>;

const tags = ["Queues"];
const offset = integer(0, Number.MAX_SAFE_INTEGER);

const purge = createRoute({
  tags,
  method: "post",
  path: `${QUEUE_PATH}/purge`,
  summary: "Drop all waiting and delayed jobs",
  description: "Workers keep the jobs that they have. Dead letters and the topic don't change.",
  request: { params: QueueParams },
  responses: { 200: jsonOf(QueuePurge, "It is on disk"), ...PROBLEMS },
});

const seek = createRoute({
  tags,
  method: "post",
  path: `${QUEUE_PATH}/seek`,
  summary: "Move a queue to an offset or a time",
  description: "Earlier jobs are finished, and all later messages are new jobs. All leases end.",
  request: { params: QueueParams, body: { required: true, ...contentOf(QueueSeek) } },
  responses: { 200: jsonOf(QueueChanges, "What has changed, or would change"), ...PROBLEMS },
});

const listDeadLetters = createRoute({
  tags,
  method: "get",
  path: `${QUEUE_PATH}/dead-letters`,
  summary: "List dead letters",
  description:
    "Those in the queue's present `errors.deadletterqueue.topic.name` that were not sent back.",
  request: {
    params: QueueParams,
    query: z.object({ from: offset.default(0).describe("`next` of the page before") }),
  },
  responses: { 200: jsonOf(DeadLetterPage, "A page"), ...PROBLEMS },
});

const redriveSingle = createRoute({
  tags,
  method: "post",
  path: `${QUEUE_PATH}/dead-letters/{offset}/redrive`,
  summary: "Send one dead letter back (redrive)",
  request: { params: QueueParams.extend({ offset: offset.describe("Its `deadLetterOffset`") }) },
  responses: { 204: { description: "Its job waits again" }, ...PROBLEMS },
});

/** Makes the routes. */
export function queueOperationRoutes(): App {
  const app = newApp();
  app.openapi(purge, async (context) => {
    const { queues } = context.var.access.broker();
    return context.json({ purged: await queues.purge(context.req.valid("param")) }, 200);
  });
  app.openapi(seek, async (context) => {
    const { queues } = context.var.access.broker();
    const body = context.req.valid("json");
    const { dryRun: isDryRun = false, partition = null } = body;
    const changes = await queues.seek(context.req.valid("param"), {
      to: targetOf(body),
      partition,
      isDryRun,
    });
    return context.json({ changes }, 200);
  });
  app.openapi(listDeadLetters, async (context) => {
    const { queues } = context.var.access.broker();
    const page = await queues.deadLetters(context.req.valid("param"), context.req.valid("query"));
    const letters = page.letters.map(({ timestampMs, ...letter }) => ({
      ...letter,
      time: timeText(timestampMs),
    }));
    return context.json({ ...page, letters }, 200);
  });
  app.openapi(redriveSingle, async (context) => {
    const { queues } = context.var.access.broker();
    const { offset: deadLetterOffset, ...name } = context.req.valid("param");
    const outcome = await queues.redriveSingle(name, { deadLetterOffset });
    if (outcome === "done") return context.body(null, 204);
    if (outcome === "deleted") {
      const detail =
        `the message of dead letter ${deadLetterOffset} is no longer in ${name.topic}, and can't be appended again`;
      throw new HttpError(410, "offsetOutOfRange", detail);
    }
    const detail =
      `queue ${name.queue} has no dead letter at offset ${deadLetterOffset}, or it was sent back already`;
    throw new HttpError(404, "unknownDeadLetter", detail);
  });
  return app;
}

function targetOf(seek: QueueSeek): SeekTarget {
  if ("offset" in seek) return { offset: seek.offset };
  return "time" in seek ? { timeMs: Date.parse(seek.time) } : seek.to;
}
