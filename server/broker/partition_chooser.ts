/**
 * Resolves a name in a request to partitions. A name is a topic, `logs`, or one of its partitions,
 * `logs/3`.
 *
 * @module
 */

import { partitionOfKey } from "../../wire/mod.ts";
import type { Clock } from "../../world/mod.ts";
import { PartitionRequiredError } from "../common/mod.ts";
import {
  canonicalName,
  type MetadataState,
  retentionOf,
  type TopicIds,
  type TopicInfo,
} from "../metadata/mod.ts";
import { type CallTable, FREE, onTopic } from "../calls/mod.ts";

/**
 * Time for which an earlier partition count is recent, in milliseconds. It outlasts the state of an
 * idle producer.
 */
const RECENT_MS = 26 * 3_600_000;

/** A leader of this release doesn't understand a sequence hint with a partition count. */
const UNCOUNTING_RELEASE = /^0\.8\./;

/** A topic's partition counts. */
export interface RecentCounts {
  readonly current: number;
  /** Newest first. */
  readonly earlier: readonly number[];
  /** Whether all nodes can compare a batch's partition count with their own (`SequenceHint`). */
  readonly isCompared: boolean;
}

/** Dependencies of {@link TopicPartitions}. */
export interface PartitionChooserDeps {
  topicIds: Pick<TopicIds, "of">;
  nodeId: number;
  metadata: { readonly state: MetadataState };
  clock: Pick<Clock, "wallMs">;
  /** Refreshes metadata. @throws {UnavailableError} without a majority. */
  refresh: (why: string) => Promise<void>;
  /** Creates the topic if auto-creation is enabled, and the node runs with `--dev`. */
  maybeCreate: (topic: string, owner?: string) => Promise<unknown>;
}

/** Resolves the names in requests to partitions. */
export interface PartitionChooser {
  /** Whether local metadata has the partition or topic. Local metadata may be stale. */
  isKnown(name: string): boolean;
  /** Returns the partition's `retention.ms` in local metadata, or `null` if it has no limit. */
  retentionMsOf(name: string): number | null;
  /** Returns the id of the partition's topic, if local metadata has the partition. */
  topicIdOf(name: string): string | undefined;
  /**
   * Returns all partitions of a topic, or the named partition. An unknown name is returned as is,
   * and fails on use.
   *
   * @throws {UnavailableError}
   */
  allOf(name: string): Promise<readonly string[]>;
  /**
   * Returns the named partition, or the only partition of a topic.
   *
   * @throws {PartitionRequiredError} if the topic has several partitions.
   */
  onlyOf(name: string): Promise<string>;
  /**
   * Returns the partition for messages without a key. A connection always gets the same one, which
   * preserves order.
   *
   * @param connection A number that is unique to the connection.
   */
  forConnection(name: string, connection: number): string;
  /**
   * Returns the named partition, or the partition of the key. If `name` is a missing topic,
   * creates it on a node with `--dev`. No other rule applies to writes over HTTP.
   */
  forKey(
    name: string,
    options: { key: Uint8Array | null; connection: number; owner?: string },
  ): Promise<string>;
  /**
   * Returns the topic's current partition count and its recent earlier ones. A key's partition
   * depends on the count, so a retried request uses them to find where its first attempt went.
   * Returns `null` if `name` is not a topic. Refreshes metadata, because the first attempt may have
   * reached a node that already knew a newer count.
   *
   * @throws {UnavailableError}
   */
  recentCounts(name: string): Promise<RecentCounts | null>;
}

/**
 * Resolves names for the protocol sessions. It returns canonical partition names
 * (`partitionName()`).
 */
export class TopicPartitions implements PartitionChooser {
  readonly #deps: PartitionChooserDeps;

  constructor(deps: PartitionChooserDeps) {
    this.#deps = deps;
  }

  isKnown(name: string): boolean {
    return this.#deps.metadata.state.partitions.has(name);
  }

  retentionMsOf(name: string): number | null {
    const partition = this.#deps.metadata.state.partitions.get(name);
    return partition === undefined ? null : retentionOf(partition.topic).ms;
  }

  topicIdOf(name: string): string | undefined {
    const partition = this.#deps.metadata.state.partitions.get(name);
    return partition && this.#deps.topicIds.of(partition.topic);
  }

  async allOf(name: string): Promise<readonly string[]> {
    if (!isTopic(name)) return [canonicalName(name)];
    if (this.#topic(name) === undefined) {
      await this.#deps.refresh(`topic ${name} is not in local metadata`);
    }
    const partitions = this.#topic(name)?.partitions ?? [];
    return partitions.length < 2 ? [name] : partitions.map((partition) => partition.name);
  }

  async onlyOf(name: string): Promise<string> {
    const names = await this.allOf(name);
    if (names.length > 1) throw new PartitionRequiredError(name, names.length);
    return names[0]!;
  }

  forConnection(name: string, connection: number): string {
    // Reuse the string from metadata. Its hash is cached, which speeds up lookups in maps keyed by
    // partition.
    if (!isTopic(name)) {
      return this.#deps.metadata.state.partitions.get(name)?.name ?? canonicalName(name);
    }
    // An unknown topic is resolved later, by the append.
    const partitions = this.#topic(name)?.partitions ?? [];
    if (partitions.length < 2) return name;
    return partitions[(this.#deps.nodeId + connection) % partitions.length]!.name;
  }

  async forKey(
    name: string,
    { key, connection, owner }: { key: Uint8Array | null; connection: number; owner?: string },
  ): Promise<string> {
    if (isTopic(name) && this.#topic(name) === undefined) {
      await this.allOf(name);
      if (this.#topic(name) === undefined) await this.#deps.maybeCreate(name, owner);
      await this.allOf(name);
    }
    const partitions = this.#topic(name)?.partitions ?? [];
    if (key === null || partitions.length < 2) return this.forConnection(name, connection);
    return partitions[partitionOfKey(key, partitions.length)]!.name;
  }

  async recentCounts(name: string): Promise<RecentCounts | null> {
    if (!isTopic(name)) return null;
    await this.#deps.refresh(`the partition count of ${name} may have changed`);
    const topic = this.#topic(name);
    const sinceMs = this.#deps.clock.wallMs() - RECENT_MS;
    if (topic === undefined) return null;
    const recent = topic.earlierCounts.filter(({ untilMs }) => untilMs > sinceMs);
    const { nodes } = this.#deps.metadata.state;
    return {
      current: topic.partitions.length,
      earlier: recent.map(({ partitions }) => partitions),
      isCompared: !nodes.values().some(({ build }) =>
        UNCOUNTING_RELEASE.test(build?.version ?? "")
      ),
    };
  }

  #topic(topic: string): TopicInfo | undefined {
    return this.#deps.metadata.state.topics.get(topic);
  }
}

function isTopic(name: string): boolean {
  return !name.includes("/");
}

const LOCAL = { cost: FREE, isLocalRead: true } as const;

/** Name resolution succeeds on an unavailable node. The call that uses the partition fails. */
export const PARTITION_CALLS: CallTable<PartitionChooser> = {
  isKnown: { ...LOCAL, run: ({ api }, name) => api.isKnown(name), whenUnavailable: () => true },
  retentionMsOf: {
    ...LOCAL,
    run({ acls, api }, name) {
      acls.topic("write", name);
      return api.retentionMsOf(name);
    },
    whenUnavailable: () => null,
  },
  topicIdOf: {
    ...LOCAL,
    run({ acls, api }, name) {
      acls.topic("write", name);
      return api.topicIdOf(name);
    },
    whenUnavailable: () => undefined,
  },
  allOf: {
    ...LOCAL,
    needs: onTopic("describe"),
    whenUnavailable: (_, name) => Promise.resolve([name]),
  },
  onlyOf: {
    ...LOCAL,
    needs: onTopic("describe"),
    whenUnavailable: (_, name) => Promise.resolve(name),
  },
  // This call only chooses a partition. The append itself is authorized.
  forConnection: {
    ...LOCAL,
    run: ({ api }, name, connection) => api.forConnection(name, connection),
    whenUnavailable: (_, name) => name,
  },
  forKey: {
    ...LOCAL,
    run: ({ acls, api }, name, message) =>
      acls.asWriter(name, () => api.forKey(name, acls.owned(message))),
    whenUnavailable: (_, name) => Promise.resolve(name),
  },
  recentCounts: { ...LOCAL, needs: onTopic("write") },
};
