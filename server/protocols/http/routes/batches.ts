/**
 * Routes that carry Kafka record batches, for high-throughput clients. Unlike JSON, they need no
 * work per message. `poll.ts` has the route that reads many partitions.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { untilAborted } from "../../../../world/mod.ts";
import { explicitValueOf, READ_BYTES_MAX, UnavailableError } from "../../../common/mod.ts";
import {
  batchesIn,
  BatchReader,
  type BatchReadOptions,
  checkProducedBatch,
  type CommittedBatches,
  committedBatchesOf,
} from "../../../records/mod.ts";
import { isCompacted, partitionName, TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { PARTITION_STATE_BYTES, REQUEST_CLASSES } from "../../mod.ts";
import { longPoll, type OrderedAppends } from "../../../controller/mod.ts";
import { DELIVER_AFTER } from "../../../features/queues/mod.ts";
import {
  type Broker,
  checkBatchSize,
  validateHeaders,
  writablePartition,
} from "../../../broker/mod.ts";
import type { HttpDeps } from "../common/http_deps.ts";
import { invalidRequest, Problem, problemOf } from "../common/problems.ts";
import { BINARY_CONTENT, jsonOf, type Route, route, type RouteCall } from "../common/routes.ts";
import {
  count,
  integer,
  MessagePosition,
  PARTITION_MAX,
  partitionIn,
  TopicPath,
} from "../common/schemas.ts";
import { requireTopic } from "../common/topic_lookup.ts";

/** Maximum duration of a long poll, in milliseconds. */
export const WAIT_MS_MAX = 60_000;
/** Maximum number of batches in one produce request. */
const BATCHES_MAX = 256;
/**
 * Maximum number of consecutive empty reads. Skipping gigabytes of aborted batches would time out
 * the client.
 */
const EMPTY_READS_MAX = 64;

/** The record batch routes. */
export const BATCH_ROUTES: readonly Route[] = [
  route("POST /v1/topics/{topic}/producers", {
    id: "initProducer",
    summary: "Get a producer id",
    isUnstable: true,
    description: "With `--dev`, creates a missing topic.",
    params: TopicPath,
    response: jsonOf(
      z.object({
        producerId: z.string().describe("Up to 19 digits"),
        topicId: z.string(),
        hasConnectionQuota: z.boolean().describe("Whether the user's connections are limited"),
        isCompacted: z.boolean(),
        batchBytesMax: count.nullable().describe("The topic's `max.message.bytes`"),
        retentionMs: count.nullable().describe("The longest delay that a job may have"),
        earlierCounts: z.array(count).describe(
          "If the topic is compacted, the partition counts that it has had before",
        ),
        partitionCount: count,
        leaders: z.array(count.nullable()).describe(
          "The leader of each partition; null if it is unavailable",
        ),
      }),
      "The producer id and the topic's partitions",
    ),
  }, async ({ access, broker, params: { topic }, session }) => {
    await broker.partitions.forKey(topic, { key: null, connection: 0 });
    const { earlierCounts, partitions, settings, topicId } = await requireTopic(broker, topic);
    const leaders = partitions.map(({ leader }) => leader);
    const producerId = `${broker.newProducerId()}`;
    const hasConnectionQuota = session.client.budgets.hasConnectionQuota(access.user);
    const layout = {
      isCompacted: isCompacted({ settings }),
      batchBytesMax: explicitValueOf(TOPIC_SETTINGS.maxMessageBytes, settings),
      retentionMs: broker.partitions.retentionMsOf(topic),
      earlierCounts: isCompacted({ settings }) ? [...earlierCounts] : [],
      partitionCount: leaders.length,
      leaders,
    };
    return { producerId, topicId, hasConnectionQuota, ...layout };
  }),

  route("POST /v1/topics/{topic}/batches", {
    id: "produceBatch",
    summary: "Produce a record batch",
    isUnstable: true,
    description:
      "The body is one non-transactional Kafka record batch (format v2) with any codec. " +
      "Retries are deduplicated if the batch has a producer id and a sequence number.",
    params: TopicPath,
    query: z.object({ partition: integer(0, PARTITION_MAX) }),
    body: { content: BINARY_CONTENT },
    response: jsonOf(MessagePosition, "The partition and base offset"),
  }, async (call) => {
    const { broker, context, params: { topic }, query: { partition } } = call;
    const name = await writablePartition(broker, { topic, index: partition });
    const batch = new Uint8Array(await context.req.arrayBuffer());
    const offset = await append(batch, { appends: broker.openAppends(), call, partition: name });
    return { partition, offset };
  }),

  route("POST /v1/topics/{topic}/produce", {
    id: "produceBatches",
    summary: "Produce to many partitions",
    isUnstable: true,
    description: "The body has one record batch for each of `partitions`, in that order. " +
      "Each batch succeeds or fails independently, and the response waits for all of them.",
    params: TopicPath,
    query: z.object({
      partitions: z.string().regex(
        RegExp(`^\\d{1,5}(,\\d{1,5}){0,${BATCHES_MAX - 1}}$`),
        `expected 1 to ${BATCHES_MAX} partition numbers, separated by commas`,
      ).describe(`Up to ${BATCHES_MAX} partition numbers, separated by commas`),
    }),
    body: { content: BINARY_CONTENT },
    response: jsonOf(
      z.object({
        results: z.array(z.union([z.object({ offset: count }), z.object({ error: Problem })])),
      }),
      "The base offset or the error of each batch",
    ),
  }, async (call) => {
    const { broker, context, params: { topic }, query, session: { memoryGate, client } } = call;
    const partitions = query.partitions.split(",").map(Number);
    await writablePartition(broker, { topic, index: 0 });
    const body = new Uint8Array(await context.req.arrayBuffer());
    const batches = batchesIn(body).take(partitions.length + 1).toArray();
    if (batches.length !== partitions.length) {
      throw invalidRequest(`expected ${partitions.length} record batches: one for each partition`);
    }
    await memoryGate.begin({
      bytes: PARTITION_STATE_BYTES * batches.length,
      mayGrow: false,
      trafficClass: REQUEST_CLASSES.other,
    });
    const appends = broker.openAppends();
    const results = batches.map(async (batch, i) => {
      try {
        const partition = partitionName(topic, partitions[i]!);
        return { offset: await append(batch, { appends, call, partition }) };
      } catch (error) {
        client.guard.reportIfBug(error);
        return { error: problemOf(error) };
      }
    });
    return { results: await Promise.all(results) };
  }),

  route("GET /v1/topics/{topic}/batches", {
    id: "fetchBatches",
    summary: "Fetch record batches",
    isUnstable: true,
    description: "Returns committed messages as decompressed Kafka record batches (format v2). " +
      "The first batch may start before `offset` and may exceed `maxBytes`.",
    params: TopicPath,
    query: z.object({
      partition: integer(0, PARTITION_MAX).optional().describe(
        "Required if the topic has more than one partition",
      ),
      offset: integer(0, Number.MAX_SAFE_INTEGER),
      maxBytes: integer(1, READ_BYTES_MAX).default(READ_BYTES_MAX),
      waitMs: integer(0, WAIT_MS_MAX).default(0).describe("Maximum time to wait for a message"),
      topicId: z.string().max(36).optional().describe("Expected topic id. A mismatch returns 410"),
    }),
    response: {
      status: 200,
      description: "The record batches. Empty if there are no new messages",
      content: BINARY_CONTENT,
      headers: z.object({
        "walrus-next-offset": count.describe("`offset` of the next fetch"),
        "walrus-topic-id": z.string(),
        "walrus-partition-count": count,
      }),
    },
  }, async (call) => {
    const { broker, params: { topic }, deps, query, responseHeaders, session, stopSignals } = call;
    const { client } = session;
    const { budgets, clock } = client;
    const partition = await broker.partitions.onlyOf(partitionIn(topic, query.partition));
    const { offset, waitMs } = query;
    let { topicId = null } = query;
    const { responses } = session.memoryGate;
    const poll = async () => {
      const maxBytes = responses.reserve(query.maxBytes);
      const found = await readBatches(call, { ...deps, maxBytes, offset, partition, topicId });
      // ⛔ Pin the topic id, so that after a wait the offset doesn't apply to a recreated topic of
      // the same name.
      ({ topicId } = found);
      const isSatisfied = found.nextOffset > offset;
      return { ...found, isSatisfied, hasData: false, targets: [{ partition, offset }] };
    };
    const { bytes, nextOffset } = await longPoll(poll, {
      clock,
      memory: session.memoryGate,
      waitMs,
      startWait: (targets, leftMs) => broker.waitForData(targets, leftMs),
      wait: (dataWait) => untilAborted(stopSignals, dataWait.done).then(() => dataWait.cancel()),
      shouldStop: () => stopSignals.some(({ aborted }) => aborted),
    });
    Object.assign(responseHeaders, {
      "walrus-next-offset": `${nextOffset}`,
      "walrus-topic-id": topicId!,
      "walrus-partition-count": `${budgets.partitionCount(topic)}`,
    });
    return bytes;
  }),
];

/**
 * Validates and appends a batch, and returns its offset. Call {@link writablePartition} first, so
 * that an unauthorized client cannot make the node parse megabytes of headers.
 */
async function append(
  batch: Uint8Array,
  { appends, call, partition }: { appends: OrderedAppends; call: RouteCall; partition: string },
): Promise<number> {
  const { broker, deps, session: { client: { clock } } } = call;
  const header = checkProducedBatch(checkBatchSize(batch, deps), deps.crc32c);
  if (header.codec === "none" && mayHaveText(batch, DELIVER_AFTER)) {
    await deps.decompression.next();
    checkHeaders(batch, { ...deps, broker, dateMs: clock.wallMs(), partition });
  }
  return await appends.append(partition, batch);
}

/** A string's search is native, and ten times as fast as a buffer's. */
function mayHaveText(batch: Uint8Array, text: string): boolean {
  return Buffer.from(batch.buffer, batch.byteOffset, batch.length).toString("latin1").includes(
    text,
  );
}

/** @throws {HttpError} if a queue control header is invalid. */
function checkHeaders(
  batch: Uint8Array,
  { broker, dateMs, decompression, partition }:
    & Pick<HttpDeps, "decompression">
    & { broker: Broker; dateMs: number; partition: string },
): void {
  const reader = new BatchReader(batch);
  const startMs = decompression.nowMs();
  try {
    for (let index = 0; reader.next(); index++) {
      validateHeaders(reader.message(index).headers, { broker, dateMs, index, partition });
    }
  } finally {
    decompression.spendSince(startMs, batch.length);
  }
}

/**
 * Reads until it finds a committed batch or reaches the end of the partition. Throws as
 * `Broker.fetch` does. The bytes are valid until the request has ended.
 */
export async function readBatches(
  { broker, context, session }: RouteCall,
  options: BatchReadOptions & {
    partition: string;
    topicId: string | null;
    isAbandoned?: () => boolean;
  },
): Promise<CommittedBatches & { topicId: string }> {
  const { crc32c, decompression, isAbandoned, maxBytes, partition } = options;
  for (let { offset, topicId } = options, reads = 1;; reads++) {
    const spec = { offset, count: Number.MAX_SAFE_INTEGER, maxBytes, topicId };
    const found = await decompression.readInTurn(() => {
      // Don't start a read after the request has ended. Nothing would release its reservation.
      if (isAbandoned?.()) throw new UnavailableError("the read was abandoned");
      return broker.fetch(partition, spec);
    });
    topicId = found.topicId!;
    // Don't decompress after the request has released its memory.
    if (isAbandoned?.()) {
      found.release?.();
      return { bytes: new Uint8Array(0), nextOffset: offset, topicId };
    }
    const records = { firstOffset: offset, leaderEpoch: 0, ...found };
    const batches = await committedBatchesOf(records, { crc32c, decompression, maxBytes, offset })
      .catch((error) => {
        found.release?.();
        throw error;
      });
    const release = () => found.release?.();
    if (batches.bytes.buffer !== found.bytes.buffer) release();
    else session.client.guard.detach(untilAborted([context.req.raw.signal]).then(release));
    const shouldStop = batches.nextOffset === offset || reads === EMPTY_READS_MAX;
    if (shouldStop || batches.bytes.length > 0) return { ...batches, topicId };
    offset = batches.nextOffset;
  }
}
