/**
 * The broker interface: the typed operations that a node offers to clients. Protocol sessions
 * (server/protocols) translate requests to these calls, and results to responses. They contain no
 * policy.
 *
 * A session's call passes through up to four wrappers, and then reaches `cluster_broker.ts`:
 *
 * 1. `protocols/memory_gate.ts` reserves memory.
 * 2. `auth/audited_broker.ts` writes the audit log.
 * 3. `auth/call_costs.ts` throttles the user.
 * 4. `auth/authorized_broker.ts` checks the ACLs.
 *
 * @module
 */

import type {
  AppendSender,
  DataWait,
  DataWaitOptions,
  DataWaitTarget,
  FetchedMessages,
  FetchSpec,
  Isolation,
  LowerBound,
  OrderedAppends,
  PutWaiter,
  TimedOffset,
  ZoneFetch,
} from "../controller/mod.ts";
import type {
  ClientQuery,
  ClientsReport,
  ClusterOverview,
  Diagnostics,
  GroupQuery,
  GroupReportPage,
  InspectedGroup,
  LagHistory,
  NodeStatus,
  QueueTrends,
} from "../reports/mod.ts";
import type { ConsumedEntries, LeadershipCheck } from "../replication/mod.ts";
import type { DescribedGroup, GroupApi } from "../features/groups/mod.ts";
import type {
  DeletedMessages,
  DescribedSetting,
  Expecting,
  GroupReport,
  NodeReport,
  OffsetChange,
  Owned,
  ResetTarget,
  SettingChanges,
  TransactionsReport,
} from "../common/mod.ts";
import type { EpochEnd } from "../metadata/mod.ts";
import type { FinalizedUpgrade, RotatedSecret } from "../cluster/membership/mod.ts";
import type { MetricTable } from "../metrics/mod.ts";
import type { MovedBackup, RestorePointName } from "../features/backup/mod.ts";
import type { NodeMetrics, TopicState } from "../../wire/report_types.ts";
import type { OffsetRecordKey } from "../features/groups/offsets/mod.ts";
import type {
  OneShotTransaction,
  TransactionAdminApi,
  TransactionApi,
} from "../features/transactions/mod.ts";
import type { QueueApi, QueueName } from "../features/queues/mod.ts";
import type { TableApi } from "../features/compaction/key_lookup/mod.ts";
import type { UserApi } from "./user_admin.ts";
import type { TopicSelection } from "./topic_selection.ts";
import type { ReassignmentTarget, TopicReplication } from "./reassignments.ts";
import type { ImportApi } from "./topic_imports.ts";
import type {
  ClusterDescription,
  LeaderLocation,
  NewTopic,
  NodeCondition,
  SelectedTopics,
  TopicDescription,
  TopicOffsets,
} from "./broker_types.ts";
import type { ChangeOptions, RegisterOptions } from "./topic_admin.ts";
import type { PartitionChooser } from "./partition_chooser.ts";
import type { ReportedDamage } from "../features/salvage/mod.ts";
import type { Mirrors } from "../features/mirror/mod.ts";

/**
 * The operations that a node offers to clients. Partition 0 has the name of its topic, and
 * partition 3 of `logs` is `logs/3`. Errors have codes (common/errors.ts). A call with a `topicId`
 * fails if the named topic has a different id. Without an id, or with `null`, the call applies to
 * the current topic of that name.
 */
export interface Broker {
  /**
   * Whether clients should use another node, because this one is starting, stopping or permanently
   * disconnected. Most calls then fail with `unavailable`. Disconnect clients that don't handle
   * that error.
   */
  readonly isNotServing: boolean;
  readonly partitions: PartitionChooser;
  readonly groups: GroupApi;
  readonly transactions: TransactionApi;
  readonly transactionAdmin: TransactionAdminApi;
  readonly tables: TableApi;
  readonly imports: ImportApi;
  readonly mirrors: Mirrors;
  readonly queues: QueueApi;
  readonly users: UserApi;

  // Produce

  /** Creates the append path of one connection. See {@link OrderedAppends}. */
  openAppends(options?: AppendSender): OrderedAppends;
  /**
   * Appends values atomically, and resolves with the first offset on commit. Don't modify the
   * values until then.
   */
  put(name: string, values: readonly Uint8Array[], options?: AppendSender): Promise<number>;
  /**
   * Callback variant of {@link put}. Returns false, with no effect, if the partition isn't in local
   * metadata.
   */
  maybePut(name: string, values: readonly Uint8Array[], waiter: PutWaiter): boolean;
  /** Allocates a producer id for an idempotent producer. */
  newProducerId(): bigint;
  /** Appends batches and commits a group's offsets in one transaction. */
  commitTransaction(transaction: OneShotTransaction): Promise<string>;

  // Fetch

  /** Returns committed messages from an offset. The result is empty at the high watermark. */
  fetch(partition: string, spec: FetchSpec): Promise<FetchedMessages>;
  /**
   * Like {@link fetch}, if the newest messages are in local memory and within `maxBytes`. Otherwise
   * returns `null`.
   */
  fetchTail(partition: string, spec: FetchSpec): FetchedMessages | null;
  /** Starts a fetch for a consumer in the zone `rack`. `null` selects an ordinary fetch. */
  zoneFetch(rack: string, mayRead?: (partition: string) => boolean): ZoneFetch | null;
  /**
   * Answers a fetch at the end of a partition synchronously, with an empty result. Returns `null`
   * if there may be messages at `offset`, so that the caller must use `fetch`. The result comes
   * from local state, so send it only after {@link confirmLeadership} has succeeded.
   */
  emptyFetchFrom(partition: string, offset: number, isolation?: Isolation): FetchedMessages | null;
  /** Starts a leadership check, which confirms that this node still leads its partitions. */
  confirmLeadership(): LeadershipCheck;
  /** Locates the advertised leader for the clients of a listener, according to local metadata. */
  leaderLocation(partition: string, listener: number): LeaderLocation;
  nodeCondition(): NodeCondition;
  /**
   * Replaces the locally known watermarks in a fetch response with those of the leaders. Never
   * rejects.
   */
  raiseLowerBounds(bounds: readonly LowerBound[]): Promise<void>;
  /** Waits for new data in any of the partitions (long poll). Call it after an empty fetch. */
  waitForData(
    waits: readonly DataWaitTarget[],
    waitMs: number,
    options?: DataWaitOptions,
  ): DataWait;
  /**
   * Consumes up to `count` messages from a partition, or from any partition of a topic. It advances
   * the *shared cursor*: the partition's one read position for all `GET` requests of the text
   * protocol. `isExhausted` in the result means that no partition has more.
   */
  consume(topic: string, count: number): Promise<ConsumedEntries>;
  /**
   * Whether clients that read `__consumer_offsets` receive this committed offset. It is hidden if
   * the topic that it was committed for has since been re-created, because they would mistake it
   * for an offset in the new topic.
   */
  isOffsetVisible(key: OffsetRecordKey): boolean;

  // Offsets

  /** Returns the partition's log start offset, high watermark and last stable offset. */
  listOffsets(partition: string, topicId?: string | null): Promise<TopicOffsets>;
  /**
   * Returns the log start offset from local metadata, after a short wait for `check`. Default: a
   * new check.
   */
  logStartOffset(partition: string, check?: LeadershipCheck): Promise<number>;
  /**
   * Returns the local log start offset, and the last offset of the uploaded segments, or −1 if
   * there are none.
   */
  tierOffsets(
    partition: string,
    check?: LeadershipCheck,
  ): Promise<{ firstLocal: number; lastUploaded: number }>;
  /**
   * Finds the first message at or after a timestamp, or the first with the largest timestamp.
   * `null` if none.
   */
  offsetForTime(partition: string, time: number | "largest"): Promise<TimedOffset | null>;
  /**
   * Returns the end offset of a leader epoch. For the current epoch, the end offset is still
   * advancing.
   */
  offsetForLeaderEpoch(partition: string, leaderEpoch: number): Promise<EpochEnd>;
  /**
   * Rejects a leader epoch that is neither negative nor the current one. Returns the current epoch,
   * without a promise if local metadata suffices.
   */
  checkLeaderEpoch(partition: string, leaderEpoch: number): Promise<number> | number;

  // Topic administration

  /**
   * Creates the topic, or adds partitions to it and applies the given settings. Read-only settings
   * must match.
   */
  register(topic: string, spec?: NewTopic, options?: RegisterOptions): Promise<void>;
  /**
   * Creates a topic. With `validateOnly`, only validates the request.
   *
   * @throws {TopicExistsError | InvalidSettingError | LimitExceededError | UnavailableError}
   */
  createTopic(topic: string, spec: NewTopic, options?: ChangeOptions): Promise<TopicDescription>;
  /** Increases the topic's partition count to `count`. */
  addPartitions(topic: string, count: number, options?: ChangeOptions): Promise<void>;
  /** Replaces the given topic settings. Returns whether that has changed any. */
  changeSettings(
    topic: string,
    settings: SettingChanges,
    options?: ChangeOptions,
  ): Promise<boolean>;
  /**
   * Validates changes to topic settings without applying them, and counts the messages that they
   * would delete.
   */
  previewSettings(name: string, changes: SettingChanges): Promise<DeletedMessages>;
  /**
   * Changes the topic's replication factor or replica assignment. See {@link startReassignment}.
   */
  reassign(topic: string, target: ReassignmentTarget): Promise<void>;
  /** Deletes the topic and its messages. Does nothing if it doesn't exist. */
  deleteTopic(topic: string, expecting?: Expecting): Promise<void>;
  /**
   * Advances the log start offset to exactly `offset`, and returns the resulting log start offset.
   */
  deleteRecords(partition: string, offset: number, expecting?: Expecting): Promise<number>;

  // Topic metadata

  /**
   * Describes a topic. Returns `null` if it doesn't exist even after a metadata refresh. With
   * `create`, auto-creates it if that is enabled, which only Kafka's Metadata request may ask for.
   * Set `isForSettings` if the client will receive only the topic's settings. The call is then
   * authorized by the ACL for reading settings.
   */
  describeTopic(
    topic: string,
    options?: { create?: boolean; isForSettings?: boolean } & Owned,
  ): Promise<TopicDescription | null>;
  /**
   * Describes a topic after waiting for the failover of any partitions that have just lost their
   * leader.
   */
  awaitLeaders(topic: string): Promise<TopicDescription | null>;
  /** Describes all non-internal topics in local metadata. */
  describeTopics(): readonly TopicDescription[];
  /** Describes the offsets topic. Returns `null` until the first group has created it. */
  describeOffsetsTopic(): TopicDescription | null;
  /**
   * Reports a page of non-internal topics, sorted by name. It fetches the high watermarks from the
   * leaders.
   */
  selectTopics(selection: TopicSelection): Promise<SelectedTopics>;
  /**
   * Returns the name of the topic with this id, or `null` if local metadata has none. The lookup is
   * cached.
   */
  topicName(topicId: string): Promise<string | null>;
  /** Describes all settings of a topic, using this node's defaults. */
  settingValues(topic: TopicDescription): readonly DescribedSetting[];
  /** Reports the partition's segments. */
  state(partition: string): Promise<TopicState>;
  /** Returns the payload size of this node's replicas, in bytes by partition. */
  storedBytes(): ReadonlyMap<string, number>;
  /** Reports reassignments. See {@link listReassignments}. */
  reassignments(topics: readonly string[] | null): Promise<readonly TopicReplication[]>;

  // Groups and transactions

  /**
   * Reports the members, committed offsets and lag of `group`. Default: the groups that are in use.
   */
  groupReports(group?: string): Promise<readonly GroupReport[]>;
  /** Reports one page of all groups. */
  groupPage(query: GroupQuery): Promise<GroupReportPage>;
  /** Reports a group with the reasons for its lag. Returns `null` if it doesn't exist. */
  inspectGroup(group: string): Promise<InspectedGroup | null>;
  /** Returns the sampled lag of groups in the last `spanMs`. Default: one hour. */
  lagHistory(groups: readonly string[], spanMs?: number): Promise<LagHistory>;
  /** Returns the sampled message counts of a queue in the last hour. */
  queueHistory(name: QueueName): Promise<QueueTrends>;
  /** Returns `null` if the group doesn't exist. */
  describeGroup(group: string): Promise<DescribedGroup | null>;
  /** Resets the offsets of an empty group atomically. */
  resetGroup(group: string, target: ResetTarget, options?: Owned): Promise<OffsetChange[]>;
  /** Deletes an empty group with its offsets. */
  deleteGroup(group: string, expecting?: Expecting): Promise<void>;
  /**
   * Deletes the offsets of partitions that no member consumes. Returns an error or `null` for each.
   */
  deleteGroupOffsets(group: string, partitions: readonly string[]): Promise<readonly unknown[]>;
  /** Reports the transactions that are open or completing, and the groups that they block. */
  openTransactions(): Promise<TransactionsReport>;

  // Cluster state

  /**
   * Describes the nodes, with their advertised addresses for the listener of this index. A client
   * thus gets addresses in its own network.
   */
  describeCluster(listener: number): ClusterDescription;
  /**
   * Returns why the node is not ready for clients, or `null`. It never waits for queued reports.
   */
  notReadyReason(): string | null;
  /** Reports the cluster overview. `isVisible` filters the topics. By default all are visible. */
  overview(isVisible?: (topic: string) => boolean): Promise<ClusterOverview>;
  /** Reports all nodes from local metadata. `listener` is as in {@link describeCluster}. */
  nodes(listener?: number): Promise<readonly NodeReport[]>;
  /** Reports this node's status. */
  status(): Promise<NodeStatus>;
  /** Reports the status of this node, and of all others that respond in time. */
  allStatuses(): Promise<readonly NodeStatus[]>;
  /** Collects this node's metrics. */
  metrics(): Promise<readonly MetricTable[]>;
  /** Reports this node's view of Raft, for the text command `METRICS`. */
  raftReport(): Promise<NodeMetrics>;
  /** Collects a node's part of a bug report. */
  diagnostics(node: number): Promise<Diagnostics>;
  /** Lists the busiest clients of all nodes. */
  clients(query: ClientQuery): Promise<ClientsReport>;
  /** Describes the settings of a node. Node 0 selects the cluster-wide settings. */
  nodeSettings(node: number): Promise<readonly DescribedSetting[]>;
  /** Lists the restore points under the current prefix, oldest first. */
  restorePoints(): Promise<readonly RestorePointName[]>;

  // Cluster administration

  /** Replaces the given dynamic settings of a node, or the cluster-wide ones. */
  changeNodeSettings(node: number, changes: SettingChanges, how?: ChangeOptions): Promise<void>;
  /**
   * Starts to drain a node, which leaves the cluster when it is empty. `acceptLoss` declares the
   * node permanently lost, and is rejected while the node is reachable.
   */
  removeNode(id: number, options: { acceptLoss: boolean }): Promise<void>;
  /** Sets the expected cluster size. With fewer nodes, segments count as under-replicated. */
  expectNodes(count: number): Promise<void>;
  /** Enables the formats of the release that all nodes run. See {@link finalizeUpgrade}. */
  finalizeUpgrade(): Promise<FinalizedUpgrade>;
  /** Rotates the cluster secret. See {@link SecretRotation.rotate}. */
  rotateSecret(): Promise<RotatedSecret>;
  /** Continues the backup under a new prefix. */
  moveBackup(): Promise<MovedBackup>;
  /**
   * Gives up what a segment from {@link allStatuses} has lost. Resolves before the segment is
   * rewritten.
   */
  acceptLoss(damage: ReportedDamage): Promise<void>;
}
