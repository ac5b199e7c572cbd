/**
 * Translates the source's ACLs. ⛔ MR10: whatever has no exact or narrower form here is omitted.
 *
 * @module
 */

import {
  type AclBinding,
  EVERYONE,
  forEachConcurrently,
  GROUP_PREFIX,
  isExternalPrincipal,
  isUserName,
  KAFKA_ANONYMOUS,
  type Operation,
  OPERATION_CODES,
  OPERATIONS,
  type Resource,
} from "../../common/mod.ts";
import { aclKeyOf, followedAclsOf, isValidAcl } from "../../metadata/mod.ts";
import { COMMAND_LIMIT } from "./context.ts";
import type { SourceAcl } from "./source.ts";
import type { MirrorSession } from "./mirror_session.ts";

/** The codes of Kafka's protocol. */
const RESOURCES: Readonly<Record<number, Resource>> = {
  2: "topic",
  3: "group",
  4: "cluster",
  5: "transactionalId",
};
/** The operations on the cluster that allow no more here than in the source. */
const CLUSTER_OPERATIONS: readonly Operation[] = [
  "create",
  "describeConfigs",
  "idempotentWrite",
  "clusterAction",
];
const LITERAL = 3;
const PREFIXED = 4;
const ALLOW = 3;
/** Above this number of deny rules for a user, each is taken to cover all. It bounds the comparisons. */
const DENIES_MAX = 100;

/** The ACLs that can be copied by user, and the principals of the others by reason. */
export interface MirroredAcls {
  readonly byUser: Map<string, AclBinding[]>;
  readonly omitted: Map<string, Set<string>>;
}

/** Translates all ACLs of a source. */
export function mirroredAclsOf(acls: readonly SourceAcl[]): MirroredAcls {
  const { allowed = [], denied = [] } = Object.groupBy(
    acls,
    ({ permissionType }) => permissionType === ALLOW ? "allowed" : "denied",
  );
  // Any user may be a member of a group.
  const denies = Map.groupBy(
    denied,
    ({ principal }) => principal.startsWith("User:") ? principal : "User:*",
  );
  // ⛔ `User:*` includes every denied user, except the anonymous one.
  const loginDenies = denied.filter(({ principal }) => principal !== `User:${KAFKA_ANONYMOUS}`);
  const deniesOf = (principal: string) =>
    principal === "User:*"
      ? [loginDenies]
      : [principal, "User:*"].map((each) => denies.get(each) ?? []);
  const keys = new Set(allowed.map(keyOf));
  const result: MirroredAcls = { byUser: new Map(), omitted: new Map() };
  for (const acl of allowed) {
    const isDenied = deniesOf(acl.principal)
      .some((rules) => rules.length > DENIES_MAX || rules.some((rule) => overlaps(rule, acl)));
    const binding = isDenied ? "a deny rule overlaps them" : bindingOf(acl, keys);
    if (typeof binding === "string") {
      result.omitted.getOrInsert(binding, new Set()).add(acl.principal);
    } else result.byUser.getOrInsert(acl.principal.slice("User:".length), []).push(binding);
  }
  return result;
}

/** Returns the binding, or the reason why there is none. */
function bindingOf(acl: SourceAcl, allowed: ReadonlySet<string>): AclBinding | string {
  const { host, operation: code, patternType, principal, resourceName } = acl;
  const resource = RESOURCES[acl.resourceType];
  const name = principal.startsWith("User:") ? principal.slice("User:".length) : "";
  if (name === KAFKA_ANONYMOUS) return "they would need no login here";
  if (
    !(name === EVERYONE || isUserName(name) || isExternalPrincipal(name)) ||
    name.startsWith(GROUP_PREFIX)
  ) {
    return "their principal is no valid user name";
  }
  if (host !== "*") return "they name a host";
  const operation = OPERATIONS.find((each) => OPERATION_CODES[each] === code);
  const isKnown = resourceName !== "" && [LITERAL, PREFIXED].includes(patternType);
  const pattern = resource === "cluster" ? { name: "", isPrefix: false } : patternOf(acl);
  const binding = operation && resource && { operation, resource, ...pattern };
  if (!isKnown || !binding || !isValidAcl(binding)) {
    return "their resource or operation doesn't exist here";
  }
  if (
    resource === "cluster" &&
    !(CLUSTER_OPERATIONS.includes(binding.operation) && resourceName === "kafka-cluster")
  ) {
    return "rights on the cluster allow more here";
  }
  const has = (other: Operation) =>
    allowed.has(keyOf({ ...acl, operation: OPERATION_CODES[other] }));
  if (operation === "alter" && !has("alterConfigs") && !has("all")) {
    return "Alter includes AlterConfigs here";
  }
  return binding;
}

/** An unknown kind of pattern matches all names. */
function patternOf(
  { patternType, resourceName: name }: SourceAcl,
): Pick<AclBinding, "isPrefix" | "name"> {
  if (patternType === PREFIXED) return { name, isPrefix: true };
  return patternType === LITERAL && name !== "*"
    ? { name, isPrefix: false }
    : { name: "", isPrefix: true };
}

/** Ignores hosts and operations, because one operation implies others. */
function overlaps(first: SourceAcl, second: SourceAcl): boolean {
  const a = patternOf(first);
  const b = patternOf(second);
  return first.resourceType === second.resourceType &&
    (a.name === b.name || (a.isPrefix && b.name.startsWith(a.name)) ||
      (b.isPrefix && a.name.startsWith(b.name)));
}

function keyOf(
  { host, operation, patternType, principal, resourceName, resourceType }: SourceAcl,
): string {
  return JSON.stringify([principal, host, operation, patternType, resourceName, resourceType]);
}

/** Grants what the source grants, and revokes what this mirror granted and the source no longer does. */
export async function syncAcls(
  { context: { metadata }, source, spec }: MirrorSession,
): Promise<MirroredAcls> {
  const wanted = mirroredAclsOf(await source.acls() ?? []);
  const { mirrors, users } = metadata.state;
  const mirror = mirrors.get(spec.name);
  if (mirror === undefined) return wanted;
  const copied = mirror.acls;
  const includes = (all: readonly AclBinding[] = [], some: readonly AclBinding[] = []) =>
    new Set(all.map(aclKeyOf)).isSupersetOf(new Set(some.map(aclKeyOf)));
  const errors: unknown[] = [];
  await forEachConcurrently(new Set([...copied.keys(), ...wanted.byUser.keys()]), async (user) => {
    const acls = followedAclsOf(metadata.state, {
      acls: wanted.byUser.get(user) ?? [],
      mirror,
      user,
    });
    if (includes(users.acls.get(user), acls) && includes(acls, copied.get(user))) return;
    // One user at a limit must not keep the rights of others from being revoked.
    await metadata.propose({ kind: "mirrorAcls", mirror: spec.name, user, acls }).catch((error) =>
      errors.push(error)
    );
  }, COMMAND_LIMIT);
  if (errors.length > 0) throw errors[0];
  return wanted;
}
