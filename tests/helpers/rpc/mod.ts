/**
 * Worlds and nodes for tests of calls between nodes: with simulated hosts, or with real sockets. Only for tests.
 *
 * @module
 */

export * from "./loopback.ts";
export * from "./test_world.ts";
