/**
 * Queues: workers take single messages of a topic for a time, and say what became of each.
 *
 * - `queue_state.ts` is one queue in one partition, pure. `queue_record.ts` encodes its changes, and
 *   `record_chain.ts` decides when a snapshot is due.
 * - `delivery.ts` limits the size of deliveries, `ended_leases.ts` serves late and repeated acknowledgements.
 * - `gap_scanner.ts` finds the offsets without a job, for the counts.
 * - `delay_lists.ts` keeps its delayed messages out of memory, in records of `delay_list_part.ts`. `delay_list_reader.ts` reads and merges them.
 * - At the partition's leader: `leader_queue.ts` runs one queue, with `queue_reads.ts`, `dead_letters.ts` (and `letter_*.ts`) and `pending_messages.ts`;
 *   `partition_queues.ts` writes the records; `leader_queues.ts` has all partitions of the node.
 *   `pending_message_memory.ts` bounds their jobs in memory, and `span_memory.ts` their gaps and ended leases.
 * - At any node: `queues.ts` is what clients call. `queue_messages.ts` is what it asks the leaders.
 *   `forwarded_takes.ts` cancels takes whose reply is lost.
 *   `member_isolation.ts` keeps a last attempt alone in a share group's member.
 * - `queue_start.ts` finds where a new queue begins, and `queue_seek.ts` where a seek moves it.
 * - `pending_dead_letters.ts` lists dead letters, and `redrive.ts` sends them back.
 * - `control_headers.ts` parses the headers that change what a queue does.
 * - `queue_settings.ts` has the settings, `queue_reports.ts` the sums, `queue_metrics.ts` a node's part of them.
 *
 * Uses `partitions/`, `replication/`, `metadata/` and `messages/`.
 *
 * @module
 */

export { FREE_CLOSES_MAX } from "./delivery.ts";
export { ForwardedTakes } from "./forwarded_takes.ts";
export * from "./pending_message_memory.ts";
export * from "./delay_list_reader.ts";
export * from "./leader_queues.ts";
export { MemberIsolation } from "./member_isolation.ts";
export * from "./delay_lists.ts";
export * from "./queue_messages.ts";
export * from "./queue_metrics.ts";
export * from "./queue_record.ts";
export * from "./queue_reports.ts";
export type { SeekChange, SeekTarget } from "./queue_seek.ts";
export * from "./queue_settings.ts";
export * from "./queue_state.ts";
export * from "./queue_types.ts";
export { serveQueues } from "./queue_rpc.ts";
export * from "./queues.ts";
export { REDRIVEN_MAX } from "./redrive.ts";
export * from "./control_headers.ts";
