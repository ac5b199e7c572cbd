/**
 * Searches messages. `merged_reader.ts` reads several partitions in timestamp order.
 * `message_filter.ts` tests a message, `prefilter.ts` and `filter_scan.ts` skip batches that can't
 * match, and `time_spans.ts` skips offsets outside a time range.
 *
 * It reads through the caller's broker, so that ACLs and quotas apply.
 *
 * @module
 */

export * from "./bytes_literal.ts";
export * from "./merged_reader.ts";
export * from "./message_filter.ts";
export * from "./prefilter.ts";
export * from "./time_spans.ts";
