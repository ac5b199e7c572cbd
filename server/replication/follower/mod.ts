/**
 * The replicas that this node holds and doesn't write. `replicas.ts` knows all of them: it answers writers, recoveries
 * and repairs. Its parts: one replica, which appends at its own end (`replica.ts`), the fences (`fences.ts`), and
 * copies of what a replica lacks (`replica_copier.ts`, within the floors of `copy_space.ts`; `chunk_streams.ts` at their
 * source). Uses `segment/`.
 *
 * @module
 */

export { FREE_SHARE_FLOOR_MIN } from "./copy_space.ts";
export * from "./fences.ts";
export * from "./chunk_streams.ts";
export * from "./replica.ts";
export * from "./replica_copier.ts";
export * from "./replicas_parts.ts";
export * from "./replicas.ts";
