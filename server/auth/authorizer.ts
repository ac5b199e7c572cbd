/**
 * Checks the ACLs of one caller.
 *
 * @module
 */

import { type Broker, KAFKA_OFFSETS_TOPIC } from "../broker/mod.ts";
import {
  ForbiddenError,
  type Operation,
  type Resource,
  resourceWord,
  UnauthenticatedError,
} from "../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../features/groups/offsets/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";

/** A principal that calls the broker, with its current ACLs. */
export interface Caller {
  /** Name of the principal, used in error messages. */
  readonly name: string;
  /** The user whose ACLs apply. `null` if the caller has full access without ACLs. */
  readonly grantee: string | null;
  /** Whether the caller must authenticate before any request is served. */
  readonly mustLogIn: boolean;
  /** Whether the caller is authorized to change users and ACLs. */
  readonly mayChangeUsers: boolean;
  /** Whether the caller is authorized to describe a topic. The function is replaced whenever the ACLs change. */
  readonly canDescribeTopic: (topic: string) => boolean;
  /** Throttles the caller's calls that store state. Absent if the caller is not a user and so has no quota. */
  readonly storageQuotas?: Pick<StorageQuotas, "run"> | undefined;
  /** Checks an ACL. `name` is a topic, partition, group or transactional id, or "" for the cluster. */
  may(operation: Operation, resource: Resource, name: string): boolean;
}

/** Authorization checks for the rules in `call_rules.ts`. It caches nothing, because ACLs can change at any time. */
export class Authorizer {
  readonly canDescribeTopic = (topic: string): boolean => this.may("describe", "topic", topic);
  readonly canDescribeGroup = (group: string): boolean => this.may("describe", "group", group);

  /** @param broker The underlying broker, without authorization. */
  constructor(readonly broker: Broker, readonly caller: Caller) {}

  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.caller.mustLogIn &&
      this.caller.may(operation, resource, aclNameOf(resource, name));
  }

  /** @throws {ForbiddenError | UnauthenticatedError} */
  must(operation: Operation, resource: Resource, name: string): void {
    this.requireLogin();
    if (this.may(operation, resource, name)) return;
    const { name: who } = this.caller;
    const what = resource === "cluster"
      ? "the cluster"
      : `${resourceWord(resource)} ${nameOf(resource, name)}`;
    const pattern = resource === "cluster" ? "" : ` ${nameOf(resource, name)}`;
    // Consumers fail on `describe` first. The hint saves them a second denial for `read`.
    const hint = operation === "describe" && resource !== "cluster"
      ? " (read implies describe)"
      : "";
    throw new ForbiddenError(
      resource,
      `${who} is not authorized to ${operation} ${what}: a superuser can grant access with ` +
        `walrus cli grant ${who} ${operation} ${resourceWord(resource)}${pattern}${hint}`,
    );
  }

  /** Returns the broker, for calls that require authentication but no ACL. @throws {UnauthenticatedError} */
  requireLogin(): Broker {
    if (this.caller.mustLogIn) throw new UnauthenticatedError("password required: log in first");
    return this.broker;
  }

  /** @throws {ForbiddenError | UnauthenticatedError} */
  requireSuperuser(): void {
    this.requireLogin();
    if (this.caller.mayChangeUsers) return;
    this.must("alter", "cluster", "");
    throw new ForbiddenError(
      "cluster",
      "the first user must be created on a node's host, using its data directory: " +
        "walrus cli --data-dir <path> users add <name>",
    );
  }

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
