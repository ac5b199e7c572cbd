/**
 * Cluster metadata, replicated by Raft: nodes, topics, partitions, segments, queues and users.
 *
 * - `metadata.ts` is the interface for the other components of a node.
 * - `state.ts` is the deterministic state machine, and `command.ts` defines its commands.
 * - `rewrites.ts`, `stored.ts` and `folds.ts` apply the commands for compaction, tiered storage and
 *   segment manifests.
 * - `machine.ts` connects the state to Raft, and `snapshot.ts` encodes it.
 *
 * Uses `raft/` and `server/rpc/`. This module never accesses segment data.
 *
 * @module
 */

export * from "./backup_history.ts";
export * from "./cluster_settings.ts";
export * from "./ended_secrets.ts";
export * from "./password_mark.ts";
export * from "./command.ts";
export * from "./dead_letter_topics.ts";
export * from "./folded_fields.ts";
export * from "./partition_info.ts";
export * from "./folds.ts";
export * from "./dead_letter_setting_changes.ts";
export * from "./leader_epochs.ts";
export * from "./machine.ts";
export * from "./metadata.ts";
export * from "./node_rejections.ts";
export * from "./partition_name.ts";
export * from "./rewrites.ts";
export * from "./queue_state_bytes.ts";
export * from "./queues.ts";
export * from "./salvage.ts";
export * from "./mirror_info.ts";
export * from "./mirror_recopy.ts";
export * from "./mirror_selection.ts";
export * from "./mirrors.ts";
export * from "./secret_state.ts";
export * from "./snapshot.ts";
export * from "./snapshot_size.ts";
export * from "./state.ts";
export * from "./outcome.ts";
export * from "./segment_numbers.ts";
export * from "./stored.ts";
export * from "./topic_id.ts";
export * from "./topic_settings.ts";
export * from "./users.ts";
export * from "./versions.ts";
export { basicAclsOf, upgradeAcls } from "./acl_formats.ts";
export * from "./mirror_acls.ts";
export * from "./conditions.ts";
