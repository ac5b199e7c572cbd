/**
 * The metrics of a node. A component declares each metric once, in its `metrics` field, beside the
 * counter that it increments. The metric then appears in `GET /metrics`, in `GET /v1/metrics` and
 * in the reference. A limit is declared in the same field, and also produces a warning in
 * `walrus cli check`.
 *
 * Metrics cost nothing on the hot path: each is a function that reads a plain field, and only a
 * scrape calls it. Uses no other folder of the server.
 *
 * @module
 */

export * from "./definitions.ts";
export * from "./exposition.ts";
export * from "./raft_metrics.ts";
export * from "./registry.ts";
export * from "./storage_metrics.ts";
