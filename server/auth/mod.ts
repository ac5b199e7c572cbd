/**
 * Authentication, authorization and the audit log. Each session in `protocols/` gets an `Access`
 * from `access_control.ts` and makes no access decisions itself. Users and ACLs are stored in
 * metadata.
 *
 * Uses `metadata/`, `quotas/` and the `Broker` interface. It implements the SASL mechanisms, but no
 * client protocol.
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
export * from "./oauthbearer.ts";
