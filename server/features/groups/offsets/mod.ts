/**
 * Committed offsets: positions in partitions that consumers choose, and the cluster keeps in a log. (The shared cursor of `GET`
 * is in replication/leader/shared_cursor.ts.) Any node reads them here, and `groups/` moves them. Uses coordination, messages, metadata and partitions.
 *
 * @module
 */

export * from "./offset_record.ts";
export * from "./offset_table.ts";
export * from "./offset_writer.ts";
export * from "./committed_offsets.ts";
