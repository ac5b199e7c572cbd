/**
 * Finds the partition that a client means. Clients name a topic, `logs`, or one of its partitions, `logs/3`.
 *
 * @module
 */

import { PartitionNeededError, RefusedError } from "../common/mod.ts";
import { canonicalName, type MetadataState, type TopicInfo } from "../metadata/mod.ts";

/** What the chooser needs. */
export interface PartitionChooserParts {
  nodeId: number;
  metadata: { readonly state: MetadataState };
  /** Updates metadata. @throws {UnavailableError} if no majority answers. */
  refresh: (why: string) => Promise<void>;
  /** Creates a topic that a client uses, if the node's settings allow it. */
  maybeCreate: (topic: string, owner?: string) => Promise<unknown>;
}

/** Finds partitions. All names that it returns are those of metadata (`partitionName()`). One per node. */
export class TopicPartitions {
  readonly #parts: PartitionChooserParts;

  constructor(parts: PartitionChooserParts) {
    this.#parts = parts;
  }

  /** Whether this node knows the partition, or the topic. If not, other nodes may. */
  isKnown(name: string): boolean {
    return this.#parts.metadata.state.partitions.has(name);
  }

  /**
   * The partitions of a topic, or the named one. If the topic is unknown, this is the name: whoever uses it reports that.
   *
   * @throws {UnavailableError}
   */
  async allOf(name: string): Promise<readonly string[]> {
    if (!isTopic(name)) return [canonicalName(name)];
    if (this.#topic(name) === undefined) {
      await this.#parts.refresh(`topic ${name} is not known here`);
    }
    const partitions = this.#topic(name)?.partitions ?? [];
    return partitions.length < 2 ? [name] : partitions.map((partition) => partition.name);
  }

  /**
   * The named partition, or the only one of a topic.
   *
   * @throws {PartitionNeededError} if there are several.
   */
  async onlyOf(name: string): Promise<string> {
    const names = await this.allOf(name);
    if (names.length > 1) throw new PartitionNeededError(name, names.length);
    return names[0]!;
  }

  /**
   * The partition for messages without a key. A connection's messages all go to the same one, so they keep their order.
   *
   * @param connection A number that differs from connection to connection.
   */
  forConnection(name: string, connection: number): string {
    // The name in metadata is the same string each time. A new one would be hashed by each map that has partitions.
    if (!isTopic(name)) {
      return this.#parts.metadata.state.partitions.get(name)?.name ?? canonicalName(name);
    }
    // An unknown topic is looked for when the messages are sent.
    const partitions = this.#topic(name)?.partitions ?? [];
    if (partitions.length < 2) return name;
    return partitions[(this.#parts.nodeId + connection) % partitions.length]!.name;
  }

  /**
   * The partition for messages that are appended together: that of their keys. Creates the topic, if the node's settings
   * allow that.
   *
   * @throws {RefusedError} if there are keys that belong to different partitions.
   */
  async forKeys(
    name: string,
    { keys, connection, owner }: {
      keys: Iterable<Uint8Array | null>;
      connection: number;
      owner?: string;
    },
  ): Promise<string> {
    let names = await this.allOf(name);
    if (isTopic(name) && this.#topic(name) === undefined) {
      await this.#parts.maybeCreate(name, owner);
      names = await this.allOf(name);
    }
    let chosen: number | null = null;
    for (const key of names.length === 1 ? [] : keys) {
      if (key === null) continue;
      const own = partitionOfKey(key, names.length);
      if (chosen !== null && chosen !== own) {
        throw new RefusedError(
          `the keys belong to partitions ${chosen} and ${own} of ${name}: ` +
            `send their messages in separate requests`,
        );
      }
      chosen = own;
    }
    return chosen === null ? this.forConnection(name, connection) : names[chosen]!;
  }

  #topic(topic: string): TopicInfo | undefined {
    return this.#parts.metadata.state.topics.get(topic);
  }
}

/** What others may ask it. */
export type PartitionChooser = Pick<TopicPartitions, keyof TopicPartitions>;

function isTopic(name: string): boolean {
  return !name.includes("/");
}

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const SHIFT = 24;
const WORD_BYTES = 4;
const POSITIVE = 0x7fffffff;

/**
 * Returns the index of the partition for this key, as Kafka's producers choose it. So messages with the same key are in the same
 * partition, whichever client wrote them.
 */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  return (murmur2(key) & POSITIVE) % partitions;
}

/** MurmurHash2 with 32 bits and the seed of Kafka's producers. Returns a signed number. */
export function murmur2(bytes: Uint8Array): number {
  const { length } = bytes;
  let hash = SEED ^ length;
  let at = 0;
  for (; at + WORD_BYTES <= length; at += WORD_BYTES) {
    let word = bytes[at]! | bytes[at + 1]! << 8 | bytes[at + 2]! << 16 | bytes[at + 3]! << 24;
    word = Math.imul(word, MULTIPLIER);
    word = Math.imul(word ^ word >>> SHIFT, MULTIPLIER);
    hash = Math.imul(hash, MULTIPLIER) ^ word;
  }
  const left = length - at;
  if (left > 2) hash ^= bytes[at + 2]! << 16;
  if (left > 1) hash ^= bytes[at + 1]! << 8;
  if (left > 0) hash = Math.imul(hash ^ bytes[at]!, MULTIPLIER);
  hash = Math.imul(hash ^ hash >>> 13, MULTIPLIER);
  return hash ^ hash >>> 15;
}
