/**
 * The read path for all protocols. A fetch passes through these modules from top to bottom:
 *
 * | module | responsibility |
 * | ------ | -------------- |
 * | `fetch_partition.ts` | finds the segment, and checks if the offset is known to be committed |
 * | `leader_reads.ts` | otherwise reads from the leader, which confirms its high watermark |
 * | `segment_reads.ts` | selects the source: the local disk, a peer or the bucket |
 * | `controller/cache/mod.ts` | caches and prefetches ranges |
 *
 * `leader_reads.ts` reads the leader's log directly, and uses `segment_reads.ts` only if the disk
 * fails or lags. `aborted_records.ts` then filters aborted transactions from the result. For Kafka
 * consumers, `visible_batches.ts` repeats the fetch past gaps, and `idle_partitions.ts` avoids it
 * if there is no new data. `lower_bounds.ts` obtains the leader's watermarks for the response.
 *
 * The other modules build on fetches: `GET` (`route_consume.ts`, `cursor_source.ts`), lookups by
 * timestamp and by leader epoch, and reads that skip data lost in a restore
 * (`fetch_past_holes.ts`). Uses `routing/` and `cache/`.
 *
 * @module
 */

export * from "./cursor_source.ts";
export * from "./fetch_partition.ts";
export * from "./fetch_past_holes.ts";
export * from "./fetch_spec.ts";
export * from "./folded_segments.ts";
export * from "./idle_partitions.ts";
export * from "./leader_epoch.ts";
export * from "./leader_reads.ts";
export * from "./lower_bounds.ts";
export * from "./next_message.ts";
export * from "./end_offsets.ts";
export * from "./route_consume.ts";
export * from "./time_router.ts";
export * from "./visible_batches.ts";
export * from "./zone_fetch.ts";
