/**
 * Groups of consumers that share the partitions of topics. `classic_group.ts` is one group by Kafka's classic protocol,
 * `consumer_group.ts` one by that of KIP-848, `share_group.ts` one of workers of a queue, and `coordinator.ts` serves all groups at the node that leads the topic of
 * committed offsets. `group_calls.ts` asks it from any node. Uses cursors,
 * coordination, partitions, replication and metadata.
 *
 * @module
 */

export * from "./classic_group.ts";
export * from "./assignor.ts";
export * from "./consumer_group.ts";
export * from "./coordinator.ts";
export * from "./coordinator_calls.ts";
export * from "./described_group.ts";
export type { MemberOfGeneration, Reply } from "./group.ts";
export * from "./group_calls.ts";
export * from "./group_error.ts";
export * from "./member_report.ts";
export { compilePattern } from "./topic_catalog.ts";
export type { OffsetToCommit } from "./offset_commits.ts";
