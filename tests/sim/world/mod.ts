/**
 * The simulated implementations of the `World` interfaces: clock, random source, network, disk and
 * bucket. They are deterministic: with the same seed, a program makes the same calls in the same
 * order.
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
