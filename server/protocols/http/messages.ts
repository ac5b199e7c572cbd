/**
 * Routes for the messages of a topic.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { Broker, TopicDescription } from "../../broker/mod.ts";
import { type Clock, untilAborted } from "../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../common/mod.ts";
import type { AcceptedClient, BufferBudget } from "../mod.ts";
import { appendLines, appendMessages } from "./appends.ts";
import { liveEvents } from "./live.ts";
import { MergedReader } from "./merged_reader.ts";
import { CONDITION, filterOf } from "./message_filter.ts";
import { bytesOf, Message, messageOf, NewMessage } from "./message_json.ts";
import type { HttpParts } from "./open_http.ts";
import {
  endsOf,
  formatPageCursor,
  pagePositionsAt,
  parsePageCursor,
  partitionsOf,
  type Selection,
} from "./page_cursor.ts";
import { HttpError } from "./problems.ts";
import { JSON_TYPE, LINES_TYPE, mediaTypeOf } from "./request_body.ts";
import { type App, type AppEnv, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { mustDescribe } from "./topics.ts";
import {
  count,
  integer,
  LinesPosition,
  listOf,
  MessagePosition,
  PARTITION_MAX,
  TopicPath,
  UnreadableRange,
} from "./schemas.ts";

/** Bytes of messages in a page. One long message may exceed it. */
const PAGE_BYTES_MAX = 4 * READ_BYTES_MAX;
/** The limit while the budget for large responses is used up. */
const SMALL_PAGE_BYTES = 16 * 1024;
/** How long a request looks for messages that fit its filter, milliseconds. */
const SCAN_MS_MAX = 1000;

/** How to append. */
export const AppendQuery = z.object({
  partition: integer(0, PARTITION_MAX).optional()
    .describe("For messages that don't name one. Default: that of the key"),
  key: z.string().max(10_000).optional().describe("For messages that don't name one"),
});

/** What a repeated append has. */
const AppendHeaders = z.object({
  "idempotency-key": z.string().min(1).max(255).optional().describe(
    "A text that no other append has, such as a UUID. If no answer came, send the same request with the same key: " +
      "messages that were stored are not stored again. The cluster remembers it for at least an hour, " +
      "unless more than 100,000 producers write to a partition in that time",
  ),
});

/** A part of a topic's messages. */
export const MessagePage = z.object({
  messages: z.array(Message),
  unreadable: z.array(UnreadableRange).describe(
    "Messages among them that can't be shown: their batch is damaged, or unpacks to more than 16 MiB",
  ),
  after: z.string().describe("The place behind this page: pass it as `after` to read on"),
  before: z.string().describe("The place before this page: pass it as `before` to read back"),
  isEnd: z.boolean().describe("Whether there is nothing more in this direction now"),
  scanned: count.describe("Number of messages that were looked at, for the filters"),
}).openapi("MessagePage");
export type MessagePage = z.infer<typeof MessagePage>;

/** `after` or `before` of an earlier answer: see page_cursor.ts. */
const place = z.string().max(4000);
/** ISO 8601, or milliseconds since 1970. */
const TIME =
  /^(\d{1,15}|\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])(T([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d{1,9})?)?(Z|[+-][01]\d:[0-5]\d)?)?)$/;

/** Which messages to read, and where to begin. */
const selection = {
  partition: integer(0, PARTITION_MAX).optional()
    .describe("Default: all, in the order of their times"),
  offset: integer(0, Number.MAX_SAFE_INTEGER).optional()
    .describe("Begin with this offset, in each partition"),
  time: z.string().max(40).regex(TIME, "write it as 2026-12-20T22:50:00Z, or as ms since 1970")
    .optional()
    .describe(
      "Begin with the first message at or after this time: ISO 8601, or ms since 1970. Without a zone: UTC",
    ),
  after: place.optional()
    .describe("Read on behind an earlier page: its `after`. It counts more than the other starts"),
  filter: z.string().max(1000).optional().describe("A text in the key or the value"),
  field: z.preprocess(
    (value) => value === undefined ? [] : [value].flat(),
    z.array(z.string().max(1000).regex(CONDITION, "write it as user.id=42 or latency>100")).max(20),
  ).openapi({ type: "array", items: { type: "string", pattern: CONDITION.source } })
    .describe(
      "A condition for values in JSON, such as `user.id=42` or `latency>100`. " +
        "Values with more than 4 MiB, or 100,000 fields or items, never fit",
    ),
};

/** A page of messages to read. */
const MessagesQuery = z.object({
  ...selection,
  before: place.optional()
    .describe("Read what is before a page: its `before`"),
  count: integer(1, 1000).default(50),
});
export type MessagesQuery = z.infer<typeof MessagesQuery>;

/** Messages to follow. */
const LiveQuery = z.object(selection);
export type LiveQuery = z.infer<typeof LiveQuery>;

const tags = ["Messages"];
const path = "/v1/topics/{topic}/messages";

const readMessages = createRoute({
  tags,
  method: "get",
  path,
  summary: "Read messages",
  description: "Without `offset`, `time`, `after` or `before`: the newest ones. " +
    "A filter looks at a limited number of messages: read on from `after` until `isEnd`.",
  request: { params: TopicPath, query: MessagesQuery },
  responses: { 200: jsonOf(MessagePage, "Messages in the order of their times"), ...PROBLEMS },
});

const followMessages = createRoute({
  tags,
  method: "get",
  path: `${path}/live`,
  summary: "Follow new messages",
  description:
    "Server-sent events, each with a `Message`. Its id is the place behind the message: " +
    "browsers send it when they connect again, and go on there. Without a start: only new messages.",
  request: {
    params: TopicPath,
    query: LiveQuery,
    headers: z.object({ "last-event-id": place.optional() }),
  },
  responses: {
    200: { description: "Events", content: { "text/event-stream": { schema: z.string() } } },
    ...PROBLEMS,
  },
});

const postMessages = createRoute({
  tags,
  method: "post",
  path,
  summary: "Append messages",
  description: "The answer comes when a majority of the replicas has them on disk. " +
    `A body in JSON is one message, or an array of them. Each line of \`${LINES_TYPE}\` is the value ` +
    "of a message, whatever is in it, and is stored while others may still come. " +
    "A body of any other type is the value of one message, as it is.",
  request: {
    params: TopicPath,
    query: AppendQuery,
    headers: AppendHeaders,
    body: {
      content: {
        "application/json": { schema: z.union([NewMessage, listOf(NewMessage)]) },
        [LINES_TYPE]: { schema: z.string() },
        "*/*": { schema: z.string().openapi({ format: "binary" }) },
      },
    },
  },
  responses: {
    200: jsonOf(
      z.union([MessagePosition, z.array(MessagePosition), LinesPosition]),
      "Where they are: a place for one message, an array for an array, a summary for lines",
    ),
    ...PROBLEMS,
  },
});

/** Makes the routes. */
export function messageRoutes(parts: HttpParts): App {
  const app = newApp();
  app.openapi(readMessages, async (context) => {
    const { session } = context.env;
    const query = context.req.valid("query");
    const broker = context.var.access.broker();
    const bytesMax = takeBytes(session.client, context.req.raw.signal);
    const reading = await beginReading(parts, context.env, {
      broker,
      query,
      topic: context.req.valid("param").topic,
      aheadBytesMax: bytesMax,
    });
    return context.json(
      await readPage(reading, { bytesMax, clock: session.client.clock, count: query.count }),
      200,
    );
  });
  app.openapi(followMessages, async (context) => {
    const { session } = context.env;
    const { "last-event-id": lastId } = context.req.valid("header");
    const query = { ...context.req.valid("query"), ...(lastId && { after: lastId }) };
    const broker = context.var.access.broker();
    const { reader, selection: { isWhole }, topic } = await beginReading(parts, context.env, {
      broker,
      query,
      topic: context.req.valid("param").topic,
      isLive: true,
    });
    const ended = AbortSignal.any([session.finishing, context.req.raw.signal]);
    const { clock } = session.client;
    const body = liveEvents({ broker, clock, ended, isWhole, reader, topic });
    // Otherwise nginx would collect the events, and pass them on when there are many.
    const headers = { "content-type": "text/event-stream", "x-accel-buffering": "no" };
    return context.body(body, 200, headers);
  });
  app.openapi(postMessages, async (context) => {
    const { session } = context.env;
    const { topic } = context.req.valid("param");
    const { key, partition } = context.req.valid("query");
    const { "idempotency-key": givenKey } = context.req.valid("header");
    const idempotencyKey = givenKey && `${context.var.access.keyScope}\n${givenKey}`;
    const type = mediaTypeOf(context.req.header("content-type"));
    const { clock } = session.client;
    const broker = context.var.access.broker();
    const appendParts = { ...parts, broker, clock, connection: session.number };
    if (type === LINES_TYPE) {
      if (idempotencyKey !== undefined || key !== undefined) {
        const detail = "lines can't have a key or an Idempotency-Key: send an array in JSON";
        throw new HttpError(400, "invalidRequest", detail);
      }
      const lines = context.req.raw.body ?? new ReadableStream({ start: (none) => none.close() });
      const onStored = (bytes: number) => void (session.bodyBytes -= bytes);
      return context.json(
        await appendLines(appendParts, topic, { lines, onStored, partition }),
        200,
      );
    }
    if (type !== JSON_TYPE) {
      const value = new Uint8Array(await context.req.arrayBuffer());
      const message = { partition, key: bytesOf(key ?? null), value, headers: [] };
      const places = await appendMessages(appendParts, topic, {
        idempotencyKey,
        messages: [message],
      });
      return context.json(places[0]!, 200);
    }
    // Its type has the bodies of other types, too.
    const body = context.req.valid("json") as NewMessage | NewMessage[];
    const defaults = {
      ...(key !== undefined && { key }),
      ...(partition !== undefined && { partition }),
    };
    const messages = [body].flat().map((message) => messageOf({ ...defaults, ...message }));
    const places = await appendMessages(appendParts, topic, { idempotencyKey, messages });
    return context.json(Array.isArray(body) ? places : places[0]!, 200);
  });
  return app;
}

interface Reading {
  /** A page of all messages is never short because the node is slow. */
  readonly scanMsMax: number;
  readonly isBackward: boolean;
  /** Where it begins. */
  readonly selection: Selection;
  readonly reader: MergedReader;
  readonly topic: TopicDescription;
}

async function beginReading(
  parts: HttpParts,
  { longValues, session: { client: { budgets } } }: AppEnv["Bindings"],
  { aheadBytesMax, broker, isLive = false, query, topic: name }: {
    aheadBytesMax?: number;
    broker: Broker;
    isLive?: boolean;
    query: LiveQuery & { before?: string | undefined };
    topic: string;
  },
): Promise<Reading> {
  const topic = await mustDescribe(broker, name);
  const selection = await startOf(broker, topic, query);
  const { after, offset, time } = query;
  const isBackward = !isLive && after === undefined && offset === undefined && time === undefined;
  const filter = filterOf(query);
  const reader = new MergedReader({
    broker,
    isBackward,
    places: selection.places,
    topic,
    filter,
    turns: budgets.turns,
    unpacking: parts.unpacking,
    longValues,
    ...(aheadBytesMax && { aheadBytesMax }),
  });
  return {
    isBackward,
    reader,
    selection,
    topic,
    scanMsMax: filter === null ? Infinity : SCAN_MS_MAX,
  };
}

async function startOf(
  broker: Broker,
  topic: TopicDescription,
  { after, before, offset, partition, time }: LiveQuery & { before?: string | undefined },
): Promise<Selection> {
  const place = after ?? before;
  if (place !== undefined) return parsePageCursor(place, topic);
  const partitions = partitionsOf(topic, partition);
  const places = offset !== undefined
    ? new Map(partitions.map((partition) => [partition, offset]))
    : time !== undefined
    ? await pagePositionsAt(broker, topic, { partitions, time })
    : await endsOf(broker, topic, partitions);
  return { places, isWhole: partition === undefined };
}

async function readPage(
  { isBackward, reader, scanMsMax, selection, topic: { topicId } }: Reading,
  { bytesMax, clock, count }: { bytesMax: number; clock: Clock; count: number },
): Promise<MessagePage> {
  const deadlineMs = clock.nowMs() + scanMsMax;
  const messages: Message[] = [];
  const unreadable: UnreadableRange[] = [];
  let bytes = 0, isEnd = false, scanned = 0;
  while (
    messages.length + unreadable.length < count && bytes < bytesMax && clock.nowMs() < deadlineMs
  ) {
    const read = await reader.next();
    isEnd = read === null;
    if (read === null) break;
    scanned += read.endOffset - read.offset;
    if (read.unreadable !== null) unreadable.push(read.unreadable);
    if (read.found === null) continue;
    bytes += read.sizeBytes;
    messages.push(read.found);
  }
  const start = formatPageCursor(selection, topicId);
  const end = formatPageCursor({ ...selection, places: reader.places }, topicId);
  return {
    messages: isBackward ? messages.reverse() : messages,
    unreadable: isBackward ? unreadable.reverse() : unreadable,
    after: isBackward ? start : end,
    before: isBackward ? end : start,
    isEnd,
    scanned,
  };
}

/** How long a page may be now, bytes. */
export function pageBytes(budget: BufferBudget): number {
  return budget.has(PAGE_BYTES_MAX) ? PAGE_BYTES_MAX : SMALL_PAGE_BYTES;
}

/** Reserves memory for a page until the client has it; if there is none, the page is small. */
export function takeBytes({ budgets, guard }: AcceptedClient, closed: AbortSignal): number {
  const budget = budgets.responses;
  if (closed.aborted || !budget.take(PAGE_BYTES_MAX)) return SMALL_PAGE_BYTES;
  guard.detach(untilAborted([closed]).then(() => budget.give(PAGE_BYTES_MAX)));
  return PAGE_BYTES_MAX;
}
