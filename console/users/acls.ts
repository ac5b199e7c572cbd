/**
 * ACL presets and formatting.
 *
 * @module
 */

import { isSuperuserAcl } from "../../server/common/acls.ts";
import type { AclBinding } from "../api/mod.ts";

/** The ACL that makes a user a superuser. */
const SUPERUSER: Readonly<AclBinding> = aclEntryOf("alter", "cluster", "");

/** Common operations on one topic, by label. */
export const TOPIC_OPERATIONS: Readonly<Record<string, readonly AclBinding["operation"][]>> = {
  "Read one topic": ["read"],
  "Read and write one topic": ["read", "write"],
};

/** Common sets of ACLs, by label. */
export const COMMON_ACLS: Readonly<Record<string, readonly AclBinding[]>> = {
  "Read all topics": [aclEntryOf("read", "topic", "*"), aclEntryOf("read", "group", "*")],
  "Read and write all topics": [
    aclEntryOf("read", "topic", "*"),
    aclEntryOf("write", "topic", "*"),
    aclEntryOf("read", "group", "*"),
  ],
  "Superuser": [SUPERUSER],
  "None": [],
};

/** Creates an ACL binding. @param name A resource name, or a prefix followed by `*`. */
export function aclEntryOf(
  operation: AclBinding["operation"],
  resource: AclBinding["resource"],
  name: string,
): AclBinding {
  return { operation, resource, name: resource === "cluster" ? "" : name };
}

const CONFIG_OPERATIONS = ["describeConfigs", "alterConfigs", "all"] as const;

/** The operations that have a meaning on each type of resource. */
export const OPERATIONS_OF: Readonly<
  Record<AclBinding["resource"], readonly AclBinding["operation"][]>
> = {
  topic: ["read", "write", "create", "delete", "alter", "describe", ...CONFIG_OPERATIONS],
  group: ["read", "delete", "describe", ...CONFIG_OPERATIONS],
  cluster: ["describe", "create", "alter", ...CONFIG_OPERATIONS],
  transactionalId: ["write", "describe", "all"],
};

/** @throws {Error} if the ACL's name is a mistake that the node would store. */
export function checkAcl({ name, resource }: AclBinding): void {
  if (name !== name.trim()) throw new Error("Remove the space before or after the name.");
  if (resource !== "topic" || /^[\w.-]{0,249}\*?$/.test(name)) return;
  throw new Error(
    `No topic can be named “${name}”. Enter one name or one prefix, such as orders or shop.*, ` +
      "without spaces.",
  );
}

/** Summarizes a user's ACLs in one line: `read, write topics shop.*`. */
export function aclsText(acls: readonly AclBinding[]): string {
  if (acls.some(isSuperuserAcl)) return "superuser";
  const texts = [...Map.groupBy(acls, targetText)].map(([target, same]) =>
    `${same.map(({ operation }) => operation).join(", ")} ${target}`
  );
  return texts.join("; ") || "none";
}

/** Formats the resource pattern of an ACL: `all topics`, `topics shop.*`, `group billing`. */
export function targetText({ name, resource }: AclBinding): string {
  if (resource === "cluster") return "the cluster";
  const noun = resource === "transactionalId" ? "transactional id" : resource;
  if (name === "*") return `all ${noun}s`;
  return `${noun}${name.endsWith("*") ? "s" : ""} ${name}`;
}

/** Whether two ACL bindings are equal. */
export function isSame(a: AclBinding, b: AclBinding): boolean {
  return a.operation === b.operation && targetText(a) === targetText(b);
}
