/**
 * Evaluates a user's ACLs. The first check of a topic or group matches it against all patterns. The
 * result is cached, so later checks cost one lookup.
 *
 * @module
 */

import {
  type AclBinding,
  type Operation,
  operationsAllowedBy,
  type Resource,
} from "../common/mod.ts";
import { OPERATIONS, topicOfPartition } from "../metadata/mod.ts";

/** Maximum number of cached results per resource type. */
const CACHE_ENTRIES_MAX = 10_000;
/**
 * Maximum length of a cached name. No topic name is longer, and a Kafka client could fill memory
 * with longer ones.
 */
const CACHED_NAME_CHARS_MAX = 300;
const EVERYTHING = 2 ** OPERATIONS.length - 1;

/** A bit set of operations. */
type Mask = number;

function bitOf(operation: Operation): Mask {
  return 1 << OPERATIONS.indexOf(operation);
}

/** The indexed ACLs of one user. Immutable: an ACL change creates a new instance. */
export class UserAcls {
  readonly #cluster: Mask;
  readonly #topics: NamePatterns;
  readonly #groups: NamePatterns;
  readonly #transactions: NamePatterns;

  constructor(acls: readonly AclBinding[]) {
    const of = (resource: Resource) => acls.filter((acl) => acl.resource === resource);
    this.#cluster = new NamePatterns(of("cluster")).maskOf("");
    this.#topics = new NamePatterns(of("topic"), topicOfPartition);
    this.#groups = new NamePatterns(of("group"));
    this.#transactions = new NamePatterns(of("transactionalId"));
  }

  /** Whether the user has no ACLs. */
  get hasNoAcls(): boolean {
    return this.#cluster === 0 && this.#topics.isEmpty && this.#groups.isEmpty &&
      this.#transactions.isEmpty;
  }

  /**
   * Checks an ACL. `name` is a topic, partition, group or transactional id, or "" for the cluster.
   */
  may(operation: Operation, resource: Resource, name: string): boolean {
    return (this.#maskOf(resource, name) & bitOf(operation)) !== 0;
  }

  #maskOf(resource: Resource, name: string): Mask {
    // A superuser could grant itself any ACL.
    if ((this.#cluster & bitOf("alter")) !== 0) return EVERYTHING;
    if (resource === "cluster") return this.#cluster;
    if (resource === "group") return this.#groups.maskOf(name);
    if (resource === "transactionalId") return this.#transactions.maskOf(name);
    return this.#topics.maskOf(name) | (this.#cluster & bitOf("create"));
  }
}

/** Literal and prefixed resource patterns, with the operations that each allows. */
class NamePatterns {
  readonly #names: Map<string, Mask> = new Map();
  readonly #prefixes: Map<string, Mask> = new Map();
  /**
   * The distinct prefix lengths. A check costs one lookup per length, regardless of the number of
   * ACLs.
   */
  readonly #lengths: readonly number[];
  readonly #cache: Map<string, Mask> = new Map();
  readonly #nameOf: (requested: string) => string;

  /** @param nameOf Maps a requested name to the name that ACLs use. */
  constructor(acls: readonly AclBinding[], nameOf: (requested: string) => string = (name) => name) {
    this.#nameOf = nameOf;
    for (const acl of acls) {
      const { isPrefix, name } = acl;
      const allowed = operationsAllowedBy(acl).reduce((mask, each) => mask | bitOf(each), 0);
      if (allowed === 0) continue;
      const masks = isPrefix ? this.#prefixes : this.#names;
      masks.set(name, (masks.get(name) ?? 0) | allowed);
    }
    this.#lengths = [...new Set([...this.#prefixes.keys()].map(({ length }) => length))];
  }

  get isEmpty(): boolean {
    return this.#names.size === 0 && this.#prefixes.size === 0;
  }

  maskOf(name: string): Mask {
    const cached = this.#cache.get(name);
    if (cached !== undefined) return cached;
    const mask = this.#compute(this.#nameOf(name));
    if (name.length > CACHED_NAME_CHARS_MAX) return mask;
    if (this.#cache.size >= CACHE_ENTRIES_MAX) this.#cache.clear();
    this.#cache.set(name, mask);
    return mask;
  }

  #compute(name: string): Mask {
    let mask = this.#names.get(name) ?? 0;
    for (const length of this.#lengths) {
      if (length <= name.length) mask |= this.#prefixes.get(name.slice(0, length)) ?? 0;
    }
    return mask;
  }
}
