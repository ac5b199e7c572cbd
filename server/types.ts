/**
 * The interface of a running node, for the program that starts it.
 *
 * @module
 */

import type { RaftStatus } from "../raft/mod.ts";
import type { LogStore } from "../storage/mod.ts";
import type { Address, Listener, Logger, ObjectStore, World } from "../world/mod.ts";
import type { MemoryBudget } from "./common/mod.ts";
import type { Broker } from "./broker/mod.ts";
import type * as BucketCode from "./features/backup/mod.ts";
import type { BackgroundJobs } from "./common/mod.ts";
import type { CleanerThread } from "./features/compaction/mod.ts";
import type { MetadataState } from "./metadata/mod.ts";
import type { MetricRegistry } from "./metrics/mod.ts";
import type { BucketReport } from "./reports/mod.ts";
import type { StorageQuotas } from "./quotas/mod.ts";
import type { SegmentEvents, Segments } from "./replication/mod.ts";

/** A running node. */
export interface Node {
  readonly nodeId: number;
  /** The address that clients are told, with the port that the system chose. */
  readonly clientAddress: Address;
  /** The address for other nodes. */
  readonly raftAddress: Address;
  /** Resolves when the node has stopped: with `null` after {@link stop}, otherwise with the reason. */
  readonly stopped: Promise<Error | null>;
  /**
   * Shuts down gracefully: hands over what the node leads, syncs, and marks the directory clean. Further calls return
   * the same promise.
   */
  stop(): Promise<void>;
  /** What the node does for clients, with all rights. */
  readonly broker: Broker;
  /** The node's background jobs. The program registers its own jobs here, too. */
  readonly jobs: BackgroundJobs;
  /** The node's metrics. The program registers those of its process here. */
  readonly metrics: MetricRegistry;
  /** The node's present state, for tests that compare nodes. Read only. */
  inspect(): NodeInspection;
}

/** A node's world, and what only some nodes have. */
export interface NodeWorld extends World {
  /** Serves clients like the first client port, without TLS: the socket in the data directory. The node closes it. */
  ownerListener?: Listener;
  /** A listener for what the node's segments do (replication/segment/segment_events.ts). */
  segmentEvents?: SegmentEvents;
  /** Gets a line for each change of users, rights, topics and nodes by a client (auth/audit_log.ts). */
  auditLogger?: Logger;
  /** Starts a thread for compaction. Default: it runs on the node's own. */
  startCleaner?: () => CleanerThread;
  /** The code for a bucket, for a simulation: it can't wait for an import. Default: it is loaded if there is one. */
  bucketCode?: typeof BucketCode;
  /** The bucket of `config.bucket`. Default: there is none. */
  objectStore?: ObjectStore;
  /** Makes the objects for `objectStore`, in its thread. Default: the node's own thread does. */
  buildObject?: BucketCode.ObjectBuilder;
  /** Computes the SHA-256 of blocks that are read from the bucket. Default: the node's own thread does. */
  sha256?: BucketCode.ObjectSource["sha256"];
  /** Measures the file system of the disk. Default, and `null`: it is unknown, and has enough space. */
  volume?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
}

/** See {@link Node.inspect}. */
export interface NodeInspection {
  metadata: MetadataState;
  store: LogStore;
  segments: Segments;
  storageQuotas: StorageQuotas;
  memory: MemoryBudget;
  /** Ids of Raft's voters. During a configuration change, those of both configurations. */
  voters: readonly number[];
  readonly raft: RaftStatus;
  /** `undefined`: the node has no bucket. */
  readonly backup: BucketCode.BackupStatus | undefined;
  /** `null`: the node has no bucket. */
  readonly bucket: BucketReport | null;
}
