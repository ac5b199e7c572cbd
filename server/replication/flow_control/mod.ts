/**
 * Flow control: a node admits only the appends that it can commit soon
 * (docs/internals/replication.md).
 *
 * - `delay_limit.ts` turns measured delays into a limit on the bytes in flight.
 * - `append_window.ts` queues the appends that exceed that limit, fairly by connection.
 * - `flow_control.ts` owns the windows of a node, and reports their waits.
 * - `limits.ts` has the tuning numbers.
 *
 * Uses `server/metrics`.
 *
 * @module
 */

export * from "./append_window.ts";
export * from "./delay_limit.ts";
export * from "./flow.ts";
export * from "./flow_control.ts";
export { SMALL_BYTES_MAX } from "./limits.ts";
