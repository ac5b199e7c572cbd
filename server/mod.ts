/**
 * A Walrus node. `startNode(config, world)` wires its parts: metadata (Raft's state machine), segments, routing,
 * membership, the network between nodes and the client protocol. Clock, random source, network and disk come in through
 * `World`, so that any number of nodes can run in one process.
 *
 * @module
 */

export * from "./common/config.ts";
export * from "./common/errors.ts";
export { IDENTITY_FILES } from "./cluster/membership/identity.ts";
export { startNode } from "./node.ts";
export { Passwords } from "./common/passwords.ts";
export type { SegmentEvent, SegmentEvents } from "./replication/segment/segment_events.ts";
export type { Node, NodeWorld } from "./types.ts";
