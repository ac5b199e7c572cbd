/**
 * Native code: io_uring, sockets and hardware CRC-32C, in one small C library (the native shim).
 * The shim is built on the host if a compiler is available. Without it, Walrus falls back to slower
 * implementations. Uses only `world/`.
 *
 * @module
 */

export { type BuildResult, buildShim } from "./build.ts";
export { type DurableResult, DurableWriter } from "./durable_writer.ts";
export { releaseHeldSignals } from "./held_signals.ts";
export { Job, type JobFailure } from "./job.ts";
export { Reactor, type ReadyHandler } from "./reactor.ts";
export { errnoName, openShim, type OpenShimResult, Ring, Shim } from "./shim.ts";
export { NativeNetwork } from "./native_network.ts";
