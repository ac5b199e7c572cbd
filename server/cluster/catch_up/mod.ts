/**
 * Tracks whether restarted nodes have the messages that they missed. `local_catch_up.ts` measures this node's replicas,
 * for `GET /ready`. `lagging_nodes.ts` collects the results of all nodes, for `check` and the ISR. Neither affects
 * quorums or placement. Uses `server/metadata`, `server/replication` and `server/rpc`.
 *
 * @module
 */

export * from "./lagging_nodes.ts";
export * from "./local_catch_up.ts";
