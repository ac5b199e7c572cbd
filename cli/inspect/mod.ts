/**
 * Commands that examine storage without a running node: `walrus verify`, `walrus dump` and `walrus check-bucket`.
 *
 * @module
 */

export { runCheckBucket } from "./check_bucket.ts";
export { type DumpFlags, listTopics, runDump } from "./dump.ts";
export { runVerify } from "./verify.ts";
