/**
 * The reports of a node about itself and the cluster: `STATE` and `METRICS`, its status, topics, nodes and groups, each in a file with a table of its keys, and what is wrong with a cluster. Reports change nothing.
 *
 * @module
 */

export * from "./backup_problems.ts";
export * from "./cluster_problems.ts";
export * from "./group_lags.ts";
export * from "./groups_report.ts";
export * from "./job_problems.ts";
export * from "./limit_problems.ts";
export * from "./node_status.ts";
export * from "./nodes_report.ts";
export * from "./tiered_storage_report.ts";
export * from "./overview_report.ts";
export * from "./problem.ts";
export * from "./raft_report.ts";
export * from "./report_metrics.ts";
export * from "./shared_reports.ts";
export * from "./state_report.ts";
export * from "./topics_report.ts";
export * from "./transactions_report.ts";
