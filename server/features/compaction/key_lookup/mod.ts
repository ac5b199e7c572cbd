/**
 * Compacted topics as tables: the newest message of a key, without reading the topic for each question. `key_index.ts`
 * knows where it is in one partition, and `tables.ts` answers for a topic. `table_cache.ts` shares the
 * memory between users, and `table_watch.ts` has the requests that wait. Uses partitions, messages and compaction.
 *
 * @module
 */

export * from "./tables.ts";
