/**
 * Checks the rights of one caller.
 *
 * @module
 */

import { type Broker, KAFKA_OFFSETS_TOPIC } from "../broker/mod.ts";
import {
  ForbiddenError,
  type Operation,
  type Resource,
  UnauthenticatedError,
} from "../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../features/groups/offsets/mod.ts";
import { topicOfPartition } from "../metadata/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";

/** Who calls the broker, and what it may do at the moment. */
export interface Caller {
  /** For error messages. */
  readonly name: string;
  /** The user whose granted rights it has; `null`: it has full access without any grant. */
  readonly grantee: string | null;
  /** Whether it must log in before it gets anything. */
  readonly mustLogIn: boolean;
  /** Whether it may change users and rights. */
  readonly mayChangeUsers: boolean;
  /** Whether it may describe a topic. Another function after each change of its rights. */
  readonly canDescribeTopic: (topic: string) => boolean;
  /** Throttles its calls that store state. Missing: it is no user, so it has no quota. */
  readonly storageQuotas?: Pick<StorageQuotas, "run"> | undefined;
  /** `name`: that of the topic or one of its partitions, or of the group; "" for the cluster. */
  may(operation: Operation, resource: Resource, name: string): boolean;
}

/** Asks the caller's rights anew each time: they may have changed. */
export class Authorizer {
  readonly canDescribeTopic = (topic: string): boolean => this.may("describe", "topic", topic);
  readonly canDescribeGroup = (group: string): boolean => this.may("describe", "group", group);

  /** @param broker Checks nothing. */
  constructor(readonly broker: Broker, readonly caller: Caller) {}

  may(operation: Operation, resource: Resource, name: string): boolean {
    return !this.caller.mustLogIn && this.caller.may(operation, resource, known(resource, name));
  }

  /** @throws {ForbiddenError | UnauthenticatedError} */
  must(operation: Operation, resource: Resource, name: string): void {
    this.mustBeServed();
    if (this.may(operation, resource, name)) return;
    const { name: who } = this.caller;
    const what = resource === "cluster" ? "the cluster" : `${resource} ${nameOf(resource, name)}`;
    const pattern = resource === "cluster" ? "" : ` ${nameOf(resource, name)}`;
    // Readers need this right first. Without the hint, they would have to ask for the next one, too.
    const hint = operation === "describe" && resource !== "cluster" ? " (read includes it)" : "";
    throw new ForbiddenError(
      resource,
      `${who} may not ${operation} ${what}: an administrator can allow it with ` +
        `walrus cli grant ${who} ${operation} ${resource}${pattern}${hint}`,
    );
  }

  /** For calls that need no right. Returns the broker. @throws {UnauthenticatedError} */
  mustBeServed(): Broker {
    if (this.caller.mustLogIn) throw new UnauthenticatedError("password required: log in first");
    return this.broker;
  }

  /** @throws {ForbiddenError | UnauthenticatedError} */
  mustChangeUsers(): void {
    this.mustBeServed();
    if (this.caller.mayChangeUsers) return;
    this.must("alter", "cluster", "");
    throw new ForbiddenError(
      "cluster",
      "the first user is made at a node itself, with its data directory: " +
        "walrus cli --data-dir <path> users add <name>",
    );
  }

  /** Returns the error in place of throwing it; `null`: it is allowed. */
  rejectionOf(operation: Operation, resource: Resource, name: string): Error | null {
    try {
      this.must(operation, resource, name);
      return null;
    } catch (error) {
      return error as Error;
    }
  }
}

/** The topic of cursors has the rights of the name under which Kafka's clients read it. */
function known(resource: Resource, name: string): string {
  return resource === "topic" && name === INTERNAL_OFFSETS_TOPIC ? KAFKA_OFFSETS_TOPIC : name;
}

function nameOf(resource: Resource, name: string): string {
  return resource === "topic" ? topicOfPartition(known(resource, name)) : name;
}
