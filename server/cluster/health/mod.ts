/**
 * Finds the nodes that respond to pings, but fail to do their work
 * (docs/internals/impaired-nodes.md).
 *
 * - `judge.ts` turns samples into verdicts. `link_blame.ts` explains the faulty links for it. Both
 *   are pure.
 * - `disk_health.ts` samples the disk, and `link.ts` tests the link to one peer.
 * - `health_calls.ts` has the report that nodes exchange.
 * - `node_health.ts` runs them once per tick.
 *
 * Uses `server/metadata`, `server/metrics` and `server/rpc`.
 *
 * @module
 */

export type { Verdict } from "./health_calls.ts";
export * from "./node_health.ts";
