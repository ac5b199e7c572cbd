/**
 * Backup and tiered storage in a bucket. Uses `server/metadata`, `server/replication` and the read
 * cache in `server/controller`. A node loads this module only if it has a bucket.
 *
 * - Formats: `names.ts` (object names), `data_object.ts` (records), `restore_point.ts` (restore
 *   points, snapshots).
 * - `backup.ts` runs on every node, and `planner.ts` on one. The planner queries end offsets
 *   (`survey.ts`) and schedules uploads (`uploads.ts`, `uploader.ts`, `object_builder.ts`).
 *   `claims.ts` locks out clones of the cluster.
 * - `sweep.ts` collects garbage. `verifier.ts` and `inspection.ts` verify the latest restore point.
 * - `backup_records.ts` and `tail_chunks.ts` read records for a restore, or for a salvage
 *   (`backup_copy.ts`).
 * - Tiered storage: `tiers.ts` offloads segments, `bucket_reads.ts` reads them, and `folding.ts`
 *   moves their metadata into segment manifests (`manifest.ts`).
 *
 * @module
 */

export * from "./backup.ts";
export type { BackupDeps, BackupStatus } from "./backup_calls.ts";
export * from "./backup_copy.ts";
export * from "./bucket_reads.ts";
export { Folding } from "./folding.ts";
export * from "./data_object.ts";
export * from "./failed_reads.ts";
export * from "./guard.ts";
export { isManifestLost } from "./lost_manifest.ts";
export * from "./manifest.ts";
export * from "./restore_point.ts";
export * from "./restore_point_types.ts";
export * from "./names.ts";
export type { NewLogUpload } from "./new_log_upload.ts";
export * from "./object_builder.ts";
export * from "./tiers.ts";
export type { MovedBackup } from "./move_backup.ts";
export * from "./problems.ts";
export * from "./tiered_storage_report.ts";
