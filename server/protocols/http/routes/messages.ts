/**
 * Routes that produce, read and tail the messages of a topic.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { appendMessages, type TopicDescription } from "../../../broker/mod.ts";
import type { Clock } from "../../../../world/mod.ts";
import { READ_BYTES_MAX } from "../../../common/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { appendDepsOf, appendLines } from "../common/appends.ts";
import { liveEvents } from "../common/live.ts";
import { MessageWriter, objectWithList } from "../common/message_writer.ts";
import { MergedReader, type ReaderOptions } from "../../../features/search/merged_reader.ts";
import {
  filterOf,
  type FilterQuery,
  isCondition,
} from "../../../features/search/message_filter.ts";
import { bytesOf, Message, messageOf, timeMsOf } from "../common/message_json.ts";
import {
  boundsOf,
  formatPageCursor,
  type RangeQuery,
  type Selection,
  startOf,
  type StartQuery,
} from "../common/page_cursor.ts";
import { prefilterPatternOf } from "../../../features/search/prefilter.ts";
import { invalidRequest } from "../common/problems.ts";
import { JSON_TYPE, LINES_TYPE, mediaTypeOf } from "../common/request_body.ts";
import { jsonOf, type Route, route, type RouteCall } from "../common/routes.ts";
import { requireTopic } from "../common/topic_lookup.ts";
import {
  count,
  integer,
  LinesPosition,
  listOf,
  MessagePosition,
  PARTITION_MAX,
  TopicPath,
  TrimmedRange,
  UnreadableRange,
} from "../common/schemas.ts";
import { DECODE_QUERY, decoderOf, ENCODE_QUERY, maybeEncode } from "../common/schema_conversion.ts";
import { mapMessages, MessageInput } from "../common/json_values.ts";

/** Maximum size of a page's messages, in bytes. A single large message may exceed it. */
export const PAGE_BYTES_MAX: number = 4 * READ_BYTES_MAX;
/** Maximum time that a request scans for messages that match its filter, in milliseconds. */
const SCAN_MS_MAX = 1000;

/** Query parameters of an append. */
export const AppendQuery = z.object({
  partition: integer(0, PARTITION_MAX).optional()
    .describe("Partition for messages that don't specify one. Default: chosen by key"),
  key: z.string().max(10_000).optional().describe("Key for messages that don't specify one"),
});

/** Request headers of an append. */
const AppendHeaders = z.object({
  "idempotency-key": z.string().min(1).max(255).optional().describe(
    "A unique string, such as a UUID. A retry of the same request with the same key stores no duplicates. " +
      "The cluster retains the key for up to a day, and under load for at least five minutes. " +
      "If it has no memory for a new key, it responds with 503",
  ),
});

/** A page of a topic's messages. */
export const MessagePage = z.object({
  messages: z.array(Message),
  unreadable: z.array(UnreadableRange).describe(
    "Ranges in this page whose batch is corrupt or decompresses to more than 16 MiB",
  ),
  trimmed: z.array(TrimmedRange).describe(
    "Ranges that this page skipped because retention or a trim had deleted them. " +
      "Always empty when reading backward",
  ),
  behindTransaction: z.array(z.object({ partition: count, firstOffset: count, lastOffset: count }))
    .describe(
      "Ranges that an open transaction hides. Only a page at the end of the topic lists them",
    ),
  after: z.string().describe("Cursor for the next page. Pass it as `after`"),
  before: z.string().describe("Cursor for the previous page. Pass it as `before`"),
  isEnd: z.boolean().describe("Whether there are currently no more messages in this direction"),
  scanned: count.describe("Number of messages scanned, including those that were filtered out"),
  undecoded: count.optional().describe(
    "Number of scanned messages that have a schema id, but could not be decoded",
  ),
  untested: count.optional().describe(
    "Number of scanned messages whose JSON is too large for `field`",
  ),
}).openapi("MessagePage");
export type MessagePage = z.infer<typeof MessagePage>;

/** A page cursor from an earlier response (page_cursor.ts). */
const pageCursor = z.string().max(4000);
/** ISO 8601 or Unix milliseconds. */
const optionalTime = z.string().max(40).refine(
  (text) => !Number.isNaN(timeMsOf(text)),
  "expected 2026-12-20T22:50:00Z or Unix milliseconds, on a date that exists",
).optional();

/** A query parameter that may be repeated. */
export function conditions(
  isValid: (text: string) => boolean,
  expected: string,
): z.ZodPreprocess<z.ZodArray<z.ZodString>> {
  return z.preprocess(
    (value) => value === undefined ? [] : [value].flat(),
    z.array(z.string().max(1000).refine(isValid, expected)).max(20),
  ).openapi({ type: "array", items: { type: "string" } });
}

/** Query parameters that select the messages and the starting point. */
const selection = {
  ...DECODE_QUERY,
  partition: integer(0, PARTITION_MAX).optional()
    .describe("Default: all partitions, merged by timestamp"),
  offset: integer(0, Number.MAX_SAFE_INTEGER).optional()
    .describe("Start at this offset in each partition. 0 starts at the oldest retained message"),
  time: optionalTime
    .describe(
      "Start at the first message at or after this time: ISO 8601 (UTC by default) or Unix milliseconds",
    ),
  after: pageCursor.optional()
    .describe("The `after` cursor of an earlier page. It overrides `offset` and `time`"),
  search: z.string().max(1000).optional().describe(
    "A substring of the key, the value or a header value, ignoring case. Also matches binary data as `key` does",
  ),
  key: z.string().max(1000).optional().describe(
    "The entire key. An integer also matches its 4 or 8 big-endian bytes, a UUID its 16 bytes, and `0x00ff` those bytes",
  ),
  header: conditions((text) => /^[^=]/.test(text), "expected a header name, or name=value")
    .describe("A header that must be present: `name`, or `name=value` with a value as for `key`"),
  field: conditions(
    isCondition,
    "expected a condition such as user.id=42 or items[0].price>100, one at a time",
  )
    .describe(
      "A condition on JSON values, such as `user.id=42` or `latency>100`. " +
        "In an array, `items[0].sku` tests one element, and `items.sku` all. " +
        "Values with more than 4 MiB or 100,000 elements count as `untested`",
    ),
};

/** Query parameters of a page request. */
export const MessagesQuery = z.object({
  ...selection,
  before: pageCursor.optional()
    .describe("The `before` cursor of an earlier page"),
  since: optionalTime.describe("Omit messages before this time"),
  until: optionalTime.describe("Omit messages at or after this time"),
  endOffset: integer(0, Number.MAX_SAFE_INTEGER).optional()
    .describe("Omit messages at or after this offset, in each partition"),
  limit: integer(1, 1000).default(50),
  scanMs: integer(1, SCAN_MS_MAX).default(SCAN_MS_MAX)
    .describe("Time after which a filtered request returns the matches so far, in milliseconds"),
});
export type MessagesQuery = z.infer<typeof MessagesQuery>;

/** Query parameters of a live stream. */
const LiveQuery = z.object(selection);
export type LiveQuery = z.infer<typeof LiveQuery>;

/** The message routes. */
export const MESSAGE_ROUTES: readonly Route[] = [
  route("GET /v1/topics/{topic}/messages", {
    id: "readMessages",
    summary: "Read messages",
    description: "Without `offset`, `time`, `after` or `before`, returns the latest messages. " +
      "A filtered request scans for a limited time: repeat it with `after` or `before` until `isEnd`.",
    params: TopicPath,
    query: MessagesQuery,
    response: jsonOf(MessagePage, "Messages in timestamp order"),
  }, async (call) => {
    const { closed, query, session: { memoryGate, client } } = call;
    const bytesMax = memoryGate.responses.reserve(PAGE_BYTES_MAX);
    const { after, offset, time } = query;
    const isBackward = after === undefined && offset === undefined && time === undefined;
    const reading = await beginReading(call, { query, isBackward, aheadBytesMax: () => bytesMax });
    call.responseHeaders["content-type"] = JSON_TYPE;
    return await readPage(reading, {
      call,
      limits: { bytesMax, clock: client.clock, closed, count: query.limit },
    });
  }),

  route("GET /v1/topics/{topic}/messages/live", {
    id: "streamMessages",
    summary: "Stream new messages",
    description:
      "Server-sent events, each with one `Message`. The event id is a cursor, from which browsers " +
      "resume when they reconnect. By default, the stream starts at the end of the topic. " +
      "If messages are deleted before they are sent, an event named `trimmed` has their `TrimmedRange`. " +
      "An event named `untested` has the `partition` and `offset` of a message that the filter could not test, " +
      "and `isUndecoded` if its schema was the reason.",
    params: TopicPath,
    query: LiveQuery,
    headers: z.object({ "last-event-id": pageCursor.optional() }),
    response: {
      status: 200,
      description: "Events",
      content: { "text/event-stream": { schema: z.string() } },
    },
  }, async (call) => {
    const { broker, closed, context, headers: { "last-event-id": lastId }, session } = call;
    const { responses } = session.memoryGate;
    const { reader, selection: { isAllPartitions }, topic } = await beginReading(call, {
      query: { ...call.query, ...(lastId && { after: lastId }) },
      isBackward: false,
      aheadBytesMax: () => responses.reserve(READ_BYTES_MAX),
    });
    const ended = AbortSignal.any([session.finishing, closed]);
    const { clock } = session.client;
    const onIdle = () => responses.shrink(0);
    const body = liveEvents({ broker, clock, ended, isAllPartitions, onIdle, reader, topic });
    // A proxy that buffers or compresses the response would delay the events.
    const headers = {
      "cache-control": "no-store, no-transform",
      "content-type": "text/event-stream",
      "x-accel-buffering": "no",
    };
    return context.body(body, 200, headers);
  }),

  route("POST /v1/topics/{topic}/messages", {
    id: "produce",
    summary: "Append messages",
    description: "Responds when a majority of the replicas has the messages on disk. " +
      `A JSON body is one message or an array of messages. With \`${LINES_TYPE}\`, each line is ` +
      "the unparsed value of one message, and is stored as it arrives. " +
      "A body of any other type is the raw value of one message.",
    params: TopicPath,
    query: AppendQuery.extend({
      ...ENCODE_QUERY,
      raw: z.enum(["true", "false"]).optional()
        .describe("Store the body as the value of one message, although its type is JSON"),
    }),
    headers: AppendHeaders,
    body: {
      content: {
        "application/json": { schema: z.union([MessageInput, listOf(MessageInput)]) },
        [LINES_TYPE]: { schema: z.string() },
        "*/*": { schema: z.string().openapi({ format: "binary" }) },
      },
    },
    response: jsonOf(
      z.union([MessagePosition, z.array(MessagePosition), LinesPosition]),
      "The partition and offset: an object for one message, an array for an array, a range for lines",
    ),
  }, async (call) => {
    const { access, context: { req }, params: { topic }, query: { key, partition }, session } =
      call;
    const clientKey = call.headers["idempotency-key"];
    const idempotencyKey = clientKey && `${access.keyScope}\n${clientKey}`;
    const type = mediaTypeOf(req.header("content-type"));
    const deps = appendDepsOf(call);
    if (type === LINES_TYPE) {
      if ((idempotencyKey ?? key ?? call.query.valueSchema) !== undefined) {
        const detail =
          "a line stream cannot have a key, a schema or an Idempotency-Key: send a JSON array";
        throw invalidRequest(detail);
      }
      const lines = req.raw.body ?? new ReadableStream({ start: (none) => none.close() });
      const onStored = (bytes: number) => {
        session.bodyBytes -= bytes;
      };
      return await appendLines(deps, topic, { lines, onStored, partition });
    }
    if (call.json === undefined) {
      const value = new Uint8Array(await req.arrayBuffer());
      const messages = await maybeEncode([{
        partition,
        key: bytesOf(key ?? null),
        value,
        headers: [],
      }], call);
      return (await appendMessages(deps, topic, { idempotencyKey, messages }))[0]!;
    }
    // Validated by the JSON schema in `body`.
    const body = call.json as MessageInput | MessageInput[];
    const messages = await maybeEncode(
      await mapMessages([body].flat(), (message) => messageOf({ key, partition, ...message }), {
        body: await req.raw.text(),
        scheduler: deps.clock.scheduler,
      }),
      call,
    );
    const places = await appendMessages(deps, topic, { idempotencyKey, messages });
    return Array.isArray(body) ? places : places[0]!;
  }),
];

interface Reading {
  /**
   * Time limit of the scan. Unlimited without a filter, so that a slow node never returns a partial
   * page.
   */
  readonly scanMsMax: number;
  readonly isBackward: boolean;
  /** The starting point. */
  readonly selection: Selection;
  readonly reader: MergedReader;
  readonly topic: TopicDescription;
}

type ReadCall = RouteCall & { params: { topic: string }; query: Pick<LiveQuery, "decode"> };

type PageCall = RouteCall & { query: Pick<MessagesQuery, "before" | "endOffset"> };

interface ReadOptions {
  readonly aheadBytesMax: () => number;
  readonly isBackward: boolean;
  readonly query: FilterQuery & RangeQuery & StartQuery & {
    limit?: number;
    scanMs?: number;
    endOffset?: number | undefined;
  };
  readonly overrides?: Partial<Pick<ReaderOptions, "broker" | "isBulk" | "newWriter">>;
}

async function beginReading(call: ReadCall, options: ReadOptions): Promise<Reading> {
  const topic = await requireTopic(call.broker, call.params.topic);
  const selection = await startOf(call.broker, topic, options.query);
  return await readFrom(call, { ...options, selection, topic });
}

/** Starts a read with the query's filters at the offsets of `selection`. */
export async function readFrom(
  call: ReadCall,
  { aheadBytesMax, isBackward, overrides, query, selection, topic }:
    & ReadOptions
    & Pick<Reading, "selection" | "topic">,
): Promise<Reading> {
  const { broker, context, largeValues, deps, session } = call;
  const filter = filterOf(query);
  const { places } = selection;
  const { endOffset, scanMs = SCAN_MS_MAX, since, until } = query;
  const hasRange = since !== undefined || until !== undefined;
  const isFiltered = filter !== null || hasRange;
  const reader = new MergedReader({
    broker,
    isBackward,
    places,
    ...(hasRange || endOffset !== undefined) &&
      { bounds: await boundsOf(broker, topic, { endOffset, places, since, until }) },
    ...hasRange && {
      times: {
        sinceMs: since === undefined ? -Infinity : timeMsOf(since),
        untilMs: until === undefined ? Infinity : timeMsOf(until),
        ...until !== undefined && { spansOf: (index) => context.env.timeSpans.of(topic, index) },
      },
    },
    topic,
    filter,
    prefilter: prefilterPatternOf(query),
    expected: query.limit,
    decoder: await decoderOf(call),
    // A live stream has no scan time. It must keep up with the producers.
    isBulk: isFiltered && query.scanMs !== undefined,
    scheduler: session.client.budgets.scheduler,
    decompression: deps.decompression,
    newWriter: () => new MessageWriter(largeValues),
    aheadBytesMax,
    ...overrides,
  });
  const scanMsMax = isFiltered ? scanMs : Infinity;
  return { isBackward, reader, selection, topic, scanMsMax };
}

interface PageLimits {
  readonly bytesMax: number;
  readonly clock: Clock;
  readonly closed: AbortSignal;
  readonly count: number;
}

/** The JSON of a scan's matches, and what it has skipped. */
export interface Scan extends Pick<MessagePage, "isEnd" | "scanned" | "trimmed" | "unreadable"> {
  messages: Uint8Array[];
  undecoded: number;
  untested: number;
}

/** Reads until a limit or the end is reached. */
export async function scanPage(
  { reader, scanMsMax }: Pick<Reading, "reader" | "scanMsMax">,
  { bytesMax, clock, closed, count }: PageLimits,
): Promise<Scan> {
  const deadlineMs = clock.nowMs() + scanMsMax;
  const messages: Uint8Array[] = [];
  const unreadable: UnreadableRange[] = [];
  const trimmed: TrimmedRange[] = [];
  let bytes = 0;
  let isEnd = false;
  let scanned = 0;
  let undecoded = 0;
  let untested = 0;
  while (messages.length + unreadable.length < count && bytes < bytesMax) {
    let read = reader.maybeNext();
    if (read === null && (clock.nowMs() >= deadlineMs || closed.aborted)) break;
    read ??= await reader.next();
    isEnd = read === null;
    if (read === null) break;
    if (read.trimmed !== undefined) {
      trimmed.push(read.trimmed);
      continue;
    }
    scanned += read.count ?? read.endOffset - read.offset;
    if (read.unreadable !== null) unreadable.push(read.unreadable);
    if (read.isUndecoded) undecoded++;
    if (read.isUntested) untested++;
    if (read.found === null) continue;
    bytes += read.sizeBytes;
    messages.push(read.found);
  }
  return { messages, unreadable, trimmed, isEnd, scanned, undecoded, untested };
}

/** Returns the JSON of a {@link MessagePage}. */
async function readPage(
  reading: Reading,
  { call, limits }: { call: PageCall; limits: PageLimits },
): Promise<Uint8Array> {
  const { isBackward, reader, selection, topic: { topicId } } = reading;
  const { isEnd, messages, scanned, trimmed, undecoded, unreadable, untested } = await scanPage(
    reading,
    limits,
  );
  const start = formatPageCursor(selection, topicId);
  const end = formatPageCursor({ ...selection, places: reader.places }, topicId);
  const isAtTopicEnd = isBackward ? call.query.before === undefined : isEnd;
  const rest: Omit<MessagePage, "messages"> = {
    unreadable: isBackward ? unreadable.reverse() : unreadable,
    trimmed,
    behindTransaction: isAtTopicEnd ? await rangesBehindTransactions(call, reading) : [],
    after: isBackward ? start : end,
    before: isBackward ? end : start,
    isEnd,
    scanned,
    ...undecoded > 0 && { undecoded },
    ...untested > 0 && { untested },
  };
  return objectWithList("messages", isBackward ? messages.reverse() : messages, rest);
}

/** Returns the offsets from the last stable offset to the high watermark of each partition. */
async function rangesBehindTransactions(
  { broker, query: { endOffset = Infinity } }: PageCall,
  { selection, topic: { name, topicId } }: Reading,
): Promise<MessagePage["behindTransaction"]> {
  const ranges = await Promise.all([...selection.places.keys()].map(async (partition) => {
    const offsets = await broker.listOffsets(partitionName(name, partition), topicId);
    const lastOffset = Math.min(offsets.highWatermark, endOffset) - 1;
    return { partition, firstOffset: offsets.lastStableOffset, lastOffset };
  }));
  return ranges.filter(({ firstOffset, lastOffset }) => firstOffset <= lastOffset);
}
