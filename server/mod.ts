/**
 * A Walrus node. `startNode(config, world)` starts one. Clock, randomness, network and disk are
 * injected through `World`, so any number of nodes can run in one process.
 *
 * The layers, from the top down. A layer uses only those below it.
 *
 * | layer | responsibility |
 * | ----- | -------------- |
 * | `node/` | life cycle and wiring |
 * | `protocols/` | Kafka, HTTP and text sessions: bytes to broker calls and back |
 * | `auth/` | authentication, ACLs and the audit log, as a wrapper around the broker |
 * | `broker/` | the typed, protocol-independent interface for clients |
 * | `reports/` | status reports, and the findings of `walrus cli check` |
 * | `features/` | groups, transactions, queues, lag, search, backup, salvage, compaction and mirrors |
 * | `cluster/` | membership, placement, repair and rollback detection |
 * | `controller/` | appends, fetches and long polls, routed to the partition leader |
 * | `replication/` | segments: leader, followers, fencing and recovery |
 * | `metadata/` | the Raft state machine: nodes, topics, segments and users |
 * | `calls/` | the type of a call table: each call's ACL, cost, audit line and availability |
 * | `schemas/` | decoding and encoding with a schema registry |
 * | `rpc/`, `records/`, `quotas/` | calls between nodes, the record batch format, and rate limits |
 * | `common/`, `metrics/` | configuration, errors, memory budget, background jobs and the metric registry |
 *
 * @module
 */

export * from "./common/config.ts";
export * from "./common/errors.ts";
export { IDENTITY_FILES } from "./cluster/membership/identity.ts";
export { loadHttpCode } from "./protocols/http/mod.ts";
export * from "./node/mod.ts";
export { Passwords } from "./common/passwords.ts";
export type { SegmentEvent, SegmentEvents } from "./replication/segment/segment_events.ts";
