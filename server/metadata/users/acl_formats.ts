/**
 * Converts ACLs between metadata versions. ⛔ Both forms allow the same requests.
 *
 * | from version 3 on | before |
 * | --- | --- |
 * | `all` | one ACL for each basic operation |
 * | `idempotentWrite` on the cluster | `write` on the cluster |
 * | an ACL of both `*` and `anonymous` | an ACL of `*` |
 *
 * @module
 */

import { type AclBinding, ANONYMOUS, BASIC_OPERATIONS, EVERYONE } from "../../common/mod.ts";
import type { MirrorInfo } from "../mirror/mirror_info.ts";
import type { Change } from "../outcome.ts";
import { aclKeyOf, type UserTable } from "./users.ts";

/** Returns the form of an ACL before version 3. The list is empty if there is none. */
export function basicAclsOf(acl: AclBinding): AclBinding[] {
  if (acl.resource === "cluster" && acl.operation === "idempotentWrite") {
    return [{ ...acl, operation: "write" }];
  }
  return BASIC_OPERATIONS.filter((each) => acl.operation === "all" || acl.operation === each)
    .map((operation) => ({ ...acl, operation }));
}

/**
 * Converts a principal's ACLs from before version 3. Kafka's clients have always seen them in this
 * form.
 */
export function exactAclsOf(acls: readonly AclBinding[]): AclBinding[] {
  return [...Map.groupBy(acls, patternKeyOf).values()].flatMap((same): AclBinding[] => {
    if (same.length === BASIC_OPERATIONS.length) return [{ ...same[0]!, operation: "all" }];
    return same.map((acl) =>
      acl.resource === "cluster" && acl.operation === "write"
        ? { ...acl, operation: "idempotentWrite" }
        : acl
    );
  });
}

/**
 * Converts the stored ACLs to version 3. Otherwise a request to delete `All` would match nothing.
 */
export function upgradeAcls(
  { mirrors, users }: { mirrors: ReadonlyMap<string, MirrorInfo>; users: UserTable },
  changes: Change[],
): void {
  for (const [user, before] of users.acls) {
    const exact = exactAclsOf(before);
    const local = new Map(before.map((acl) => [aclKeyOf(acl), acl]));
    for (const mirror of mirrors.values()) {
      const copied = new Set(mirror.acls.get(user)?.map(aclKeyOf));
      if (copied.size === 0) continue;
      for (const key of copied) local.delete(key);
      const owned = exact.filter((acl) =>
        basicAclsOf(acl).some((each) => copied.has(aclKeyOf(each)))
      );
      if (owned.length > 0) mirror.acls.set(user, owned);
      else mirror.acls.delete(user);
    }
    // An operator's part of a mirror's `all` must remain when the mirror revokes that.
    const all = [...exact, ...exactAclsOf([...local.values()])];
    users.acls.set(user, distinct(all));
    changes.push({ kind: "user", user });
  }
}

/**
 * Before version 3, the ACLs of `*` also applied to unauthenticated clients. These keep their
 * access, even beyond `ACLS_MAX`.
 */
export function retainPublicAcls(users: UserTable, changes: Change[]): void {
  const all = [EVERYONE, ANONYMOUS].flatMap((name) => users.acls.get(name) ?? []);
  if (all.length === 0) return;
  users.acls.set(ANONYMOUS, distinct(all));
  changes.push({ kind: "user", user: ANONYMOUS });
}

function distinct(acls: readonly AclBinding[]): AclBinding[] {
  return [...new Map(acls.map((acl) => [aclKeyOf(acl), acl])).values()];
}

function patternKeyOf(acl: AclBinding): string {
  return aclKeyOf({ ...acl, operation: "all" });
}
