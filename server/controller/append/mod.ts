/**
 * The append path for all protocols. A record batch goes through these steps:
 *
 * 1. `ConnectionAppends.begin` validates it (`batch_checks.ts`).
 * 2. `PartitionQueue.enqueue` preserves the order per connection and partition.
 * 3. `Accumulator.join` collects the partition's batches from one event loop turn in a
 *    `PendingAppend`.
 * 4. `PendingAppend.send` passes them to `BatchAppender` if this node is the leader. Otherwise
 *    `sendToLeader` (`forward.ts`) forwards them, and retries across failovers.
 * 5. On the leader, `BatchAppender` assigns the offsets. `SegmentWriter.appendAtomically` passes
 *    the records to the log and the followers, and reports the commit to `PendingAppend.resolve`.
 *    Both classes are in `replication/leader/`.
 *
 * The outcome returns by callbacks: from `AcceptedAppend` to `PendingAppend`, and then to each
 * batch's `BatchWaiter`.
 *
 * `PUT` values enter at step 3, and are encoded as record batches at step 4 (`put_values.ts`).
 *
 * An append is atomic and is never split across segments, so no response has to report a partial
 * write.
 *
 * @module
 */

export { Flow } from "../../replication/mod.ts";
export { Accumulator } from "./accumulator.ts";
export { type AppendSender, ConnectionAppends, type OrderedAppends } from "./connection_appends.ts";
export { serveAppends } from "./forward.ts";
export type { BatchWaiter } from "./pending_append.ts";
export { type PutWaiter, RejectedValuesError } from "./put_values.ts";
export { ruleViolationOf } from "./topic_rules.ts";
