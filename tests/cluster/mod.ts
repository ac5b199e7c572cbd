/**
 * Tools for testing real clusters: nodes as child processes, an independent text protocol client,
 * producers that record their responses, and checkers for the final content of topics.
 *
 * @module
 */

export * from "../checkers/topic.ts";
export * from "./raw_client.ts";
export * from "./batches.ts";
export * from "./disaster.ts";
export * from "./kafka_client.ts";
export * from "./members.ts";
export * from "./heap_bytes.ts";
export * from "../checkers/history.ts";
export * from "./load.ts";
export * from "./namespaces.ts";
export * from "./numbered_load.ts";
export * from "./programs.ts";
export * from "./reports.ts";
export * from "./running_cluster.ts";
