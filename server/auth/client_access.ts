/**
 * The authentication state of one client, and the supported login methods.
 *
 * @module
 */

import { CERTIFICATE_MARKER } from "../../wire/mod.ts";
import { type Connection, errorMessage, hostOf, networkOf } from "../../world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import {
  type AclBinding,
  ANONYMOUS,
  type ExternalIdentity,
  type Operation,
  type Resource,
  type ScramMechanism,
  TOKEN_USER,
  UnauthenticatedError,
} from "../common/mod.ts";
import { LOCAL_OWNER, type ScramExchange } from "./access.ts";
import { auditedBroker } from "./audited_broker.ts";
import type { AccessControl, AccessControlDeps } from "./access_control.ts";
import type { BrokerCaller } from "./callers.ts";
import { Authorizer } from "./authorizer.ts";
import { ScramError, ScramServer } from "./scram.ts";
import { ExternalCaller } from "./external_caller.ts";
import type { SignOn } from "./oidc/mod.ts";

const SPACE = 0x20;
const AUTHENTICATION_DISABLED =
  "authentication is disabled because the cluster has no users and no password: " +
  "connect without credentials, or create a user first";

/** Dependencies of {@link ClientAccess}. */
export interface ClientAccessDeps extends
  Pick<
    AccessControlDeps,
    "auditLog" | "broker" | "isCertificateRequired" | "loginThrottle" | "random"
  > {
  /** The caller before authentication. */
  readonly caller: BrokerCaller;
  readonly client: Pick<Connection, "remote">;
  /** The connection, whose peer may be a proxy. */
  readonly connection: Pick<Connection, "certificate" | "remote">;
  /** Whether the client is on the node's host. */
  readonly isLocal: boolean;
  readonly control: AccessControl;
  readonly onLogIn: () => void;
}

/** The public interface of {@link ClientAccess}, which sessions use. */
export type Access = Pick<ClientAccess, keyof ClientAccess>;

/**
 * Holds the principal of one connection (for HTTP, of one request). Sessions get their broker from
 * it.
 */
export class ClientAccess {
  /** Why a valid certificate did not log the client in, or `null`. */
  certificateRefusal: string | null = null;
  readonly #deps: ClientAccessDeps;
  #caller: BrokerCaller;
  #isSessionEnded: (() => boolean) | null = null;
  #cachedView: { readonly view: Broker; readonly audited: Broker } | null = null;

  constructor(deps: ClientAccessDeps) {
    this.#deps = deps;
    this.#caller = deps.caller;
  }

  /**
   * The authenticated user, or `null`. It reverts to `null` if the user is deleted or the password
   * changes.
   */
  get user(): string | null {
    return this.#caller.name === ANONYMOUS || this.mustLogIn ? null : this.#caller.name;
  }

  /** The client's address, also behind a trusted proxy. */
  get remote(): string {
    return this.#deps.client.remote;
  }

  /** The client's external identity, or `null` if it has none. It may have expired. */
  get identity(): ExternalIdentity | null {
    return this.#caller instanceof ExternalCaller ? this.#caller.identity : null;
  }

  /** Whether the client was authenticated, and its login has expired or was revoked since. */
  get isLoggedOut(): boolean {
    return this.#caller.name !== ANONYMOUS && this.mustLogIn;
  }

  /** The client's effective ACLs. `alter` on the cluster implies all others. */
  get acls(): readonly AclBinding[] {
    return this.mustLogIn ? [] : this.#caller.acls;
  }

  /**
   * Whether the client is authorized for the operation. Informational only: the broker authorizes
   * each call.
   */
  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.mustLogIn && this.#caller.may(operation, resource, name);
  }

  /**
   * Checks an ACL in advance, so that a request with several calls is denied before its first call
   * changes anything.
   *
   * @throws {ForbiddenError | UnauthenticatedError}
   */
  must(operation: Operation, resource: Resource, name: string): void {
    new Authorizer(this.#deps.broker(), this.#caller).must(operation, resource, name);
  }

  /**
   * A string that is hashed together with this user's idempotency keys, to derive the producer id
   * that deduplicates an HTTP append. ⛔ It includes a cluster-wide secret. Otherwise a Kafka
   * client, which can choose its producer id, could compute and use the id for another user's key.
   */
  get keyScope(): string {
    return this.#deps.control.keyScopeOf(this.#caller.name);
  }

  /**
   * Whether the client must authenticate before other requests are served. This can become true on
   * an open connection, which the listener then closes.
   */
  get mustLogIn(): boolean {
    return this.#caller.mustLogIn || this.#isSessionEnded?.() === true;
  }

  /** Whether authentication is disabled, because the cluster has no users and no password. */
  get isClusterOpen(): boolean {
    return this.#deps.control.isOpen;
  }

  /**
   * Returns the broker with this user's ACLs. Call it for each request: startup and shutdown
   * replace the broker.
   */
  broker(): Broker {
    const { auditLog: log, broker, client } = this.#deps;
    const view = this.#caller.view(broker());
    if (log === undefined) return view;
    if (this.#cachedView?.view !== view) {
      const { remote } = client;
      const audited = auditedBroker(view, {
        client: remote,
        log,
        user: this.#caller.name,
        displayName: this.identity?.displayName,
      });
      this.#cachedView = { view, audited };
    }
    return this.#cachedView.audited;
  }

  /**
   * Logs in with a name and password. Failed password checks are logged and throttled. Two names
   * are special:
   *
   * - Empty: `password` is the cluster password, or the owner token from the node's data directory.
   * - `@token`: `password` is an OpenID Connect access token.
   *
   * @throws {UnauthenticatedError}
   * @throws {UnavailableError} if this node has not loaded the users yet. Another node may succeed.
   */
  logIn(name: string, password: Uint8Array): Promise<void> {
    if (name === TOKEN_USER) return this.logInWithToken(new TextDecoder().decode(password));
    return this.#attempt(name, async () => await this.#callerWith(name, password));
  }

  /**
   * Verifies an access token. Failures aren't throttled: a token can't be guessed, and a delay
   * would affect the valid clients behind the same address.
   *
   * @param authzId The user that the client claims to be, with or without the issuer's name. Empty
   * for no claim.
   * @throws {UnauthenticatedError} with the reason.
   * @throws {UnavailableError} if the node can't verify the token now.
   */
  async logInWithToken(token: string, authzId = ""): Promise<void> {
    const { auditLog, client, control } = this.#deps;
    try {
      const identity = await control.verifyToken(token.trim());
      const { name } = identity;
      if (!["", name, name.slice(name.indexOf(":") + 1)].includes(authzId)) {
        throw new UnauthenticatedError(
          `the SASL authorization id differs from the token's user "${name}": omit it`,
        );
      }
      const caller = this.#caller;
      if (caller instanceof ExternalCaller && caller.name === name) caller.renew(identity);
      else this.#setCaller(control.externalCaller(identity));
      auditLog?.recordLogin(identity, client);
    } catch (error) {
      control.recordRefusal(client, errorMessage(error));
      throw error;
    }
  }

  /**
   * Logs in with the argument of the text protocol's `AUTH`. It is the cluster password, the owner
   * token from the node's data directory, or a username and password separated by a space.
   */
  async logInWith(secret: Uint8Array): Promise<void> {
    const { auditLog, client, control } = this.#deps;
    const owner = this.#unlessRemoteOwner(control.verifyOwner(secret));
    // The owner token, a random secret in the node's data directory, cannot be guessed. So it
    // bypasses login throttling. Otherwise failed logins by other programs on the same host would
    // delay the operator.
    if (owner?.name === LOCAL_OWNER) {
      this.#setCaller(owner);
      return auditLog?.recordLogin(owner, client);
    }
    const space = owner === null ? Math.max(0, secret.indexOf(SPACE)) : 0;
    const name = new TextDecoder().decode(secret.subarray(0, space));
    if (name === "") await this.#attempt(name, () => owner);
    else await this.logIn(name, secret.subarray(space + 1));
  }

  /**
   * Issues a session token that {@link resume} accepts on any node until `endMs` (wall-clock time).
   *
   * @param password The password that the client authenticated with.
   * @throws {UnauthenticatedError} if the password has changed since.
   */
  issueToken(password: Uint8Array, endMs: number): Promise<string> {
    if (this.identity !== null) {
      throw new UnauthenticatedError("a token gets no cookie: send it as Authorization: Bearer");
    }
    return this.#deps.control.issueToken(this.#caller.name, { endMs, password });
  }

  /**
   * Authenticates with a session token. An invalid token leaves the principal unchanged.
   *
   * @throws {UnavailableError} as {@link logIn} does.
   */
  async resume(token: string, nowMs: number): Promise<void> {
    const session = await this.#deps.control.callerWithToken(token, nowMs);
    if (session === null || this.#unlessRemoteOwner(session.caller) === null) return;
    this.#setCaller(session.caller);
    this.#isSessionEnded = session.isEnded;
  }

  /** Invalidates a session token on all nodes. @throws {UnavailableError} */
  endSession(token: string, nowMs: number): Promise<void> {
    return this.#deps.control.endSession(token, nowMs);
  }

  /**
   * Returns whether the client has presented a valid TLS certificate. ⛔ Call it after the
   * connection's first read, and before any login.
   *
   * @throws {UnauthenticatedError} if the certificate is invalid, or is required and missing. A
   * Unix socket never requires one.
   */
  checkCertificate(): boolean {
    const { client, connection, control, isCertificateRequired } = this.#deps;
    const { certificate } = connection;
    if (certificate && certificate.problem === undefined) return true;
    if (!certificate && (!isCertificateRequired || hostOf(connection) === "unix")) return false;
    const reason = certificate
      ? `invalid ${CERTIFICATE_MARKER}: ${certificate.problem}`
      : `a ${CERTIFICATE_MARKER} is required: connect with one from the CA in --tls-client-ca`;
    control.recordRefusal(client, reason);
    throw new UnauthenticatedError(reason);
  }

  /**
   * Logs why the handshake has failed, if the certificate was the cause. Such a client can get no
   * response.
   */
  reportFailedHandshake(): void {
    const { client, connection: { certificate }, control } = this.#deps;
    if (certificate?.problem) {
      control.recordRefusal(client, `invalid client certificate: ${certificate.problem}`);
    }
  }

  /**
   * Logs in as the principal of the connection's certificate, if there is one. As in Kafka, a later
   * login replaces it.
   *
   * @throws {UnavailableError}
   */
  logInWithCertificate(): void {
    const { auditLog, client, connection: { certificate }, control } = this.#deps;
    if (!certificate || certificate.problem !== undefined) return;
    try {
      this.#setCaller(control.externalCaller(control.identityOf(certificate)));
      auditLog?.recordLogin(this.#caller, client);
    } catch (error) {
      if (!(error instanceof UnauthenticatedError)) throw error;
      this.certificateRefusal = error.message;
      control.recordRefusal(client, error.message);
    }
  }

  /** See `SignOn.begin()`. The node must have single sign-on. */
  beginSignOn(page: string): ReturnType<SignOn["begin"]> {
    return this.#deps.control.signOn()!.begin(page);
  }

  /** See `SignOn.finish()`. {@link resume} accepts the session token. */
  async finishSignOn(query: URLSearchParams, flowToken: string): ReturnType<SignOn["finish"]> {
    const { auditLog, client, control } = this.#deps;
    try {
      const result = await control.signOn()!.finish(query, {
        flowToken,
        network: networkOf(client),
      });
      auditLog?.recordLogin(result, client);
      return result;
    } catch (error) {
      control.recordRefusal(client, errorMessage(error));
      throw error;
    }
  }

  /** Starts a SCRAM exchange. */
  startScram(mechanism: ScramMechanism): ScramExchange {
    const { control, random } = this.#deps;
    const server = new ScramServer({
      mechanism,
      nonce: random.uuid(),
      find: (name) => control.scramCredentialsOf(name, mechanism),
    });
    return {
      get isDone() {
        return server.isDone;
      },
      next: async (message) => {
        if (server.user === null) return server.next(message);
        let response = message;
        await this.#attempt(server.user, () => {
          response = server.next(message);
          return control.callerOf(server.user!, server.verified!);
        });
        return response;
      },
    };
  }

  async #callerWith(name: string, password: Uint8Array): Promise<BrokerCaller | null> {
    const { client, control } = this.#deps;
    if (name === "") return this.#unlessRemoteOwner(control.verifyOwner(password));
    return await control.verifyUser(name, password, client);
  }

  /**
   * ⛔ Accept the owner token only from the node's host, because every copy of the data directory
   * contains it.
   */
  #unlessRemoteOwner(caller: BrokerCaller | null): BrokerCaller | null {
    return caller?.name === LOCAL_OWNER && !this.#deps.isLocal ? null : caller;
  }

  /**
   * Runs one login attempt. After failed logins, the attempt is delayed *before* the password is
   * checked. If only wrong passwords were delayed, an attacker could treat any slow response as a
   * failure, and try the next password without waiting.
   */
  async #attempt(
    name: string,
    check: () => BrokerCaller | null | Promise<BrokerCaller | null>,
  ): Promise<void> {
    const { auditLog, client, control, loginThrottle } = this.#deps;
    const skippedMs = await loginThrottle.delay(client, name);
    const caller = await Promise.try(check).catch((error) => {
      if (error instanceof ScramError) return null;
      throw error;
    });
    // A client that sends a password assumes that the cluster is secured, so reject it. Redis and
    // Kafka do the same.
    if (caller === null && control.isOpen) throw new UnauthenticatedError(AUTHENTICATION_DISABLED);
    if (caller === null) {
      // ⛔ An unknown name may be a password in the wrong field, or the first word of one. Don't log
      // it.
      const userExists = control.hasUser(name);
      loginThrottle.recordFailure(client, name, { userExists });
      auditLog?.recordFailedLogin(userExists ? name : "", client);
      await loginThrottle.delayFailure(skippedMs);
      throw new UnauthenticatedError("invalid username or password");
    }
    loginThrottle.recordLoginSuccess(client, name);
    this.#setCaller(caller);
    auditLog?.recordLogin(caller, client);
  }

  /** Switches the principal. If `onLogIn` throws, restores the previous principal and rethrows. */
  #setCaller(caller: BrokerCaller): void {
    const previous = this.#caller;
    const methods = [previous, caller].map((each) =>
      each instanceof ExternalCaller && each.identity.method
    );
    // KIP-368. A connection may still switch between users with passwords.
    if (
      previous !== this.#deps.caller &&
      methods[0] !== "certificate" && methods.includes("token")
    ) {
      throw new UnauthenticatedError(
        `the connection belongs to "${previous.name}": open a new one to log in as "${caller.name}"`,
      );
    }
    this.#caller = caller;
    try {
      this.#deps.onLogIn();
    } catch (error) {
      this.#caller = previous;
      throw error;
    }
  }
}
