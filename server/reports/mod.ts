/**
 * The reports of a node about itself and the cluster: `STATE` and `METRICS`, its topics, nodes and groups, each in a file with a table of its keys, and what is wrong with a cluster. Reports change nothing.
 *
 * @module
 */

export * from "./backup_problems.ts";
export * from "./cluster_problems.ts";
export * from "./group_lags.ts";
export * from "./groups_report.ts";
export * from "./job_problems.ts";
export * from "./limits_report.ts";
export * from "./metrics_report.ts";
export * from "./node_metrics_calls.ts";
export * from "./nodes_report.ts";
export * from "./old_data_report.ts";
export * from "./overview_report.ts";
export * from "./problem.ts";
export * from "./shared_reports.ts";
export * from "./state_report.ts";
export * from "./topics_report.ts";
export * from "./transactions_report.ts";
