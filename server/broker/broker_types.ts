/**
 * Argument and result types of the broker interface.
 *
 * @module
 */

import type { PartitionRow, SettingChanges, SettingValues } from "../common/mod.ts";
import type { Assignments } from "../metadata/mod.ts";

/** A node and its advertised client address. */
export interface ClientNode {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  /** The node's zone (Kafka's rack), if one is configured. */
  readonly zone: string | null;
}

/** Cluster metadata for clients. */
export interface ClusterDescription {
  readonly clusterId: string;
  readonly nodes: readonly ClientNode[];
  /** The Raft leader. Other nodes forward metadata changes to it. */
  readonly controller: number | null;
}

/** One partition of a topic. */
export interface PartitionDescription {
  readonly index: number;
  /** The partition leader, or `null` if the partition is offline. */
  readonly leader: number | null;
  /** The leader for Kafka clients. It stays the same while `leader` rotates. */
  readonly advertisedLeader: number | null;
  /** The number of the open segment. */
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  /** The subset of `replicas` on live nodes. */
  readonly liveReplicas: readonly number[];
  /** `liveReplicas` without the followers that are catching up. */
  readonly inSyncReplicas: readonly number[];
  /** The replica list for Kafka clients. It includes missing replicas: see `listedReplicasOf()`. */
  readonly listedReplicas: readonly number[];
}

/** A topic with its partitions. */
export interface TopicDescription {
  readonly name: string;
  readonly topicId: string;
  readonly replicationFactor: number;
  /** The mirror that copies the topic, if any. */
  readonly mirror?: string;
  /** The values in effect, including the cluster's topic defaults. */
  readonly settings: SettingValues;
  /** The values that were set on the topic. */
  readonly ownSettings: SettingValues;
  /** Each partition count that the topic may have had before its current one. */
  readonly earlierCounts: readonly number[];
  /** Ordered by partition index. */
  readonly partitions: readonly PartitionDescription[];
}

/** A page of topics. */
export interface SelectedTopics {
  readonly topics: readonly {
    /** One row per partition. */
    readonly rows: readonly PartitionRow[];
    readonly description: TopicDescription;
    readonly version: string;
  }[];
  /** Total number of topics that match the search. */
  readonly total: number;
  /** Whether another page follows. */
  readonly hasMore: boolean;
}

/** Specification of a new topic. */
export interface NewTopic {
  /** Partition count, or `null` for the default. */
  readonly partitions: number | null;
  readonly settings: SettingChanges;
  /**
   * Explicit replica assignment (see `PartitionInfo.assigned`). By default the cluster places the
   * replicas.
   */
  readonly assigned?: Assignments | undefined;
}

/**
 * Where Kafka clients find a partition's leader. It is also `here` if no other available node leads
 * it.
 */
export type LeaderLocation = "here" | "sameAddress" | "otherAddress";

/** The reasons for which a node sends its Kafka clients to other nodes. */
export interface NodeCondition {
  /** Whether it is being removed, or its shutdown has passed the handover. */
  readonly isLeaving: boolean;
  /** Whether it is impaired, and no other node is. */
  readonly isImpaired: boolean;
}
