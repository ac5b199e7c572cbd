/**
 * The supported Kafka APIs, exported under Kafka's names. ApiVersions advertises every export, so export only APIs that
 * are fully implemented.
 *
 * To add an API, write its file (see `api.ts`) and export it here. A test compares the fields with Kafka's message
 * definitions.
 *
 * @module
 */

export {
  createAcls as CreateAcls,
  deleteAcls as DeleteAcls,
  describeAcls as DescribeAcls,
} from "./acls.ts";
export { addOffsetsToTxn as AddOffsetsToTxn } from "./add_offsets_to_txn.ts";
export { addPartitionsToTxn as AddPartitionsToTxn } from "./add_partitions_to_txn.ts";
export {
  alterConfigs as AlterConfigs,
  incrementalAlterConfigs as IncrementalAlterConfigs,
} from "./alter_configs.ts";
export { apiVersions as ApiVersions } from "./api_versions.ts";
export {
  alterClientQuotas as AlterClientQuotas,
  describeClientQuotas as DescribeClientQuotas,
} from "./client_quotas.ts";
export { consumerGroupDescribe as ConsumerGroupDescribe } from "./consumer_group_describe.ts";
export { consumerGroupHeartbeat as ConsumerGroupHeartbeat } from "./consumer_group_heartbeat.ts";
export { createPartitions as CreatePartitions } from "./create_partitions.ts";
export { createTopics as CreateTopics } from "./create_topics.ts";
export { deleteGroups as DeleteGroups } from "./delete_groups.ts";
export { deleteRecords as DeleteRecords } from "./delete_records.ts";
export { deleteTopics as DeleteTopics } from "./delete_topics.ts";
export { describeCluster as DescribeCluster } from "./describe_cluster.ts";
export { describeConfigs as DescribeConfigs } from "./describe_configs.ts";
export { describeGroups as DescribeGroups } from "./describe_groups.ts";
export { describeLogDirs as DescribeLogDirs } from "./describe_log_dirs.ts";
export { describeProducers as DescribeProducers } from "./describe_producers.ts";
export { describeTopicPartitions as DescribeTopicPartitions } from "./describe_topic_partitions.ts";
export { describeTransactions as DescribeTransactions } from "./describe_transactions.ts";
export { endTxn as EndTxn } from "./end_txn.ts";
export { fetchMessages as Fetch } from "./fetch.ts";
export { findCoordinator as FindCoordinator } from "./find_coordinator.ts";
export { heartbeat as Heartbeat } from "./heartbeat.ts";
export { initProducerId as InitProducerId } from "./init_producer_id.ts";
export { joinGroup as JoinGroup } from "./join_group.ts";
export { leaveGroup as LeaveGroup } from "./leave_group.ts";
export { listConfigResources as ListConfigResources } from "./list_config_resources.ts";
export { listGroups as ListGroups } from "./list_groups.ts";
export { listOffsets as ListOffsets } from "./list_offsets.ts";
export { listTransactions as ListTransactions } from "./list_transactions.ts";
export { metadata as Metadata } from "./metadata.ts";
export { offsetCommit as OffsetCommit } from "./offset_commit.ts";
export { offsetDelete as OffsetDelete } from "./offset_delete.ts";
export { offsetFetch as OffsetFetch } from "./offset_fetch.ts";
export { offsetForLeaderEpoch as OffsetForLeaderEpoch } from "./offset_for_leader_epoch.ts";
export { produce as Produce } from "./produce.ts";
export {
  alterPartitionReassignments as AlterPartitionReassignments,
  listPartitionReassignments as ListPartitionReassignments,
} from "./reassignments.ts";
export { saslAuthenticate as SaslAuthenticate, saslHandshake as SaslHandshake } from "./sasl.ts";
export {
  alterUserScramCredentials as AlterUserScramCredentials,
  describeUserScramCredentials as DescribeUserScramCredentials,
} from "./scram_credentials.ts";
export { shareAcknowledge as ShareAcknowledge, shareFetch as ShareFetch } from "./share_fetch.ts";
export {
  alterShareGroupOffsets as AlterShareGroupOffsets,
  deleteShareGroupOffsets as DeleteShareGroupOffsets,
  describeShareGroupOffsets as DescribeShareGroupOffsets,
} from "./share_group_offsets.ts";
export {
  shareGroupDescribe as ShareGroupDescribe,
  shareGroupHeartbeat as ShareGroupHeartbeat,
} from "./share_groups.ts";
export { syncGroup as SyncGroup } from "./sync_group.ts";
export { txnOffsetCommit as TxnOffsetCommit } from "./txn_offset_commit.ts";
export { writeTxnMarkers as WriteTxnMarkers } from "./write_txn_markers.ts";
