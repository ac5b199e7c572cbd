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
  UnknownTopicError,
} from "../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC, isReservedId } from "../features/groups/offsets/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";
import type { Acls } from "../calls/mod.ts";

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
 * Implements {@link Acls} for one caller. Nothing is cached, because ACLs can change at any time.
 */
export class Authorizer implements Acls {
  readonly canDescribeTopic = (topic: string): boolean => this.may("describe", "topic", topic);
  readonly canDescribeGroup = (group: string): boolean => this.may("describe", "group", group);
  readonly #broker: Broker;

  /** @param broker The underlying broker, without authorization. */
  constructor(broker: Broker, readonly caller: Caller) {
    this.#broker = broker;
  }

  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.caller.mustLogIn &&
      this.caller.may(operation, resource, aclNameOf(resource, name));
  }

  must(operation: Operation, resource: Resource, name: string): void {
    this.loggedIn();
    if (this.may(operation, resource, name)) return;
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

  topic(operation: Operation, name: string): void {
    this.must(operation, "topic", name);
  }

  group(operation: Operation, name: string): void {
    this.must(operation, "group", name);
  }

  cluster(operation: Operation): void {
    this.must(operation, "cluster", "");
  }

  owned<T>(options: T): T & Owned {
    return { ...options, owner: this.caller.name };
  }

  consumer(group: string, topics: readonly string[]): void {
    this.group("read", group);
    for (const topic of topics) this.topic("read", topic);
  }

  async asWriter<T>(name: string, call: () => Promise<T>): Promise<T> {
    this.topic("write", name);
    const isAllowed = this.may("create", "topic", name) || this.#broker.partitions.isKnown(name) ||
      await this.#broker.describeTopic(topicOfPartition(name)) !== null;
    if (!isAllowed) throw new UnknownTopicError(name);
    return await call();
  }

  /**
   * ⛔ Reject the ids that the broker reserves for HTTP
   * transactions. A producer with such an id would fence another client's transaction and erase its
   * stored result.
   */
  producer(id: string): void {
    this.must("write", "transactionalId", id);
    if (!isReservedId(id)) return;
    const text = `invalid transactional id ${id}: the prefix $ is reserved`;
    throw new ForbiddenError("transactionalId", text);
  }

  loggedIn(): void {
    if (!this.caller.mustLogIn) return;
    const advice = this.caller.name === ANONYMOUS
      ? "log in first"
      : "the login has expired or was revoked, so log in again";
    throw new UnauthenticatedError(`password required: ${advice}`);
  }

  superuser(): void {
    this.loggedIn();
    if (this.caller.mayChangeUsers) return;
    this.must("alter", "cluster", "");
    throw new ForbiddenError(
      "cluster",
      "the first user must be created on a node's host, using its data directory: " +
        "walrus cli --data-dir <path> users add <name>",
    );
  }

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
