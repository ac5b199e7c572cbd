/**
 * The backup in a bucket. `names.ts` has the names of all objects, `data_object.ts` the format of those with records, and
 * `restore_point.ts` that of moments and metadata. `backup.ts` is a node's part. One node runs `planner.ts`, which asks how far the
 * partitions are (`survey.ts`), gives the uploads to nodes (`uploads.ts`, `uploader.ts`, `object_builder.ts`), and deletes what
 * is no longer needed (`sweep.ts`). `claims.ts` keeps copies of the cluster out of its folder. `verifier.ts` and
 * `inspection.ts` verify the newest restore point. Both jobs read through `scan_store.ts`.
 * Tiered storage: `bucket_reads.ts` reads segments there, and `tiers.ts` lets them leave the disks. `folding.ts` moves their
 * entries from metadata to segment manifests (`manifest.ts`).
 * Uses metadata and replication. A node loads this part only if it has a bucket.
 *
 * @module
 */

export * from "./backup.ts";
export type { BackupStatus } from "./backup_calls.ts";
export * from "./bucket_reads.ts";
export * from "./data_object.ts";
export * from "./failed_reads.ts";
export * from "./guard.ts";
export * from "./manifest.ts";
export * from "./restore_point.ts";
export * from "./restore_point_types.ts";
export * from "./names.ts";
export type { NewLogUpload } from "./new_log_upload.ts";
export * from "./object_builder.ts";
export * from "./tiers.ts";
