/**
 * Maintains the replication factor of sealed segments, rebalances them, and removes drained nodes.
 * Uses `raft/`, `server/metadata`, `server/replication` and `cluster/placement`.
 *
 * - `repair_list.ts` tracks which segments to check, and `repair_plan.ts` decides the next step for
 *   each.
 * - `move_plan.ts` decides which segments to move, and `rebalancer.ts` when.
 * - On the Raft leader, `repair.ts` schedules steps within the limits of `node_slots.ts`.
 *   `step_runner.ts` runs them.
 * - On each node, `scrub.ts` detects corruption, `erasure.ts` erases deleted messages, and
 *   `housekeeping.ts` runs the periodic maintenance. `raft_log_repair.ts` rewrites a corrupt Raft
 *   log.
 *
 * @module
 */

export * from "./erasure.ts";
export * from "./housekeeping.ts";
export * from "./raft_log_repair.ts";
export * from "./repair.ts";
export * from "./repair_list.ts";
export * from "./repair_plan.ts";
export * from "./repair_step.ts";
export * from "./scrub.ts";
export * from "./step_runner.ts";
export type { RebalanceReport } from "./rebalancer.ts";
