/**
 * Routes for transactions: to commit one in a single request, and to see and abort those that are open.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { createRoute, z } from "@hono/zod-openapi";
import { TooLargeError } from "../../../storage/mod.ts";
import type { TransactionsReport } from "../../common/mod.ts";
import { BatchWriter } from "../../records/mod.ts";
import { parsePartitionName, partitionName } from "../../metadata/mod.ts";
import {
  type AppendParts,
  encodeHttpBatch,
  keyReusedError,
  mustHaveValidHeaders,
  partitionFor,
} from "./appends.ts";
import { GroupName } from "./groups.ts";
import { messageOf, NewMessage } from "./message_json.ts";
import type { HttpParts } from "./open_http.ts";
import { HttpError } from "./problems.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { count, listOf, only, PARTITION_MAX, TopicName } from "./schemas.ts";
import { type RoutedMessage, tombstoneCopies } from "./tombstone_copies.ts";

/** Partitions that a request writes to. Where its messages are is kept with the commit, in at most 64 KiB. */
const PARTITIONS_MAX = 1000;

const partition = count.max(PARTITION_MAX);

/** How a group moves in one partition. */
const OffsetCommitChange = only({
  topic: TopicName,
  partition: partition.default(0),
  topicId: z.string().max(100).optional()
    .describe("The `id` of the topic that was read. If the topic has another one now: 410"),
  from: count.nullable().describe("The group's position when it was read; null: it had none"),
  to: count.describe("Offset of the next message to read"),
}).openapi("OffsetCommitChange");

/** All that a transaction does. */
export const NewTransaction = only({
  messages: listOf(only({
    topic: TopicName,
    ...NewMessage.shape,
    time: z.iso.datetime({ offset: true, error: "write it as 2026-12-20T22:50:00Z" })
      .refine((time) => Date.parse(time) >= 0, "it is before 1970").optional()
      .describe("Default: now"),
  })).default([]),
  group: only({
    name: GroupName,
    positions: z.array(OffsetCommitChange).min(1).max(PARTITIONS_MAX).refine(
      (all) => new Set(all.map((each) => `${each.topic}/${each.partition}`)).size === all.length,
      "a partition is there twice",
    ),
  }).optional().describe("A group without members, which moves with the commit"),
}).refine(
  ({ group, messages }) => group !== undefined || messages.length > 0,
  "a transaction has messages, or a group, or both",
).openapi("NewTransaction");
export type NewTransaction = z.input<typeof NewTransaction>;

/** Where the messages of a transaction are. */
export const CommittedTransaction = z.object({
  appended: z.array(z.object({ topic: z.string(), partition: count, firstOffset: count, count }))
    .describe("For each partition. Its messages follow each other, in the order of the request"),
}).openapi("CommittedTransaction");
export type CommittedTransaction = z.infer<typeof CommittedTransaction>;

/** A transaction that is open or ending. */
export const Transaction = z.object({
  id: z.string().nullable().describe("Its transactional id; null: it hangs"),
  producerId: z.string().describe("A number with up to 19 digits"),
  owner: z.string().nullable().describe("The user of its producer; empty: none"),
  state: z.enum(["open", "committing", "aborting", "hanging"])
    .describe("`hanging`: the coordinator has lost it, so no timeout ends it"),
  openMs: count,
  timeoutMs: count.nullable(),
  partitions: z.array(z.string()).describe("Some in which it hasn't ended, such as `orders/3`"),
  groups: z.array(z.string()).describe("Some groups that move if it is committed"),
  waiting: z.array(z.object({
    partition: z.string(),
    lastStableOffset: count.describe("Readers of committed messages wait at this offset"),
    messages: count.describe("Messages from there on, also those of others"),
    groups: z.array(z.string()).nullable()
      .describe("Groups that have not passed the stable end; null: unknown"),
  })).describe("Partitions in which it is the oldest open transaction"),
}).openapi("Transaction");
export type Transaction = z.infer<typeof Transaction>;

/** The oldest ones. */
export const TransactionList = z.object({ transactions: z.array(Transaction) })
  .openapi("TransactionList");
export type TransactionList = z.infer<typeof TransactionList>;

const tags = ["Transactions"];
const path = "/v1/transactions";

const commitTransaction = createRoute({
  tags,
  method: "post",
  path,
  summary: "Write and move all or nothing",
  description: "Appends messages to any topics, and moves a group, all or nothing. " +
    "If the group isn't at `from`, the answer is 409 with the code `positionMoved`, and nothing is written.",
  request: {
    headers: z.object({
      "idempotency-key": z.string().min(1).max(255).optional().describe(
        "A text that no other transaction of this user has, such as a UUID. If no answer came, send the same " +
          "request with the same key: if it was committed, it gets the first answer. " +
          "The cluster remembers about 100,000 keys of a user, for at most seven days",
      ),
    }),
    body: { required: true, ...contentOf(NewTransaction) },
  },
  responses: { 200: jsonOf(CommittedTransaction, "It is committed"), ...PROBLEMS },
});

const listTransactions = createRoute({
  tags,
  method: "get",
  path,
  summary: "List open transactions",
  description: "The oldest 1,000, the oldest first, and who waits because of them.",
  responses: { 200: jsonOf(TransactionList, "The transactions"), ...PROBLEMS },
});

const abortTransaction = createRoute({
  tags,
  method: "delete",
  path: `${path}/{producerId}`,
  summary: "Abort an open transaction",
  description: "Its messages are never read, and its producer is fenced.",
  request: {
    params: z.object({
      producerId: z.string().regex(/^\d{1,19}$/, "write the producerId of GET /v1/transactions")
        .openapi({ example: "4711" }),
    }),
  },
  responses: { 204: { description: "It is aborted" }, ...PROBLEMS },
});

/** Makes the routes. */
export function transactionRoutes(parts: HttpParts): App {
  const app = newApp();
  app.openapi(commitTransaction, async (context) => {
    const { client: { clock }, number: connection } = context.env.session;
    const { "idempotency-key": key = null } = context.req.valid("header");
    const appendParts = { ...parts, broker: context.var.access.broker(), clock, connection };
    return context.json(await commit(appendParts, context.req.valid("json"), key), 200);
  });
  app.openapi(listTransactions, async (context) => {
    const report = await context.var.access.broker().openTransactions();
    return context.json({ transactions: report as Transaction[] }, 200);
  });
  app.openapi(abortTransaction, async (context) => {
    const { producerId } = context.req.valid("param");
    const broker = context.var.access.broker();
    const row = mustFind(await broker.openTransactions(), producerId);
    if (row.id === null) {
      for (const name of row.partitions) {
        const open = (await broker.transactionCalls.producers(name))
          .find((each) => `${each.producerId}` === producerId && each.openFrom !== null);
        if (open === undefined) continue;
        await broker.transactionCalls.abortHanging(name, { ...open, epoch: open.producerEpoch });
      }
    } else if (!await broker.transactionCalls.abort(row.id)) {
      const detail = `the transaction of ${row.id} is decided already, and ends by itself`;
      throw new HttpError(409, "invalidTransactionState", detail);
    }
    return context.body(null, 204);
  });
  return app;
}

/** The oldest one of the producer. */
function mustFind(report: TransactionsReport, producerId: string): TransactionsReport[number] {
  const row = report.find((each) => each.producerId === producerId);
  if (row !== undefined) return row;
  throw new HttpError(404, "unknownTransaction", `producer ${producerId} has no open transaction`);
}

/** What is kept with a commit. Each place names its topic by the index of a message that was for it. */
type Result = [
  digest: string,
  ...[message: number, partition: number, at: number, count: number][],
];

async function commit(
  parts: AppendParts,
  request: z.output<typeof NewTransaction>,
  key: string | null,
): Promise<CommittedTransaction> {
  const { group, messages } = request;
  const digest = key === null
    ? ""
    : createHash("sha256").update(JSON.stringify(request)).digest("base64");
  const batches = [...await batchesOf(parts, messages)];
  const result = await parts.broker.commitTransaction({
    key,
    batches: batches.map(([partition, { writer }]) => ({
      partition,
      pack: (producer) => encodeHttpBatch(parts, writer, producer),
    })),
    group: group === undefined ? null : {
      name: group.name,
      positions: group.positions.map(({ from, partition, to, topic, topicId = null }) => (
        { partition: partitionName(topic, partition), topicId, from, to }
      )),
    },
    resultOf: (offsets) =>
      JSON.stringify([
        digest,
        ...batches.flatMap(([name, { count, first }], i) =>
          count === 0 ? [] : [[first, parsePartitionName(name).index, offsets[i], count]]
        ),
      ]),
  });
  const [committed, ...places]: Result = JSON.parse(result);
  if (committed !== digest) throw keyReusedError();
  return {
    appended: places.map(([message, partition, firstOffset, count]) => (
      { topic: messages[message]!.topic, partition, firstOffset, count }
    )),
  };
}

/** What a transaction writes to one partition. */
interface PartitionBatch {
  readonly writer: BatchWriter;
  /** The index of its first message in the request. */
  readonly first: number;
  /** Number of the request's messages. The copies of tombstones follow them. */
  count: number;
  copies: number;
}

/** The messages by their partitions. */
async function batchesOf(
  parts: AppendParts,
  messages: z.output<typeof NewTransaction>["messages"],
): Promise<Map<string, PartitionBatch>> {
  const nowMs = Math.round(parts.clock.wallMs());
  const batches = new Map<string, PartitionBatch>();
  const batchOf = (name: string, first: number) => {
    const batch = batches.get(name) ?? { writer: new BatchWriter(), first, count: 0, copies: 0 };
    if (batches.set(name, batch).size <= PARTITIONS_MAX) return batch;
    throw new TooLargeError(`a request writes to at most ${PARTITIONS_MAX} partitions`);
  };
  const routed: RoutedMessage[] = [];
  for (const [index, { time, topic, ...json }] of messages.entries()) {
    const { headers, key, partition, value } = messageOf(json);
    mustHaveValidHeaders(headers, { dateMs: nowMs, index });
    // To look a partition up takes as long as its topic has partitions.
    const named = partition === undefined ? "" : partitionName(topic, partition);
    const name = batches.has(named) ? named : await partitionFor(parts, topic, { key, partition });
    const batch = batchOf(name, index);
    const timestampMs = time === undefined ? nowMs : Date.parse(time);
    batch.writer.add({ offset: batch.count++, timestampMs, key, value, headers });
    routed.push({ key, value, partition: name, isPinned: partition !== undefined });
  }
  for (const copy of await tombstoneCopies(parts, routed)) {
    const batch = batchOf(copy.partition, -1);
    batch.writer.add({ ...copy, offset: batch.count + batch.copies++, timestampMs: nowMs });
  }
  return batches;
}
