/**
 * Fake nodes for tests and examples. They store topics in memory, use the real codec, and can
 * simulate failures.
 *
 * @module
 */

export { type FakeBehaviour, FakeNode } from "./fake_node.ts";
export { startFakeNode } from "./fake_node_server.ts";
export { LONG_TIMEOUT } from "./long_timeout.ts";
