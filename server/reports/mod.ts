/**
 * Read-only status reports about a node and the cluster: `STATE` and `METRICS`, node status,
 * topics, nodes, groups and transactions. The `*_problems.ts` files derive the findings of
 * `walrus cli check` from them.
 *
 * Uses features, cluster, partitions and metadata. The broker calls it.
 *
 * @module
 */

export * from "./backup_problems.ts";
export * from "./cluster_problems.ts";
export * from "./consumer_history.ts";
export * from "./damage_problems.ts";
export * from "./diagnostics.ts";
export * from "./group_inspector.ts";
export * from "./group_lags.ts";
export * from "./groups_report.ts";
export * from "./job_problems.ts";
export * from "./lag_causes.ts";
export * from "./limit_problems.ts";
export * from "./node_status.ts";
export * from "./nodes_report.ts";
export * from "./tiered_storage_report.ts";
export * from "./overview_report.ts";
export * from "./problem.ts";
export * from "./raft_report.ts";
export * from "./report_metrics.ts";
export * from "./sampled_series.ts";
export * from "./shared_reports.ts";
export * from "./state_report.ts";
export * from "./topics_report.ts";
export * from "./transactions_report.ts";
export { settingConflictLogger } from "./setting_problems.ts";
export * from "./group_reports.ts";
export * from "./client_table.ts";
export * from "./clients_report.ts";
