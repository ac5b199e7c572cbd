/**
 * The follower side of replication. `replicas.ts` owns the local replicas that this node doesn't
 * lead, and serves requests from leaders, recoveries and repair.
 *
 * - `replica.ts` appends to one replica.
 * - `fences.ts` persists fences.
 * - `replica_copier.ts` copies missing records, within the limits of `copy_space.ts`.
 * - `chunk_streams.ts` serves those records on the source node.
 *
 * Uses `segment/`.
 *
 * @module
 */

export { FREE_DISK_RATIO_MIN } from "./copy_space.ts";
export * from "./fences.ts";
export * from "./chunk_streams.ts";
export * from "./replica.ts";
export * from "./replica_copier.ts";
export * from "./replicas_parts.ts";
export * from "./replicas.ts";
export * from "./kept_tails.ts";
