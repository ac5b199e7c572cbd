/**
 * Keeps sealed segments on enough healthy disks, and removes nodes. `repair_plan.ts` says what a segment needs,
 * `repair_list.ts` which segments to check, and `repair.ts` carries it out on the Raft leader's node. `scrub.ts` finds
 * corrupt frames, `erasure.ts` removes deleted messages from the disk, and `housekeeping.ts` does the regular work of
 * each node. Uses metadata, raft, replication and placement.
 *
 * @module
 */

export * from "./erasure.ts";
export * from "./housekeeping.ts";
export * from "./repair.ts";
export * from "./repair_list.ts";
export * from "./repair_plan.ts";
export * from "./scrub.ts";
