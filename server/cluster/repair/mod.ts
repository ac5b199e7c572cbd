/**
 * Keeps sealed segments on enough healthy disks, moves them to better ones, and removes nodes. `repair_plan.ts` says what a
 * segment needs, and `repair_list.ts` which segments to check. `move_plan.ts` says which segments move, and
 * `rebalancer.ts` when. On the Raft leader's node `repair.ts` starts the steps within the limits of `node_slots.ts`, and
 * `step_runner.ts` carries them out. `scrub.ts` finds corrupt frames, `erasure.ts` removes deleted messages from the disk,
 * and `housekeeping.ts` does the regular work of each node. Uses metadata, raft, replication and placement.
 *
 * @module
 */

export * from "./erasure.ts";
export * from "./housekeeping.ts";
export * from "./repair.ts";
export * from "./repair_list.ts";
export * from "./repair_plan.ts";
export * from "./repair_step.ts";
export * from "./scrub.ts";
export * from "./step_runner.ts";
export type { RebalanceReport } from "./rebalancer.ts";
