/**
 * Partitions, wherever their segments are: one way to append (`append/`), one to read (`fetch_router.ts`) and one to wait
 * (`long_poll.ts`), for all protocols. `committed_reads.ts` hides what is undecided or aborted. `zone_fetch.ts` keeps a consumer's
 * reads in its zone. Calls the leader, with retries (`routes.ts`). Uses metadata, segments and the network
 * between nodes.
 *
 * @module
 */

export * from "./append/mod.ts";
export * from "./fetch_past_holes.ts";
export * from "./fetch_router.ts";
export * from "./folded_segments.ts";
export * from "./handlers.ts";
export * from "./leader_epoch.ts";
export * from "./routing/mod.ts";
export * from "./takeovers.ts";
export * from "./partition_ends.ts";
export * from "./partition_reader.ts";
export * from "./partition_end_watcher.ts";
export * from "./transaction_router.ts";
export * from "./time_router.ts";
export * from "./long_poll.ts";
export * from "./zone_fetch.ts";
