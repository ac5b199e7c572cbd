/**
 * Queues (KIP-932): workers acquire individual messages of a topic under a lease, and acknowledge
 * each one.
 *
 * - API, on any node: `queue_api.ts`, implemented by `worker_calls.ts`, `operator_calls.ts` and
 *   `queue_catalog.ts`. They call partition leaders through `queue_rpc.ts` and
 *   `forwarded_takes.ts`, with the types in `queue_messages.ts`. `member_isolation.ts` isolates
 *   last attempts in share group members.
 * - Leader side: `leader_queues.ts` covers the node, `partition_queues.ts` one partition, and
 *   `leader_queue.ts` one queue in it. A queue sees its partition as `led_partition.ts`.
 *   `queue_reads.ts` reads messages, and `gap_scanner.ts` finds
 *   offsets without messages.
 * - State machine: `queue_state.ts`, with `delivery.ts` (delivery sizes) and `ended_leases.ts`
 *   (late acknowledgements).
 * - Persistence: `queue_record.ts` encodes state records, and `record_chain.ts` decides when to
 *   write a snapshot.
 * - Delayed messages: `delay_list*.ts` keep them in the log. `control_headers.ts` parses
 *   `walrus-deliver-after`. `expiring_jobs.ts` dead-letters those that retention would delete.
 * - Dead letters: `dead_letter*.ts` write them, `pending_dead_letters.ts` lists them, and
 *   `redrive.ts` and `queue_redrive.ts` redrive them.
 * - Memory limits: `pending_message_memory.ts` and `span_memory.ts`.
 * - Administration: `queue_start.ts`, `queue_seek.ts`, `queue_settings.ts`, `queue_reports.ts`,
 *   `queue_metrics.ts`, `job_states.ts`, `job_lookups.ts` and `job_decisions.ts`.
 *
 * Uses `metadata`, `controller`, `quotas`, `records`, `replication` and `rpc`.
 *
 * @module
 */

export { DECISIONS_FORMAT } from "./queue_record.ts";
export { requireNotRunning } from "./job_decisions.ts";
export { jobMessageOf } from "./job_lookups.ts";
export { previewOf } from "./pending_dead_letters.ts";
export { FREE_CLOSES_MAX } from "./delivery.ts";
export * from "./pending_message_memory.ts";
export * from "./queue_messages.ts";
export * from "./queue_metrics.ts";
export * from "./queue_reports.ts";
export type { SeekChange, SeekTarget } from "./queue_seek.ts";
export * from "./queue_settings.ts";
export * from "./queue_state.ts";
export type * from "./queue_api.ts";
export { QUEUE_NAME_CHARS_MAX, unknownQueue } from "./queue_catalog.ts";
export { REDRIVEN_MAX } from "./redrive.ts";
export * from "./control_headers.ts";
export * from "./call_table.ts";
