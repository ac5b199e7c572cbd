/**
 * Sealed logs outside the checkpoint (spec/DECISIONS.md, 106). `cold_list.ts` reads and appends to the two files,
 * `found_cold_logs.ts` reads them at a start, `cold_logs.ts` moves logs into them, and `loaded_extents.ts` keeps the
 * extents of recently read logs in memory. `lost_space.ts` finds the space of deleted logs without a readable record.
 * Uses `common/`, `layout/`, `reading/` and `writing/`.
 *
 * @module
 */

export * from "./cold_list.ts";
export * from "./cold_logs.ts";
export * from "./found_cold_logs.ts";
