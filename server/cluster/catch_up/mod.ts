/**
 * Tracks whether nodes have the messages that they missed. `local_catch_up.ts` measures this node's
 * start, for `GET /ready`, and `replica_lag.ts` any later lag. `lagging_nodes.ts` collects the
 * results of all nodes, for `check` and the ISR. None affects quorums or placement. Uses
 * `server/metadata`, `server/replication` and `server/rpc`.
 *
 * @module
 */

export * from "./lagging_nodes.ts";
export * from "./local_catch_up.ts";
