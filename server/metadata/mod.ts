/**
 * Cluster metadata, replicated by Raft: nodes, topics, partitions, segments, queues and users.
 *
 * - `metadata.ts` is the interface for the other components of a node.
 * - `state.ts` is the deterministic state machine, and `command.ts` defines its commands.
 *   `node_commands.ts`, `topic_commands.ts` and `segment_commands.ts` apply them.
 * - Each subfolder has the state of one feature. Nodes, topics and segments are at the top.
 * - `machine.ts` connects the state to Raft, and `snapshot.ts` encodes it.
 *
 * Uses `raft/` and `server/rpc/`. This module never accesses segment data.
 *
 * @module
 */

export * from "./backup/mod.ts";
export * from "./cluster_settings.ts";
export * from "./ended_secrets.ts";
export * from "./users/mod.ts";
export * from "./command.ts";
export * from "./queues/mod.ts";
export * from "./partition_info.ts";
export * from "./leader_epochs.ts";
export * from "./machine.ts";
export * from "./metadata.ts";
export * from "./node_rejections.ts";
export * from "./partition_name.ts";
export * from "./compaction/mod.ts";
export * from "./mirror/mod.ts";
export * from "./secret_state.ts";
export * from "./snapshot.ts";
export * from "./snapshot_size.ts";
export * from "./state.ts";
export * from "./outcome.ts";
export * from "./segment_numbers.ts";
export { EARLIER_COUNTS_MAX } from "./topic_commands.ts";
export * from "./topic_id.ts";
export * from "./topic_settings.ts";
export * from "./versions.ts";
export * from "./conditions.ts";
