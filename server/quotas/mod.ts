/**
 * Quotas and shares. Uses `common/`, `rpc/` and the client's types.
 *
 * - `user_quotas.ts`: what one user may send to a node, and receive from it. Connections apply it
 *   (`protocols/client_connection.ts`), so no protocol session has to know it.
 * - `storage_quotas.ts`: what a user's requests may make the cluster store. Writers charge it, and the user's broker
 *   applies it (`auth/call_costs.ts`).
 * - `shares.ts` divides a cluster-wide limit, such as that of partitions, among users.
 *
 * @module
 */

export * from "./shares.ts";
export { OVERDRAFT_MS, type Priority } from "./storage_account.ts";
export * from "./storage_quotas.ts";
export * from "./user_quotas.ts";
