/**
 * Rights as sentences.
 *
 * @module
 */

import type { AclBinding } from "../api/mod.ts";

/** Whoever has this right may do everything. */
export const ADMINISTRATOR: Readonly<AclBinding> = aclEntryOf("alter", "cluster", "");

/** Rights that many users need, by the words for them. */
export const COMMON_ACLS: Readonly<Record<string, readonly AclBinding[]>> = {
  "Nothing yet": [],
  "Read all topics": [aclEntryOf("read", "topic", "*"), aclEntryOf("read", "group", "*")],
  "Read and write all topics": [
    aclEntryOf("read", "topic", "*"),
    aclEntryOf("write", "topic", "*"),
    aclEntryOf("read", "group", "*"),
  ],
  "Administer the cluster": [ADMINISTRATOR],
};

/** Makes a right. @param name A name, or the beginning of names with `*` behind it. */
export function aclEntryOf(
  operation: AclBinding["operation"],
  resource: AclBinding["resource"],
  name: string,
): AclBinding {
  return { operation, resource, name: resource === "cluster" ? "" : name };
}

/** What a user may do, in one line: `read, write topics shop.*`. */
export function aclsText(rights: readonly AclBinding[]): string {
  if (rights.some((right) => isSame(right, ADMINISTRATOR))) return "everything: administrator";
  const byTarget = new Map<string, string[]>();
  for (const right of rights) {
    const target = targetText(right);
    byTarget.set(target, [...byTarget.get(target) ?? [], right.operation]);
  }
  return [...byTarget].map(([target, operations]) => `${operations.join(", ")} ${target}`)
    .join("; ") || "nothing";
}

/** What a right is about: `all topics`, `topics shop.*`, `group billing`. */
export function targetText({ name, resource }: AclBinding): string {
  if (resource === "cluster") return "the cluster";
  if (name === "*") return `all ${resource}s`;
  return `${resource}${name.endsWith("*") ? "s" : ""} ${name}`;
}

/** Whether both are the same right. */
export function isSame(a: AclBinding, b: AclBinding): boolean {
  return a.operation === b.operation && targetText(a) === targetText(b);
}
