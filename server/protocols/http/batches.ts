/**
 * Routes that carry Kafka's record batches, for programs that move many messages. The node does no work per message,
 * as it must for JSON. A request is for one partition, so a slow or unavailable partition delays no other.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import { untilAborted } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { READ_BYTES_MAX, UnknownTopicError } from "../../common/mod.ts";
import {
  BatchReader,
  checkProducedBatch,
  type CommittedBatches,
  committedBatchesOf,
  type WantedBatches,
} from "../../records/mod.ts";
import { longPoll } from "../../partitions/mod.ts";
import { DELIVER_AFTER } from "../../features/queues/mod.ts";
import { mustFit, mustHaveValidHeaders } from "./appends.ts";
import { pageBytes } from "./messages.ts";
import type { HttpParts } from "./open_http.ts";
import { type App, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import {
  count,
  integer,
  MessagePosition,
  PARTITION_MAX,
  partitionIn,
  TopicPath,
} from "./schemas.ts";

const WAIT_MS_MAX = 60_000;
/** Maximum number of consecutive reads without a batch. ⛔ Behind gigabytes of aborted batches, a client would time out. */
const EMPTY_READS_MAX = 64;
const BYTES_TYPE = "application/octet-stream";
const BATCHES = { [BYTES_TYPE]: { schema: { type: "string", format: "binary" } } } as const;

const tags = ["Messages"];
const path = "/v1/topics/{topic}/batches";

const initProducer = createRoute({
  tags,
  method: "post",
  path: "/v1/topics/{topic}/producers",
  summary: "Get a producer id",
  description: "Creates the topic, if the node's settings allow that.",
  request: { params: TopicPath },
  responses: {
    200: jsonOf(
      z.object({ producerId: z.string().describe("Up to 19 digits"), partitionCount: count }),
      "What an idempotent producer needs",
    ),
    ...PROBLEMS,
  },
});

const produceBatch = createRoute({
  tags,
  method: "post",
  path,
  summary: "Produce a record batch",
  description:
    "The body is one batch in Kafka's format 2, with any codec, outside a transaction. " +
    "With a producer id and a sequence number, a repeated batch is stored once.",
  request: {
    params: TopicPath,
    query: z.object({ partition: integer(0, PARTITION_MAX) }),
    body: { content: BATCHES },
  },
  responses: { 200: jsonOf(MessagePosition, "The place of its first message"), ...PROBLEMS },
});

const fetchBatches = createRoute({
  tags,
  method: "get",
  path,
  summary: "Fetch record batches",
  description: "Batches of committed messages in Kafka's format 2, decompressed. " +
    "The first one may begin before `offset`, and may exceed `maxBytes`.",
  request: {
    params: TopicPath,
    query: z.object({
      partition: integer(0, PARTITION_MAX).optional().describe("Needed if the topic has several"),
      offset: integer(0, Number.MAX_SAFE_INTEGER),
      maxBytes: integer(1, READ_BYTES_MAX).default(READ_BYTES_MAX),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe("Maximum time to wait for a message"),
      topicId: z.string().max(36).optional().describe("If the topic has another id now: 410"),
    }),
  },
  responses: {
    200: {
      description: "The batches; none at the partition's end",
      content: BATCHES,
      headers: z.object({
        "walrus-next-offset": count.describe("`offset` of the next fetch"),
        "walrus-topic-id": z.string(),
        "walrus-partition-count": count,
      }),
    },
    ...PROBLEMS,
  },
});

/** Makes the routes. */
export function batchRoutes(parts: HttpParts): App {
  const app = newApp();
  app.openapi(initProducer, async (context) => {
    const { topic } = context.req.valid("param"), broker = context.var.access.broker();
    await broker.partitions.forKey(topic, { key: null, connection: 0 });
    const partitionCount = context.env.session.client.budgets.partitionCount(topic);
    if (partitionCount === 0) throw new UnknownTopicError(topic);
    return context.json({ producerId: `${broker.newProducerId()}`, partitionCount }, 200);
  });
  app.openapi(produceBatch, async (context) => {
    const { topic } = context.req.valid("param"), { partition } = context.req.valid("query");
    const broker = context.var.access.broker(), choice = { key: null, connection: 0 };
    // ⛔ This checks the ACL. Nobody without it can make the node look at megabytes of headers.
    const name = await broker.partitions.forKey(partitionIn(topic, partition), choice);
    // Another node may have just created it. The append checks a batch only by settings that this node knows.
    if (!broker.partitions.isKnown(name)) await broker.firstOffset(name);
    const batch = mustFit(new Uint8Array(await context.req.arrayBuffer()), parts);
    const { codec } = checkProducedBatch(batch, parts.crc32c);
    if (codec === "none" && Buffer.from(batch.buffer).includes(DELIVER_AFTER)) {
      await parts.unpacking.next();
      checkHeaders(batch, { ...parts, dateMs: context.env.session.client.clock.wallMs() });
    }
    return context.json({ partition, offset: await broker.openAppends().append(name, batch) }, 200);
  });
  app.openapi(fetchBatches, async (context) => {
    const { client: { budgets, clock }, finishing } = context.env.session;
    const { topic } = context.req.valid("param"), query = context.req.valid("query");
    const broker = context.var.access.broker(), ends = [finishing, context.req.raw.signal];
    const partition = await broker.partitions.onlyOf(partitionIn(topic, query.partition));
    const { offset, waitMs } = query;
    let { topicId = null } = query;
    const look = async () => {
      const maxBytes = Math.min(query.maxBytes, pageBytes(budgets.responses));
      const found = await readBatches(broker, { ...parts, maxBytes, offset, partition, topicId });
      // ⛔ After a wait, the offset still belongs to this topic, and not to a later one of its name.
      ({ topicId } = found);
      const isSatisfied = found.nextOffset > offset;
      return { ...found, isSatisfied, isSome: false, places: [{ partition, offset }] };
    };
    const { bytes, nextOffset } = await longPoll(look, {
      clock,
      waitMs,
      growth: (places, leftMs) => broker.growth(places, leftMs),
      wait: (growth) => untilAborted(ends, growth.done).then(() => growth.cancel()),
      isOver: () => ends.some(({ aborted }) => aborted),
    });
    return context.body(bytes as Uint8Array<ArrayBuffer>, 200, {
      "content-type": BYTES_TYPE,
      "walrus-next-offset": `${nextOffset}`,
      "walrus-topic-id": topicId!,
      "walrus-partition-count": `${budgets.partitionCount(topic)}`,
    });
  });
  return app;
}

/** @throws {HttpError} if a header that steers queues is invalid. */
function checkHeaders(
  batch: Uint8Array,
  { dateMs, unpacking }: Pick<HttpParts, "unpacking"> & { dateMs: number },
): void {
  const reader = new BatchReader(batch), startMs = unpacking.nowMs();
  try {
    for (let index = 0; reader.next(); index++) {
      mustHaveValidHeaders(reader.message(index).headers, { dateMs, index });
    }
  } finally {
    unpacking.spendSince(startMs, batch.length);
  }
}

/** Reads until it has a batch, or is at the partition's end. Rejects like `Broker.fetch`. */
async function readBatches(
  broker: Broker,
  { partition, ...wanted }: WantedBatches & { partition: string; topicId: string | null },
): Promise<CommittedBatches & { topicId: string }> {
  const { maxBytes, unpacking } = wanted;
  for (let { offset, topicId } = wanted, reads = 1;; reads++) {
    const spec = { offset, count: Number.MAX_SAFE_INTEGER, maxBytes, topicId };
    const found = await unpacking.readInTurn(() => broker.fetch(partition, spec));
    const records = { firstOffset: offset, leaderEpoch: 0, ...found };
    const batches = await committedBatchesOf(records, { ...wanted, offset }).finally(found.release);
    topicId = found.topicId!;
    const isOver = batches.nextOffset === offset || reads === EMPTY_READS_MAX;
    if (isOver || batches.bytes.length > 0) return { ...batches, topicId };
    offset = batches.nextOffset;
  }
}
