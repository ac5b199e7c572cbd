/**
 * Partition operations that work on any node, regardless of where the segments are. All protocols
 * share one append path (`append/`), one read path (`read/`, cached in `cache/`) and one long poll
 * (`wait/`). `routing/` calls the leader with retries. Uses `server/metadata/`,
 * `server/replication/`, `server/records/` and `server/rpc/`.
 *
 * @module
 */

export * from "./append/mod.ts";
export * from "./cache/mod.ts";
export * from "./endpoints.ts";
export * from "./read/mod.ts";
export * from "./routing/mod.ts";
export * from "./transaction_router.ts";
export * from "./wait/mod.ts";
