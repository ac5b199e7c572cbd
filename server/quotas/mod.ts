/**
 * Quotas and fair shares. Uses `common`, `rpc` and the client's types.
 *
 * - `user_quotas.ts` limits each user's network throughput on a node. Connections enforce it
 *   (`protocols/client_connection.ts`), so protocol sessions don't have to.
 * - `storage_quotas.ts` limits the rate at which a user's requests write internal state, such as
 *   committed offsets. The components that write the state charge the quota, and the broker
 *   throttles the user (`calls/costs.ts`).
 * - `shares.ts` divides a global limit, such as the partition limit, among users.
 * - `state_shares.ts` divides the memory for groups and transactional ids, and rejects new ones
 *   early, so that existing ones can still grow.
 *
 * @module
 */

export * from "./shares.ts";
export * from "./state_shares.ts";
export { OVERDRAFT_MS, type Priority } from "./storage_account.ts";
export * from "./storage_quotas.ts";
export * from "./user_quotas.ts";
