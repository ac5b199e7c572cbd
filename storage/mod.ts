/**
 * The storage engine: many logs in shared, preallocated files. One sync covers all appends
 * (spec/DESIGN.md §3). Begin with `common/types.ts`, which has the interfaces and their promises.
 * `layout/frame.ts`, `layout/catalog_record.ts` and `layout/checkpoint.ts` show the bytes on disk.
 * Uses `world/` only: callers pass in the disk and the checksum. `disk/` has the real ones.
 *
 * @module
 */

export * from "./common/errors.ts";
export { type Crc32c, crc32cByTables, joinCrc32c } from "./common/crc32c.ts";
export { LatencyWindow } from "./common/latency_window.ts";
export { DEFAULT_LIMITS, type StorageLimits, WRITABLE_LOG_ID_MAX } from "./layout/limits.ts";
export { type LogStoreOptions, type LogStoreWorld, openLogStore } from "./open_log_store.ts";
export * from "./common/record_batch.ts";
export * from "./reading/located_frames.ts";
export { isStoreFile } from "./layout/store_files.ts";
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
