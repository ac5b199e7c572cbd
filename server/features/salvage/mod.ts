/**
 * Salvage: the way out for a sealed segment that has no complete copy
 * (docs/internals/placement.md).
 *
 * - `salvager.ts` finds such segments, reports them, and rewrites them once an operator has
 *   accepted the loss.
 * - `copies.ts` reads the replicas and the backup. `patched_log.ts` merges their records, and fills
 *   the holes.
 * - `rebuild.ts` derives the segment's final state from that log. `transaction_replay.ts` does so
 *   for transactions.
 * - `held_state.ts` has leaders write the state again that they still hold from a lost range.
 * - `damage_report.ts` describes the loss. `affected_groups.ts` names its groups.
 * - `tail_report.ts` describes committed messages that a seal lacks.
 *
 * Uses `server/{metadata,records,controller,replication}`, the offset table, and the log writer of
 * compaction.
 *
 * @module
 */

export * from "./call_table.ts";
export * from "./damage_report.ts";
export * from "./feature.ts";
export * from "./patched_log.ts";
export * from "./rebuild.ts";
export * from "./problems.ts";
