/**
 * CreateAcls, DescribeAcls and DeleteAcls, and the mapping between Kafka's ACLs and Walrus's.
 *
 * | Kafka | Walrus |
 * | --- | --- |
 * | a literal name, a prefix, or the literal name `*` | a name, a prefix, or the prefix "" |
 * | `User:alice` | the user alice |
 * | `Group:oidc:admins` | `group:oidc:admins`: a group in the tokens of the issuer `oidc` |
 * | `User:*` | `*`: all authenticated clients |
 * | `User:ANONYMOUS` | `anonymous`: only unauthenticated clients |
 * | `Deny`, and hosts other than `*` | rejected: ACLs only allow, and apply to all hosts |
 *
 * @module
 */

import {
  type AclBinding,
  BASIC_OPERATIONS,
  GROUP_PREFIX,
  KAFKA_ANONYMOUS,
  type Operation,
  OPERATION_CODES,
  type Resource,
} from "../../../common/mod.ts";
import { ANONYMOUS } from "../../../metadata/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import type { Decoded, Encodable } from "../codec/mod.ts";
import {
  api,
  type Call,
  invalidRequest,
  NO_ERROR,
  OPERATIONS_UNKNOWN,
  outcomeOf,
  RESULT,
} from "./api.ts";
import { isInternalTopic } from "./names.ts";

/** Kafka's enum values. In a filter, `ANY` matches every value of the field. */
const ANY = 1;
const RESOURCE = { topic: 2, group: 3, cluster: 4, transactionalId: 5 } as const;
const PATTERN = { any: ANY, match: 2, literal: 3, prefixed: 4 } as const;
const PERMISSION = { any: ANY, deny: 2, allow: 3 } as const;

/** Kafka's resource name for the cluster. */
const CLUSTER = "kafka-cluster";
/** Matches all resource names, or all hosts. */
const WILDCARD = "*";
const USER_PREFIX = "User:";
const KAFKA_GROUP_PREFIX = "Group:";

const ENTRY = {
  principal: "string",
  host: "string",
  operation: "int8",
  permissionType: "int8",
} as const;
const CREATION = {
  resourceType: "int8",
  resourceName: "string",
  resourcePatternType: { type: "int8", default: PATTERN.literal },
  ...ENTRY,
} as const;
const FILTER = {
  resourceTypeFilter: "int8",
  resourceNameFilter: { type: "string", nullable: 0 },
  patternTypeFilter: { type: "int8", default: PATTERN.literal },
  principalFilter: { type: "string", nullable: 0 },
  hostFilter: { type: "string", nullable: 0 },
  operation: "int8",
  permissionType: "int8",
} as const;
const RESOURCE_PATTERN = {
  resourceType: "int8",
  resourceName: "string",
  patternType: { type: "int8", default: PATTERN.literal },
} as const;

/** One Kafka ACL, with the Walrus ACL that it represents. */
interface Acl extends Encodable<typeof ENTRY>, Required<Encodable<typeof RESOURCE_PATTERN>> {
  readonly user: string;
  readonly binding: AclBinding;
}

/** Creates ACLs. All versions have the same fields. */
export const CreateAcls = api({
  key: 30,
  versions: [1, 3],
  flexible: 2,
  request: { creations: [CREATION] },
  response: { throttleTimeMs: { type: "int32", default: 0 }, results: [RESULT] },
}, async ({ creations }, { broker: { users } }) => {
  const grant = (group: typeof creations) =>
    outcomeOf(() => users.alterAcls(userOf(group[0]!.principal), { add: group.map(bindingOf) }));
  const outcomes = new Map<(typeof creations)[number], Awaited<ReturnType<typeof grant>>>();
  for (const group of Map.groupBy(creations, ({ principal }) => principal).values()) {
    const outcome = await grant(group);
    // Each ACL has its own result, so an invalid one must not fail the others.
    const isShared = outcome.errorCode === NO_ERROR.errorCode || group.length === 1;
    for (const each of group) outcomes.set(each, isShared ? outcome : await grant([each]));
  }
  const results = creations.map((creation) => outcomes.get(creation)!);
  return { results };
});

/** Lists ACLs. All versions have the same fields. */
export const DescribeAcls = api({
  key: 29,
  versions: [1, 3],
  flexible: 2,
  request: FILTER,
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    ...RESULT,
    resources: [{ ...RESOURCE_PATTERN, acls: [ENTRY] }],
  },
}, (filter, { broker }) =>
  outcomeOf(async () => {
    const byResource = Map.groupBy(
      await aclsOf(broker, filter),
      ({ patternType, resourceName, resourceType }) =>
        `${resourceType} ${patternType} ${resourceName}`,
    );
    return { resources: Array.from(byResource.values(), (acls) => ({ ...acls[0]!, acls })) };
  }));

/** Deletes ACLs. All versions have the same fields. */
export const DeleteAcls = api({
  key: 31,
  versions: [1, 3],
  flexible: 2,
  request: { filters: [FILTER] },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    filterResults: [{ ...RESULT, matchingAcls: [{ ...RESULT, ...RESOURCE_PATTERN, ...ENTRY }] }],
  },
}, async ({ filters }, { broker }) => {
  const filterResults = [];
  for (const filter of filters) {
    const remove = async () => {
      const found = await aclsOf(broker, filter);
      for (const [user, acls] of Map.groupBy(found, ({ user }) => user)) {
        await broker.users.alterAcls(user, {
          remove: acls.map(({ binding }) => binding),
          isExact: true,
        });
      }
      return { matchingAcls: found.map((acl) => ({ ...NO_ERROR, ...acl })) };
    };
    filterResults.push(await outcomeOf(remove));
  }
  return { filterResults };
});

/** Converts a Kafka ACL to a Walrus ACL. */
function bindingOf(creation: Decoded<typeof CREATION>): AclBinding {
  const { host, operation: code, resourceType } = creation;
  if (creation.permissionType !== PERMISSION.allow) {
    throw invalidRequest("Deny ACLs are not supported: use Allow ACLs only");
  }
  if (host !== WILDCARD) {
    throw invalidRequest(`host-specific ACLs are not supported: omit "${host}" and use a firewall`);
  }
  const resource = keyOf(RESOURCE, resourceType);
  if (resource === null) {
    throw invalidRequest(
      `unsupported resource type ${resourceType}: use Topic, Group, TransactionalId or Cluster`,
    );
  }
  const operation = keyOf(OPERATION_CODES, code);
  if (operation === null) {
    throw invalidRequest(
      `unsupported operation ${code}: use one of ${Object.keys(OPERATION_CODES).join(", ")}`,
    );
  }
  return { operation, resource, ...patternFor(resource, creation) };
}

function patternFor(
  resource: Resource,
  { resourceName: name, resourcePatternType: type }: Decoded<typeof CREATION>,
): Pick<AclBinding, "isPrefix" | "name"> {
  // ⛔ An empty prefix, as from an unset variable, would grant access to everything.
  if (name === "") throw invalidRequest(`the resource name is empty: use ${WILDCARD} for all`);
  if (resource === "cluster") {
    if (name !== CLUSTER) throw invalidRequest(`the cluster's resource name must be ${CLUSTER}`);
    return { name: "", isPrefix: false };
  }
  if (type === PATTERN.prefixed) return { name, isPrefix: true };
  if (type !== PATTERN.literal) {
    throw invalidRequest(`unsupported pattern type ${type}: use LITERAL or PREFIXED`);
  }
  return name === WILDCARD ? { name: "", isPrefix: true } : { name, isPrefix: false };
}

function userOf(principal: string): string {
  if (/^Group:.+:./.test(principal)) {
    return GROUP_PREFIX + principal.slice(KAFKA_GROUP_PREFIX.length);
  }
  if (!principal.startsWith(USER_PREFIX) || principal.startsWith(USER_PREFIX + GROUP_PREFIX)) {
    throw invalidRequest(
      `invalid principal "${principal}": expected ${USER_PREFIX}<name> or ${KAFKA_GROUP_PREFIX}<issuer>:<name>`,
    );
  }
  const name = principal.slice(USER_PREFIX.length);
  // ⛔ In Kafka, this is an ordinary user. Here its ACLs would need no login.
  if (name === ANONYMOUS) {
    throw invalidRequest(
      `the principal ${principal} is reserved: for clients without a login, use ${USER_PREFIX}${KAFKA_ANONYMOUS}`,
    );
  }
  return name === KAFKA_ANONYMOUS ? ANONYMOUS : name;
}

/** Returns the ACLs that match the filter. */
async function aclsOf(broker: Broker, filter: Decoded<typeof FILTER>): Promise<Acl[]> {
  const users = await broker.users.list();
  const all = users.flatMap(({ name: user, acls: granted }) => {
    const principal = user.startsWith(GROUP_PREFIX)
      ? KAFKA_GROUP_PREFIX + user.slice(GROUP_PREFIX.length)
      : USER_PREFIX + (user === ANONYMOUS ? KAFKA_ANONYMOUS : user);
    const entry = { user, principal, host: WILDCARD, permissionType: PERMISSION.allow };
    return granted.map((binding) => (
      { ...entry, ...resourceOf(binding), operation: OPERATION_CODES[binding.operation], binding }
    ));
  });
  return all.filter((acl) => matchesFilter(acl, filter));
}

function resourceOf(
  { isPrefix, name, resource }: AclBinding,
): Pick<Acl, "patternType" | "resourceName" | "resourceType"> {
  const resourceType = RESOURCE[resource];
  const patternType = isPrefix && name !== "" ? PATTERN.prefixed : PATTERN.literal;
  if (resource === "cluster") return { resourceType, resourceName: CLUSTER, patternType };
  return { resourceType, resourceName: name === "" ? WILDCARD : name, patternType };
}

function matchesFilter(acl: Acl, filter: Decoded<typeof FILTER>): boolean {
  const { hostFilter, operation, permissionType, principalFilter, resourceTypeFilter } = filter;
  return [ANY, acl.resourceType].includes(resourceTypeFilter) &&
    [ANY, acl.operation].includes(operation) &&
    [ANY, PERMISSION.allow].includes(permissionType) &&
    (hostFilter === null || hostFilter === WILDCARD) &&
    (principalFilter === null ||
      [acl.principal, USER_PREFIX + acl.user].includes(principalFilter)) &&
    matchesPattern(acl, filter);
}

function matchesPattern(
  { patternType, resourceName }: Acl,
  { patternTypeFilter, resourceNameFilter: filterName }: Decoded<typeof FILTER>,
): boolean {
  if (patternTypeFilter === PATTERN.match && filterName !== null) {
    return patternType === PATTERN.prefixed
      ? filterName.startsWith(resourceName)
      : [WILDCARD, filterName].includes(resourceName);
  }
  const isAnyPattern = [PATTERN.any, PATTERN.match].some((any) => any === patternTypeFilter);
  return (isAnyPattern || patternTypeFilter === patternType) &&
    (filterName === null || filterName === resourceName);
}

function keyOf<K extends string>(codes: Readonly<Record<K, number>>, code: number): K | null {
  return (Object.keys(codes) as K[]).find((key) => codes[key] === code) ?? null;
}

const CONFIG_OPERATIONS = ["describeConfigs", "alterConfigs"] as const;
/** The operations that Kafka reports for each resource type. */
const REPORTED = {
  topic: [...BASIC_OPERATIONS, ...CONFIG_OPERATIONS],
  group: ["read", "delete", "describe", ...CONFIG_OPERATIONS],
  cluster: [
    "create",
    "alter",
    "describe",
    "clusterAction",
    "idempotentWrite",
    ...CONFIG_OPERATIONS,
  ],
} as const;
const READ_ONLY_OPERATIONS: readonly Operation[] = ["read", "describe", "describeConfigs"];

/**
 * Computes `authorizedOperations`, a bit set of the client's allowed operations, if the request
 * asks for it.
 */
export function authorizedOperations(
  { may }: Call,
  { isRequested, name = "", resource }: {
    isRequested: boolean;
    resource: keyof typeof REPORTED;
    name?: string;
  },
): number {
  if (!isRequested) return OPERATIONS_UNKNOWN;
  if (!may("describe", resource, name)) return 0;
  const isReadOnly = resource === "topic" && isInternalTopic(name);
  const can = (operation: Operation) =>
    (!isReadOnly || READ_ONLY_OPERATIONS.includes(operation)) &&
    (operation === "idempotentWrite" || may(operation, resource, name));
  return REPORTED[resource].filter(can).reduce(
    (bits, each) => bits | 1 << OPERATION_CODES[each],
    0,
  );
}
