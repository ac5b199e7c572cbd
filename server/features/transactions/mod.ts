/**
 * Transactions, as their coordinator sees them: the node that also coordinates groups (spec/DECISIONS.md, 55).
 * `transactional_id.ts` is the state of one id, `transaction_coordinator.ts` makes its changes durable and tells the
 * partitions how a transaction has ended, and `transaction_calls.ts` asks it from any node. `one_shot_transactions.ts` is the
 * producer for clients that send a transaction in one request.
 *
 * What a partition knows of
 * transactions is in `replication/`. Uses groups, cursors, coordination, partitions, quotas and metadata.
 *
 * @module
 */

export * from "./transaction_calls.ts";
export * from "./transaction_coordinator.ts";
export * from "./one_shot_transactions.ts";
export * from "./transactional_id.ts";
