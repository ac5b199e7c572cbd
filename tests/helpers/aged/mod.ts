/**
 * Generates data directories with a year of history within seconds.
 *
 * @module
 */

export * from "./aged_bucket.ts";
export * from "./aged_metadata.ts";
export * from "./s3_gateway.ts";
export * from "./sealed_logs.ts";
