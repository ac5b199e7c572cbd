/**
 * Tools for tests of real clusters: nodes as child processes, a client that is written only from the protocol's
 * description, producers that record what they were told, and checkers for what is read in the end.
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
