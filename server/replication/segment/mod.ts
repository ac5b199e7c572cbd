/**
 * Code shared by a segment's leader and followers: log names, control records, producer state,
 * bounded reads, digests, disk space, logging, and the trace events that are checked against the
 * TLA+ specification. Uses `storage/` and `server/metadata`.
 *
 * @module
 */

export * from "./bounded_log.ts";
export * from "./control_record.ts";
export * from "./digest.ts";
export * from "./disk_space.ts";
export * from "./intact_records.ts";
export * from "./producer_table.ts";
export * from "./read_aborts.ts";
export * from "./read_producers.ts";
export * from "./read_queues.ts";
export * from "./segment_events.ts";
export * from "./segment_name.ts";
export * from "./segment_trace.ts";
export * from "./stored_log.ts";
export * from "./aggregated_log.ts";
export * from "./timestamps.ts";
export * from "./whole_batch_read.ts";
