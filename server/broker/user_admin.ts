/**
 * Changes users and ACLs by proposing metadata commands. The call table authorizes the callers.
 *
 * @module
 */

import { type Random, suggestCommand } from "../../world/mod.ts";
import { type Acls, type AuditLine, type CallTable, FREE, onCluster } from "../calls/mod.ts";
import {
  ABSENT,
  type AclBinding,
  aclsText,
  ChangedError,
  type Expecting,
  InvalidSettingError,
  isSaslText,
  isUserName,
  newScramKeys,
  NO_QUOTA,
  OutcomeUnknownError,
  type Quota,
  RejectedError,
  SCRAM_SALT_BYTES,
  scramKeys,
  type ScramMechanism,
  type UserReport,
  wireMessage,
} from "../common/mod.ts";
import {
  ACL_NAME_RULE,
  aclKeyOf,
  basicAclsOf,
  type CommandOf,
  type Condition,
  isValidAcl,
  type Metadata,
  newUserSecret,
  requireLocalAcls,
  type ScramCredential,
  type UserCommand,
  type UserInfo,
  userVersionOf,
} from "../metadata/mod.ts";

/**
 * Maximum salt length, in bytes. Kafka clients use 26. Metadata stores the salt, and each login
 * transmits it.
 */
const SALT_BYTES_MAX = 256;

/**
 * Maximum SCRAM iteration count. Each login pays this cost, and a few slow logins would block all
 * others.
 */
const ITERATIONS_MAX = 1_000_000;

/** Maximum number of attempts to change credentials that other requests also change. */
const UPDATE_ATTEMPTS_MAX = 5;

/** A change to a user. Omitted fields are unchanged. */
export interface UserChange {
  /** The new password. It replaces all credentials. */
  readonly password?: string;
  /**
   * SCRAM credentials that the client derived, instead of a password. Those of other mechanisms
   * remain, unless a node has derived them from the password that is replaced.
   */
  readonly credentials?: readonly ScramCredential[];
  readonly quota?: Quota;
  /** ACLs to grant in the same call, because the first user may end the caller's access. */
  readonly addAcls?: readonly AclBinding[];
}

/** A change to the ACLs of a principal. */
export interface AclChange {
  readonly add?: readonly AclBinding[];
  readonly remove?: readonly AclBinding[];
  /** Removes only the listed ACLs, as Kafka does, even if `all` still allows their operations. */
  readonly isExact?: boolean;
}

/** Options of the calls that take rights away. */
export interface RemovalOptions extends Expecting {
  /** Rejects a change that would leave no superuser. Default: false. */
  readonly keepsSuperuser?: boolean;
}

/** Dependencies of {@link UserAdmin}. */
export interface UserAdminDeps {
  readonly metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  readonly random: Random;
}

/**
 * Administration of users and ACLs. A change takes effect on all nodes within a second, also on
 * open connections.
 */
export interface UserApi {
  /** Lists all users, and all other principals that have ACLs. */
  list(): Promise<readonly UserReport[]>;
  /**
   * Creates or alters a user. Returns the result, because a caller that changes its own password
   * can't query it afterwards. `mustBeNew` rejects an existing user, unless the call repeats one
   * that has created the user and failed to grant its ACLs.
   *
   * @throws {RejectedError | OutcomeUnknownError}
   */
  put(
    name: string,
    change: UserChange,
    options?: Expecting & { mustBeNew?: boolean },
  ): Promise<UserReport>;
  /**
   * Sets a new password, and keeps the current one and its sessions valid. With `null`, revokes
   * that old password.
   *
   * @throws {RejectedError} if the user has no password, or would have three.
   */
  rotatePassword(name: string, password: string | null): Promise<UserReport>;
  /**
   * Removes one credential, and keeps the user and its ACLs.
   * @throws {RejectedError} if there is no such credential.
   */
  removeCredential(
    name: string,
    mechanism: ScramMechanism,
    options?: RemovalOptions,
  ): Promise<void>;
  /**
   * Removes a user and its ACLs.
   * @throws {RejectedError} for the last user, as that would disable authentication.
   */
  remove(name: string, options?: RemovalOptions): Promise<void>;
  /**
   * Adds and removes ACLs of a principal: `*`, `anonymous`, or a user, which need not exist yet.
   */
  alterAcls(name: string, change: AclChange, options?: RemovalOptions): Promise<UserReport>;
}

/** Validates and proposes changes to users and ACLs. The broker exposes it as `users`. */
export class UserAdmin implements UserApi {
  readonly #deps: UserAdminDeps;

  constructor(deps: UserAdminDeps) {
    this.#deps = deps;
  }

  async list(): Promise<readonly UserReport[]> {
    await this.#deps.metadata.refresh();
    const { byName, acls, quotas } = this.#deps.metadata.state.users;
    const names = new Set([...byName.keys(), ...acls.keys(), ...quotas.keys()]);
    return [...names].sort().map((name) => this.#reportOf(name));
  }

  #reportOf(name: string): UserReport {
    const { users } = this.#deps.metadata.state;
    const { byName, acls, quotas } = users;
    const { credentials = [], old = null, quota = quotas.get(name) ?? NO_QUOTA } =
      byName.get(name) ?? {};
    return {
      name,
      credentials: credentials.map(({ iterations, mechanism }) => ({ mechanism, iterations })),
      hasOldPassword: old !== null,
      version: userVersionOf(users, name) ?? "",
      quota,
      acls: acls.get(name) ?? [],
    };
  }

  async put(
    name: string,
    { addAcls: add = [], ...change }: UserChange,
    options: Expecting & { mustBeNew?: boolean } = {},
  ): Promise<UserReport> {
    if (add.length === 0) return await this.#putAccount(name, change, options);
    // These are two commands, so refuse before the first what would fail the second.
    if (!add.every(isValidAcl)) throw new RejectedError(ACL_NAME_RULE);
    requireLocalAcls(this.#deps.metadata.state, { user: name, add, remove: [] });
    // ⛔ The account comes first. Otherwise a user that another request creates between the two
    // commands would get these ACLs.
    await this.#putAccount(name, change, options).catch(async (error) => {
      const exists = options.mustBeNew && error instanceof ChangedError;
      if (!exists || !await this.#lacksOnlyAcls(name, change)) throw error;
    });
    return await this.alterAcls(name, { add }).catch((error) => {
      const command = suggestCommand("walrus cli users describe", [name]);
      const text = `user ${name} was saved, but granting its ACLs failed: ${wireMessage(error)}. ` +
        `Run ${command}, and grant the missing ones`;
      throw error instanceof RejectedError
        ? new RejectedError(text)
        : new OutcomeUnknownError(text);
    });
  }

  /** Whether the user is as the change has created it: with its password and quota, and no ACLs. */
  async #lacksOnlyAcls(name: string, { password, quota = NO_QUOTA }: UserChange): Promise<boolean> {
    const user = this.#user(name);
    if (password === undefined || !user?.credentials.length) return false;
    const credentials = await this.#derive(password, user.credentials);
    const limits = Object.keys(NO_QUOTA) as (keyof Quota)[];
    return hasKeys(this.#user(name), credentials) &&
      limits.every((limit) => user.quota[limit] === quota[limit]) &&
      !this.#deps.metadata.state.users.acls.has(name);
  }

  async #putAccount(
    name: string,
    { credentials, password, quota }: UserChange,
    { expected, mustBeNew = false }: Expecting & { mustBeNew?: boolean },
  ): Promise<UserReport> {
    // A name that has only ACLs or a quota has a version, but is no user yet. So the command itself
    // checks `mustBeNew`.
    const isNewUser = mustBeNew && isUserName(name) && expected?.includes(ABSENT);
    const condition = conditionOn(name, isNewUser ? {} : { expected });
    const limits = Object.values(quota ?? NO_QUOTA).filter((limit) => limit !== null);
    const invalid = limits.find((limit) => !Number.isSafeInteger(limit + 1) || limit < 1);
    if (invalid !== undefined) {
      throw new InvalidSettingError(`invalid quota ${invalid}: expected a positive integer`);
    }
    if (!isUserName(name) && quota && password === undefined && credentials === undefined) {
      await this.#deps.metadata.propose({ kind: "putQuota", name, quota }, { condition });
      return this.#reportOf(name);
    }
    credentials?.forEach(validateCredential);
    if (credentials !== undefined && password === undefined && !mustBeNew) {
      // The first credential verifies plain passwords, so the newest one goes there.
      const merge = (current: readonly ScramCredential[]) => [
        ...credentials,
        ...current.filter((each) =>
          !credentials.some(({ mechanism }) => mechanism === each.mechanism) &&
          !isOnePassword(current)
        ),
      ];
      await this.#updateCredentials(name, { condition, update: merge, quota: quota ?? null });
    } else {
      const derived = password === undefined ? credentials : await this.#derive(password);
      const expectedVersion = mustBeNew ? 0 : null;
      await this.#put(name, {
        credentials: derived ?? null,
        quota: quota ?? null,
        expectedVersion,
      }, condition).catch((error) => {
        const exists = mustBeNew && error instanceof RejectedError && this.#user(name);
        throw exists ? new ChangedError("the user", `user ${name} already exists`) : error;
      });
    }
    return this.#reportOf(name);
  }

  async rotatePassword(name: string, password: string | null): Promise<UserReport> {
    await this.#deps.metadata.refresh();
    const user = this.#user(name);
    if (!user?.credentials.length) {
      throw new RejectedError(`user ${name} has no password to rotate`);
    }
    const credentials = password === null ? null : await this.#derive(password, user.credentials);
    const isDone = () => credentials !== null && hasKeys(this.#user(name), credentials);
    if (isDone() && user.old === null) {
      throw new RejectedError(`the new password of ${name} is its current one: choose another`);
    }
    const expectedVersion = user.version;
    await this.#proposeOnce({ kind: "rotatePassword", name, credentials, expectedVersion }, isDone);
    return this.#reportOf(name);
  }

  async removeCredential(
    name: string,
    mechanism: ScramMechanism,
    options: RemovalOptions = {},
  ): Promise<void> {
    const update = (current: readonly ScramCredential[]) => {
      const left = current.filter((credential) => credential.mechanism !== mechanism);
      if (left.length < current.length) return left;
      throw new RejectedError(`user ${name} has no credential for ${mechanism}`);
    };
    await this.#updateCredentials(name, {
      condition: conditionOn(name, options),
      update,
      quota: null,
    });
  }

  /**
   * Retries after a concurrent change, because tools such as Terraform set both mechanisms in
   * parallel.
   */
  async #updateCredentials(
    name: string,
    { condition, quota, update }: {
      condition: Condition;
      update: (current: readonly ScramCredential[]) => ScramCredential[];
      quota: Quota | null;
    },
  ): Promise<void> {
    await this.#deps.metadata.refresh();
    for (let attempt = 1;; attempt++) {
      const { credentials = [], version = 0 } = this.#user(name) ?? {};
      try {
        return await this.#put(name, {
          credentials: update(credentials),
          quota,
          expectedVersion: version,
        }, condition);
      } catch (error) {
        const isConflict = error instanceof RejectedError && !(error instanceof ChangedError) &&
          (this.#user(name)?.version ?? 0) !== version;
        if (!isConflict || attempt === UPDATE_ATTEMPTS_MAX) throw error;
      }
    }
  }

  async remove(name: string, options: RemovalOptions = {}): Promise<void> {
    await this.#deps.metadata.refresh();
    const { byName, acls, quotas } = this.#deps.metadata.state.users;
    const didExist = byName.has(name);
    // A principal can have ACLs without being a user, for example after a typo.
    const hasQuota = quotas.has(name);
    const left = didExist ? undefined : acls.get(name) ?? (hasQuota ? [] : undefined);
    if (left === undefined) {
      const isGone = () => didExist && this.#user(name) === undefined;
      await this.#proposeOnce({ kind: "removeUser", name }, isGone, conditionOn(name, options));
    } else await this.alterAcls(name, { remove: left }, options);
    if (hasQuota) await this.put(name, { quota: NO_QUOTA });
  }

  async alterAcls(
    name: string,
    change: AclChange,
    options: RemovalOptions = {},
  ): Promise<UserReport> {
    const { metadata } = this.#deps;
    if (change.remove?.length || metadata.state.mirrors.size > 0) await metadata.refresh();
    const { add = [] } = change;
    const remove = this.#revokedBy(name, change);
    requireLocalAcls(metadata.state, { user: name, add, remove });
    const condition = conditionOn(name, options);
    await metadata.propose({ kind: "alterAcls", user: name, add, remove }, { condition });
    return this.#reportOf(name);
  }

  /**
   * Returns the stored ACLs that a request revokes. With `isExact`, these are just the listed ones.
   *
   * ⛔ Otherwise, revoking the six basic operations also revokes an ACL `all`. The upgrade to
   * metadata version 3 merged those six ACLs into `all`, but scripts still revoke the six. Revoking
   * only some of them is rejected. It would have to replace `all` with the remaining operations,
   * and two concurrent requests would each grant what the other revokes.
   *
   * @throws {RejectedError} if `all` would still allow a revoked operation.
   */
  #revokedBy(name: string, { add = [], isExact, remove = [] }: AclChange): readonly AclBinding[] {
    if (isExact) return remove;
    const removed = new Set(remove.map(aclKeyOf));
    const listed = new Set([...add, ...remove].map(aclKeyOf));
    const isRemoved = (acl: AclBinding) => removed.has(aclKeyOf(acl));
    const affected = (this.#deps.metadata.state.users.acls.get(name) ?? []).filter((acl) =>
      !listed.has(aclKeyOf(acl)) && basicAclsOf(acl).some(isRemoved)
    );
    const remaining = affected.find((acl) => !basicAclsOf(acl).every(isRemoved));
    if (remaining === undefined) return [...remove, ...affected];
    throw new RejectedError(
      `nothing was revoked, because ${name} has ${aclsText([remaining])}: ` +
        `grant the operations that must remain, then revoke the operation "all"`,
    );
  }

  #put(
    name: string,
    change: Pick<CommandOf<"putUser">, "credentials" | "expectedVersion" | "quota">,
    condition: Condition,
  ): Promise<void> {
    const { credentials } = change;
    const secret = newUserSecret(this.#deps.random);
    const isDone = () => credentials !== null && hasKeys(this.#user(name), credentials);
    return this.#proposeOnce({ kind: "putUser", name, secret, ...change }, isDone, condition);
  }

  #user(name: string): UserInfo | undefined {
    return this.#deps.metadata.state.users.byName.get(name);
  }

  /**
   * Proposes a command that is rejected if applied twice. `Metadata.propose` resends a command
   * after a lost response, so a rejection may mean that the first attempt has succeeded.
   *
   * @param isDone Whether the command has taken effect. If so, a rejection is ignored.
   */
  async #proposeOnce(
    command: UserCommand,
    isDone: () => boolean,
    condition?: Condition,
  ): Promise<void> {
    try {
      await this.#deps.metadata.propose(command, { condition });
    } catch (error) {
      const isRejected = error instanceof RejectedError && !(error instanceof ChangedError);
      if (!isRejected || !isDone()) throw error;
    }
  }

  /**
   * @param current Credentials whose salts to reuse. SCRAM sends the salt before it knows which
   * password is used.
   */
  async #derive(
    password: string,
    current?: readonly ScramCredential[],
  ): Promise<ScramCredential[]> {
    if (password === "") throw new RejectedError("the password must not be empty");
    if (!isSaslText(password)) {
      throw new RejectedError(
        "the password contains characters that are not allowed for SASL: " +
          "use printable characters in Unicode normalization form NFKC, such as ASCII",
      );
    }
    if (current !== undefined) {
      const bytes = new TextEncoder().encode(password);
      return await Promise.all(
        current.map(async (each) => ({ ...each, ...await scramKeys(each.mechanism, bytes, each) })),
      );
    }
    const keys = await newScramKeys(password, (count) => this.#randomBytes(count));
    return [...keys].map(([mechanism, scramKeys]) => ({ mechanism, ...scramKeys }));
  }

  #randomBytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#deps.random.below(256));
  }
}

function conditionOn(name: string, { expected, keepsSuperuser }: RemovalOptions): Condition {
  return { object: { kind: "user", name }, expected, keepsSuperuser };
}

/** @throws {InvalidSettingError} */
function validateCredential({ iterations, salt }: ScramCredential): void {
  if (salt.length > SALT_BYTES_MAX) {
    throw new InvalidSettingError(
      `the SCRAM salt of ${salt.length} bytes exceeds the limit of ${SALT_BYTES_MAX} bytes`,
    );
  }
  if (iterations < 1 || iterations > ITERATIONS_MAX) {
    const text = `invalid iteration count ${iterations}: expected 1 to ${ITERATIONS_MAX}`;
    throw new InvalidSettingError(text);
  }
}

/**
 * Whether the credentials are those that `newScramKeys()` derives from one password. Kafka's tools
 * choose longer salts.
 */
function isOnePassword(credentials: readonly ScramCredential[]): boolean {
  return credentials.length > 1 &&
    credentials.every(({ salt }) => salt.length === SCRAM_SALT_BYTES);
}

/** Whether the user has exactly these keys. */
function hasKeys(user: UserInfo | undefined, credentials: readonly ScramCredential[]): boolean {
  const textOf = (all: readonly ScramCredential[]) =>
    all.map(({ storedKey }) => storedKey.toBase64()).join();
  return user !== undefined && textOf(user.credentials) === textOf(credentials);
}

/** The call table of users and ACLs. Only superusers can list and change them. */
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
