/**
 * Coordinator election. The leader of an internal topic's open segment owns that log and the state
 * stored in it. The group and transaction coordinators are built on this. Uses `metadata`,
 * `partitions` and `replication`.
 *
 * @module
 */

export * from "./segment_owner.ts";
