/**
 * The append path of all protocols. A record batch passes these calls:
 *
 * 1. `ConnectionAppends.begin` validates it (`batch_checks.ts`).
 * 2. `PartitionQueue.enqueue` keeps the order of one connection and partition.
 * 3. `Accumulator.join` collects the partition's batches of one event loop turn in a `PendingAppend`.
 * 4. `PendingAppend.send` passes them to `BatchAppender` if this node leads the open segment. Otherwise `sendToLeader`
 *    (`forward.ts`) forwards them, and retries across failovers.
 * 5. At the leader, `BatchAppender` assigns the offsets. `SegmentWriter.appendWhole` passes the records to the log and to the
 *    replicas, and reports the commit to `PendingAppend.resolve` (both in `replication/leader/`).
 *
 * `PutProducer` encodes the values of `PUT` as record batches, which enter at step 3.
 *
 * ⛔ An append is never divided: one segment takes all of it, or nothing. So no response has to say which part was kept.
 *
 * @module
 */

export { Accumulator } from "./accumulator.ts";
export * from "./batch_checks.ts";
export { ConnectionAppends } from "./connection_appends.ts";
export { serveAppends } from "./forward.ts";
export type { BatchWaiter } from "./pending_append.ts";
export { PutProducer } from "./put_producer.ts";
