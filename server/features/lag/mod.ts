/**
 * Consumer lag: how far groups and queues are behind, since when, and why. `consumer_reports.ts`
 * has the calls.
 *
 * Uses groups, queues and transactions.
 *
 * @module
 */

export * from "./call_table.ts";
export * from "./consumer_history.ts";
export * from "./consumer_reports.ts";
export * from "./group_inspector.ts";
export * from "./group_lags.ts";
export * from "./group_reports.ts";
export * from "./groups_report.ts";
export * from "./lag_causes.ts";
