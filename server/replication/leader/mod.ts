/**
 * The segments that this node leads. `segments.ts` opens and ends them as metadata says, and `open_segment.ts` is one
 * of them, up to its planned seal. Its parts: the writer (`segment_writer.ts`), which records are committed
 * (`commit_tracker.ts`), the batches of Kafka clients (`batch_appender.ts`), the streams to the followers
 * (`replica_feed.ts`), and the shared cursor (`shared_cursor.ts`). Uses `segment/` and `follower/`.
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
export { DISK_STALL_MS, STALLED_MS } from "./stall_detector.ts";
export * from "./segments.ts";
export * from "./segment_warnings.ts";
export * from "./shared_cursor.ts";
export * from "./segment_context.ts";
