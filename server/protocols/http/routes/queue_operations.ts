/**
 * Administrative queue routes: history, purge, seek, and listing and redriving individual dead
 * letters.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { SeekTarget } from "../../../features/queues/mod.ts";
import { literalMatcher } from "../../../features/search/bytes_literal.ts";
import { MessagesQuery } from "./messages.ts";
import { timeText } from "../common/message_json.ts";
import { HttpError } from "../common/problems.ts";
import { conditionOf, IfMatch } from "../common/versions.ts";
import { deadLettersBefore, QueueParams } from "./queues.ts";
import { contentOf, jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { timeMsOf } from "../common/message_json.ts";
import {
  count,
  integer,
  offsetList,
  only,
  PARTITION_MAX,
  PreviewedOffset,
  time,
  Trend,
  zonedTime,
} from "../common/schemas.ts";

/** The result of a purge. */
export const QueuePurge = z.object({
  purged: count.describe("Number of available and delayed jobs that were dropped"),
}).openapi("QueuePurge");
export type QueuePurge = z.infer<typeof QueuePurge>;

const QueuePurgeEnds = only({
  offsets: offsetList(PreviewedOffset).optional()
    .describe("Purge only the jobs before these offsets, such as each partition's `endOffset`"),
}).openapi("QueuePurgeEnds");

/** The number of lost jobs that were accepted. */
export const QueueLoss = z.object({ accepted: count }).openapi("QueueLoss");
export type QueueLoss = z.infer<typeof QueueLoss>;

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
  only({
    dryRun: seekOptions.dryRun,
    offsets: offsetList(PreviewedOffset),
    replay: z.boolean().optional().describe(
      "With false, only skip: jobs at and after these offsets keep their state",
    ),
  })
    .describe("Seek to these offsets, such as those of a dry run"),
]).openapi("QueueSeek");
export type QueueSeek = z.infer<typeof QueueSeek>;

/** The offsets that a seek changes. */
export const QueueChanges = z.object({
  changes: z.array(z.object({
    partition: count,
    from: count.describe("The first unacknowledged offset before the seek"),
    to: count,
    replayed: count.describe("Upper bound of the completed messages that are delivered again"),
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
  endOffset: count.describe(
    "The end of the dead-letter topic. Later dead letters are at or after it",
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
    headers: IfMatch,
    body: contentOf(QueuePurgeEnds),
    response: jsonOf(QueuePurge, "The purge is durable"),
  }, async ({ broker, headers, json, params }) => {
    const { offsets } = (json ?? {}) as z.output<typeof QueuePurgeEnds>;
    return {
      purged: await broker.queues.purge(
        { ...params, ...conditionOf(headers) },
        offsets && { offsets },
      ),
    };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/seek", {
    id: "seekQueue",
    summary: "Seek a queue to an offset or a time",
    description:
      "Earlier messages count as acknowledged, and later ones become new jobs. All leases are revoked.",
    params: QueueParams,
    headers: IfMatch,
    json: QueueSeek,
    response: jsonOf(QueueChanges, "The old and new offsets"),
  }, async ({ broker, headers, json, params }) => {
    const { dryRun: isDryRun = false } = json;
    const scope = "offsets" in json
      ? { partition: null, replays: json.replay }
      : { partition: json.partition ?? null };
    const target = { to: targetOf(json), isDryRun, ...scope };
    return { changes: await broker.queues.seek({ ...params, ...conditionOf(headers) }, target) };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/accept-loss", {
    id: "acceptQueueLoss",
    summary: "Accept the loss of jobs",
    description: "`check` reports a queue's lost jobs until they are accepted.",
    params: QueueParams,
    headers: IfMatch,
    response: jsonOf(QueueLoss, "`check` no longer reports them"),
  }, async ({ broker, headers, params }) => (
    { accepted: await broker.queues.acceptLoss({ ...params, ...conditionOf(headers) }) }
  )),

  route("GET /v1/topics/{topic}/queues/{queue}/dead-letters", {
    id: "listDeadLetters",
    summary: "List dead letters",
    description:
      "Lists the dead letters in the queue's current `errors.deadletterqueue.topic.name` that have not been redriven.",
    params: QueueParams,
    query: z.object({
      after: offset.optional().describe("`next` from the previous page, or a `deadLetterOffset`"),
      key: MessagesQuery.shape.key
        .describe("The entire key, as in a search. Requires `read` on the dead-letter topic"),
    }),
    response: jsonOf(DeadLetterPage, "A page"),
  }, async ({ broker, params, query: { after = -1, key } }) => {
    const isKey = key === undefined ? undefined : literalMatcher(key);
    const page = await broker.queues.deadLetters(params, { from: after + 1, isKey });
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
    headers: IfMatch,
    response: noContent("The job is available again"),
  }, async ({ broker, headers, params: { offset: deadLetterOffset, ...name } }) => {
    const outcome = await broker.queues.redriveSingle(
      { ...name, ...conditionOf(headers) },
      { deadLetterOffset },
    );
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
    headers: IfMatch,
    response: jsonOf(QueueDiscard, "The queue no longer lists it"),
  }, async ({ broker, headers, params: { offset, ...name } }) => {
    if (await broker.queues.discard({ ...name, ...conditionOf(headers) }, offset) === 0) {
      throw unknownDeadLetter(name.queue, offset);
    }
    return { discarded: 1 };
  }),

  route("POST /v1/topics/{topic}/queues/{queue}/discard", {
    id: "discardDeadLetters",
    summary: "Discard all dead letters",
    description: "They stay in the dead-letter topic, but can't be redriven.",
    params: QueueParams,
    headers: IfMatch,
    query: z.object({ before: deadLettersBefore }),
    response: jsonOf(QueueDiscard, "The queue no longer lists them"),
  }, async ({ broker, headers, params, query: { before } }) => {
    const name = { ...params, ...conditionOf(headers) };
    return {
      discarded: await broker.queues.discard(name, before === undefined ? null : { before }),
    };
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
