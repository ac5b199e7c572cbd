/**
 * Which nodes lead, hold and vote. `topology.ts` says where a segment belongs, by zones, machines and the free space that
 * `volumes.ts` collects. `liveness.ts` says which nodes can be counted on. `leader_balance.ts` chooses the leader and
 * `placement.ts` the replica set of a new segment. `leader_balancer.ts` says when a node leads too much and gives some of
 * it away, and `leader_moves.ts` what. `voters.ts` chooses Raft's voters, and `raft_leadership.ts` hands over its lead.
 * Uses metadata and what `rpc/` knows of the other nodes.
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
