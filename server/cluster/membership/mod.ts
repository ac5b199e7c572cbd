/**
 * Cluster membership: acceptance and authentication of peers, bootstrap and join, registration in
 * metadata, and rotation of the cluster secret. Uses `raft/`, `server/metadata`, `server/rpc` and
 * `cluster/placement`.
 *
 * @module
 */

export * from "./peer_acceptance.ts";
export * from "./unavailable_nodes.ts";
export type { ResolveHost } from "./address_alias.ts";
export * from "./bootstrap_guard.ts";
export * from "./cluster_keys.ts";
export * from "./identity_saver.ts";
export * from "./join.ts";
export * from "./membership.ts";
export * from "./node_secret.ts";
export * from "./peer_addresses.ts";
export * from "./peer_discovery.ts";
export * from "./secret_rotation.ts";
export * from "./upgrade.ts";
export * from "./founder_election.ts";
export * from "./other_clusters.ts";
