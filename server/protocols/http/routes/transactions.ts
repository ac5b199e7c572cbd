/**
 * Routes that commit one-shot transactions, and list and abort open transactions.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import { z } from "@hono/zod-openapi";
import { TooLargeError } from "../../../../storage/mod.ts";
import { ChangedError, type Expecting } from "../../../common/mod.ts";
import { BatchWriter } from "../../../records/mod.ts";
import { parsePartitionName, partitionName } from "../../../metadata/mod.ts";
import {
  type AppendDeps,
  encodeBatch,
  headersAt,
  KeyReusedError,
  partitionFor,
  type RoutedMessage,
  tombstoneCopies,
  validateHeaders,
} from "../../../broker/mod.ts";
import { appendDepsOf } from "../common/appends.ts";
import { GroupName } from "./groups.ts";
import { messageOf, type NewMessage } from "../common/message_json.ts";
import { HttpError } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { count, listOf, only, PARTITION_MAX, TopicName } from "../common/schemas.ts";
import { conditionOf, IfMatch, Version } from "../common/versions.ts";
import { CommittingMember, memberOf } from "./members.ts";
import { mapMessages, MessageInput } from "../common/json_values.ts";
import { ReportedTransaction } from "../../../features/transactions/report_schema.ts";
import type { TransactionsReport } from "../../../features/transactions/mod.ts";

/**
 * Maximum number of partitions per request. Their offsets are stored with the commit, in at most 64
 * KiB.
 */
const PARTITIONS_MAX = 1000;

const partition = count.max(PARTITION_MAX);

/** A conditional offset commit for one partition. */
const OffsetCommitChange = only({
  topic: TopicName,
  partition: partition.default(0),
  topicId: z.string().max(100).optional()
    .describe("Expected topic id. A mismatch returns 410"),
  from: count.nullable().describe("Expected committed offset; null if the group has none"),
  to: count.describe("Offset of the next message to read"),
}).openapi("OffsetCommitChange");

/** A one-shot transaction. */
export const NewTransaction = only({
  messages: listOf(only({ topic: TopicName, ...MessageInput.shape })).default([]),
  group: only({
    name: GroupName,
    member: CommittingMember,
    offsets: z.array(OffsetCommitChange).min(1).max(PARTITIONS_MAX).refine(
      (all) => new Set(all.map((each) => `${each.topic}/${each.partition}`)).size === all.length,
      "duplicate partition",
    ),
  }).optional().describe("Offsets to commit in the transaction"),
}).refine(
  ({ group, messages }) => group !== undefined || messages.length > 0,
  "a transaction requires messages, a group, or both",
).openapi("NewTransaction");
export type NewTransaction = z.input<typeof NewTransaction>;

/** The offsets of a committed transaction's messages. */
export const CommittedTransaction = z.object({
  appended: z.array(z.object({
    topic: z.string(),
    topicId: z.string().optional()
      .describe("`deleted` in the response to a retry, if the topic has another id by now"),
    partition: count,
    firstOffset: count,
    count,
  }))
    .describe("One entry per partition. Its messages are contiguous and in request order"),
}).openapi("CommittedTransaction");
export type CommittedTransaction = z.infer<typeof CommittedTransaction>;

/** A transaction that is open, committing or aborting. */
export const Transaction = ReportedTransaction.extend({ version: Version }).openapi("Transaction");
export type Transaction = z.infer<typeof Transaction>;

/** The oldest open transactions. */
export const TransactionList = z.object({ transactions: z.array(Transaction) })
  .openapi("TransactionList");
export type TransactionList = z.infer<typeof TransactionList>;

/** The transaction routes. */
export const TRANSACTION_ROUTES: readonly Route[] = [
  route("POST /v1/transactions", {
    id: "commitTransaction",
    summary: "Commit a one-shot transaction",
    description: "Atomically appends messages to any topics and commits a group's offsets. " +
      "If a committed offset differs from `from`, returns 409 `offsetMismatch` and writes nothing.",
    headers: z.object({
      "idempotency-key": z.string().min(1).max(255).optional().describe(
        "A string that is unique among this user's transactions, such as a UUID. A retry of a committed " +
          "request with the same key returns the original response. " +
          "The cluster retains several hundred thousand keys, for at most seven days",
      ),
    }),
    json: NewTransaction,
    response: jsonOf(CommittedTransaction, "The transaction was committed"),
  }, async (call) => {
    const { context: { req }, headers, json } = call;
    const messages = await mapMessages(json.messages, (message) => message, {
      body: await req.raw.text(),
      field: "messages",
      scheduler: call.session.client.clock.scheduler,
    });
    return await commit(
      appendDepsOf(call),
      { ...json, messages },
      headers["idempotency-key"] ?? null,
    );
  }),

  route("GET /v1/transactions", {
    id: "listTransactions",
    summary: "List open transactions",
    description: "Returns the oldest 1,000, oldest first, with the groups that they block.",
    response: jsonOf(TransactionList, "The transactions"),
  }, async ({ broker }) => ({ transactions: await broker.openTransactions() as Transaction[] })),

  route("DELETE /v1/transactions/{producerId}", {
    id: "abortTransaction",
    summary: "Abort an open transaction",
    description: "Aborts the transaction and fences its producer.",
    params: z.object({
      producerId: z.string().regex(/^\d{1,19}$/, "expected a producerId from GET /v1/transactions")
        .openapi({ example: "4711" }),
    }),
    // The coordinator checks the version, because a producer can begin its next transaction at
    // once.
    headers: IfMatch,
    response: noContent("The transaction was aborted"),
  }, async ({ broker, headers, params: { producerId } }) => {
    const row = mustFind(await broker.openTransactions(), { producerId, ...conditionOf(headers) });
    if (row.transactionalId === null) {
      for (const name of row.partitions) {
        const open = (await broker.transactionAdmin.producers(name))
          .find((each) => `${each.producerId}` === producerId && each.openFrom !== null);
        if (open === undefined) continue;
        await broker.transactionAdmin.abortHanging(name, { ...open, epoch: open.producerEpoch });
      }
    } else await broker.transactionAdmin.abort(row.transactionalId, Number(row.version));
  }),
];

/** Returns the producer's transaction with an expected version, or else its oldest open one. */
function mustFind(
  report: TransactionsReport,
  { expected = ["*"], producerId }: Expecting & { producerId: string },
): TransactionsReport[number] {
  const rows = report.filter((each) => each.producerId === producerId);
  const row = rows.find(({ version }) => expected.includes(version) || expected.includes("*"));
  if (row !== undefined) return row;
  if (rows.length > 0) throw new ChangedError("the producer's transaction");
  throw new HttpError(404, "unknownTransaction", `producer ${producerId} has no open transaction`);
}

/**
 * The result that is stored with a commit. Each entry identifies its topic by the index of a
 * message in the request. It has only the CRC-32 of the topic's id, so that 1,000 entries fit.
 * Release 0.8.0 stores none.
 */
type Result = [
  digest: string,
  ...[message: number, partition: number, at: number, count: number, idChecksum?: number][],
];

type TopicMessage = NewMessage & { topic: string };

async function commit(
  deps: AppendDeps,
  request: Pick<z.output<typeof NewTransaction>, "group"> & { messages: TopicMessage[] },
  key: string | null,
): Promise<CommittedTransaction> {
  const { group, messages } = request;
  const digest = key === null
    ? ""
    : createHash("sha256").update(JSON.stringify(request)).digest("base64");
  const batches = [...await batchesOf(deps, messages)];
  // Read before the commit. If the topic is re-created meanwhile, its positions then name no job.
  const topicIds = new Map(
    batches.map((
      [name],
    ) => [parsePartitionName(name).topic, deps.broker.partitions.topicIdOf(name)]),
  );
  const checksumOf = (message: number) => crc32(topicIds.get(messages[message]!.topic) ?? "");
  const result = await deps.broker.commitTransaction({
    key,
    batches: batches.map(([partition, { writer }]) => ({
      partition,
      pack: (producer) => encodeBatch(deps, writer, producer),
    })),
    group: group === undefined ? null : {
      name: group.name,
      member: memberOf(group.member),
      positions: group.offsets.map(({ from, partition, to, topic, topicId = null }) => (
        { partition: partitionName(topic, partition), topicId, from, to }
      )),
    },
    resultOf: (offsets) =>
      JSON.stringify([
        digest,
        ...batches.flatMap(([name, { count, first }], i) =>
          count === 0
            ? []
            : [[first, parsePartitionName(name).index, offsets[i], count, checksumOf(first)]]
        ),
      ]),
  });
  const [committed, ...positions]: Result = JSON.parse(result);
  if (committed !== digest) throw new KeyReusedError();
  return {
    appended: positions.map(([message, partition, firstOffset, count, idChecksum]) => {
      const { topic } = messages[message]!;
      const topicId = idChecksum === checksumOf(message) ? topicIds.get(topic) : "deleted";
      return { topic, ...idChecksum !== undefined && { topicId }, partition, firstOffset, count };
    }),
  };
}

/** The batch that a transaction writes to one partition. */
interface PartitionBatch {
  readonly writer: BatchWriter;
  /** Index of the batch's first message in the request. */
  readonly first: number;
  /** Number of messages from the request. Tombstone copies follow them. */
  count: number;
  copies: number;
}

/** Groups the messages into one batch per partition. */
async function batchesOf(
  deps: AppendDeps,
  messages: readonly TopicMessage[],
): Promise<Map<string, PartitionBatch>> {
  const nowMs = Math.round(deps.clock.wallMs());
  const batches = new Map<string, PartitionBatch>();
  const batchOf = (name: string, first: number) => {
    const batch = batches.get(name) ?? { writer: new BatchWriter(), first, count: 0, copies: 0 };
    if (batches.set(name, batch).size <= PARTITIONS_MAX) return batch;
    throw new TooLargeError(`a request can write to at most ${PARTITIONS_MAX} partitions`);
  };
  const routed: RoutedMessage[] = [];
  for (const [index, { topic, ...json }] of messages.entries()) {
    if (deps.clock.scheduler.isTimeUp) await deps.clock.scheduler.next("request");
    const message = messageOf(json);
    const { key, partition, timestampMs = nowMs, value } = message;
    const headers = headersAt(message, nowMs);
    const name = await partitionFor(deps, topic, { key, partition });
    validateHeaders(headers, { broker: deps.broker, dateMs: nowMs, index, partition: name });
    const batch = batchOf(name, index);
    batch.writer.add({ offset: batch.count++, timestampMs, key, value, headers });
    routed.push({ key, value, partition: name, isPinned: partition !== undefined });
  }
  for (const copy of await tombstoneCopies(deps, routed)) {
    const batch = batchOf(copy.partition, -1);
    batch.writer.add({ ...copy, offset: batch.count + batch.copies++, timestampMs: nowMs });
  }
  return batches;
}
