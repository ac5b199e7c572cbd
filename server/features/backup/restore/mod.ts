/**
 * Restores a cluster or a topic from one restore point of a backup (docs/internals/restore.md).
 *
 * - `backup.ts` selects the cluster and the restore point.
 * - `plan.ts` determines what is restored. `coordinator_state.ts` has the groups and the
 *   transaction outcomes.
 * - `restore.ts` writes a data directory, with `restored_partition.ts`, `closing_segment.ts` and
 *   `restored_logs.ts`. `restored_logins.ts` keeps the new cluster closed.
 * - `directory_restore.ts` restores from a data directory instead, with the other `directory_*.ts`
 *   files.
 * - `in_place_restore.ts` excludes sealed segments from the download.
 * - `folded_ranges.ts` reads the segments that are listed in manifests.
 * - `last_complete.ts` finds an earlier restore point if the selected one is incomplete.
 * - `committed_records.ts` reads only the committed messages, for `walrus dump` and
 *   `walrus restore --as`.
 * - `partition_consumers.ts` reads the shared cursor and the queues, for `walrus restore --as`.
 *
 * Uses `features/backup` and the storage formats of most other components. A node loads it only for
 * `--bootstrap`.
 *
 * @module
 */

export * from "./backup.ts";
export * from "./committed_records.ts";
export * from "./directory_restore.ts";
export {
  expectedBatchesOf,
  findMissing,
  type Hole,
  holesOf,
  isUnfoldable,
} from "./folded_ranges.ts";
export { lastCompleteBefore } from "./last_complete.ts";
export { planInPlace } from "./in_place_restore.ts";
export * from "./partition_consumers.ts";
export * from "./plan.ts";
export * from "./restore.ts";
export * from "./restored_logins.ts";
export type { Survivor } from "./directory_metadata.ts";
