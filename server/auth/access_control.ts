/**
 * Knows who may be served by a node, for all of its connections, and checks passwords.
 *
 * @module
 */

import {
  type Connection,
  formatAddress,
  hostOf,
  isLoopback,
  networkOf,
  type Random,
} from "../../world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import {
  type LoginThrottle,
  Passwords,
  type ScramMechanism,
  UnavailableError,
} from "../common/mod.ts";
import {
  ANONYMOUS,
  type Change,
  type ScramCredential,
  type UserInfo,
  type UserTable,
} from "../metadata/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";
import { CLUSTER_OWNER, LOCAL_OWNER } from "./access.ts";
import type { AuditLog } from "./audit_log.ts";
import { AnonymousCaller, type BrokerCaller, OwnerCaller, UserCaller } from "./callers.ts";
import { type Access, ClientAccess } from "./client_access.ts";
import { PasswordChecks } from "./password_checks.ts";
import { unknownUserCredential } from "./scram.ts";
import { SessionTokens } from "./session_tokens.ts";

/** What it needs. */
export interface AccessControlParts {
  /** Gets a line for each change that a client makes (audit_log.ts). */
  readonly auditLog?: AuditLog | undefined;
  /** Called for each request: a node that starts or stops has another broker. */
  readonly broker: () => Broker;
  readonly users: () => UserTable;
  /**
   * Whether {@link users} are those of the cluster. ⛔ A node that has just started may know older ones, or none yet. A
   * cluster with users would look open.
   */
  readonly areUsersKnown: () => boolean;
  /** Whether the cluster may have users, while {@link areUsersKnown} is false. `null`: this node can't say it. */
  readonly mayHaveUsers: () => boolean | null;
  /** The cluster's passwords. */
  readonly passwords: Passwords;
  /** The token in this node's data directory, if there is one. */
  readonly localToken?: string | undefined;
  /** Whether the host is a proxy that may name its clients. */
  readonly isProxy?: ((host: string) => boolean) | undefined;
  /** Throttles the calls of users that store state. Default: none is throttled. */
  readonly storageQuotas?: StorageQuotas | undefined;
  readonly wrong: LoginThrottle;
  readonly random: Random;
}

interface Owner {
  readonly caller: OwnerCaller;
  readonly passwords: Passwords;
}

/** One per node. */
export class AccessControl {
  readonly #parts: AccessControlParts;
  readonly #owners: readonly Owner[];
  readonly #tokens: SessionTokens;
  readonly #anonymous: AnonymousCaller;
  /** Users that have logged in, by name. */
  readonly #callers: Map<string, UserCaller> = new Map();
  #checks: PasswordChecks | null = null;

  constructor(parts: AccessControlParts) {
    this.#parts = parts;
    const { localToken, passwords, users } = parts;
    const local = new Passwords(localToken === undefined ? [] : [localToken]);
    this.#owners = [
      { caller: new OwnerCaller(CLUSTER_OWNER), passwords },
      { caller: new OwnerCaller(LOCAL_OWNER), passwords: local },
    ];
    this.#tokens = new SessionTokens({
      credentialsOf: (name) => this.#credentialsOf(name),
      secret: () => users().secret,
    });
    this.#anonymous = new AnonymousCaller({
      ...parts,
      isOpen: () => this.isOpen,
      isUnsure: () => this.#isUnsure,
    });
  }

  /** Whether everybody may do everything: there are neither users nor a password. */
  get isOpen(): boolean {
    const { areUsersKnown, mayHaveUsers, passwords, users } = this.#parts;
    return !passwords.areNeeded && users().byName.size === 0 &&
      (mayHaveUsers() === false || areUsersKnown());
  }

  /** Whether this node can't say if the cluster {@link isOpen}. */
  get #isUnsure(): boolean {
    const { areUsersKnown, mayHaveUsers, passwords, users } = this.#parts;
    return !passwords.areNeeded && users().byName.size === 0 && mayHaveUsers() === null &&
      !areUsersKnown();
  }

  /**
   * Makes the access of a new client. `onLogIn`: called each time it has logged in. If it throws, it hasn't. `forwardedFor`:
   * whom a proxy says that it asks for.
   */
  open(
    { remote }: Pick<Connection, "remote">,
    onLogIn: () => void = () => {},
    forwardedFor: string | null = null,
  ): Access {
    const { isProxy } = this.#parts;
    const client = {
      remote: forwardedFor === null || !isProxy
        ? remote
        : forwardedClient(remote, { forwardedFor, isProxy }),
    };
    // The client of a proxy that isn't trusted may be anywhere.
    const isKnown = forwardedFor === null || client.remote !== remote;
    return new ClientAccess({
      ...this.#parts,
      client,
      onLogIn,
      isLocal: isKnown && isOnThisMachine(client),
      caller: this.#anonymous,
      control: this,
    });
  }

  /** Metadata of users has changed; `null`: anything may have. */
  usersChanged(change: Change | null): void {
    if (change !== null && change.kind !== "user") return;
    const isForAll = change === null || change.user === ANONYMOUS;
    const changed = isForAll
      ? [...this.#callers.values()]
      : [this.#callers.get(change.user) ?? []].flat();
    if (isForAll) this.#anonymous.invalidateAcls();
    for (const caller of changed) {
      caller.invalidateAcls();
      if (caller.mustLogIn) this.#callers.delete(caller.name);
    }
  }

  /** Returns who has this secret: the cluster's password, or this node's token. */
  ownerWith(secret: Uint8Array): BrokerCaller | null {
    // Without a password, everything is accepted.
    const matching = this.#owners.filter(({ passwords }) =>
      passwords.areNeeded && passwords.accepts(secret)
    );
    return matching[0]?.caller ?? null;
  }

  /** See `Access.keyScope`. Owners have one before there are users, and it must not change then. */
  keyScopeOf(name: string): string {
    const { byName, secret } = this.#parts.users();
    return byName.has(name) ? `${name} ${secret.toHex()}` : name;
  }

  /** See `Access.issueToken`. */
  issueToken(name: string, login: { endMs: number; password: Uint8Array }): Promise<string> {
    return this.#tokens.issue(name, login);
  }

  /** Returns who has this token, if it is valid. @throws {UnavailableError} */
  async callerWithToken(token: string, nowMs: number): Promise<BrokerCaller | null> {
    const name = await this.#tokens.nameIn(token, nowMs);
    if (name === null) return null;
    const owner = this.#ownerNamed(name);
    const user = owner === undefined ? this.findUser(name) : undefined;
    return owner?.caller ?? (user === undefined ? null : this.callerOf(user));
  }

  async #credentialsOf(name: string): Promise<readonly ScramCredential[]> {
    const owner = this.#ownerNamed(name);
    if (owner !== undefined) {
      const keys = await owner.passwords.keys();
      return keys.map((each) => ({ mechanism: "SCRAM-SHA-256", ...each }));
    }
    return this.findUser(name)?.credentials ?? [];
  }

  #ownerNamed(name: string): Owner | undefined {
    return this.#owners.find(({ caller }) => caller.name === name);
  }

  /** Returns the user, if the password is right. @throws {UnavailableError} */
  async userWith(
    name: string,
    password: Uint8Array,
    client: Pick<Connection, "remote">,
  ): Promise<BrokerCaller | null> {
    const user = this.findUser(name);
    // For a user that doesn't exist, it takes as long.
    const credential = user?.credentials[0] ?? this.#unknown(name, "SCRAM-SHA-256");
    const isRight = await this.#passwordChecks.check({
      credential,
      password,
      host: networkOf(client),
    });
    return isRight && user !== undefined ? this.callerOf(user) : null;
  }

  /** @throws {UnavailableError} if this node may not know all users yet. */
  findUser(name: string): UserInfo | undefined {
    if (this.#parts.areUsersKnown()) return this.#parts.users().byName.get(name);
    throw new UnavailableError("this node doesn't know the users yet: use another one");
  }

  /** Returns a credential of the user, or one that looks like it and that no password fits. */
  credentialOf(
    user: UserInfo | undefined,
    name: string,
    mechanism: ScramMechanism,
  ): ScramCredential {
    return user?.credentials.find((credential) => credential.mechanism === mechanism) ??
      this.#unknown(name, mechanism);
  }

  /** Made for the first password: only nodes with users need its random numbers. */
  get #passwordChecks(): PasswordChecks {
    const { random } = this.#parts;
    return this.#checks ??= new PasswordChecks({ random });
  }

  #unknown(name: string, mechanism: ScramMechanism): ScramCredential {
    return unknownUserCredential(name, { mechanism, secret: this.#parts.users().secret });
  }

  /** Returns the caller for a user that has proved its password; `null` if that has changed meanwhile. */
  callerOf({ name, version }: UserInfo): BrokerCaller | null {
    if (this.findUser(name)?.version !== version) return null;
    const known = this.#callers.get(name);
    if (known?.version === version) return known;
    const caller = new UserCaller({ name, version }, this.#parts);
    this.#callers.set(name, caller);
    return caller;
  }
}

/** Whether a client uses the Unix socket or a loopback address. */
function isOnThisMachine(client: Pick<Connection, "remote">): boolean {
  const host = hostOf(client);
  return host === "unix" || isLoopback(host.replace(/^\[(?:::ffff:)?(.*)\]$/, "$1"));
}

/** An address as proxies write it. Some add a port, and brackets. */
const ADDRESS = /^(?:\[([\da-f:.]+)\](?::\d+)?|([\d.]+)(?::\d+)?|([\da-f:.]+))$/i;

/**
 * Returns the client's address. Each proxy appends to `X-Forwarded-For` who has asked it. ⛔ So only the last entries are true:
 * those that a known proxy has written. The client may have sent the others itself.
 *
 * @param remote Who has connected.
 */
export function forwardedClient(
  remote: string,
  { forwardedFor, isProxy }: { forwardedFor: string; isProxy: (host: string) => boolean },
): string {
  const hosts = forwardedFor.split(",").map((host) => host.trim());
  let client = remote;
  while (hosts.length > 0 && isProxy(hostOf({ remote: client }))) {
    const host = ADDRESS.exec(hosts.pop()!)?.slice(1).find((found) => found);
    if (host === undefined) break;
    client = formatAddress({ host, port: 0 });
  }
  return client;
}
