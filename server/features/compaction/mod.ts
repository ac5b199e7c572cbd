/**
 * Log compaction: retains the latest message for each key, and removes the rest
 * (docs/internals/compaction.md).
 *
 * - `compactor.ts` schedules the partitions that this node leads, and `plan.ts` plans each run.
 * - `run.ts` compacts one partition. It writes compacted segments (`new_log.ts`), and swaps them in
 *   through metadata.
 * - `cleaner.ts` filters the records on a worker thread, using the offsets in `key_map.ts`.
 *
 * Uses `server/{metadata,records,controller,replication}`, `cluster/repair` and
 * `cluster/placement`.
 *
 * @module
 */

export { Cleaner, type CleanerThread } from "./cleaner.ts";
export * from "./compactor.ts";
export { KeyMap } from "./key_map.ts";
