/**
 * Translates the source's ACLs. ⛔ MR10: whatever has no exact or narrower form here is omitted.
 *
 * @module
 */

import {
  type AclBinding,
  BASIC_OPERATIONS,
  EVERYONE,
  GROUP_PREFIX,
  isExternalPrincipal,
  isUserName,
  KAFKA_ANONYMOUS,
  type Operation,
  OPERATION_CODES,
  OPERATIONS,
  operationsAllowedBy,
  type Resource,
} from "../../common/mod.ts";
import { isValidAcl } from "../../metadata/mod.ts";
import type { SourceAcl } from "./source.ts";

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
/** The operations into which `all` is split if a deny rule takes some of them away. */
const PARTS_OF_ALL: readonly Operation[] = [...BASIC_OPERATIONS, "alterConfigs"];
const LITERAL = 3;
const PREFIXED = 4;
const ALLOW = 3;
/**
 * If the source has more deny rules than this for one user, each of them is assumed to apply to
 * everything. That limits the number of comparisons, and can only grant less.
 */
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
    const omit = (reason: string) =>
      result.omitted.getOrInsert(reason, new Set()).add(acl.principal);
    const binding = bindingOf(acl, keys);
    if (typeof binding === "string") {
      omit(binding);
      continue;
    }
    const isDenied = (each: AclBinding) =>
      deniesOf(acl.principal).some((rules) =>
        rules.length > DENIES_MAX ||
        rules.some((rule) => overlaps(rule, acl) && deniesAny(rule, each))
      );
    let bindings = [binding];
    if (isDenied(binding)) {
      omit("a deny rule overlaps them");
      bindings = partsOf(binding).filter((part) => !isDenied(part));
    }
    for (const each of bindings) {
      result.byUser.getOrInsert(acl.principal.slice("User:".length), []).push(each);
    }
  }
  return result;
}

/**
 * Evaluates the source's ACLs for one topic at a time. An ACL for a name pattern may be impossible
 * to copy as a whole, for example because a deny rule overlaps it, and still grant access to most
 * topics.
 */
export class SourceRights {
  /** The rules for topics, by the name or prefix in their pattern. */
  readonly #rules: Map<string, SourceAcl[]>;

  constructor(acls: readonly SourceAcl[]) {
    const rules = acls.filter(({ resourceType }) => RESOURCES[resourceType] === "topic");
    this.#rules = Map.groupBy(rules, (rule) => patternOf(rule).name);
  }

  /**
   * Returns the parts of an ACL that the source grants to the user on this topic, as ACLs for that
   * topic.
   */
  granted(acl: AclBinding, { topic, user }: { topic: string; user: string }): AclBinding[] {
    const principal = `User:${user}`;
    const rules = Array.from({ length: topic.length + 1 }, (_, end) => topic.slice(0, end))
      .flatMap((prefix) => this.#rules.get(prefix) ?? [])
      .filter((rule) => coversName(patternOf(rule), topic))
      .flatMap((rule) => {
        if (rule.permissionType !== ALLOW) return rule;
        const applies = [principal, "User:*"].includes(rule.principal);
        return applies ? { ...rule, principal } : [];
      });
    const allowed = (mirroredAclsOf(rules).byUser.get(user) ?? []).flatMap(operationsAllowedBy);
    const literal = { ...acl, name: topic, isPrefix: false };
    const parts = partsOf(literal);
    const granted = parts.filter((part) =>
      operationsAllowedBy(part).every((each) => allowed.includes(each))
    );
    return granted.length === parts.length ? [literal] : granted;
  }

  /** Whether the source grants all that the ACL allows on this topic. */
  allows(acl: AclBinding, access: { topic: string; user: string }): boolean {
    return this.granted(acl, access)[0]?.operation === acl.operation;
  }
}

/** Whether an ACL's pattern matches a name. */
export function coversName(pattern: Pick<AclBinding, "isPrefix" | "name">, name: string): boolean {
  return pattern.isPrefix ? name.startsWith(pattern.name) : name === pattern.name;
}

function partsOf(acl: AclBinding): AclBinding[] {
  return acl.operation === "all" ? PARTS_OF_ALL.map((operation) => ({ ...acl, operation })) : [acl];
}

/**
 * Whether a deny rule names an operation that the ACL allows here. An unknown operation counts as
 * all.
 */
function deniesAny(rule: SourceAcl, acl: AclBinding): boolean {
  const denied = OPERATIONS.find((each) => OPERATION_CODES[each] === rule.operation) ?? "all";
  return denied === "all" || operationsAllowedBy(acl).includes(denied);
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

/** Whether two rules have a resource in common. It ignores hosts. */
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
