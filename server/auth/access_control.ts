/**
 * Authenticates the clients of a node: verifies passwords and tokens, and maps them to callers.
 *
 * @module
 */

import {
  type Clock,
  type Connection,
  formatAddress,
  hostOf,
  isLoopback,
  type Logger,
  LogLimiter,
  networkOf,
  type Random,
  type VerifiedCertificate,
} from "../../world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import {
  type AclBinding,
  type ExternalIdentity,
  type LoginThrottle,
  LOST_QUORUM_ADVICE,
  Passwords,
  type ScramMechanism,
  UnauthenticatedError,
  UnavailableError,
} from "../common/mod.ts";
import {
  ANONYMOUS,
  type Change,
  EVERYONE,
  freeSessionEndS,
  isSessionEnded,
  type MetadataState,
  passwordVersionOf,
  type ScramCredential,
  type SessionId,
  type UserPassword,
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
import { ExternalCaller, SharedAcls } from "./external_caller.ts";
import type { SignOn, TokenVerifier } from "./oidc/mod.ts";
import type { CertificateLogins } from "./certificate_logins.ts";

/**
 * Rate limit for log lines about refused logins: one per minute for each host and kind of reason.
 */
const REFUSAL_LOG_LIMIT = { intervalMs: 60_000, keysMax: 20 };

/** Dependencies of {@link AccessControl}. */
export interface AccessControlDeps {
  /** Records each change that a client makes (audit_log.ts). */
  readonly auditLog?: AuditLog | undefined;
  /**
   * Returns the current broker. Called for each request, because the broker is replaced at startup
   * and shutdown.
   */
  readonly broker: () => Broker;
  readonly users: () => UserTable;
  /** Signs the sessions that begin before the first user (session_tokens.ts). Default: none. */
  readonly clusterSecret?: () => string;
  /** The record of logouts (metadata/ended_secrets.ts). */
  readonly sessions: {
    readonly state: () => MetadataState;
    readonly end: (session: SessionId) => Promise<void>;
  };
  /** Returns the ACLs of unauthenticated clients. */
  readonly publicAcls: () => readonly AclBinding[];
  /** Whether the cluster has users or external logins, as far as this node knows. */
  readonly hasLogins: () => boolean;
  /**
   * Returns the verifier of tokens, or `null` if the node has no issuer. It is final once the users
   * are known.
   */
  readonly verifier?: () => Pick<TokenVerifier, "signOn" | "verify"> | null;
  /** Likewise for client certificates. */
  readonly certificates?: () => CertificateLogins | null;
  readonly isCertificateRequired?: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Whether {@link users} is up to date. ⛔ A node that has just started may have a stale or empty
   * user table, which would make a secured cluster look open.
   */
  readonly areUsersKnown: () => boolean;
  /**
   * Whether the node has left the cluster. It misses changes of users, so it refuses logins and
   * anonymous requests.
   */
  readonly isRemoved?: () => boolean;
  /**
   * Whether the cluster may have users, while {@link areUsersKnown} is false. `null` if unknown.
   */
  readonly mayHaveUsers: () => boolean | null;
  /** The accepted cluster passwords. */
  readonly passwords: Passwords;
  /** The owner token in this node's data directory, if any. */
  readonly localToken?: string | undefined;
  /** Whether the host is a trusted proxy, whose `X-Forwarded-For` header is accepted. */
  readonly isProxy?: ((host: string) => boolean) | undefined;
  /** Throttles calls that store state, per user. Default: no throttling. */
  readonly storageQuotas?: StorageQuotas | undefined;
  readonly loginThrottle: LoginThrottle;
  readonly random: Random;
}

type VerifiedSession =
  & SessionId
  & ({ credential: ScramCredential } | { identity: ExternalIdentity });

interface Owner {
  readonly caller: OwnerCaller;
  readonly passwords: Passwords;
}

/**
 * Owns the node's callers and verifies credentials. The client listener calls {@link open} for each
 * connection.
 */
export class AccessControl {
  readonly #deps: AccessControlDeps;
  readonly #owners: readonly Owner[];
  readonly #tokens: SessionTokens;
  readonly #anonymous: AnonymousCaller;
  /** Authenticated users, by the stored key of their credential and their name. */
  readonly #callers: Map<string, UserCaller> = new Map();
  /** Created on first use, so that a node without users draws no random numbers for its key. */
  #checks: PasswordChecks | null = null;
  #sharedAcls = new SharedAcls();
  readonly #refusals = new LogLimiter(REFUSAL_LOG_LIMIT);
  /** The expiry of the first session that this process has issued, in Unix seconds. */
  #firstSessionEndS = Infinity;

  constructor(deps: AccessControlDeps) {
    this.#deps = deps;
    const { localToken, passwords, users } = deps;
    const local = new Passwords(localToken === undefined ? [] : [localToken]);
    this.#owners = [
      { caller: new OwnerCaller(CLUSTER_OWNER), passwords },
      { caller: new OwnerCaller(LOCAL_OWNER), passwords: local },
    ];
    this.#tokens = new SessionTokens({
      credentialsOf: (name) => this.#credentialsOf(name),
      secret: () => users().secret,
      clusterSecret: deps.clusterSecret ?? (() => ""),
    });
    this.#anonymous = new AnonymousCaller({
      ...deps,
      isOpen: () => this.isOpen,
      isOpenUnknown: () => this.#isOpenUnknown,
    });
  }

  /**
   * Whether authentication is disabled because the cluster has no users, no external logins and no
   * password.
   */
  get isOpen(): boolean {
    const { areUsersKnown, hasLogins, mayHaveUsers, passwords } = this.#deps;
    return !passwords.areNeeded && !hasLogins() &&
      (mayHaveUsers() === false || areUsersKnown());
  }

  /** Whether this node cannot determine yet if the cluster {@link isOpen}. */
  get #isOpenUnknown(): boolean {
    const { areUsersKnown, hasLogins, mayHaveUsers, passwords } = this.#deps;
    return !passwords.areNeeded && !hasLogins() && mayHaveUsers() === null &&
      !areUsersKnown();
  }

  /**
   * Creates the `Access` of a new client.
   *
   * @param onLogIn Called after each successful authentication. If it throws, the authentication
   * fails.
   * @param forwardedFor Value of the `X-Forwarded-For` header.
   */
  open(
    connection: Pick<Connection, "certificate" | "remote">,
    onLogIn: () => void = () => {},
    forwardedFor: string | null = null,
  ): Access {
    const { isProxy } = this.#deps;
    const { remote } = connection;
    const client = {
      remote: forwardedFor === null || !isProxy
        ? remote
        : forwardedClient(remote, { forwardedFor, isProxy }),
    };
    // The address of a client behind an untrusted proxy is unknown, so the client doesn't count as
    // local.
    const isKnown = forwardedFor === null || client.remote !== remote;
    return new ClientAccess({
      ...this.#deps,
      client,
      connection,
      onLogIn,
      isLocal: isKnown && isOnThisHost(client),
      caller: this.#anonymous,
      control: this,
    });
  }

  /**
   * Invalidates cached ACLs and callers after a metadata change. `null` invalidates all of them.
   */
  usersChanged(change: Change | null): void {
    if (change !== null && change.kind !== "user") return;
    this.#sharedAcls = new SharedAcls();
    const isForAll = change === null || change.user === EVERYONE;
    const changed = this.#callers.entries().filter(([, { name }]) =>
      isForAll || name === change.user
    );
    if (isForAll || change.user === ANONYMOUS) this.#anonymous.invalidateAcls();
    for (const [id, caller] of changed) {
      caller.invalidateAcls();
      if (caller.mustLogIn) this.#callers.delete(id);
    }
  }

  /**
   * Returns the caller for the cluster password or the owner token, or `null` if the secret is
   * neither.
   */
  verifyOwner(secret: Uint8Array): BrokerCaller | null {
    // An empty set of passwords accepts any secret, so skip it.
    const matching = this.#owners.filter(({ passwords }) =>
      passwords.areNeeded && passwords.accepts(secret)
    );
    return matching[0]?.caller ?? null;
  }

  /**
   * Returns the string that is hashed with a user's idempotency keys, to keep different users' keys
   * apart. It is the username and a cluster-wide secret. For anonymous clients, the cluster
   * password and the owner token, it is only the name. Those can log in before the secret exists,
   * and their keys must still deduplicate after the first user is created.
   */
  keyScopeOf(name: string): string {
    const hasSecret = name !== ANONYMOUS && this.#ownerNamed(name) === undefined;
    return hasSecret ? `${name} ${this.#deps.users().secret.toHex()}` : name;
  }

  /** Returns the identity of an access token. @throws {UnauthenticatedError | UnavailableError} */
  async verifyToken(token: string): Promise<ExternalIdentity> {
    this.#knownUsers();
    const verifier = this.#deps.verifier?.();
    if (!verifier) {
      throw new UnauthenticatedError(
        "this node accepts no tokens: start it with --oidc-issuer and --oidc-audience",
      );
    }
    this.#requireExternalLogins();
    return await verifier.verify(token);
  }

  /** Returns the identity of a certificate. @throws {UnauthenticatedError | UnavailableError} */
  identityOf(certificate: VerifiedCertificate): ExternalIdentity {
    this.#requireExternalLogins();
    return this.#deps.certificates!()!.identityOf(certificate, this.#deps.users());
  }

  /** Returns the node's single sign-on, if it has one. @throws {UnavailableError} */
  signOn(): SignOn | null {
    this.#requireExternalLogins();
    return this.#deps.verifier?.()?.signOn ?? null;
  }

  #requireExternalLogins(): void {
    if (this.#knownUsers().hasExternalLogins) return;
    throw new UnavailableError(
      "tokens and certificates are not enabled yet: retry",
    );
  }

  /** Creates the caller of one connection. */
  externalCaller(identity: ExternalIdentity): ExternalCaller {
    const { clock, storageQuotas, users } = this.#deps;
    return new ExternalCaller(identity, {
      clock,
      storageQuotas,
      users,
      sharedAcls: () => this.#sharedAcls,
    });
  }

  /** Logs why an external identity was refused. */
  recordRefusal(client: Pick<Connection, "remote">, reason: string): void {
    const { auditLog, clock, logger } = this.#deps;
    auditLog?.recordFailedLogin("", client, reason);
    // Omit the values, which a client can vary.
    const kind = /^[a-z :']*/.exec(reason)![0];
    if (this.#refusals.admit(clock.nowMs(), `${networkOf(client)} ${kind}`)) {
      logger.log("warn", "refused a login", { remote: client.remote, reason });
    }
  }

  /** @throws {UnavailableError} if the user table may be stale. */
  #knownUsers(): UserTable {
    if (this.#deps.areUsersKnown() && !this.#deps.isRemoved?.()) return this.#deps.users();
    throw new UnavailableError(
      `user metadata is not loaded yet, because this node has not reached a quorum: retry on another node. ${LOST_QUORUM_ADVICE}`,
    );
  }

  /** Issues a session token. @throws {UnauthenticatedError} if the password doesn't match. */
  async issueToken(
    name: string,
    { endMs, password }: { endMs: number; password: Uint8Array },
  ): Promise<string> {
    const wanted = { name, endS: Math.floor(endMs / 1000) };
    const endS = freeSessionEndS(this.#deps.sessions.state(), wanted);
    const token = await this.#tokens.issue(name, { endS, password });
    this.#firstSessionEndS = Math.min(this.#firstSessionEndS, endS);
    return token;
  }

  /**
   * Returns the caller of a session token and a test for its logout, or `null` if it is invalid.
   * @throws {UnavailableError}
   */
  async callerWithToken(
    token: string,
    nowMs: number,
  ): Promise<{ caller: BrokerCaller; isEnded: () => boolean } | null> {
    const session = await this.#sessionOf(token, nowMs);
    if (session === null) return null;
    const isEnded = () => isSessionEnded(this.#deps.sessions.state(), session);
    const caller = isEnded() ? null : this.#callerOfSession(session);
    return caller && { caller, isEnded };
  }

  #callerOfSession(session: VerifiedSession): BrokerCaller | null {
    if ("credential" in session) {
      const { credential, name } = session;
      const owner = this.#ownerNamed(name);
      if (owner === undefined) return this.callerOf(name, credential);
      // ⛔ A node that has started without a quorum may lack recent logouts. The owner can still log
      // in there, so it accepts the sessions from that login on. All have the same lifetime.
      const mayHaveEnded = !this.#deps.areUsersKnown() && session.endS < this.#firstSessionEndS;
      return mayHaveEnded ? null : owner.caller;
    }
    this.#requireExternalLogins();
    return this.externalCaller(session.identity);
  }

  /** Invalidates a session token on all nodes. @throws {UnavailableError} */
  async endSession(token: string, nowMs: number): Promise<void> {
    const session = await this.#sessionOf(token, nowMs);
    if (session !== null) await this.#deps.sessions.end(session);
  }

  async #sessionOf(token: string, nowMs: number): Promise<VerifiedSession | null> {
    const found = await this.#tokens.verify(token, nowMs);
    if (found !== null) return found;
    const identity = await this.#deps.verifier?.()?.signOn?.resume(token);
    return identity ? { identity, name: identity.name, endS: identity.endMs / 1000 } : null;
  }

  async #credentialsOf(name: string): Promise<readonly ScramCredential[]> {
    const owner = this.#ownerNamed(name);
    if (owner !== undefined) {
      const keys = await owner.passwords.keys();
      return keys.map((each) => ({ mechanism: "SCRAM-SHA-256", ...each }));
    }
    return this.#passwordsOf(name).flatMap(({ credentials }) => credentials);
  }

  #ownerNamed(name: string): Owner | undefined {
    return this.#owners.find(({ caller }) => caller.name === name);
  }

  hasUser(name: string): boolean {
    return this.#deps.users().byName.has(name);
  }

  /**
   * Returns the user's caller, or `null` if the password is incorrect.
   * @throws {UnavailableError}
   */
  async verifyUser(
    name: string,
    password: Uint8Array,
    client: Pick<Connection, "remote">,
  ): Promise<BrokerCaller | null> {
    const mechanism = this.#passwordsOf(name)[0]?.credentials[0]?.mechanism ?? "SCRAM-SHA-256";
    const checks = this.#checks ??= new PasswordChecks({ random: this.#deps.random });
    // An unknown user has a dummy credential, so that timing doesn't reveal which users exist.
    const attempts = this.scramCredentialsOf(name, mechanism)
      .map((credential) => ({ credential, password, host: networkOf(client) }));
    // Only correct passwords are cached, so a client with the old one would otherwise always pay
    // for the first check.
    if (attempts.length > 1 && checks.isCached(attempts[1]!)) attempts.shift();
    for (const attempt of attempts) {
      if (await checks.check(attempt)) return this.callerOf(name, attempt.credential);
    }
    return null;
  }

  /**
   * Returns a user's valid passwords, newest first.
   * @throws {UnavailableError} if the user table may be stale.
   */
  #passwordsOf(name: string): UserPassword[] {
    const user = this.#knownUsers().byName.get(name);
    return user === undefined ? [] : user.old === null ? [user] : [user, user.old];
  }

  /**
   * Returns the user's credentials for the mechanism, or a dummy credential that matches no
   * password.
   */
  scramCredentialsOf(name: string, mechanism: ScramMechanism): ScramCredential[] {
    const found = this.#passwordsOf(name).flatMap(({ credentials }) => credentials)
      .filter((credential) => credential.mechanism === mechanism);
    return found.length > 0 ? found : [this.#dummyCredential(name, mechanism)];
  }

  #dummyCredential(name: string, mechanism: ScramMechanism): ScramCredential {
    return unknownUserCredential(name, { mechanism, secret: this.#deps.users().secret });
  }

  /**
   * Returns the caller for a verified credential, or `null` if that was revoked during
   * authentication.
   */
  callerOf(name: string, { storedKey }: ScramCredential): BrokerCaller | null {
    const key = storedKey.toBase64();
    const version = passwordVersionOf(this.#knownUsers().byName.get(name), key);
    if (version === undefined) return null;
    const create = () => new UserCaller({ key, name, version }, this.#deps);
    return this.#callers.getOrInsertComputed(`${key} ${name}`, create);
  }
}

/** Whether a client uses the Unix socket or a loopback address. */
function isOnThisHost(client: Pick<Connection, "remote">): boolean {
  const host = hostOf(client);
  return host === "unix" || isLoopback(host.replace(/^\[(?:::ffff:)?(.*)\]$/, "$1"));
}

/** An address in `X-Forwarded-For`. Some proxies add a port and brackets. */
const ADDRESS = /^(?:\[([\da-f:.]+)\](?::\d+)?|([\d.]+)(?::\d+)?|([\da-f:.]+))$/i;

/**
 * Returns the client's address. Each proxy appends its peer's address to `X-Forwarded-For`.
 * ⛔ Trust only the trailing entries that trusted proxies appended. The client can forge the others.
 *
 * @param remote Address of the connection's peer.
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
