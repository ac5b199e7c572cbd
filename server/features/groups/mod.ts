/**
 * Consumer groups. `classic_group.ts` implements Kafka's classic protocol, `consumer_group.ts` the
 * consumer protocol (KIP-848), and `share_group.ts` the membership of share groups (KIP-932).
 * `coordinator.ts` serves all groups on the leader of the offsets topic, and `group_calls.ts` calls
 * it from any node. `offsets/` stores committed offsets, and `coordination/` elects the
 * coordinator. `protocol_migration.ts` lets a group have classic and KIP-848 members. Uses
 * `metadata`, `partitions`, `quotas`, `records`, `replication` and `rpc`.
 *
 * @module
 */

export * from "./classic_group.ts";
export * from "./assignor.ts";
export * from "./consumer_group.ts";
export * from "./consumer_heartbeat.ts";
export * from "./coordinator.ts";
export * from "./coordinator_calls.ts";
export * from "./described_group.ts";
export * from "./embedded_protocol.ts";
export { isNonMember, type MemberOfGeneration, NON_MEMBER, type Reply } from "./group.ts";
export * from "./group_error.ts";
export * from "./member_report.ts";
export * from "./rebalance_log.ts";
export { compilePattern } from "./topic_catalog.ts";
export type { OffsetToCommit } from "./offset_commits.ts";
export { NAME_CHARS_MAX } from "./group_names.ts";
export type * from "./group_api.ts";
export { groupVersionOf } from "./group_condition.ts";
export * from "./call_table.ts";
