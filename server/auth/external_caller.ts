/**
 * The caller for an identity from outside the cluster.
 *
 * @module
 */

import type { Clock } from "../../world/mod.ts";
import {
  type AclBinding,
  BoundedMap,
  type ExternalIdentity,
  GRANTEE_SEPARATOR,
} from "../common/mod.ts";
import type { UserTable } from "../metadata/mod.ts";
import type { Caller } from "./authorizer.ts";
import { BrokerCaller, grantsOf } from "./callers.ts";
import { UserAcls } from "./user_acls.ts";

/** Maximum number of cached combinations of principals. */
const COMBINATIONS_MAX = 1000;

/** Indexed ACLs, by the principals that they belong to. An ACL change replaces the instance. */
export class SharedAcls extends BoundedMap<string, UserAcls> {
  constructor() {
    super(COMBINATIONS_MAX);
  }
}

/** Dependencies of {@link ExternalCaller}. */
export interface ExternalCallerDeps extends Pick<Caller, "storageQuotas"> {
  readonly clock: Clock;
  readonly users: () => UserTable;
  readonly sharedAcls: () => SharedAcls;
}

/**
 * One connection owns it, and nothing else refers to it. So a principal without a connection uses
 * no memory.
 */
export class ExternalCaller extends BrokerCaller {
  readonly name: string;
  readonly storageQuotas: Caller["storageQuotas"];
  readonly #deps: ExternalCallerDeps;
  #identity: ExternalIdentity;
  #cached: { readonly from: SharedAcls; readonly acls: UserAcls } | null = null;

  constructor(identity: ExternalIdentity, deps: ExternalCallerDeps) {
    super();
    this.name = identity.name;
    this.storageQuotas = deps.storageQuotas;
    this.#identity = identity;
    this.#deps = deps;
  }

  get identity(): ExternalIdentity {
    return this.#identity;
  }

  /**
   * Continues with a new token. The caller stays the same, because fetch and share sessions hold
   * its broker.
   */
  renew(identity: ExternalIdentity): void {
    this.#identity = identity;
    this.#cached = null;
  }

  get mustLogIn(): boolean {
    const { clock, users } = this.#deps;
    const { endMs, isRevoked, method } = this.#identity;
    // ⛔ A user that is created later must not share its ACLs with an open connection.
    return clock.wallMs() >= endMs || isRevoked?.() ||
      (method === "certificate" && !!users().byName.get(this.name)?.credentials.length);
  }

  get mayChangeUsers(): boolean {
    return this.may("alter", "cluster", "");
  }

  override get grantee(): string {
    return this.name + GRANTEE_SEPARATOR + this.#withAcls(this.#identity.groups);
  }

  override get canDescribeTopic(): Caller["canDescribeTopic"] {
    this.#currentAcls();
    return super.canDescribeTopic;
  }

  protected override get granted(): UserAcls {
    return this.#currentAcls();
  }

  protected grants(): readonly AclBinding[] {
    return grantsOf(this.#deps.users(), [this.name, ...this.#identity.groups]);
  }

  #currentAcls(): UserAcls {
    const from = this.#deps.sharedAcls();
    if (this.#cached?.from !== from) {
      const key = this.#withAcls([this.name, ...this.#identity.groups]);
      this.#cached = { from, acls: from.get(key) ?? new UserAcls(this.grants()) };
      from.renew(key, this.#cached.acls);
      this.invalidateAcls();
    }
    return this.#cached.acls;
  }

  #withAcls(principals: readonly string[]): string {
    const { acls } = this.#deps.users();
    return principals.filter((name) => acls.has(name)).join(GRANTEE_SEPARATOR);
  }
}
