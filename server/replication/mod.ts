/**
 * Replication of a segment, from its first append to its seal. `leader/` writes the segment and
 * streams it to the followers. `follower/` stores their replicas. `recovery/` seals a segment whose
 * leader has failed. `segment/` has the shared code, and `replica_calls.ts` the RPCs.
 * `flow_control/` limits the bytes in flight. Uses `storage/`, `server/metadata`, `server/records`
 * and `server/rpc`.
 *
 * @module
 */

export * from "./flow_control/mod.ts";
export * from "./follower/mod.ts";
export * from "./leader/mod.ts";
export * from "./recovery/mod.ts";
export * from "./replica_calls.ts";
export * from "./segment/mod.ts";
