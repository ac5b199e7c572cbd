/**
 * Administrative queue routes: history, purge, seek, and listing and redriving individual dead
 * letters.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { SeekTarget } from "../../../features/queues/mod.ts";
import { timeText } from "../common/message_json.ts";
import { HttpError } from "../common/problems.ts";
import { changedError } from "../common/versions.ts";
import { DeadLetterLimit, QUEUE, QueueParams, requireDeadLetterLimit } from "./queues.ts";
import { contentOf, jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { timeMsOf } from "../common/message_json.ts";
import {
  count,
  integer,
  offsetList,
  only,
  PARTITION_MAX,
  PartitionOffset,
  time,
  Trend,
  zonedTime,
} from "../common/schemas.ts";

/** The result of a purge. */
export const QueuePurge = z.object({
  purged: count.describe("Number of jobs that were available or delayed when the purge started"),
}).openapi("QueuePurge");
export type QueuePurge = z.infer<typeof QueuePurge>;

const QueuePurgeEnds = only({
  offsets: offsetList(PartitionOffset).optional()
    .describe("Purge only the jobs before these offsets, such as each partition's `endOffset`"),
  limit: count.optional().describe(
    "With `offsets`: if there are more such jobs, purge none and return 409",
  ),
}).refine(({ limit, offsets }) => limit === undefined || offsets, "limit needs offsets").openapi(
  "QueuePurgeEnds",
);

const SeekOffset = PartitionOffset.extend({
  from: count.optional().describe(
    "The dry run's `from`. If the seek would now skip more, or replay instead of skip, it returns 412",
  ),
}).openapi("SeekOffset");

/** The number of discarded dead letters. */
export const QueueDiscard = z.object({ discarded: count }).openapi("QueueDiscard");
export type QueueDiscard = z.infer<typeof QueueDiscard>;

const seekOptions = {
  partition: count.max(PARTITION_MAX).optional().describe("Default: all"),
  dryRun: z.boolean().optional().describe("Return the changes without applying them"),
};

/** The target of a seek. */
export const QueueSeek = z.union([
  only({ ...seekOptions, offset: count }),
  only({
    ...seekOptions,
    time: zonedTime,
  }).describe("Seek to the first message at or after this time"),
  only({ ...seekOptions, to: z.enum(["earliest", "latest"]) }),
  only({ dryRun: seekOptions.dryRun, offsets: offsetList(SeekOffset) })
    .describe("Seek to these offsets, such as those of a dry run"),
]).openapi("QueueSeek");
export type QueueSeek = z.infer<typeof QueueSeek>;

/** The offsets that a seek changes. */
export const QueueChanges = z.object({
  changes: z.array(z.object({
    partition: count,
    from: count.describe("The first unacknowledged offset before the seek"),
    to: count,
  })),
}).openapi("QueueChanges");
export type QueueChanges = z.infer<typeof QueueChanges>;

/** A dead letter that has not been redriven. */
export const DeadLetter = z.object({
  deadLetterOffset: count.describe(
    "Offset in the dead-letter topic. Pass it to redrive this dead letter",
  ),
  partition: count.describe("Partition of the original message"),
  offset: count.describe("Offset of the original message"),
  attempts: count,
  reason: z.string(),
  timestamp: time.nullable().describe("When the dead letter was written"),
  preview: z.string().nullable()
    .describe("A prefix of the value. Requires `read` on the dead-letter topic"),
}).openapi("DeadLetter");
export type DeadLetter = z.infer<typeof DeadLetter>;

/** A page of dead letters, oldest first. */
export const DeadLetterPage = z.object({
  topic: z.string().describe("The dead-letter topic; empty if the queue has none"),
  deadLetters: z.array(DeadLetter),
  earlierTopics: z.array(z.string()).optional().describe(
    "Former dead-letter topics with pending dead letters. Those can only be redriven or discarded all at once",
  ),
  next: count.nullable().describe(
    "`after` for the next page, even if this page is empty; null on the last page",
  ),
}).openapi("DeadLetterPage");
export type DeadLetterPage = z.infer<typeof DeadLetterPage>;

/** A queue's message counts over time. */
export const QueueHistory = z.object({
  available: Trend,
  acquired: Trend,
  delayed: Trend,
  deadLetters: Trend,
}).openapi("QueueHistory");
export type QueueHistory = z.infer<typeof QueueHistory>;

const offset = integer(0, Number.MAX_SAFE_INTEGER);

/** The administrative queue routes. */
export const QUEUE_OPERATION_ROUTES: readonly Route[] = [
  route("GET /v1/topics/{topic}/queues/{queue}/history", {
    id: "getQueueHistory",
    isUnstable: true,
    summary: "Get a queue's counts in the last hour",
    description: "Nodes keep the samples of 1,000 queues in memory, so a restart leaves a gap.",
    params: QueueParams,
    response: jsonOf(QueueHistory, "The counts; empty if the queue has no samples"),
  }, ({ broker, params }) => broker.queueHistory(params)),

  route("POST /v1/topics/{topic}/queues/{queue}/purge", {
    id: "purgeQueue",
    summary: "Purge all available and delayed jobs",
    description: "Acquired jobs, dead letters and the topic are not affected.",
    params: QueueParams,
    target: QUEUE,
    body: contentOf(QueuePurgeEnds),
    response: jsonOf(QueuePurge, "The purge is durable"),
  }, async ({ broker, json, params }) => {
    const { limit, offsets } = (json ?? {}) as z.output<typeof QueuePurgeEnds>;
    return { purged: await broker.queues.purge(params, offsets && { limit, offsets }) };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/seek", {
    id: "seekQueue",
    summary: "Seek a queue to an offset or a time",
    description:
      "Earlier messages count as acknowledged, and later ones become new jobs. All leases are revoked.",
    params: QueueParams,
    target: QUEUE,
    json: QueueSeek,
    response: jsonOf(QueueChanges, "The old and new offsets"),
  }, async ({ broker, json, params }) => {
    const { dryRun: isDryRun = false } = json;
    const partition = "offsets" in json ? null : json.partition ?? null;
    const target = { to: targetOf(json), partition, isDryRun };
    if ("offsets" in json) {
      const current = await broker.queues.seek(params, { ...target, isDryRun: true });
      const isAsShown = ({ from, to }: QueueChanges["changes"][number], index: number) => {
        const shown = json.offsets[index]!.from ?? from;
        return from >= Math.min(shown, to) && (from <= to || shown > to);
      };
      if (!current.every(isAsShown)) throw changedError("the queue's position");
    }
    return { changes: await broker.queues.seek(params, target) };
  }),

  route("GET /v1/topics/{topic}/queues/{queue}/dead-letters", {
    id: "listDeadLetters",
    summary: "List dead letters",
    description:
      "Lists the dead letters in the queue's current `errors.deadletterqueue.topic.name` that have not been redriven.",
    params: QueueParams,
    query: z.object({
      after: offset.optional().describe("`next` from the previous page, or a `deadLetterOffset`"),
    }),
    response: jsonOf(DeadLetterPage, "A page"),
  }, async ({ broker, params, query: { after = -1 } }) => {
    const page = await broker.queues.deadLetters(params, { from: after + 1 });
    const deadLetters = page.deadLetters.map(({ timestampMs, ...deadLetter }) => ({
      ...deadLetter,
      timestamp: timeText(timestampMs),
    }));
    return { ...page, deadLetters, next: page.next === null ? null : page.next - 1 };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/dead-letters/{offset}/redrive", {
    id: "redriveDeadLetter",
    summary: "Redrive one dead letter",
    params: QueueParams.extend({ offset: offset.describe("Its `deadLetterOffset`") }),
    target: QUEUE,
    response: noContent("The job is available again"),
  }, async ({ broker, params: { offset: deadLetterOffset, ...name } }) => {
    const outcome = await broker.queues.redriveSingle(name, { deadLetterOffset });
    if (outcome === "done") return;
    if (outcome === "deleted") {
      const detail =
        `cannot redrive dead letter ${deadLetterOffset}: the original message was deleted from ${name.topic}, ` +
        "and no copy can be appended. The dead letter stays until you discard it";
      throw new HttpError(410, "offsetOutOfRange", detail);
    }
    throw unknownDeadLetter(name.queue, deadLetterOffset);
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/dead-letters/{offset}/discard", {
    id: "discardDeadLetter",
    summary: "Discard one dead letter",
    params: QueueParams.extend({ offset: offset.describe("Its `deadLetterOffset`") }),
    target: QUEUE,
    response: jsonOf(QueueDiscard, "The queue no longer lists it"),
  }, async ({ broker, params: { offset, ...name } }) => {
    if (await broker.queues.discard(name, offset) === 0) {
      throw unknownDeadLetter(name.queue, offset);
    }
    return { discarded: 1 };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/discard", {
    id: "discardDeadLetters",
    summary: "Discard all dead letters",
    description: "They stay in the dead-letter topic, but can't be redriven.",
    params: QueueParams,
    target: QUEUE,
    query: DeadLetterLimit,
    response: jsonOf(QueueDiscard, "The queue no longer lists them"),
  }, async ({ broker, params, query }) => {
    await requireDeadLetterLimit(broker, params, query);
    return { discarded: await broker.queues.discard(params, null) };
  }),
];

function unknownDeadLetter(queue: string, offset: number): HttpError {
  const detail =
    `no dead letter at offset ${offset} in queue ${queue}: check whether it was already redriven or discarded`;
  return new HttpError(404, "unknownDeadLetter", detail);
}

function targetOf(seek: QueueSeek): SeekTarget {
  if ("offsets" in seek) return { offsets: seek.offsets };
  if ("offset" in seek) return { offset: seek.offset };
  return "time" in seek ? { timeMs: timeMsOf(seek.time) } : seek.to;
}
