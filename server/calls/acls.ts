/**
 * The ACL checks that call tables use. The required ACLs match Kafka's. Lists omit what the caller
 * may not describe, and other calls fail with `ForbiddenError`. A caller without `describe` on a
 * topic can't find out whether the topic exists.
 *
 * @module
 */

import type { Operation, Owned, Resource } from "../common/mod.ts";

/**
 * The current ACLs of one caller. A check without a result throws `ForbiddenError` or
 * `UnauthenticatedError`. A change of the ACLs takes effect at once, even on open connections.
 */
export interface Acls {
  /** See `Caller` in auth/authorizer.ts. */
  readonly caller: {
    readonly name: string;
    readonly grantee: string | null;
    readonly canDescribeTopic: (topic: string) => boolean;
  };
  may(operation: Operation, resource: Resource, name: string): boolean;
  must(operation: Operation, resource: Resource, name: string): void;
  /** Like {@link must}, but returns the error. Returns `null` if the operation is authorized. */
  rejectionOf(operation: Operation, resource: Resource, name: string): Error | null;
  readonly canDescribeTopic: (topic: string) => boolean;
  readonly canDescribeGroup: (group: string) => boolean;
  topic(operation: Operation, name: string): void;
  group(operation: Operation, name: string): void;
  cluster(operation: Operation): void;
  /** Requires `read` on a group and its topics. */
  consumer(group: string, topics: readonly string[]): void;
  /** Requires `write` on a transactional id that isn't reserved. */
  producer(id: string): void;
  /** Requires authentication, if it is enabled, but no ACL. */
  loggedIn(): void;
  /** Requires the right to change users. */
  superuser(): void;
  /** Adds the caller as `owner`, whose quotas are charged for what the call creates or stores. */
  owned<T>(options: T): T & Owned;
  /**
   * Runs `call`, which writes to a topic, if the caller has the `write` ACL. If the topic doesn't
   * exist, the caller also needs `create`. ⛔ Otherwise a text client's `PUT` could auto-create a
   * topic without authorization. `call` starts synchronously unless the topic must be looked up.
   */
  asWriter<T>(name: string, call: () => Promise<T>): Promise<T>;
}

/** The `needs` of a call whose first argument names a topic or a partition. */
export function onTopic(operation: Operation): (acls: Acls, name: string) => void {
  return (acls, name) => acls.topic(operation, name);
}

/** The `needs` of a call whose first argument names a group. */
export function onGroup(operation: Operation): (acls: Acls, name: string) => void {
  return (acls, name) => acls.group(operation, name);
}

/** The `needs` of a call on the cluster. */
export function onCluster(operation: Operation): (acls: Acls) => void {
  return (acls) => acls.cluster(operation);
}

/** The `needs` of a call that any authenticated client may make. */
export function aLogin(acls: Acls): void {
  acls.loggedIn();
}

/**
 * Calls `use` with the items whose topics the caller may read. Returns an error or `null` for each.
 */
export async function forReadable<Item, Result>(
  acls: Acls,
  { items, topicOf }: { items: readonly Item[]; topicOf: (item: Item) => string },
  use: (allowed: readonly Item[]) => Promise<readonly Result[]>,
): Promise<(Result | Error | null)[]> {
  const errors = items.map((item) => acls.rejectionOf("read", "topic", topicOf(item)));
  const results = await use(items.filter((_, i) => errors[i] === null));
  let next = 0;
  return errors.map((error) => error ?? results[next++] ?? null);
}
