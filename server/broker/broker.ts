/**
 * The broker interface: the typed operations that a node offers to clients. Protocol sessions (server/protocols)
 * translate requests to these calls, and results to responses. They contain no policy.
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
import type { PartitionChooser } from "./partition_chooser.ts";

/** The group coordinator's calls that a client can make. */
type GroupRequest =
  | "commit"
  | "consumerHeartbeat"
  | "coordinator"
  | "heartbeat"
  | "join"
  | "leave"
  | "list"
  | "mustBeMember"
  | "shareHeartbeat"
  | "sync";

/** The broker's nested objects of calls. */
export interface BrokerComponents {
  /** Resolves the names in requests to partitions. */
  readonly partitions: PartitionChooser;
  /** Requests that group members send to the group coordinator. */
  readonly groups: Pick<GroupCoordinator, GroupRequest> & {
    /** Returns each partition's committed offset, or an error. `null` selects all partitions visible to the caller. */
    fetchOffsets(
      groupId: string,
      partitions: readonly string[] | null,
    ): Promise<ReadonlyMap<string, CommittedGroupOffset | Error>>;
  };
  /** Requests that transactional producers send to the transaction coordinator. */
  readonly transactions: Pick<
    TransactionCoordinator,
    "addOffsets" | "addPartitions" | "end" | "init" | "list"
  >;
  /** Transaction queries and administration. Any node serves them. */
  readonly transactionCalls: Pick<
    TransactionCalls,
    "abort" | "abortHanging" | "describe" | "list" | "pendingOf" | "producers"
  >;
  /** Key lookups in compacted topics. */
  readonly tables: Pick<Tables, keyof Tables>;
  /** Topic imports, which preserve the offsets of messages. */
  readonly imports: Pick<TopicImports, "addConsumers" | "append" | "begin" | "finish">;
  /** Queue operations for workers and operators. */
  readonly queues: Pick<Queues, keyof Queues>;
  /** Administration of users and ACLs. A change takes effect on all nodes within a second, also on open connections. */
  readonly users: Pick<UserAdmin, keyof UserAdmin>;
}

/** The members of `ClusterBroker` that clients don't get, or get with a different type. */
type Replaced = keyof BrokerComponents | "committedOffsets" | "isNotServing";

/**
 * The operations that a node offers to clients. Partition 0 has the name of its topic, and partition 3 of `logs` is
 * `logs/3`. Errors have codes (common/errors.ts). A call with a `topicId` fails if the named topic has a different id.
 * Without an id, or with `null`, the call applies to the current topic of that name.
 */
export interface Broker extends Omit<ClusterBroker, Replaced>, BrokerComponents {
  /**
   * Whether clients should use another node, because this one is starting, stopping or permanently disconnected. Most
   * calls then fail with `unavailable`. ⛔ Disconnect clients that don't handle that error.
   */
  readonly isNotServing: boolean;
}
