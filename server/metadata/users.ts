/**
 * Users and their rights, as metadata keeps them: the commands, and what they do.
 *
 * Rights belong to names. So they can be granted before a user exists, and to {@link ANONYMOUS}, which never logs in.
 *
 * @module
 */

import {
  type AclBinding,
  ANONYMOUS,
  isUserName,
  NO_QUOTA,
  type Quota,
  USER_NAME_RULE,
} from "../common/mod.ts";
import type { CommandOf, ScramCredential } from "./command.ts";
import type { Change } from "./outcome.ts";

export { ANONYMOUS, OPERATIONS, RESOURCES } from "../common/mod.ts";

/** The most users of a cluster. */
export const USERS_MAX = 10_000;
/** The most rights of all users together. */
export const ACLS_MAX = 100_000;
/** Characters in the name of a resource. As long as the longest topic's. */
const RESOURCE_CHARS_MAX = 255;

/** One user. */
export interface UserInfo {
  readonly name: string;
  /** At most one for each mechanism. Without any, nobody can log in. */
  readonly credentials: readonly ScramCredential[];
  readonly quota: Quota;
  /** Changes with the credentials. No two users ever have the same, so a login with an old password is recognized. */
  readonly version: number;
}

/** The commands about users. */
export type UserCommand = CommandOf<"putUser" | "removeUser" | "alterAcls">;

/** All users and rights, a part of metadata. */
export class UserTable {
  readonly byName: Map<string, UserInfo> = new Map();
  /** By the user's name. Names without rights are missing. */
  readonly rights: Map<string, readonly AclBinding[]> = new Map();
  /** The last {@link UserInfo.version}. */
  lastVersion = 0;
  /** Known to the nodes only. All of them invent the same salt for a user that doesn't exist. */
  secret: Uint8Array = new Uint8Array(0);

  /** Number of rights of all users. */
  get aclCount(): number {
    return this.rights.values().reduce((sum, { length }) => sum + length, 0);
  }

  apply(command: UserCommand, changes: Change[]): string | null {
    const problem = this.#apply(command);
    const user = command.kind === "alterAcls" ? command.user : command.name;
    if (problem === null) changes.push({ kind: "user", user });
    return problem;
  }

  #apply(command: UserCommand): string | null {
    if (command.kind === "putUser") return this.#put(command);
    return command.kind === "removeUser" ? this.#remove(command.name) : this.#change(command);
  }

  #put({ credentials, expectedVersion, name, quota, secret }: CommandOf<"putUser">): string | null {
    const known = this.byName.get(name);
    if (expectedVersion !== null && expectedVersion !== (known?.version ?? 0)) {
      return expectedVersion === 0
        ? `user ${name} exists already`
        : `user ${name} has changed meanwhile: try again`;
    }
    if (!isUserName(name)) return `${USER_NAME_RULE}, and isn't "${ANONYMOUS}"`;
    if (known === undefined && this.byName.size >= USERS_MAX) {
      return `there are ${USERS_MAX} users already, which is the limit`;
    }
    if (this.secret.length === 0) this.secret = secret;
    const isNew = known === undefined || credentials !== null;
    this.byName.set(name, {
      name,
      credentials: credentials ?? known?.credentials ?? [],
      quota: quota ?? known?.quota ?? NO_QUOTA,
      version: isNew ? ++this.lastVersion : known.version,
    });
    return null;
  }

  #remove(name: string): string | null {
    if (!this.byName.has(name)) return `there is no user ${name}`;
    if (this.byName.size === 1) {
      return `${name} is the last user, and without users everybody has access: ` +
        `to allow that, grant rights to ${ANONYMOUS}`;
    }
    this.byName.delete(name);
    this.rights.delete(name);
    return null;
  }

  #change({ add, remove, user }: CommandOf<"alterAcls">): string | null {
    if (user !== ANONYMOUS && !isUserName(user)) return USER_NAME_RULE;
    if (!add.every(isPossible)) {
      return `a right is for a name of at most ${RESOURCE_CHARS_MAX} characters`;
    }
    const before = this.rights.get(user) ?? [];
    const rights = new Map(before.map((right) => [keyOf(right), right]));
    for (const right of remove) rights.delete(keyOf(right));
    for (const right of add) rights.set(keyOf(right), right);
    const count = this.aclCount + rights.size - before.length;
    if (count > ACLS_MAX && rights.size > before.length) {
      return `the limit is ${ACLS_MAX} rights: use prefixes, such as logs*`;
    }
    if (rights.size > 0) this.rights.set(user, [...rights.values()]);
    else this.rights.delete(user);
    return null;
  }
}

function isPossible({ isPrefix, name, resource }: AclBinding): boolean {
  if (resource === "cluster") return name === "" && !isPrefix;
  return name.length <= RESOURCE_CHARS_MAX && (name !== "" || isPrefix);
}

function keyOf({ operation, resource, ...pattern }: AclBinding): string {
  return `${operation} ${resource} ${pattern.isPrefix} ${pattern.name}`;
}
