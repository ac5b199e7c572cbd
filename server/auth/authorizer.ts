/**
 * Checks the ACLs of one caller.
 *
 * @module
 */

import { asOneWord } from "../../world/mod.ts";
import { type Broker, KAFKA_OFFSETS_TOPIC } from "../broker/mod.ts";
import {
  aclCommandOf,
  ANONYMOUS,
  ForbiddenError,
  type Operation,
  type Owned,
  type Resource,
  resourceWord,
  UnauthenticatedError,
} from "../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC, isReservedId } from "../features/groups/offsets/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";

/** A principal that calls the broker, with its current ACLs. */
export interface Caller {
  /** Name of the principal, used in error messages. */
  readonly name: string;
  /**
   * The principals whose ACLs apply, for `grantedAclsOf()`. `null` if the caller has full access
   * without ACLs.
   */
  readonly grantee: string | null;
  /** Whether the caller must authenticate before any request is served. */
  readonly mustLogIn: boolean;
  /** Whether the caller is authorized to change users and ACLs. */
  readonly mayChangeUsers: boolean;
  /**
   * Whether the caller is authorized to describe a topic. The function is replaced whenever the
   * ACLs change.
   */
  readonly canDescribeTopic: (topic: string) => boolean;
  /**
   * Throttles the caller's calls that store state. Absent if the caller is not a user and so has no
   * quota.
   */
  readonly storageQuotas?: Pick<StorageQuotas, "run"> | undefined;
  /**
   * Checks an ACL. `name` is a topic, partition, group or transactional id, or "" for the cluster.
   */
  may(operation: Operation, resource: Resource, name: string): boolean;
}

/**
 * Authorization checks. A check returns the underlying broker, or throws `ForbiddenError` or
 * `UnauthenticatedError`. Nothing is cached, because ACLs can change at any time.
 */
export class Authorizer {
  readonly canDescribeTopic = (topic: string): boolean => this.may("describe", "topic", topic);
  readonly canDescribeGroup = (group: string): boolean => this.may("describe", "group", group);
  readonly topic = (what: Operation, name: string): Broker => this.must(what, "topic", name);
  readonly group = (what: Operation, name: string): Broker => this.must(what, "group", name);
  readonly cluster = (what: Operation): Broker => this.must(what, "cluster", "");
  /** Adds the caller as `owner`, whose quotas are charged for what the call creates or stores. */
  readonly owned = <T>(options: T): T & Owned => ({ ...options, owner: this.caller.name });

  /** @param broker The underlying broker, without authorization. */
  constructor(readonly broker: Broker, readonly caller: Caller) {}

  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.caller.mustLogIn &&
      this.caller.may(operation, resource, aclNameOf(resource, name));
  }

  must(operation: Operation, resource: Resource, name: string): Broker {
    this.loggedIn();
    if (this.may(operation, resource, name)) return this.broker;
    const { name: who } = this.caller;
    const shownName = asOneWord(nameOf(resource, name));
    const what = resource === "cluster" ? "the cluster" : `${resourceWord(resource)} ${shownName}`;
    const action = operation.replace("Configs", "");
    // Consumers fail on `describe` first. The hint saves them a second denial for `read`.
    const hint = operation === "describe" && resource !== "cluster"
      ? " (read implies describe)"
      : action !== operation && resource !== "cluster"
      ? ` (${action} implies ${operation})`
      : "";
    const acl = { operation, resource, name: nameOf(resource, name), isPrefix: false };
    throw new ForbiddenError(
      resource,
      `${who} is not authorized to ${action} ${what}: a superuser can grant access with ` +
        aclCommandOf("grant", who, acl) + hint,
    );
  }

  /** Requires `read` on a group and its topics. */
  readonly consumer = (group: string, topics: readonly string[]): Broker => {
    this.group("read", group);
    for (const topic of topics) this.topic("read", topic);
    return this.broker;
  };

  /**
   * Requires `write` on the transactional id. ⛔ Reject the ids that the broker reserves for HTTP
   * transactions. A producer with such an id would fence another client's transaction and erase its
   * stored result.
   */
  readonly producer = (id: string): Broker => {
    this.must("write", "transactionalId", id);
    if (!isReservedId(id)) return this.broker;
    const text = `invalid transactional id ${id}: the prefix $ is reserved`;
    throw new ForbiddenError("transactionalId", text);
  };

  /** Requires authentication, if it is enabled, but no ACL. */
  readonly loggedIn = (): Broker => {
    if (!this.caller.mustLogIn) return this.broker;
    const advice = this.caller.name === ANONYMOUS
      ? "log in first"
      : "the login has expired or was revoked, so log in again";
    throw new UnauthenticatedError(`password required: ${advice}`);
  };

  readonly superuser = (): Broker => {
    this.loggedIn();
    if (this.caller.mayChangeUsers) return this.broker;
    this.must("alter", "cluster", "");
    throw new ForbiddenError(
      "cluster",
      "the first user must be created on a node's host, using its data directory: " +
        "walrus cli --data-dir <path> users add <name>",
    );
  };

  /** Like {@link must}, but returns the error. Returns `null` if the operation is authorized. */
  rejectionOf(operation: Operation, resource: Resource, name: string): Error | null {
    try {
      this.must(operation, resource, name);
      return null;
    } catch (error) {
      return error as Error;
    }
  }
}

/** Maps the offsets topic to its Kafka name, which is the name that ACLs use. */
function aclNameOf(resource: Resource, name: string): string {
  return resource === "topic" && name === INTERNAL_OFFSETS_TOPIC ? KAFKA_OFFSETS_TOPIC : name;
}

function nameOf(resource: Resource, name: string): string {
  return resource === "topic" ? topicOfPartition(aclNameOf(resource, name)) : name;
}
