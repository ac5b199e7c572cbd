/**
 * Partitions, wherever their segments are. For all protocols there is one way to append (`append/`), one
 * to read (`read/`, with its cache in `cache/`) and one to wait (`wait/`). `routing/` calls the leader, with retries. Uses
 * metadata, segments and the network between nodes.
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
