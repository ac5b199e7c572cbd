/**
 * The call table of users and ACLs. Only superusers can list and change them.
 *
 * @module
 */

import { type Acls, type AuditLine, type CallTable, FREE, onCluster } from "../calls/mod.ts";
import { type AclBinding, aclsText, type Expecting } from "../common/mod.ts";
import type { UserApi, UserChange } from "./user_admin.ts";

/** The call table of users. */
export const USER_CALLS: CallTable<UserApi> = {
  list: { needs: onCluster("alter"), cost: FREE },
  put: {
    needs: (acls) => acls.superuser(),
    // A throttled superuser must still be able to raise its own quota.
    cost: FREE,
    audit: (
      name,
      change,
      options,
    ) => ({
      lines: [
        [options?.mustBeNew ? "add user" : "alter user", name, userText(change)],
        aclLine("grant", name, change.addAcls),
      ],
    }),
  },
  rotatePassword: {
    needs: (acls) => acls.superuser(),
    audit: (
      name,
      password,
    ) => ["alter user", name, password === null ? "discarded old password" : "second password"],
  },
  removeCredential: {
    run: async ({ acls, api }, name, kind) =>
      await api.removeCredential(name, kind, removalBy(acls)),
    audit: (name, kind) => ["alter user", name, `removed ${kind}`],
  },
  remove: {
    run: async ({ acls, api }, name, how) => await api.remove(name, removalBy(acls, how)),
    audit: (name) => ["remove user", name],
  },
  alterAcls: {
    run: async ({ acls, api }, name, change, how) =>
      await api.alterAcls(name, change, removalBy(acls, how)),
    audit: (name, { add, remove }) => ({
      lines: [aclLine("grant", name, add), aclLine("revoke", name, remove)],
    }),
  },
};

/**
 * Requires a superuser, and returns the options of its change. The cluster password and the owner
 * token need no ACL, so they may remove the last superuser.
 */
function removalBy(acls: Acls, how?: Expecting): Expecting & { keepsSuperuser: boolean } {
  acls.superuser();
  return { ...how, keepsSuperuser: acls.caller.grantee !== null };
}

function aclLine(action: string, user: string, all: readonly AclBinding[] = []): AuditLine {
  return all.length > 0 && [action, user, all.map((acl) => aclsText([acl])).join(", ")];
}

/** Describes a user change for the audit log, without secrets. */
function userText({ credentials, password, quota }: UserChange): string {
  const limits = Object.entries(quota ?? {}).map(([name, value]) => `${name}=${value ?? "none"}`);
  const isPasswordNew = credentials !== undefined || password !== undefined;
  return [...isPasswordNew ? ["password"] : [], ...limits].join(" ");
}
