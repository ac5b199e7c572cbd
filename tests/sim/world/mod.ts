/**
 * The simulated implementations of the world's interfaces. They are deterministic: with the same seed, the same program
 * makes exactly the same calls in the same order.
 *
 * @module
 */

export * from "./clock.ts";
export * from "./event_heap.ts";
export * from "./network.ts";
export * from "./random.ts";
export * from "./sim_bucket.ts";
export type { DiskFault, FaultyOp } from "./sim_disk.ts";
export * from "./sim_drive.ts";
export * from "./sparse_inode.ts";
