/**
 * Commands that examine storage without a running node: `walrus verify`, `walrus dump` and
 * `walrus check-bucket`. `check_bucket.ts` is loaded separately, because the other two must run
 * with only the permission to read.
 *
 * @module
 */

export { type DumpFlags, listTopics, runDump } from "./dump.ts";
export { runVerify } from "./verify.ts";
