/**
 * Finds the partition that a client means. Clients name a topic, `logs`, or one of its partitions, `logs/3`.
 *
 * @module
 */

import { partitionOfKey } from "../../client/wire/mod.ts";
import { PartitionNeededError } from "../common/mod.ts";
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

  /** The partition for a message: the named one, or that of its key. Creates the topic, if the node's settings allow that. */
  async forKey(
    name: string,
    { key, connection, owner }: { key: Uint8Array | null; connection: number; owner?: string },
  ): Promise<string> {
    let names = await this.allOf(name);
    if (isTopic(name) && this.#topic(name) === undefined) {
      await this.#parts.maybeCreate(name, owner);
      names = await this.allOf(name);
    }
    if (key === null) return this.forConnection(name, connection);
    return names[partitionOfKey(key, names.length)]!;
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
