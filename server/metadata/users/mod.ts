/**
 * The state of users: credentials, ACLs, quotas, and the mark of a cluster password.
 *
 * @module
 */

export * from "./password_mark.ts";
export * from "./users.ts";
export { basicAclsOf, upgradeAcls } from "./acl_formats.ts";
