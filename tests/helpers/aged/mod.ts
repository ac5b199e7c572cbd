/**
 * Data directories as they are after a year, made in seconds.
 *
 * @module
 */

export * from "./aged_bucket.ts";
export * from "./aged_metadata.ts";
export * from "./s3_front.ts";
export * from "./sealed_logs.ts";
