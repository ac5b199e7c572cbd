/**
 * Committed offsets, stored in the offsets topic. Any node reads them, and the group coordinator
 * writes them. The read position of the text protocol's `GET` command is stored elsewhere
 * (replication/leader/shared_cursor.ts). Uses `../coordination`, `../spill`, `metadata`,
 * `partitions`, `quotas` and `records`.
 *
 * @module
 */

export * from "./offset_record.ts";
export * from "./offset_rewriter.ts";
export * from "./offset_table.ts";
export * from "./offset_writer.ts";
export * from "./committed_offsets.ts";
export * from "./stored_group.ts";
export * from "./stored_groups.ts";
export * from "./stored_ids.ts";
export * from "./sweep.ts";
