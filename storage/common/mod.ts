/**
 * Foundations of the storage engine: its interfaces (`types.ts`), errors, record encoding
 * (`record_batch.ts`) and the checksum. Uses only `world/`.
 *
 * @module
 */

export * from "./crc32c.ts";
export * from "./errors.ts";
export * from "./latency_buckets.ts";
export * from "./lists.ts";
export * from "./record_batch.ts";
export * from "./types.ts";
export * from "./utf8.ts";
