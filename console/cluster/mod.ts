/**
 * The cluster overview: problems with recommended actions, node status, segment leadership and
 * throughput.
 *
 * @module
 */

export * from "./cluster_history.ts";
export * from "./cluster_page.tsx";
export * from "./docs_page.tsx";
export * from "./node_page.tsx";
export * from "./problems.tsx";
