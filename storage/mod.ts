/**
 * The storage engine. It stores many logs in shared, preallocated files, so that one sync covers
 * the appends of all logs (docs/internals/storage.md). Start with `common/types.ts`, which defines
 * the interfaces and their guarantees. `layout/frame.ts`, `layout/catalog_record.ts` and
 * `layout/checkpoint.ts` document the on-disk format. Depends only on `world/`. Callers inject the
 * disk and the checksum function; `disk/` has the real implementations.
 *
 * @module
 */

export * from "./common/errors.ts";
export { type Crc32c, crc32cByTables, joinCrc32c } from "./common/crc32c.ts";
export { LatencyBuckets, type LatencyHistogram } from "./common/latency_buckets.ts";
export { DEFAULT_LIMITS, type StorageLimits, WRITABLE_LOG_ID_MAX } from "./layout/limits.ts";
export { type LogStoreOptions, type LogStoreWorld, openLogStore } from "./open_log_store.ts";
export * from "./common/record_batch.ts";
export * from "./reading/located_frames.ts";
export { IDENTITY_FILES, isStoreFile } from "./layout/store_files.ts";
export * from "./common/types.ts";
export {
  type BadFrame,
  type EntryVisitor,
  type VerifiedLog,
  type VerifyReport,
  verifyStore,
  type VerifyWorld,
  type VisitedEntry,
} from "./recovery/verify_store.ts";
export * from "./recovery/store_remains.ts";
