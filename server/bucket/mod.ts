/**
 * The backup in a bucket. `names.ts` has the names of all objects, `data_object.ts` the format of those with records, and
 * `moment.ts` that of moments and metadata. Old data: `bucket_reads.ts` reads segments there, and `tiers.ts` lets
 * them leave the disks. Uses metadata and replication. A node loads this part only if it has a bucket.
 *
 * @module
 */

export * from "./bucket_reads.ts";
export * from "./data_object.ts";
export * from "./moment.ts";
export * from "./names.ts";
export * from "./tiers.ts";
