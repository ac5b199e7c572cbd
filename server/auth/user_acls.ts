/**
 * Answers whether a user may do something. The first question about a topic or group looks at all rights; later ones
 * cost one lookup.
 *
 * @module
 */

import type { AclBinding, Operation, Resource } from "../common/mod.ts";
import { OPERATIONS, topicOfPartition } from "../metadata/mod.ts";

/** Answers that are remembered for each kind of resource. */
const REMEMBERED_MAX = 10_000;
/** Longer names aren't remembered: no topic has one, and Kafka's protocol would let a client fill the memory with them. */
const REMEMBERED_CHARS_MAX = 300;
/** Whoever may do one of these may see what it is about, too. As in Kafka. */
const INCLUDE_DESCRIBE: readonly Operation[] = ["read", "write", "delete", "alter"];
const EVERYTHING = 2 ** OPERATIONS.length - 1;

/** Operations as bits of a number. */
type Mask = number;

function bitOf(operation: Operation): Mask {
  return 1 << OPERATIONS.indexOf(operation);
}

/** What one user may do. It never changes: other rights are another object. */
export class UserAcls {
  readonly #cluster: Mask;
  readonly #topics: NamePatterns;
  readonly #groups: NamePatterns;
  readonly #transactions: NamePatterns;

  constructor(rights: readonly AclBinding[]) {
    const of = (resource: Resource) => rights.filter((right) => right.resource === resource);
    // ⛔ `write` is there because Kafka's tools grant it (protocols/kafka/apis/acls.ts). It allows nothing, not even to describe.
    const ofCluster = of("cluster").filter(({ operation }) => operation !== "write");
    this.#cluster = new NamePatterns(ofCluster).maskOf("");
    this.#topics = new NamePatterns(of("topic"), topicOfPartition);
    this.#groups = new NamePatterns(of("group"));
    this.#transactions = new NamePatterns(of("transaction"));
  }

  /** Whether there are none. */
  get areNone(): boolean {
    return this.#cluster === 0 && this.#topics.isEmpty && this.#groups.isEmpty &&
      this.#transactions.isEmpty;
  }

  /** `name`: that of the topic or one of its partitions, or of the group; "" for the cluster. */
  may(operation: Operation, resource: Resource, name: string): boolean {
    return (this.#maskOf(resource, name) & bitOf(operation)) !== 0;
  }

  #maskOf(resource: Resource, name: string): Mask {
    // An administrator could grant himself all rights.
    if ((this.#cluster & bitOf("alter")) !== 0) return EVERYTHING;
    if (resource === "cluster") return this.#cluster;
    if (resource === "group") return this.#groups.maskOf(name);
    if (resource === "transaction") return this.#transactions.maskOf(name);
    return this.#topics.maskOf(name) | (this.#cluster & bitOf("create"));
  }
}

/** Names and prefixes, with what may be done to them. */
class NamePatterns {
  readonly #names: Map<string, Mask> = new Map();
  readonly #prefixes: Map<string, Mask> = new Map();
  /** So many different lengths have the prefixes: a name is cut to each of them, however many rights there are. */
  readonly #lengths: readonly number[];
  readonly #remembered: Map<string, Mask> = new Map();
  readonly #nameOf: (asked: string) => string;

  /** @param nameOf The name that rights are for. */
  constructor(rights: readonly AclBinding[], nameOf: (asked: string) => string = (name) => name) {
    this.#nameOf = nameOf;
    for (const { isPrefix, name, operation } of rights) {
      const included = INCLUDE_DESCRIBE.includes(operation) ? bitOf("describe") : 0;
      const masks = isPrefix ? this.#prefixes : this.#names;
      masks.set(name, (masks.get(name) ?? 0) | bitOf(operation) | included);
    }
    this.#lengths = [...new Set([...this.#prefixes.keys()].map(({ length }) => length))];
  }

  get isEmpty(): boolean {
    return this.#names.size === 0 && this.#prefixes.size === 0;
  }

  maskOf(name: string): Mask {
    const known = this.#remembered.get(name);
    if (known !== undefined) return known;
    const mask = this.#compute(this.#nameOf(name));
    if (name.length > REMEMBERED_CHARS_MAX) return mask;
    if (this.#remembered.size >= REMEMBERED_MAX) this.#remembered.clear();
    this.#remembered.set(name, mask);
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
