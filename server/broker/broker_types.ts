/**
 * The arguments and results of the broker's calls.
 *
 * @module
 */

import type {
  PartitionRow,
  SettingChanges,
  SettingValues,
  TransactionalWrite,
} from "../common/mod.ts";
import type { Assignments } from "../metadata/mod.ts";
import type { BatchWaiter } from "../partitions/mod.ts";

/** The range of offsets that can be read. */
export interface TopicOffsets {
  /** Offset of the first entry. */
  first: number;
  /** Offset of the next entry to be appended. */
  next: number;
  /** Offset of the first message of the oldest open transaction, or `next`. Readers of committed messages end there. */
  stable: number;
  topicId: string;
}

/** A node, and where clients reach it. */
export interface ClientNode {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  /** The data centre or rack that it is in, if it was told. */
  readonly zone: string | null;
}

/** The cluster as clients see it. */
export interface ClusterDescription {
  readonly clusterId: string;
  readonly nodes: readonly ClientNode[];
  /** The node that changes metadata. Any other one passes changes on to it. */
  readonly controller: number | null;
}

/** One partition of a topic. */
export interface PartitionDescription {
  readonly index: number;
  /** The node that takes appends; `null`: none can at the moment. */
  readonly leader: number | null;
  /** Number of the open segment. */
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  /** Those of the replicas whose nodes are live. */
  readonly liveReplicas: readonly number[];
  /** The replica list for Kafka's clients. It includes missing replicas: see `listedReplicasOf()`. */
  readonly listedReplicas: readonly number[];
}

/** A topic with its partitions. */
export interface TopicDescription {
  readonly name: string;
  readonly topicId: string;
  readonly replicationFactor: number;
  readonly settings: SettingValues;
  /** By their index. */
  readonly partitions: readonly PartitionDescription[];
}

/** A page of topics. */
export interface SelectedTopics {
  readonly topics: readonly {
    /** One for each partition. */
    readonly rows: readonly PartitionRow[];
    readonly description: TopicDescription;
  }[];
  /** Number of all topics that fit the search. */
  readonly total: number;
  /** Whether others follow. */
  readonly hasMore: boolean;
}

/** For calls that may create a topic, a group or a cursor. `authorizedBroker()` names the caller. */
export interface Owned {
  /** Whose share it becomes part of. Default: nobody's. */
  readonly owner?: string;
}

/** A topic to be created. */
export interface NewTopic {
  /** `null`: the default. */
  readonly partitions: number | null;
  readonly settings: SettingChanges;
  /** The nodes that each partition should be on: see `PartitionInfo.assigned`. Default: the cluster chooses. */
  readonly assigned?: Assignments | undefined;
}

/**
 * Appends the batches of one connection. ⛔ What it sends to one partition enters the log in the order of the calls,
 * also where the batches are forwarded, or a segment ends between them. If one is given up, so are those behind it.
 */
export interface OrderedAppends {
  /**
   * Appends one Kafka record batch, whose checksum and header the caller has checked. Resolves when it is committed, with
   * the offset of its first message. The bytes are copied before this returns. A transactional batch needs `write`.
   */
  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number>;
  /** The same without a promise, for callers with many small batches. It never throws. */
  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void;
  /**
   * Refuses what the client sends behind a batch that was refused for now. Call what this returns when the client gets the
   * answer.
   */
  postpone(partition: string): () => void;
  /** The first offset that is left in the partition, as far as this node knows. */
  startOffset(partition: string): number;
}
