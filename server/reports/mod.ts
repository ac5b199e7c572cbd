/**
 * Read-only reports about a node and the cluster: `STATE` and `METRICS`, node status, topics, nodes
 * and clients. `cluster_problems.ts` joins the findings of `walrus cli check`. Each feature has its
 * own findings, in its `problems.ts`.
 *
 * Uses features, cluster, controller and metadata. The broker calls it.
 *
 * @module
 */

export * from "./cluster_problems.ts";
export * from "./diagnostics.ts";
export * from "./job_problems.ts";
export * from "./limit_problems.ts";
export * from "./node_status.ts";
export * from "./nodes_report.ts";
export * from "./overview_report.ts";
export * from "./raft_report.ts";
export * from "./report_metrics.ts";
export * from "./state_report.ts";
export * from "./topics_report.ts";
export { settingConflictLogger } from "./setting_problems.ts";
export * from "./client_table.ts";
export * from "./clients_report.ts";
export * from "./visible_reports.ts";
