/**
 * The read cache of a node: one cache of committed ranges, with one limit and one eviction policy (`range_cache.ts`).
 *
 * | source | what is cached | who owns the bytes that a read returns |
 * | ------ | -------------- | -------------------------------------- |
 * | disk (`disk_source.ts`) | the next read of a lagging consumer | the reader, which takes the buffer out of the cache |
 * | peer (`peer_source.ts`) | ranges of sealed segments, for all readers | the reader, which gets a copy |
 * | bucket (`backup/bucket_reads.ts`) | blocks, indexes and manifests, for all readers | the cache: the reader copies them in the same turn |
 *
 * Queues and shared cursors keep the unread rest of their last read here, and fetches keep the lists of aborted transactions.
 * `read_buffers.ts` has the reusable buffers. This folder uses no other one of `partitions/`.
 *
 * @module
 */

export * from "./disk_source.ts";
export * from "./peer_source.ts";
export * from "./range_cache.ts";
export * from "./read_buffers.ts";
export * from "./record_slices.ts";
