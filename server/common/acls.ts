/**
 * Rights and quotas of users.
 *
 * @module
 */

/** What somebody may do. `read`, `write`, `delete` and `alter` include `describe`. */
export type Operation = "read" | "write" | "create" | "delete" | "alter" | "describe";

/** What a right is for. `transaction`: a transactional id. */
export type Resource = "topic" | "group" | "cluster" | "transaction";

/** A permission. There are no prohibitions. */
export interface AclBinding {
  readonly operation: Operation;
  readonly resource: Resource;
  /** The topic's or group's name, or the transactional id; "" for the cluster. */
  readonly name: string;
  /** Whether it is for all names that begin like this; "": for all. */
  readonly isPrefix: boolean;
}

/** What a user may use. `null`: no limit, or the user's share of what all have together. */
export interface Quota {
  /** At each node, and so are the next two. */
  readonly inBytesPerSecond: number | null;
  readonly outBytesPerSecond: number | null;
  readonly connections: number | null;
  /** Of all topics that the user creates. */
  readonly partitions: number | null;
  /** Memory for its consumer groups and cursors, bytes. */
  readonly groupBytes: number | null;
}

/** No limits. */
export const NO_QUOTA: Quota = {
  inBytesPerSecond: null,
  outBytesPerSecond: null,
  connections: null,
  partitions: null,
  groupBytes: null,
};

/** What may be done with a resource. Metadata stores an operation's place in this list. */
export const OPERATIONS: readonly Operation[] = [
  "read",
  "write",
  "create",
  "delete",
  "alter",
  "describe",
];
/** What there are rights for. Metadata stores a resource's place in this list. */
export const RESOURCES: readonly Resource[] = ["topic", "group", "cluster", "transaction"];
/** Everybody who hasn't logged in. What this name may do, all users may do, too. It can't be a user. */
export const ANONYMOUS = "anonymous";
/** For error messages. */
export const USER_NAME_RULE =
  `a user's name is 1 to 128 ASCII characters without spaces and ":", and begins with a letter, a digit or "_"`;
const USER_NAME = /^\w[!-9;-~]{0,127}$/;

/** Whether a user can have this name. */
export function isUserName(name: string): boolean {
  return USER_NAME.test(name) && name !== ANONYMOUS;
}

/** Returns rights as `walrus cli grant` takes them. All rights must be for the same resource. */
export function aclsText(rights: readonly AclBinding[]): string {
  const operations = rights.map(({ operation }) => operation).join(",");
  return `${operations} ${resourceText(rights[0]!)}`;
}

/** Returns what a right is for: `topic logs*`, `group billing`, `cluster`. */
export function resourceText({ isPrefix, name, resource }: Omit<AclBinding, "operation">): string {
  return resource === "cluster" ? resource : `${resource} ${name}${isPrefix ? "*" : ""}`;
}
