/**
 * Who one client is, and how it logs in.
 *
 * @module
 */

import type { Connection } from "../../world/mod.ts";
import type { Broker } from "../broker/mod.ts";
import {
  type AclBinding,
  type Operation,
  type Resource,
  type ScramMechanism,
  UnauthenticatedError,
} from "../common/mod.ts";
import type { UserInfo } from "../metadata/mod.ts";
import { LOCAL_OWNER, type ScramExchange } from "./access.ts";
import { auditedBroker } from "./audit_log.ts";
import type { AccessControl, AccessControlParts } from "./access_control.ts";
import type { BrokerCaller } from "./callers.ts";
import { Authorizer } from "./authorizer.ts";
import { ScramError, ScramServer } from "./scram.ts";

const SPACE = 0x20;
const AUTHENTICATION_DISABLED =
  "this cluster has no users and no password, so everybody has full access: " +
  "connect without a login, or create a user first";

/** What it needs. */
export interface ClientAccessParts
  extends Pick<AccessControlParts, "auditLog" | "broker" | "random" | "wrong"> {
  /** Who the client is before it logs in. */
  readonly caller: BrokerCaller;
  readonly client: Pick<Connection, "remote">;
  /** Whether the client is on the node's machine. */
  readonly isLocal: boolean;
  readonly control: AccessControl;
  readonly onLogIn: () => void;
}

/** What a session may ask. */
export type Access = Pick<ClientAccess, keyof ClientAccess>;

/** One client connection's access; for HTTP, one request's. */
export class ClientAccess {
  readonly #parts: ClientAccessParts;
  #caller: BrokerCaller;
  #last: { readonly view: Broker; readonly audited: Broker } | null = null;

  constructor(parts: ClientAccessParts) {
    this.#parts = parts;
    this.#caller = parts.caller;
  }

  /** Who the client acts for; `null`: nobody has logged in. It becomes `null` again if the user or password changes. */
  get user(): string | null {
    return this.#caller === this.#parts.caller || this.mustLogIn ? null : this.#caller.name;
  }

  /** What the client may do. `alter` on the cluster includes everything else. */
  get rights(): readonly AclBinding[] {
    return this.mustLogIn ? [] : this.#caller.rights;
  }

  /** Whether the client may do this now. Only to tell it so: the broker checks each call itself. */
  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.mustLogIn && this.#caller.may(operation, resource, name);
  }

  /**
   * For a request that makes several calls: checks a right that a later one needs, before the first one changes anything.
   *
   * @throws {ForbiddenError | UnauthenticatedError}
   */
  must(operation: Operation, resource: Resource, name: string): void {
    new Authorizer(this.#parts.broker(), this.#caller).must(operation, resource, name);
  }

  /**
   * A text that separates this user's idempotency keys from those of others. ⛔ It has a secret of the nodes: a Kafka
   * client can choose its producer id, and would use up the one that another user's key is hashed to.
   */
  get keyScope(): string {
    return this.#parts.control.keyScopeOf(this.#caller.name);
  }

  /**
   * Whether the client must log in before anything else is served. It can change while a connection is open: the
   * listener closes those that are logged out.
   */
  get mustLogIn(): boolean {
    return this.#caller.mustLogIn;
  }

  /** The broker with this user's rights. Call it for each request: a node that starts or stops has another one. */
  broker(): Broker {
    const { auditLog: log, broker, client } = this.#parts;
    const view = this.#caller.view(broker());
    if (log === undefined) return view;
    if (this.#last?.view !== view) {
      const { remote } = client;
      const audited = auditedBroker(view, { client: remote, log, user: this.#caller.name });
      this.#last = { view, audited };
    }
    return this.#last.audited;
  }

  /**
   * Checks a user's password; with an empty name the cluster's password, or this node's token. Failed attempts are
   * counted, logged and slowed down.
   *
   * @throws {UnauthenticatedError}
   * @throws {UnavailableError} if the node doesn't know the users yet: other nodes may.
   */
  logIn(name: string, password: Uint8Array): Promise<void> {
    return this.#attempt(name, async () => await this.#callerWith(name, password));
  }

  /**
   * The same for `AUTH` of the text protocol: the cluster's password, this node's token, or a user's name, a space and
   * the password.
   */
  async logInWith(secret: Uint8Array): Promise<void> {
    const { auditLog, client, control } = this.#parts;
    const owner = this.#ifAllowed(control.ownerWith(secret));
    // Nobody can guess a node's token. So an operator who has it needn't wait for programs on the same machine that guess,
    // or have an old password.
    if (owner?.name === LOCAL_OWNER) {
      this.#become(owner);
      return auditLog?.recordLogin(owner.name, client);
    }
    const space = owner === null ? Math.max(0, secret.indexOf(SPACE)) : 0;
    const name = new TextDecoder().decode(secret.subarray(0, space));
    await this.#attempt(name, async () => {
      return name === "" ? owner : await this.#callerWith(name, secret.subarray(space + 1));
    });
  }

  /**
   * Returns a text with which this client can {@link resume} its login at any node, until `endMs` by the wall clock.
   *
   * @param password That of the login.
   * @throws {UnauthenticatedError} if it has changed meanwhile.
   */
  issueToken(password: Uint8Array, endMs: number): Promise<string> {
    return this.#parts.control.issueToken(this.#caller.name, { endMs, password });
  }

  /**
   * Logs in with such a text. If it isn't valid, the client stays who it was.
   *
   * @throws {UnavailableError} as {@link logIn}.
   */
  async resume(token: string, nowMs: number): Promise<void> {
    const caller = this.#ifAllowed(await this.#parts.control.callerWithToken(token, nowMs));
    if (caller !== null) this.#become(caller);
  }

  /** Begins a login by SCRAM. */
  startScram(mechanism: ScramMechanism): ScramExchange {
    const { control, random } = this.#parts;
    let user: UserInfo | undefined;
    const server = new ScramServer({
      mechanism,
      nonce: random.uuid(),
      find: (name) => {
        user = control.findUser(name);
        return control.credentialOf(user, name, mechanism);
      },
    });
    const next = async (message: Uint8Array) => {
      if (server.user === null) return firstResponse(server, message);
      let answer = message;
      await this.#attempt(server.user, () => {
        answer = server.next(message);
        return user === undefined ? null : control.callerOf(user);
      });
      return answer;
    };
    return {
      get isDone() {
        return server.isDone;
      },
      next,
    };
  }

  async #callerWith(name: string, password: Uint8Array): Promise<BrokerCaller | null> {
    const { client, control } = this.#parts;
    if (name === "") return this.#ifAllowed(control.ownerWith(password));
    return await control.userWith(name, password, client);
  }

  /** ⛔ The owner token counts only on the node's machine: each copy or snapshot of the data directory has it, too. */
  #ifAllowed(caller: BrokerCaller | null): BrokerCaller | null {
    return caller?.name === LOCAL_OWNER && !this.#parts.isLocal ? null : caller;
  }

  /**
   * Waits before the check: otherwise a fast answer would mean a right password, and who guesses needn't wait for slow
   * ones.
   */
  async #attempt(
    name: string,
    check: () => BrokerCaller | null | Promise<BrokerCaller | null>,
  ): Promise<void> {
    const { auditLog, client, control, wrong } = this.#parts;
    await wrong.delay(client, name);
    const caller = await unlessWrong(check);
    // Whoever gives a password believes that it protects something. Redis and Kafka refuse it, too.
    if (caller === null && control.isOpen) throw new UnauthenticatedError(AUTHENTICATION_DISABLED);
    if (caller === null) {
      wrong.note(client, name);
      auditLog?.recordFailedLogin(name, client);
      throw new UnauthenticatedError("wrong password, or no such user");
    }
    wrong.recordLoginSuccess(client, name);
    this.#become(caller);
    auditLog?.recordLogin(caller.name, client);
  }

  /** @throws what `onLogIn` throws. Then the client stays who it was. */
  #become(caller: BrokerCaller): void {
    const before = this.#caller;
    this.#caller = caller;
    try {
      this.#parts.onLogIn();
    } catch (error) {
      this.#caller = before;
      throw error;
    }
  }
}

/** Answers before the client has proved anything. */
function firstResponse(server: ScramServer, message: Uint8Array): Uint8Array {
  try {
    return server.next(message);
  } catch (error) {
    throw error instanceof ScramError ? new UnauthenticatedError(error.message) : error;
  }
}

async function unlessWrong<T>(check: () => T | Promise<T>): Promise<T | null> {
  try {
    return await check();
  } catch (error) {
    if (error instanceof ScramError) return null;
    throw error;
  }
}
