/**
 * The principals that call the broker: users, the anonymous caller, and holders of the cluster
 * password or owner token.
 *
 * @module
 */

import {
  type AclBinding,
  GRANTEE_SEPARATOR,
  LOST_QUORUM_ADVICE,
  type Operation,
  type Resource,
} from "../common/mod.ts";
import { type Broker, unavailableBroker } from "../broker/mod.ts";
import {
  ANONYMOUS,
  EVERYONE,
  hasPassword,
  type MetadataState,
  passwordVersionOf,
  publicAclsOf,
  type UserInfo,
  type UserTable,
} from "../metadata/mod.ts";
import { authorizedBroker } from "./authorized_broker.ts";
import type { Caller } from "./authorizer.ts";
import { UserAcls } from "./user_acls.ts";

/** The superuser ACL. It implies all other ACLs. */
const SUPERUSER_ACL: Readonly<AclBinding> = {
  operation: "alter",
  resource: "cluster",
  name: "",
  isPrefix: false,
};

/**
 * A principal with its cached ACLs and its authorized broker. All connections of a user share one
 * instance.
 */
export abstract class BrokerCaller implements Caller {
  abstract readonly name: string;
  abstract readonly mustLogIn: boolean;
  abstract readonly mayChangeUsers: boolean;
  #cachedView: { readonly broker: Broker; readonly authorized: Broker } | null = null;
  #granted: UserAcls | null = null;
  #canDescribeTopic: Caller["canDescribeTopic"] | null = null;

  get grantee(): string | null {
    return this.name;
  }

  /** Returns the ACLs granted to this caller. */
  protected abstract grants(): readonly AclBinding[];

  /** The granted ACLs, indexed for lookup. */
  protected get granted(): UserAcls {
    return this.#granted ??= new UserAcls(this.grants());
  }

  /** The effective ACLs, for display. */
  get acls(): readonly AclBinding[] {
    return this.grants();
  }

  may(operation: Operation, resource: Resource, name: string): boolean {
    return this.granted.may(operation, resource, name);
  }

  get canDescribeTopic(): Caller["canDescribeTopic"] {
    return this.#canDescribeTopic ??= (topic) =>
      !this.mustLogIn && this.may("describe", "topic", topic);
  }

  /** Drops the cached ACLs. Must be called after an ACL change. */
  invalidateAcls(): void {
    this.#granted = null;
    this.#canDescribeTopic = null;
  }

  /**
   * Returns the broker wrapped with this caller's ACLs. The wrapper is cached until the broker is
   * replaced.
   */
  view(broker: Broker): Broker {
    if (this.#cachedView?.broker !== broker) {
      this.#cachedView = { broker, authorized: authorizedBroker(broker, this) };
    }
    return this.#cachedView.authorized;
  }
}

/** A caller that presented the cluster password or the owner token. It has full access. */
export class OwnerCaller extends BrokerCaller {
  readonly mustLogIn = false;
  readonly mayChangeUsers = true;

  constructor(readonly name: string) {
    super();
  }

  override get grantee(): null {
    return null;
  }

  protected grants(): readonly AclBinding[] {
    return [SUPERUSER_ACL];
  }
}

/**
 * An authenticated user. `version` and `key` identify the password and the credential that the user
 * authenticated with.
 */
export class UserCaller extends BrokerCaller {
  readonly name: string;
  /**
   * `undefined` after a revocation. ⛔ That is final, because the cached ACLs are no longer updated.
   */
  #version: number | undefined;
  readonly #key: string;
  readonly storageQuotas: Caller["storageQuotas"];
  readonly #users: () => UserTable;

  constructor(
    { key = "", name, version }: Pick<UserInfo, "name" | "version"> & { key?: string },
    { storageQuotas, users }: Pick<Caller, "storageQuotas"> & { readonly users: () => UserTable },
  ) {
    super();
    this.storageQuotas = storageQuotas;
    this.name = name;
    this.#version = version;
    this.#key = key;
    this.#users = users;
  }

  /** True after the user is deleted or this password is revoked. */
  get mustLogIn(): boolean {
    if (this.#version === undefined) return true;
    const user = this.#users().byName.get(this.name);
    // A change to another mechanism creates a new version, which still has this credential.
    if (!hasPassword(user, this.#version)) this.#version = passwordVersionOf(user, this.#key);
    return this.#version === undefined;
  }

  get mayChangeUsers(): boolean {
    return this.may("alter", "cluster", "");
  }

  protected grants(): readonly AclBinding[] {
    return grantsOf(this.#users(), [this.name]);
  }
}

/** Returns the ACLs of an authenticated client: those of its principals, and those of `*`. */
export function grantsOf({ acls }: UserTable, principals: readonly string[]): AclBinding[] {
  return [...principals, EVERYONE].flatMap((name) => acls.get(name) ?? []);
}

/**
 * Returns the current ACLs of a `Caller.grantee`, for background work that has no caller. A removed
 * user has none.
 */
export function grantedAclsOf(
  state: Pick<MetadataState, "users">,
  grantee: string,
): UserAcls {
  if (grantee === ANONYMOUS) return new UserAcls(publicAclsOf(state));
  const { users } = state;
  const principals = grantee.split(GRANTEE_SEPARATOR);
  const exists = principals.length > 1 || users.byName.has(grantee);
  return new UserAcls(exists ? grantsOf(users, principals) : []);
}

/** Dependencies of {@link AnonymousCaller}. */
export interface AnonymousCallerDeps {
  readonly publicAcls: () => readonly AclBinding[];
  readonly areUsersKnown: () => boolean;
  readonly isRemoved?: () => boolean;
  /** Whether authentication is disabled because the cluster has no users and no password. */
  readonly isOpen: () => boolean;
  /** Whether this node cannot determine {@link isOpen} yet. */
  readonly isOpenUnknown: () => boolean;
}

/** The caller for all unauthenticated clients. */
export class AnonymousCaller extends BrokerCaller {
  readonly name = ANONYMOUS;
  readonly #deps: AnonymousCallerDeps;
  /** A broker that fails every call with a retriable error. */
  readonly #unavailableBroker: Broker = new OwnerCaller(ANONYMOUS).view(
    unavailableBroker(
      `user metadata is not loaded yet, because this node has not reached a quorum: retry on another node. ${LOST_QUORUM_ADVICE}`,
    ),
  );

  constructor(deps: AnonymousCallerDeps) {
    super();
    this.#deps = deps;
  }

  /**
   * Whether an anonymous client must authenticate. A starting node may not know yet whether
   * authentication is enabled. This is then false, and requests fail with a retriable error. An
   * authentication error would be fatal for Kafka producers, which would drop their messages.
   */
  get mustLogIn(): boolean {
    const { areUsersKnown, isOpen, isOpenUnknown } = this.#deps;
    return !isOpen() && !isOpenUnknown() && (!areUsersKnown() || this.granted.hasNoAcls);
  }

  /**
   * Fail with a retriable error until the users are loaded. Kafka clients treat an authorization
   * error as fatal.
   */
  override view(broker: Broker): Broker {
    if (this.#deps.isRemoved?.()) return this.#unavailableBroker;
    return this.#deps.isOpen() || this.#deps.areUsersKnown()
      ? super.view(broker)
      : this.#unavailableBroker;
  }

  /**
   * ⛔ False while authentication is disabled. Otherwise the first client to connect could make
   * itself superuser.
   */
  get mayChangeUsers(): boolean {
    return !this.#deps.isOpen() && this.may("alter", "cluster", "");
  }

  override get grantee(): string | null {
    return this.#deps.isOpen() ? null : this.name;
  }

  override get acls(): readonly AclBinding[] {
    return this.#deps.isOpen() ? [SUPERUSER_ACL] : this.grants();
  }

  override may(operation: Operation, resource: Resource, name: string): boolean {
    return this.#deps.isOpen() || super.may(operation, resource, name);
  }

  protected grants(): readonly AclBinding[] {
    return this.#deps.publicAcls();
  }
}
