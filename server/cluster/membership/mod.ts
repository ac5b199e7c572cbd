/**
 * Cluster membership: which nodes are accepted, how a node joins, and how membership is kept up to date.
 *
 * @module
 */

export * from "./admission.ts";
export * from "./unavailable_nodes.ts";
export * from "./bootstrap_guard.ts";
export * from "./cluster_keys.ts";
export * from "./join.ts";
export * from "./membership.ts";
export * from "./node_secret.ts";
export * from "./peer_addresses.ts";
export * from "./peer_discovery.ts";
export * from "./secret_rotation.ts";
