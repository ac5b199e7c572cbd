/**
 * Brings back one moment of a backup (spec/DESIGN.md, "The bucket").
 *
 * - `backup.ts` finds the cluster and the moment, `backup_records.ts` reads the records of segments, with
 *   `tail_chunks.ts`.
 * - `plan.ts` works out what comes back. `coordinator_state.ts` has the groups, and decides the transactions.
 * - `restore.ts` writes a data directory, with `restored_partition.ts`, `closing_segment.ts` and `restored_logs.ts`.
 * - `in_place_restore.ts` leaves the sealed segments out of the download.
 * - `folded_ranges.ts` reads the segments that manifests list.
 * - `last_complete.ts` finds an earlier restore point, if the chosen one lacks an object.
 * - `committed_records.ts` reads only the committed messages, for `walrus dump` and `walrus restore --as`.
 *
 * Uses `bucket/` and the formats of most other parts. No node loads it.
 *
 * @module
 */

export * from "./backup.ts";
export * from "./committed_records.ts";
export {
  expectedBatchesOf,
  findMissing,
  type Hole,
  holesOf,
  isUnfoldable,
} from "./folded_ranges.ts";
export { lastCompleteBefore } from "./last_complete.ts";
export { leavingInBucket } from "./in_place_restore.ts";
export * from "./plan.ts";
export * from "./restore.ts";
