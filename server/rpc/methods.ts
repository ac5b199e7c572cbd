/**
 * The methods of calls between nodes. The part that owns a method defines its bodies:
 *
 * | method | bodies |
 * | ------ | ------ |
 * | 1 raft, one-way | raft/message_codec.ts |
 * | 3 propose | metadata/metadata.ts |
 * | 2 join, 15 set availability, 16 await drained, 19 confirm secret | membership/messages.ts |
 * | 18 known addresses | membership/peer_discovery.ts |
 * | 4 append, 5 consume, 6 read, 14 read open | partitions/routing/messages.ts |
 * | 7 replicate, 8 probe, 9 fence, 10 complete replica, 11 copy records, 12 digest, 13 copy slice, 20 producers, 54 queues | replication/replica_calls.ts |
 * | 21 coordinator, 30 transactions | groups/coordinator_calls.ts |
 * | 22 append values, 23 values appended, one-way | partitions/forwarded_values.ts |
 * | 24 partition ends | partitions/partition_ends.ts |
 * | 26 node metrics | reports/node_metrics_calls.ts |
 * | 27 end transactions, 28 describe producers | partitions/transaction_router.ts |
 * | 29 aborts | partitions/routing/abort_lists.ts |
 * | 40 has sign | placement/failure_detector.ts |
 * | 42 volume, one-way | placement/volumes.ts |
 * | 50 take from queue, 51 await work, 52 change queue, 53 report queues | queues/queue_messages.ts |
 * | 55 member status | queues/member_isolation.ts |
 * | 56 cancel takes | queues/forwarded_takes.ts |
 * | 41 storage charges, one-way | quotas/storage_quotas.ts |
 * | 60 backup | bucket/backup_calls.ts |
 * | 17 rollback counter, one-way | rollback_detection/rollback_detector.ts |
 *
 * Strings and byte arrays in bodies begin with their length (world/bytes.ts).
 *
 * @module
 */

import type { Reply } from "./rpc_connection.ts";
import type { Caller } from "./rpc_server.ts";

/** The numbers of the table above. */
export const METHOD = {
  raft: 1,
  join: 2,
  propose: 3,
  append: 4,
  consume: 5,
  read: 6,
  replicate: 7,
  probe: 8,
  fence: 9,
  completeReplica: 10,
  copyRecords: 11,
  digest: 12,
  copySlice: 13,
  readOpen: 14,
  setAvailability: 15,
  awaitDrained: 16,
  rollbackCounter: 17,
  knownAddresses: 18,
  confirmSecret: 19,
  producers: 20,
  coordinator: 21,
  appendValues: 22,
  valuesAppended: 23,
  partitionEnds: 24,
  nodeMetrics: 26,
  endTransactions: 27,
  describeProducers: 28,
  aborts: 29,
  transactions: 30,
  hasSign: 40,
  storageCharges: 41,
  volume: 42,
  takeFromQueue: 50,
  awaitWork: 51,
  changeQueue: 52,
  reportQueues: 53,
  queues: 54,
  memberStatus: 55,
  cancelTakes: 56,
  backup: 60,
} as const;

/** The methods by name. */
export type MethodName = keyof typeof METHOD;

const NAMES: ReadonlyMap<number, MethodName> = new Map(
  Object.entries(METHOD).map(([name, method]) => [method, name as MethodName]),
);

/** The name of a method; `undefined` for one of a later version. */
export function methodNameOf(method: number): MethodName | undefined {
  return NAMES.get(method);
}

/**
 * Handles a call or one-way message of another node. `body` is valid only until this returns: decode or copy what is
 * needed later before the first `await`.
 */
export type MethodHandler = (
  body: Uint8Array,
  caller: Pick<Caller, "nodeId" | "incarnation" | "nodeEpoch" | "isProved" | "session" | "version">,
) => Promise<Reply> | void;

/** The handlers of one part. */
export type MethodHandlers<Names extends MethodName> = Readonly<Record<Names, MethodHandler>>;
