/**
 * Types for ACLs, quotas and user names.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";

/** An ACL operation. See {@link operationsAllowedBy} for those that it implies. */
export type Operation = typeof OPERATIONS[number];

/** An ACL resource type. */
export type Resource = typeof RESOURCES[number];

/** An ACL that allows an operation on a resource. There are no deny rules. */
export interface AclBinding {
  readonly operation: Operation;
  readonly resource: Resource;
  /** The topic name, group id or transactional id. Empty for the cluster. */
  readonly name: string;
  /** Whether `name` is a prefix pattern. The empty prefix matches all names. */
  readonly isPrefix: boolean;
}

/**
 * A user's quotas. `null` means no limit, or the user's fair share of a resource with a global
 * limit.
 */
export interface Quota {
  /** The two byte rates and the connection count are enforced per node. */
  readonly producerByteRate: number | null;
  readonly consumerByteRate: number | null;
  readonly connections: number | null;
  /** Maximum total number of partitions in the topics that the user creates. */
  readonly partitions: number | null;
  /** Maximum memory for the user's consumer groups and committed offsets, in bytes. */
  readonly groupBytes: number | null;
}

/** No limits. */
export const NO_QUOTA: Quota = {
  producerByteRate: null,
  consumerByteRate: null,
  connections: null,
  partitions: null,
  groupBytes: null,
};

/** The operations that all metadata versions can store. */
export const BASIC_OPERATIONS = ["read", "write", "create", "delete", "alter", "describe"] as const;
/** All ACL operations. Metadata stores an operation as its index in this list. */
export const OPERATIONS = [
  ...BASIC_OPERATIONS,
  "all",
  "describeConfigs",
  "alterConfigs",
  "idempotentWrite",
  "clusterAction",
] as const;
/** The first metadata version that stores all {@link OPERATIONS}. */
export const EXACT_ACLS_FORMAT = 3;
/** The codes of the operations in Kafka's protocol. */
export const OPERATION_CODES: Readonly<Record<Operation, number>> = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
};
/** All ACL resource types. Metadata stores a type as its index in this list. */
export const RESOURCES = ["topic", "group", "cluster", "transactionalId"] as const;
/** The principal of unauthenticated clients. No user can have this name. */
export const ANONYMOUS = "anonymous";
/**
 * Kafka's name for {@link ANONYMOUS}. ⛔ No user can have it, or ACLs meant for that user would need
 * no login.
 */
export const KAFKA_ANONYMOUS = "ANONYMOUS";
/** The principal whose ACLs apply to all authenticated clients. No user can have this name. */
export const EVERYONE = "*";
/** The principals that stand for a class of clients. Nobody can log in with these names. */
export const RESERVED_PRINCIPALS: readonly string[] = [EVERYONE, ANONYMOUS];

/** Unlike in Kafka, `describe` and `alter` include the settings. Stored ACLs rely on that. */
const ALLOWED: Readonly<Record<Operation, readonly Operation[]>> = {
  all: OPERATIONS,
  read: ["read", "describe", "describeConfigs"],
  write: ["write", "describe", "describeConfigs"],
  create: ["create"],
  delete: ["delete", "describe", "describeConfigs"],
  alter: ["alter", "alterConfigs", "describe", "describeConfigs"],
  describe: ["describe", "describeConfigs"],
  describeConfigs: ["describeConfigs"],
  alterConfigs: ["alterConfigs", "describeConfigs"],
  // Any producer may be idempotent, and nodes don't replicate over Kafka's protocol.
  idempotentWrite: [],
  clusterAction: [],
};

/** Returns the operations that an ACL allows on its resource. */
export function operationsAllowedBy(
  { operation, resource }: Pick<AclBinding, "operation" | "resource">,
): readonly Operation[] {
  // ⛔ This was the form of `idempotentWrite` before metadata version 3, so it must not imply
  // `describe`.
  return resource === "cluster" && operation === "write" ? [] : ALLOWED[operation];
}

/** Whether the ACL makes its principal a superuser. */
export function isSuperuserAcl(acl: Pick<AclBinding, "operation" | "resource">): boolean {
  return acl.resource === "cluster" && operationsAllowedBy(acl).includes("alter");
}

/** The naming rule, for error messages. */
export const USER_NAME_RULE =
  `a user name must have 1 to 128 ASCII characters, contain no spaces or ":", start with a letter, a digit or "_", ` +
  `and not be "${ANONYMOUS}" or "${KAFKA_ANONYMOUS}"`;
const USER_NAME = /^\w[!-9;-~]{0,127}$/;

/** Whether `name` is a valid user name. */
export function isUserName(name: string): boolean {
  return USER_NAME.test(name) && name !== ANONYMOUS && name !== KAFKA_ANONYMOUS;
}

/**
 * The prefix of a principal that names a group of users, as listed in a login token. ⛔ No client's
 * own principal starts with it, or that client would get the group's rights.
 */
export const GROUP_PREFIX = "group:";
/**
 * Separates the parts of `Caller.grantee` for an external identity: first its name, then each of
 * its groups. No principal contains this character.
 */
export const GRANTEE_SEPARATOR = "\n";

const PRINCIPAL_BYTES_MAX = 255;
/** The rule for principals, for error messages. */
export const PRINCIPAL_RULE =
  `a principal must have 1 to ${PRINCIPAL_BYTES_MAX} bytes, contain no control characters, ` +
  `not start with "@" or a space, and not be "${KAFKA_ANONYMOUS}"`;

/**
 * Whether `name` can have ACLs. The state machine calls it, so it must not depend on the runtime's
 * Unicode version.
 */
export function isPrincipal(name: string): boolean {
  return /^(?![@ ])[^\p{Cc}\p{Cs}\ufeff]+$/u.test(name) && name !== KAFKA_ANONYMOUS &&
    new TextEncoder().encode(name).length <= PRINCIPAL_BYTES_MAX;
}

/** Whether `name` can only belong to an identity from outside the cluster. */
export function isExternalPrincipal(name: string): boolean {
  return isPrincipal(name) && !isUserName(name) && !RESERVED_PRINCIPALS.includes(name);
}

/**
 * The warning before a principal gets its first password, in a cluster with client certificates.
 */
export const PASSWORD_ENDS_CERTIFICATE =
  "Once it has a password, a client certificate with this name no longer logs in.";

/**
 * Returns how a client without a password can log in as this principal: with a certificate, with a
 * token, or with a token that lists this group. Returns `null` if there is no such way.
 */
export function otherLoginOf(
  name: string,
  { hasClientCa = false, issuers = [] }: { hasClientCa?: boolean; issuers?: readonly string[] },
): "certificate" | "group" | "token" | null {
  if (RESERVED_PRINCIPALS.includes(name)) return null;
  if (name.startsWith(GROUP_PREFIX)) {
    return issuers.some((issuer) => name.startsWith(`${GROUP_PREFIX}${issuer}:`)) ? "group" : null;
  }
  if (issuers.some((issuer) => name.startsWith(`${issuer}:`))) return "token";
  return hasClientCa ? "certificate" : null;
}

/** Returns the command that grants or revokes exactly this ACL, or a description of that step. */
export function aclCommandOf(verb: "grant" | "revoke", user: string, acl: AclBinding): string {
  const { isPrefix, name, operation, resource } = acl;
  const words = [user, operation, resourceWord(resource)];
  if (resource === "cluster") return suggestCommand(`walrus cli ${verb}`, words);
  // ⛔ The CLI would take such a name for a prefix.
  if (!isPrefix && name.endsWith("*")) return "kafka-acls.sh, because the name is a literal";
  return suggestCommand(`walrus cli ${verb}`, [...words, isPrefix ? `${name}*` : name]);
}

/** Returns a resource type as the CLI spells it. */
export function resourceWord(resource: Resource): string {
  return resource === "transactionalId" ? "transactional-id" : resource;
}

/** Formats ACLs as arguments of `walrus cli grant`. All of them must be for the same resource. */
export function aclsText(acls: readonly AclBinding[]): string {
  const operations = acls.map(({ operation }) => operation).join(",");
  return `${operations} ${resourceText(acls[0]!)}`;
}

/** Formats an ACL's resource pattern: `topic logs*`, `group billing` or `cluster`. */
export function resourceText({ isPrefix, name, resource }: Omit<AclBinding, "operation">): string {
  return resource === "cluster"
    ? resource
    : `${resourceWord(resource)} ${name}${isPrefix ? "*" : ""}`;
}

/** Option of calls that may create a resource or store state. `authorizedBroker()` sets it. */
export interface Owned {
  /** The user that owns the new resource, and whose quotas are charged. Default: no user. */
  readonly owner?: string;
}
