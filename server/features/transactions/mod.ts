/**
 * The coordinator side of transactions (docs/internals/transactions.md). It runs on the same node
 * as the group coordinator. `transactional_id.ts` is the state machine of one id.
 * `transaction_coordinator.ts` persists its changes and sends transaction markers, and
 * `transaction_calls.ts` calls the coordinator from any node. `one_shot_transactions.ts` acts as
 * the producer for clients that send a transaction in a single request.
 *
 * The partition side is in `replication`. Uses `features/groups`, `metadata`, `controller`,
 * `quotas` and `rpc`.
 *
 * @module
 */

export * from "./transaction_calls.ts";
export * from "./transaction_coordinator.ts";
export * from "./transactional_id.ts";
export type { OneShotTransaction } from "./one_shot_transactions.ts";
export type * from "./transaction_api.ts";
export * from "./call_table.ts";
export * from "./report.ts";
export type { TransactionsReport } from "./report_schema.ts";
