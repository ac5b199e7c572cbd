/**
 * The leader side of replication. `segments.ts` opens and closes segments according to metadata.
 * `open_segment.ts` manages one segment until it is sealed. Its components are the writer
 * (`segment_writer.ts`), commit tracking (`commit_tracker.ts`), producer state
 * (`batch_appender.ts`), the streams to the followers (`replica_feed.ts`), and the read position of
 * `GET` requests (`shared_cursor.ts`). Uses `segment/` and `follower/`.
 *
 * @module
 */

export * from "./append_meter.ts";
export * from "./batch_appender.ts";
export * from "./commit_tracker.ts";
export * from "./leadership_check.ts";
export * from "./leases.ts";
export * from "./open_segment.ts";
export { ProducerBudget } from "./producer_budget.ts";
export { LOST_QUEUES, type RecordLocation } from "./queue_records.ts";
export * from "./replica_feed.ts";
export * from "./stream_window.ts";
export * from "./retention.ts";
export * from "./segment_writer.ts";
export * from "./segments.ts";
export * from "./segment_warnings.ts";
export * from "./shared_cursor.ts";
export * from "./segment_context.ts";
