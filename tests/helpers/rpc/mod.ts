/**
 * Environments and nodes for RPC tests, on simulated hosts or real sockets.
 *
 * @module
 */

export * from "./loopback.ts";
export * from "./test_world.ts";
