/**
 * Stores the metadata of sealed logs outside the checkpoint, in an index that is called the *cold
 * list* (docs/internals/storage.md). Log lines call it the sealed-log index. `cold_list.ts` reads
 * and appends to its two files, `found_cold_logs.ts` scans them during recovery, `cold_logs.ts`
 * moves logs into them, and `loaded_extents.ts` caches the extents of recently read logs.
 * `lost_space.ts` reclaims the space of deleted logs with unreadable records. Uses `common/`,
 * `layout/`, `reading/` and `writing/`.
 *
 * @module
 */

export * from "./cold_list.ts";
export * from "./cold_logs.ts";
export * from "./found_cold_logs.ts";
