/**
 * The contract between a node and its features.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { Crc32c, LogStore } from "../../../storage/mod.ts";
import type { Logger, Random, Scratch } from "../../../world/mod.ts";
import type { ClusterClock } from "../../cluster/membership/cluster_clock.ts";
import type { Liveness, Placer } from "../../cluster/placement/mod.ts";
import type {
  BackgroundJobs,
  Expecting,
  FailureTimeouts,
  MemoryBudget,
  NodeConfig,
  NodeSettingValues,
  Operation,
  RankOf,
  RequestBugs,
  SettingChanges,
  SettingValues,
  TransactionalWrite,
} from "../../common/mod.ts";
import type {
  Change,
  CLUSTER_SETTINGS,
  Metadata,
  MetadataMachine,
  NodeInfo,
  TopicInfo,
} from "../../metadata/mod.ts";
import type { Metrics } from "../../metrics/mod.ts";
import type { RangeCache, Routes, Takeovers, WatermarkWatcher } from "../../controller/mod.ts";
import type { StorageQuotas } from "../../quotas/mod.ts";
import type { AppendMeter, FlowControl, RepairLink, Segments } from "../../replication/mod.ts";
import type { Endpoints, Peers } from "../../rpc/mod.ts";

export { assertContained } from "./assert_contained.ts";

/** Everything that a feature adds to a node. */
export interface Feature<Calls extends object = object> {
  /** The calls that the broker offers to clients. */
  readonly calls: Calls;
  /** The RPC handlers. */
  readonly endpoints: readonly Endpoints[];
  readonly metrics: Metrics;
  start?(): void;
  /**
   * Called once, when the cluster has registered this start of the node. Local metadata is current
   * by then.
   */
  onRegistered?(): void;
  /**
   * Called after each applied metadata command. `null` means that a snapshot has replaced the
   * state.
   */
  metadataChanged?(change: Change | null): void;
  /** Called periodically to delete expired state. */
  expire?(): Promise<unknown>;
  /** Must be idempotent. A node whose storage fails calls it again at shutdown. */
  stop?(): void;
}

/** The components that `node.ts` creates. */
export interface NodeComponents {
  readonly config: NodeConfig;
  readonly timeouts: FailureTimeouts;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
  readonly self: NodeInfo;
  readonly machine: MetadataMachine;
  readonly raft: RaftNode;
  readonly peers: Peers;
  readonly store: LogStore;
  readonly bugs: RequestBugs;
  readonly memory: MemoryBudget;
  readonly storageQuotas: StorageQuotas;
}

/** The components that exist before replication does. */
export interface BaseContext extends NodeComponents {
  readonly nodeId: number;
  readonly nodeEpoch: string;
  readonly clusterId: string;
  readonly settings: {
    get<Key extends keyof NodeSettingValues>(key: Key): NodeSettingValues[Key];
    ofCluster(key: keyof typeof CLUSTER_SETTINGS): number;
  };
  readonly clock: ClusterClock;
  readonly random: Random;
  readonly crc32c: Crc32c;
  readonly scratch: Scratch;
  readonly cache: RangeCache;
  readonly flowControl: FlowControl;
  readonly meter: AppendMeter;
  readonly metadata: Metadata;
  readonly isLive: (node: number) => boolean;
  readonly rankOf: RankOf;
  readonly isRaftLeader: () => boolean;
  /** Whether clients need no login. */
  readonly isOpen: () => boolean;
  readonly isDiskFull: () => boolean;
  /**
   * Measures the data file system. Reusable space in data files counts as free. Returns `null` if
   * unknown.
   */
  readonly measure: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
}

/** The components that features are built on. */
export interface NodeContext extends BaseContext {
  readonly liveness: Liveness;
  readonly placer: Placer;
  readonly segments: Segments;
  readonly link: RepairLink;
  readonly routes: Routes;
  readonly watermarkWatcher: WatermarkWatcher;
  readonly takeovers: Takeovers;
  /** See broker/isolation_detector.ts. */
  readonly isolation: { readonly fallbackCoordinator: number | null };
  /** Whether to advertise the node to clients. See broker/usable_nodes.ts. */
  readonly isUsable: (node: number) => boolean;
  /** Returns the ACLs of a user, for background work that has no caller. */
  readonly grantedAclsOf: (
    user: string,
  ) => { may(what: Operation, on: "topic", name: string): boolean };
  /** The broker is created after the features, so a feature's factory must not call this. */
  readonly broker: () => FeatureBroker;
}

/** The broker calls that features use to create, read and write topics. */
export interface FeatureBroker {
  readonly mirroredTopics: MirroredTopics;
  register(topic: string, spec: { partitions: number; settings: SettingValues }): Promise<void>;
  describeTopic(topic: string): Promise<{ settings: SettingValues } | null>;
  createTopic(
    topic: string,
    spec: { partitions: number; settings: SettingValues },
    options: { owner: string },
  ): Promise<{ settings: SettingValues }>;
  listOffsets(
    partition: string,
    topicId?: string | null,
  ): Promise<{ logStartOffset: number; highWatermark: number; lastStableOffset: number }>;
  openAppends(): {
    append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number>;
  };
}

/** The changes to mirrored topics, which clients can't make. */
export interface MirroredTopics {
  /**
   * Creates the local copy of a mirrored topic, or adds partitions to an existing copy. `from` is
   * the number of partitions that the copy is expected to have. If it has another number, nothing
   * changes.
   */
  addMirrored(
    topic: string,
    copy: {
      mirror: string;
      sourceId: string;
      from: number;
      settings: SettingChanges;
      startOffsets: number[];
    },
  ): Promise<void>;
  /** Replaces a copy by an empty one. See `replaceCopy` in metadata/command.ts. */
  replaceMirrored(
    old: TopicInfo,
    copy: {
      mirror: string;
      sourceId: string;
      settings: SettingChanges;
      startOffsets: number[];
      commonEnds: number[];
      sourceEpochs: number[];
      lastMessages: ({ offset: number; digest: number } | null)[];
    },
  ): Promise<void>;
  /** Throws if the copy could not be created `after` that many other new partitions. */
  validateMirrored(topic: string, copy: { partitions: number; after: number }): void;
  changeSettings(topic: string, settings: SettingChanges): Promise<unknown>;
  deleteRecords(partition: string, offset: number, expecting: Expecting): Promise<number>;
}
