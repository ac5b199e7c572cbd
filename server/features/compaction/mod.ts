/**
 * Compaction: keeps the newest message of each key, and removes the others (spec/DESIGN.md, "Compaction").
 *
 * - `compactor.ts` looks for work among the partitions that this node leads; `plan.ts` says what is to be done.
 * - `run.ts` does it for one partition. It writes `new_log.ts` beside the old ones, and metadata swaps it in.
 * - `cleaner.ts` has the work on bytes, for a thread of its own, and `key_map.ts` its memory.
 *
 * Uses metadata, messages, partitions, replication, repair and placement.
 *
 * @module
 */

export { Cleaner, type CleanerThread } from "./cleaner.ts";
export * from "./compactor.ts";
export { KeyMap } from "./key_map.ts";
