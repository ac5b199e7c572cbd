/**
 * Finds the nodes that respond to pings, but fail to do their work
 * (docs/internals/failover.md).
 *
 * - `judge.ts` decides from measurements which nodes those are. `link_blame.ts` decides which end
 *   of a faulty link is to blame. Both are pure.
 * - `disk_health.ts` samples the disk, and `link.ts` tests the link to one peer.
 * - `health_calls.ts` has the report that nodes exchange.
 * - `node_health.ts` runs them once per failure timeout.
 *
 * Uses `server/metadata`, `server/metrics` and `server/rpc`.
 *
 * @module
 */

export type { Verdict } from "./health_calls.ts";
export { FLAPPING } from "./link.ts";
export * from "./node_health.ts";
