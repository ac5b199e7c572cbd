/**
 * Cluster management:
 *
 * - `catch_up/`: whether restarted nodes have the messages that they missed.
 * - `health/`: nodes that respond, but fail to do their work.
 * - `membership/`: node identity, bootstrap, joining, Raft voters and the cluster secret.
 * - `placement/`: liveness, failure detection, replica placement and leader balancing.
 * - `repair/`: re-replication, replica moves, scrubbing, erasure and periodic housekeeping.
 * - `rollback_detection/`: detection of a data directory that was reverted to an earlier state.
 *
 * Uses replication, metadata and RPC.
 *
 * @module
 */

export * from "./catch_up/mod.ts";
export * from "./health/mod.ts";
export * from "./membership/availability_announcer.ts";
export * from "./membership/cluster_clock.ts";
export type { Identity } from "./membership/identity.ts";
export * from "./membership/mod.ts";
export * from "./placement/mod.ts";
export * from "./repair/mod.ts";
export * from "./rollback_detection/mod.ts";
