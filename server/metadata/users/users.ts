/**
 * Users and ACLs in metadata, and the commands that change them.
 *
 * ACLs are keyed by principal name. They can therefore be granted before a user exists, and to `*`
 * and `anonymous`.
 *
 * @module
 */

import {
  type AclBinding,
  ANONYMOUS,
  EVERYONE,
  GROUP_PREFIX,
  isExternalPrincipal,
  isPrincipal,
  isUserName,
  NO_QUOTA,
  PRINCIPAL_RULE,
  type Quota,
  USER_NAME_RULE,
} from "../../common/mod.ts";
import type { CommandOf, NodeInfo, ScramCredential } from "../command.ts";
import type { Change } from "../outcome.ts";
import { type Random, suggestCommand } from "../../../world/mod.ts";

export { ANONYMOUS, EVERYONE, OPERATIONS, RESOURCES } from "../../common/mod.ts";

/** Maximum number of users in a cluster. */
export const USERS_MAX = 10_000;
/** Maximum number of ACLs in a cluster. */
export const ACLS_MAX = 100_000;
/** Maximum length of a resource name, in characters. It covers the longest topic name. */
const RESOURCE_CHARS_MAX = 255;

/** Length of {@link UserTable.secret}, in bytes. */
const SECRET_BYTES = 32;

/**
 * The entry of `NodeInfo.settings` that describes a node's sources of such identities. Absent if it
 * has none.
 */
export const LOGIN_SOURCES = "login.sources";

/**
 * Whether clients must authenticate, apart from a cluster password. ⛔ One node with an issuer
 * closes all nodes.
 */
export function hasLogins(
  { nodes, users }: { nodes: ReadonlyMap<number, NodeInfo>; users: UserTable },
): boolean {
  return users.byName.size > 0 || users.hasExternalLogins ||
    nodes.values().some(({ settings }) => settings?.[LOGIN_SOURCES] !== undefined);
}

/** Returns the ACLs of unauthenticated clients. */
export function publicAclsOf({ users }: { users: UserTable }): readonly AclBinding[] {
  return users.acls.get(ANONYMOUS) ?? [];
}

/** Returns a candidate for {@link UserTable.secret}. */
export function newUserSecret(random: Random): Uint8Array {
  return Uint8Array.from({ length: SECRET_BYTES }, () => random.below(256));
}

/** One password of a user. */
export interface UserPassword {
  /** At most one per mechanism. A user without credentials can't authenticate. */
  readonly credentials: readonly ScramCredential[];
  /**
   * Changes with the credentials and is never reused, so a session that used a revoked password can
   * be detected.
   */
  readonly version: number;
}

/** A user account, with its current password. */
export interface UserInfo extends UserPassword {
  readonly name: string;
  readonly quota: Quota;
  /**
   * The previous password, while a rotation keeps it valid. Both have the same salts and iteration
   * counts.
   */
  readonly old: UserPassword | null;
}

/** Whether a password version of the user is still valid. */
export function hasPassword(user: UserInfo | undefined, version: number): boolean {
  return user?.version === version || user?.old?.version === version;
}

/**
 * Returns the version of the user's valid password that has this stored key, which is in Base64.
 */
export function passwordVersionOf(user: UserInfo | undefined, key: string): number | undefined {
  return [user, user?.old].find((password) =>
    password?.credentials.some(({ storedKey }) => storedKey.toBase64() === key)
  )?.version;
}

/** The commands that {@link UserTable} applies. */
export type UserCommand = CommandOf<
  "putUser" | "rotatePassword" | "removeUser" | "alterAcls" | "enableExternalLogins" | "putQuota"
>;

/** Owns the cluster's users and ACLs. Part of `MetadataState`. */
export class UserTable {
  readonly byName: Map<string, UserInfo> = new Map();
  /** ACLs by principal name. Principals without ACLs have no entry. */
  readonly acls: Map<string, readonly AclBinding[]> = new Map();
  /** The most recently assigned {@link UserInfo.version}. */
  lastVersion = 0;
  /**
   * A random secret that only the nodes know. It seeds the stable fake SCRAM salt of each unknown
   * user.
   */
  secret: Uint8Array = new Uint8Array(0);
  /**
   * Whether any node has ever had external logins. ⛔ Never reset, so that a forgotten flag can't
   * open the cluster.
   */
  hasExternalLogins = false;
  /**
   * The quotas of external principals. That of `*` is the default for each authenticated principal.
   */
  readonly quotas: Map<string, Quota> = new Map();
  /** The public keys that a node has last fetched, as a JSON key set, by issuer name. */
  readonly issuerKeys: Map<string, { readonly source: string; readonly json: string }> = new Map();
  #withDefaults = new WeakMap<Quota, Quota>();
  /** The index of the ACLs that changed last, because a script grants many to one user. */
  #lastChanged: { list: readonly AclBinding[]; byKey: Map<string, AclBinding> } | null = null;

  /**
   * Returns a principal's quota, with the default for each unset limit. The object is the same
   * until either changes.
   */
  quotaOf(name: string): Quota {
    const own = this.byName.get(name)?.quota ?? this.quotas.get(name) ?? NO_QUOTA;
    const defaults = this.quotas.get(EVERYONE);
    if (defaults === undefined || name === "" || name === ANONYMOUS || name.startsWith("@")) {
      return own;
    }
    return this.#withDefaults.getOrInsertComputed(
      own,
      () => ({
        ...defaults,
        ...Object.fromEntries(Object.entries(own).filter(([, limit]) => limit !== null)),
      }),
    );
  }

  /** Total number of ACLs. */
  get aclCount(): number {
    return this.acls.values().reduce((sum, { length }) => sum + length, 0);
  }

  apply(command: UserCommand, changes: Change[]): string | null {
    const problem = this.#apply(command);
    const user = "user" in command ? command.user : "name" in command ? command.name : EVERYONE;
    if (problem === null) changes.push({ kind: "user", user });
    return problem;
  }

  #apply(command: UserCommand): string | null {
    if (command.kind === "enableExternalLogins") return this.#enableExternalLogins(command.secret);
    if (command.kind === "putQuota") return this.#putQuota(command);
    if (command.kind === "putUser") return this.#put(command);
    if (command.kind === "rotatePassword") return this.#rotate(command);
    return command.kind === "removeUser" ? this.#remove(command.name) : this.#change(command);
  }

  #put({ credentials, expectedVersion, name, quota, secret }: CommandOf<"putUser">): string | null {
    const existing = this.byName.get(name);
    if (expectedVersion !== null && expectedVersion !== (existing?.version ?? 0)) {
      return expectedVersion === 0
        ? `user ${name} already exists`
        : `user ${name} was modified concurrently: retry`;
    }
    if (!isUserName(name)) return USER_NAME_RULE;
    if (existing === undefined && this.byName.size >= USERS_MAX) {
      return `cannot create user ${name} because the cluster has reached its limit of ${USERS_MAX} users: ` +
        "remove unused users";
    }
    if (this.secret.length === 0) this.secret = secret;
    const isNew = existing === undefined || credentials !== null;
    this.byName.set(name, {
      name,
      credentials: credentials ?? existing?.credentials ?? [],
      quota: quota ?? existing?.quota ?? NO_QUOTA,
      version: isNew ? ++this.lastVersion : existing.version,
      old: isNew ? null : existing.old,
    });
    return null;
  }

  #enableExternalLogins(secret: Uint8Array): null {
    this.hasExternalLogins = true;
    if (this.secret.length === 0) this.secret = secret;
    return null;
  }

  #putQuota({ name, quota }: CommandOf<"putQuota">): string | null {
    if (name !== EVERYONE && (!isExternalPrincipal(name) || name.startsWith(GROUP_PREFIX))) {
      return `${name} can't have a quota: set it for a user, or for ${EVERYONE} as the default`;
    }
    if (Object.values(quota).every((limit) => limit === null)) this.quotas.delete(name);
    else if (this.quotas.has(name) || this.quotas.size < USERS_MAX) this.quotas.set(name, quota);
    else return `the limit of ${USERS_MAX} quotas is reached: use the default quota`;
    this.#withDefaults = new WeakMap();
    return null;
  }

  #rotate({ credentials, expectedVersion, name }: CommandOf<"rotatePassword">): string | null {
    const user = this.byName.get(name);
    if (user?.version !== expectedVersion) return `user ${name} was modified concurrently: retry`;
    if (credentials === null) this.byName.set(name, { ...user, old: null });
    else if (user.old !== null) {
      return `user ${name} already has two passwords: when no client uses the older one, run ` +
        suggestCommand("walrus cli users password", [name, { "--discard-old": true }]);
    } else {
      const old = { credentials: user.credentials, version: user.version };
      this.byName.set(name, { ...user, credentials, old, version: ++this.lastVersion });
    }
    return null;
  }

  #remove(name: string): string | null {
    if (!this.byName.has(name)) return `user ${name} does not exist`;
    if (this.byName.size === 1 && !this.hasExternalLogins) {
      return `${name} is the last user, and removing it would disable authentication: ` +
        `to allow anonymous access, grant ACLs to ${ANONYMOUS}`;
    }
    this.byName.delete(name);
    this.acls.delete(name);
    return null;
  }

  #change({ add, remove, user }: CommandOf<"alterAcls">): string | null {
    if (!isPrincipal(user)) return PRINCIPAL_RULE;
    if (!add.every(isValidAcl)) return ACL_NAME_RULE;
    const before = this.acls.get(user) ?? [];
    const acls = this.#lastChanged?.list === before
      ? this.#lastChanged.byKey
      : new Map(before.map((acl) => [aclKeyOf(acl), acl]));
    this.#lastChanged = null;
    for (const acl of remove) acls.delete(aclKeyOf(acl));
    for (const acl of add) acls.set(aclKeyOf(acl), acl);
    const count = this.aclCount + acls.size - before.length;
    if (count > ACLS_MAX && acls.size > before.length) {
      return `the limit of ${ACLS_MAX} ACLs is reached: use prefixed ACLs, such as logs*`;
    }
    this.#lastChanged = { list: [...acls.values()], byKey: acls };
    if (acls.size > 0) this.acls.set(user, this.#lastChanged.list);
    else this.acls.delete(user);
    return null;
  }
}

/** The reason for which {@link isValidAcl} refuses an ACL. */
export const ACL_NAME_RULE: string =
  `invalid ACL resource name: expected 1 to ${RESOURCE_CHARS_MAX} characters, or none for the cluster`;

/** Whether metadata accepts the ACL. */
export function isValidAcl({ isPrefix, name, resource }: AclBinding): boolean {
  if (resource === "cluster") return name === "" && !isPrefix;
  return name.length <= RESOURCE_CHARS_MAX && (name !== "" || isPrefix);
}

/** Returns a text that only equal ACLs share. */
export function aclKeyOf({ operation, resource, ...pattern }: AclBinding): string {
  return `${operation} ${resource} ${pattern.isPrefix} ${pattern.name}`;
}

/** Returns the ACLs that are not among `others`. */
export function withoutAcls(
  acls: readonly AclBinding[] = [],
  others: readonly AclBinding[] = [],
): AclBinding[] {
  const keys = new Set(others.map(aclKeyOf));
  return acls.filter((acl) => !keys.has(aclKeyOf(acl)));
}

/** Returns the ACLs that are also among `others`. */
export function commonAcls(
  acls: readonly AclBinding[] = [],
  others: readonly AclBinding[] = [],
): AclBinding[] {
  return withoutAcls(acls, withoutAcls(acls, others));
}
