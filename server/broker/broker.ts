/**
 * The broker: what a node does for its clients, as typed calls. Protocol sessions (sessions/) translate bytes to these
 * calls and results to bytes. They decide nothing.
 *
 * @module
 */

import type { CommittedGroupOffset } from "../features/groups/offsets/mod.ts";
import type { GroupCoordinator } from "../features/groups/mod.ts";
import type { TransactionCalls, TransactionCoordinator } from "../features/transactions/mod.ts";
import type { Tables } from "../features/compaction/key_lookup/mod.ts";
import type { Queues } from "../features/queues/mod.ts";
import type { ClusterBroker } from "./cluster_broker.ts";
import type { TopicImports } from "./topic_imports.ts";
import type { UserAdmin } from "./user_admin.ts";

/** What members of groups ask the node that coordinates them: see `GroupCoordinator`. */
export interface Groups extends GroupCalls {
  /** The committed offsets of some partitions, or why the caller doesn't get one; `null`: of all that it may see. */
  positionsOf(
    groupId: string,
    partitions: readonly string[] | null,
  ): Promise<ReadonlyMap<string, CommittedGroupOffset | Error>>;
}

type GroupCalls = Pick<
  GroupCoordinator,
  | "commit"
  | "consumerHeartbeat"
  | "coordinator"
  | "heartbeat"
  | "join"
  | "leave"
  | "list"
  | "mustBeMember"
  | "shareHeartbeat"
  | "sync"
>;

/** What Kafka's transactional producers ask the node that coordinates them. */
export type Transactions = Pick<
  TransactionCoordinator,
  "addOffsets" | "addPartitions" | "end" | "init" | "list"
>;

/** What any node answers about transactions. */
export type TransactionQueries = Pick<
  TransactionCalls,
  "abort" | "abortHanging" | "describe" | "list" | "pendingOf" | "producers"
>;

/** Compacted topics as tables. */
export type TableCalls = Pick<Tables, keyof Tables>;

/** Topics whose messages have given offsets. */
export type ImportCalls = Pick<TopicImports, "append" | "begin" | "finish">;

/** What workers and operators do with queues. */
export type QueueCalls = Pick<Queues, keyof Queues>;

/** Users and their rights. Changes are valid on all nodes within a second, on open connections too. */
export type Users = Pick<UserAdmin, keyof UserAdmin>;

/**
 * What a node does for clients. A partition's name is the topic's for partition 0, and `logs/3` for partition 3. Errors
 * have codes (common/errors.ts). A call with a `topicId` fails if the topic of that name has another id. With `null` or
 * no id, it applies to the present topic of that name.
 */
export interface Broker extends
  Omit<
    ClusterBroker,
    | "cursors"
    | "groups"
    | "imports"
    | "isNotServing"
    | "queues"
    | "tables"
    | "transactionCalls"
    | "transactions"
    | "users"
  > {
  /**
   * Whether clients should use another node: this one starts, stops, or has lost contact for good. Most of its calls fail as
   * `unavailable`. ⛔ Disconnect clients that don't understand that.
   */
  readonly isNotServing: boolean;
  readonly groups: Groups;
  readonly transactions: Transactions;
  readonly transactionCalls: TransactionQueries;
  readonly tables: TableCalls;
  readonly imports: ImportCalls;
  readonly queues: QueueCalls;
  readonly users: Users;
}
