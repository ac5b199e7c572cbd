/**
 * The supported Kafka APIs, exported under Kafka's names. ApiVersions advertises every export, so
 * export only APIs that are fully implemented.
 *
 * To add an API, write its file (see `api.ts`) and export it here. A test compares the fields with
 * Kafka's message definitions.
 *
 * @module
 */

export { CreateAcls, DeleteAcls, DescribeAcls } from "./acls.ts";
export { AddOffsetsToTxn } from "./add_offsets_to_txn.ts";
export { AddPartitionsToTxn } from "./add_partitions_to_txn.ts";
export { AlterConfigs, IncrementalAlterConfigs } from "./alter_configs.ts";
export { ApiVersions } from "./api_versions.ts";
export { AlterClientQuotas, DescribeClientQuotas } from "./client_quotas.ts";
export { ConsumerGroupDescribe } from "./consumer_group_describe.ts";
export { ConsumerGroupHeartbeat } from "./consumer_group_heartbeat.ts";
export { CreatePartitions } from "./create_partitions.ts";
export { CreateTopics } from "./create_topics.ts";
export { DeleteGroups } from "./delete_groups.ts";
export { DeleteRecords } from "./delete_records.ts";
export { DeleteTopics } from "./delete_topics.ts";
export { DescribeCluster } from "./describe_cluster.ts";
export { DescribeConfigs } from "./describe_configs.ts";
export { DescribeGroups } from "./describe_groups.ts";
export { DescribeLogDirs } from "./describe_log_dirs.ts";
export { DescribeProducers } from "./describe_producers.ts";
export { DescribeTopicPartitions } from "./describe_topic_partitions.ts";
export { DescribeTransactions } from "./describe_transactions.ts";
export { EndTxn } from "./end_txn.ts";
export { Fetch } from "./fetch.ts";
export { FindCoordinator } from "./find_coordinator.ts";
export { Heartbeat } from "./heartbeat.ts";
export { InitProducerId } from "./init_producer_id.ts";
export { JoinGroup } from "./join_group.ts";
export { LeaveGroup } from "./leave_group.ts";
export { ListConfigResources } from "./list_config_resources.ts";
export { ListGroups } from "./list_groups.ts";
export { ListOffsets } from "./list_offsets.ts";
export { ListTransactions } from "./list_transactions.ts";
export { Metadata } from "./metadata.ts";
export { OffsetCommit } from "./offset_commit.ts";
export { OffsetDelete } from "./offset_delete.ts";
export { OffsetFetch } from "./offset_fetch.ts";
export { OffsetForLeaderEpoch } from "./offset_for_leader_epoch.ts";
export { Produce } from "./produce.ts";
export { AlterPartitionReassignments, ListPartitionReassignments } from "./reassignments.ts";
export { SaslAuthenticate, SaslHandshake } from "./sasl.ts";
export { AlterUserScramCredentials, DescribeUserScramCredentials } from "./scram_credentials.ts";
export { ShareAcknowledge, ShareFetch } from "./share_fetch.ts";
export {
  AlterShareGroupOffsets,
  DeleteShareGroupOffsets,
  DescribeShareGroupOffsets,
} from "./share_group_offsets.ts";
export { ShareGroupDescribe, ShareGroupHeartbeat } from "./share_groups.ts";
export { SyncGroup } from "./sync_group.ts";
export { TxnOffsetCommit } from "./txn_offset_commit.ts";
export { WriteTxnMarkers } from "./write_txn_markers.ts";
