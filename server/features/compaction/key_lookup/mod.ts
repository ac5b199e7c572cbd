/**
 * Key lookup in compacted topics: returns a key's latest message without scanning the topic for
 * each request. The key indexes of one topic form a _table_. `key_index.ts` indexes one partition,
 * and `tables.ts` serves the lookups. `table_cache.ts` divides the memory among users, and
 * `table_watch.ts` serves long polls. Uses `server/controller`, `server/records` and
 * `features/compaction`.
 *
 * @module
 */

export * from "./tables.ts";
export * from "./call_table.ts";
