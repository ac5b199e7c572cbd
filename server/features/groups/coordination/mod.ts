/**
 * What one node decides for the whole cluster: the leader of an internal topic's open segment owns that log, and the state
 * that it tells. Groups of consumers and transactions stand on it. Uses metadata and partitions.
 *
 * @module
 */

export * from "./segment_owner.ts";
