/**
 * A node's read cache. It holds committed ranges under one size limit and one eviction policy
 * (`range_cache.ts`).
 *
 * | source | cached data | owner of the returned bytes |
 * | ------ | ----------- | --------------------------- |
 * | disk (`disk_source.ts`) | a lagging consumer's next read | the caller, which removes the buffer from the cache |
 * | peer (`peer_source.ts`) | ranges of sealed segments | the caller, which gets a copy |
 * | bucket (`features/backup/`) | blocks, indexes, manifests | the cache; copy the bytes before the next `await` |
 *
 * The cache also holds the lists of aborted transactions, and the read-ahead for queues and for
 * `GET` requests. `read_buffers.ts` sizes the buffers. This directory depends on no other directory
 * of `controller/`.
 *
 * @module
 */

export * from "./disk_source.ts";
export * from "./peer_source.ts";
export * from "./range_cache.ts";
export * from "./read_buffers.ts";
export * from "./record_slices.ts";
