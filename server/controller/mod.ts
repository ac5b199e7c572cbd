/**
 * The controller: the data path of each node. It isn't Kafka's controller, which manages the
 * cluster's metadata: here `metadata/` and `cluster/` do that. It serves any partition, wherever
 * its segments are, and knows no feature. All protocols enter through three files:
 *
 * | file | calls | continues in |
 * | ---- | ----- | ------------ |
 * | `append.ts` | produce and `PUT` | `append/`, and then `replication/leader/` |
 * | `fetch.ts` | reads at an offset, and offset lookups | `fetch/`, `cache/` and `wait/` |
 * | `consume.ts` | `GET` | `fetch/route_consume.ts` |
 *
 * `routing/` calls a partition's leader, with retries. Uses `replication/`, `metadata/`, `records/`
 * and `rpc/`.
 *
 * @module
 */

export * from "./append.ts";
export * from "./consume.ts";
export * from "./fetch.ts";
export * from "./append/mod.ts";
export * from "./cache/mod.ts";
export * from "./endpoints.ts";
export * from "./fetch/mod.ts";
export * from "./routing/mod.ts";
export * from "./transaction_router.ts";
export * from "./wait/mod.ts";
