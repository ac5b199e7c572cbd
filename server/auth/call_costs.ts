/**
 * How each call of the broker counts toward its caller's quota for stored bytes (`quotas/storage_quotas.ts`).
 *
 * ⛔ A call without a line here is throttled and charged as {@link COMMAND}. So a new call can't store without a limit.
 * List it as {@link FREE} if it stores nothing, or only the messages that it has received.
 *
 * @module
 */

import type {
  Broker,
  Groups,
  ImportCalls,
  PartitionChooser,
  QueueCalls,
  TableCalls,
  TransactionQueries,
  Transactions,
  Users,
} from "../broker/mod.ts";
import { PARTITIONS_MAX } from "../common/mod.ts";
import type { OffsetToCommit } from "../features/groups/mod.ts";
import { type CallCost, OVERDRAFT_MS } from "../quotas/mod.ts";

/** How long a call may wait, milliseconds. The debt that other calls may cause is paid in half of it. */
const WAIT_MS_MAX = 2 * OVERDRAFT_MS;
/** The same for calls to a coordinator. ⛔ A member's heartbeats wait behind them, and its session may be 6 s. */
const COORDINATOR_WAIT_MS_MAX = 1000;
/** What a new partition adds to a metadata command, bytes. */
const PARTITION_BYTES = 100;
/** Typical charge for a committed offset, in bytes. */
const OFFSET_BYTES = 100;

/** Never throttled. What such a call stores is still charged where it is appended. */
const FREE = null;
/** The default: a call that may write a metadata command. */
export const COMMAND: CallCost = { priority: "start", waitMsMax: WAIT_MS_MAX, bytes: 1024 };
/** For calls whose writes are charged where they are appended. */
const START: CallCost = { ...COMMAND, bytes: 0 };
const FINISH: CallCost = { ...START, priority: "finish" };
const COORDINATOR_START: CallCost = { ...START, waitMsMax: COORDINATOR_WAIT_MS_MAX };
const COORDINATOR_FINISH: CallCost = { ...FINISH, waitMsMax: COORDINATOR_WAIT_MS_MAX };

/** A line of the tables. A function gets the call's arguments, and the broker without checks. */
export type Cost<Args> = CallCost | null | ((args: Args, broker: Broker) => CallCost | null);

type AsyncCall = (...args: never[]) => Promise<unknown>;
type AnyCall = (...args: never[]) => unknown;

/** A table for these calls. Those that return no promise can't wait: each needs a line, and must store nothing. */
export type Costs<Calls> =
  & {
    readonly [Name in keyof Calls as Calls[Name] extends AsyncCall ? Name : never]?: Cost<
      Calls[Name] extends (...args: infer Args) => unknown ? Args : never
    >;
  }
  & {
    readonly [
      Name in keyof Calls as Calls[Name] extends AsyncCall ? never
        : Calls[Name] extends AnyCall ? Name
        : never
    ]: typeof FREE;
  };

function free<const Name extends string>(...names: Name[]): Record<Name, typeof FREE> {
  return Object.fromEntries(names.map((name) => [name, FREE])) as Record<Name, typeof FREE>;
}

/**
 * ⛔ L3: the rest of a large commit is paced, but never refused. Otherwise the client would repeat all of it, and never
 * succeed. Each part renews the member's session.
 */
function costOfCommit(offsets: readonly OffsetToCommit[]): CallCost {
  const cost = { ...COORDINATOR_START, expectedBytes: OFFSET_BYTES * offsets.length };
  return offsets[0]?.isContinuation ? { ...cost, priority: "finish", isNeverRejected: true } : cost;
}

function costOfPartitions(count: number): CallCost {
  const partitions = count > 0 ? Math.min(count, PARTITIONS_MAX) : 0;
  return { ...COMMAND, bytes: COMMAND.bytes + PARTITION_BYTES * partitions };
}

/** The calls of the broker itself. */
export const BROKER_COSTS: Costs<Broker> = {
  // The connection counts the bytes of messages.
  ...free("put", "maybePut", "openAppends", "newProducerId"),
  ...free(
    "fetch",
    "confirmLeadership",
    "emptyFetchFrom",
    "growth",
    "offsets",
    "firstOffset",
    "tierOffsets",
  ),
  ...free("zoneFetch"),
  ...free("offsetAt", "checkLeaderEpoch", "epochEnd", "awaitLeaders", "openTransactions"),
  ...free("state", "topics", "selectTopics", "topicName", "describeTopics", "describeOffsetsTopic"),
  ...free("showsCursor", "storedBytes", "settingValues", "describeCluster", "notReadyReason"),
  ...free("nodes", "metrics", "raftReport", "status", "allStatuses", "overview", "nodeSettings"),
  ...free("groupReports", "describeGroup", "reassignments"),
  // The shared cursor writes at most one short record for each message, and never moves back.
  consume: FREE,
  // Kafka's Metadata creates topics this way, and heartbeats may wait behind it.
  describeTopic: ([name, options], broker) =>
    options?.create && !broker.partitions.isKnown(name)
      ? { ...COMMAND, waitMsMax: COORDINATOR_WAIT_MS_MAX }
      : FREE,
  createTopic: ([, { assigned, partitions }]) =>
    costOfPartitions(partitions ?? assigned?.length ?? 1),
  addPartitions: ([, count]) => costOfPartitions(count),
  reassign: ([, { assignments }]) => costOfPartitions(assignments?.length ?? 0),
  commitTransaction: START,
};

/** `broker.partitions`. */
export const PARTITION_COSTS: Costs<PartitionChooser> = free(
  "allOf",
  "onlyOf",
  "isKnown",
  "forConnection",
  "forKey",
);

/** `broker.groups`. ⛔ A member's heartbeat is never refused. The coordinator paces the writes that it causes. */
export const GROUP_COSTS: Costs<Groups> = {
  ...free("coordinator", "list", "positionsOf", "mustBeMember"),
  // A classic group writes its state when the last member leaves, and a share group writes nothing.
  ...free("heartbeat", "leave", "shareHeartbeat"),
  join: ([, { memberId }]) => memberId === "" ? COORDINATOR_START : COORDINATOR_FINISH,
  sync: COORDINATOR_FINISH,
  consumerHeartbeat: ([, { epoch }]) => epoch === 0 ? COORDINATOR_START : FREE,
  commit: ([, , offsets]) => costOfCommit(offsets),
};

/** `broker.transactions`. */
export const TRANSACTION_COSTS: Costs<Transactions> = {
  list: FREE,
  init: COORDINATOR_START,
  addPartitions: COORDINATOR_START,
  addOffsets: ([, { offsets }]) => costOfCommit(offsets),
  end: COORDINATOR_FINISH,
};

/** `broker.transactionCalls`. */
export const TRANSACTION_QUERY_COSTS: Costs<TransactionQueries> = free(
  "list",
  "describe",
  "pendingOf",
  "producers",
);

/** `broker.tables`. */
export const TABLE_COSTS: Costs<TableCalls> = free("newest", "changed", "page", "partitionsWith");

/** `broker.imports`. */
export const IMPORT_COSTS: Costs<ImportCalls> = free("append");

/** `broker.queues`. */
export const QUEUE_COSTS: Costs<QueueCalls> = {
  ...free(
    "newLeaseHolder",
    "workerOf",
    "rejectionOf",
    "settings",
    "configured",
    "explicitSettings",
  ),
  ...free("list", "reports", "unfinished", "deadLetters"),
  take: START,
  acknowledge: FINISH,
  // ⛔ L3: nobody repeats these, and their jobs would lose an attempt. Each undoes a take, which has waited.
  ...free("giveBack", "releaseAll"),
};

/** `broker.users`. An administrator with a quota must be able to raise it. */
export const USER_COSTS: Costs<Users> = free("list", "put");
