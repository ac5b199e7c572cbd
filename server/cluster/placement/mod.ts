/**
 * Chooses leaders, replica sets and Raft voters. Uses `server/metadata` and the connection state in
 * `server/rpc`.
 *
 * - `topology.ts` ranks nodes by zone, host and free space. `volumes.ts` collects the free space.
 * - `liveness.ts` ranks the nodes. `failure_detector.ts` decides when a node is failed over.
 * - `leader_balance.ts` chooses the leader of a new segment, and `placement.ts` its replica set.
 * - `leader_balancer.ts` decides when to rebalance leadership, and `leader_moves.ts` which
 *   partitions move.
 * - `voters.ts` chooses the Raft voters. `raft_leadership.ts` transfers Raft leadership.
 *
 * @module
 */

export * from "./failure_detector.ts";
export * from "./leader_balancer.ts";
export * from "./liveness.ts";
export * from "./placement.ts";
export * from "./raft_leadership.ts";
export * from "./topology.ts";
export * from "./volumes.ts";
export * from "./voters.ts";
