/**
 * Who a client is, and what it may do. `access_control.ts` decides both for a node; a session gets an `Access` for its
 * client, and decides nothing. Users and rights are in metadata. Uses metadata and the broker's interface; knows no
 * protocol of clients, only the logins that several of them have in common.
 *
 * @module
 */

export * from "./access.ts";
export * from "./client_access.ts";
export * from "./access_control.ts";
export { AuditLog } from "./audit_log.ts";
export { grantedAclsOf } from "./callers.ts";
export * from "./plain.ts";
export * from "./scram.ts";
