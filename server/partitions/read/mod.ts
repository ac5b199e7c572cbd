/**
 * The read path, for all protocols. A fetch goes down this list, and never back up:
 *
 * | file | what it decides |
 * | ---- | --------------- |
 * | `fetch.ts` | which segment has the offset, and whether this node knows that it is committed |
 * | `leader_reads.ts` | if it doesn't: asks the leader, which confirms its high watermark |
 * | `follower_reads.ts` | for a consumer in this zone: how long to wait for the local replica |
 * | `segment_reads.ts` | which source has the segment: the disk, a peer or the bucket |
 * | `partitions/cache/mod.ts` | whether the range is cached, and what to prefetch |
 *
 * The leader reads its open segment from `leader_reads.ts` directly, and needs `segment_reads.ts` only if its disk fails or lags.
 *
 * Then `aborted_records.ts` hides aborted transactions in the result. The other files are callers of a fetch: `GET`
 * (`consume.ts`, `cursor_source.ts`), lookups by time and by leader epoch, and reads past holes. Uses `routing/` and `cache/`.
 *
 * @module
 */

export * from "./consume.ts";
export * from "./cursor_source.ts";
export * from "./fetch.ts";
export * from "./fetch_past_holes.ts";
export * from "./fetch_spec.ts";
export * from "./folded_segments.ts";
export * from "./leader_epoch.ts";
export * from "./leader_reads.ts";
export * from "./end_offsets.ts";
export * from "./time_router.ts";
export * from "./zone_fetch.ts";
