/**
 * Who can call the broker: a user, everybody who hasn't logged in, and the owners of the cluster.
 *
 * @module
 */

import type { AclBinding, Operation, Resource } from "../common/mod.ts";
import { type Broker, unavailableBroker } from "../broker/mod.ts";
import { ANONYMOUS, type UserInfo, type UserTable } from "../metadata/mod.ts";
import { authorizedBroker } from "./authorized_broker.ts";
import type { Caller } from "./authorizer.ts";
import { UserAcls } from "./user_acls.ts";

/** Includes all other rights. */
const ADMINISTRATION: Readonly<AclBinding> = {
  operation: "alter",
  resource: "cluster",
  name: "",
  isPrefix: false,
};

/** A caller with its view of the broker, which all of its connections share. */
export abstract class BrokerCaller implements Caller {
  abstract readonly name: string;
  abstract readonly mustLogIn: boolean;
  abstract readonly mayChangeUsers: boolean;
  #last: { readonly broker: Broker; readonly authorized: Broker } | null = null;
  #granted: UserAcls | null = null;
  #canDescribeTopic: Caller["canDescribeTopic"] | null = null;

  get grantee(): string | null {
    return this.name;
  }

  /** The rights that it was granted. */
  protected abstract grants(): readonly AclBinding[];

  /** The same, to be asked. */
  protected get granted(): UserAcls {
    return this.#granted ??= new UserAcls(this.grants());
  }

  /** What it may do, for people to look at. */
  get rights(): readonly AclBinding[] {
    return this.grants();
  }

  may(operation: Operation, resource: Resource, name: string): boolean {
    return this.granted.may(operation, resource, name);
  }

  get canDescribeTopic(): Caller["canDescribeTopic"] {
    return this.#canDescribeTopic ??= (topic) =>
      !this.mustLogIn && this.may("describe", "topic", topic);
  }

  /** Call it when rights have changed. */
  invalidateAcls(): void {
    this.#granted = null;
    this.#canDescribeTopic = null;
  }

  /** The broker with this caller's rights. The same one, as long as the node has the same. */
  view(broker: Broker): Broker {
    if (this.#last?.broker !== broker) {
      this.#last = { broker, authorized: authorizedBroker(broker, this) };
    }
    return this.#last.authorized;
  }
}

/** Who has given the cluster's password or the node's token: may do everything. */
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
    return [ADMINISTRATION];
  }
}

/** A user that has logged in with the password of this version. */
export class UserCaller extends BrokerCaller {
  readonly name: string;
  readonly version: number;
  readonly storageQuotas: Caller["storageQuotas"];
  readonly #users: () => UserTable;

  constructor(
    { name, version }: Pick<UserInfo, "name" | "version">,
    { storageQuotas, users }: Pick<Caller, "storageQuotas"> & { readonly users: () => UserTable },
  ) {
    super();
    this.storageQuotas = storageQuotas;
    this.name = name;
    this.version = version;
    this.#users = users;
  }

  /** True when the user is gone, or has another password. */
  get mustLogIn(): boolean {
    return this.#users().byName.get(this.name)?.version !== this.version;
  }

  get mayChangeUsers(): boolean {
    return this.may("alter", "cluster", "");
  }

  protected grants(): readonly AclBinding[] {
    return grantsOf(this.#users(), this.name);
  }
}

function grantsOf({ rights }: UserTable, user: string): AclBinding[] {
  return [user, ANONYMOUS].flatMap((name) => rights.get(name) ?? []);
}

/** What was granted to a user or to `anonymous`, for work without a caller. Other names get no rights. */
export function grantedAclsOf(users: UserTable, name: string): UserAcls {
  return new UserAcls(name === ANONYMOUS || users.byName.has(name) ? grantsOf(users, name) : []);
}

/** What {@link AnonymousCaller} needs. */
export interface AnonymousCallerParts {
  readonly users: () => UserTable;
  readonly areUsersKnown: () => boolean;
  /** Whether everybody may do everything, since there are neither users nor a password. */
  readonly isOpen: () => boolean;
  /** Whether nobody knows that yet. */
  readonly isUnsure: () => boolean;
}

/** Everybody who hasn't logged in. */
export class AnonymousCaller extends BrokerCaller {
  readonly name = ANONYMOUS;
  readonly #parts: AnonymousCallerParts;
  /** Serves nobody, and says that this passes. */
  readonly #away: Broker = new OwnerCaller(ANONYMOUS).view(
    unavailableBroker(
      "this node doesn't know yet whether the cluster has users, and which: use another one",
    ),
  );

  constructor(parts: AnonymousCallerParts) {
    super();
    this.#parts = parts;
  }

  /**
   * ⛔ Not while this node is unsure: that passes, and clients of an open cluster would take it for final. Kafka's give their
   * messages up.
   */
  get mustLogIn(): boolean {
    const { areUsersKnown, isOpen, isUnsure } = this.#parts;
    return !isOpen() && !isUnsure() && (!areUsersKnown() || this.granted.areNone);
  }

  /** ⛔ While this node doesn't know the users, Kafka clients must look for another one: they take a refusal for final. */
  override view(broker: Broker): Broker {
    return this.#parts.isOpen() || this.#parts.areUsersKnown() ? super.view(broker) : this.#away;
  }

  /** ⛔ Not in an open cluster: whoever came first could take it over. */
  get mayChangeUsers(): boolean {
    return !this.#parts.isOpen() && this.may("alter", "cluster", "");
  }

  override get grantee(): string | null {
    return this.#parts.isOpen() ? null : this.name;
  }

  override get rights(): readonly AclBinding[] {
    return this.#parts.isOpen() ? [ADMINISTRATION] : this.grants();
  }

  override may(operation: Operation, resource: Resource, name: string): boolean {
    return this.#parts.isOpen() || super.may(operation, resource, name);
  }

  protected grants(): readonly AclBinding[] {
    return this.#parts.users().rights.get(ANONYMOUS) ?? [];
  }
}
