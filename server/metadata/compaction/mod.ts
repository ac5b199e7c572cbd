/**
 * The commands that replace sealed segments, for compaction and for salvage.
 *
 * @module
 */

export * from "./rewrites.ts";
export * from "./salvage.ts";
