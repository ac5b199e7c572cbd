/**
 * Metadata: nodes, partitions, segments, leaders, sealed counts and users, replicated by Raft. `state.ts` is the pure
 * state machine, `command.ts` has its commands, `rewrites.ts` applies those of compaction, `stored.ts` those of the bucket
 * and `folds.ts` those of segment manifests, `snapshot.ts` encodes it, `machine.ts` connects it to Raft, and the other parts
 * of a node use `metadata.ts`. Uses `raft/` and `server/rpc/`; knows nothing of segments' data.
 *
 * @module
 */

export * from "./backup_history.ts";
export * from "./command.ts";
export * from "./dead_letter_topics.ts";
export * from "./folded_fields.ts";
export * from "./partition_info.ts";
export * from "./folds.ts";
export type { LeaderCounts } from "./leader_counts.ts";
export * from "./dead_letter_setting_changes.ts";
export * from "./machine.ts";
export * from "./metadata.ts";
export * from "./node_rejections.ts";
export * from "./partition_name.ts";
export * from "./rewrites.ts";
export * from "./queue_state_bytes.ts";
export * from "./queues.ts";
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
