/**
 * The interface of a running node, for the program that starts it.
 *
 * @module
 */

import type { ProcessReport } from "./reports/mod.ts";
import type { RaftStatus } from "../raft/mod.ts";
import type { LogStore } from "../storage/mod.ts";
import type { Address, HttpClient, Listener, Logger, Scratch, World } from "../world/mod.ts";
import type { MemoryBudget } from "./common/mod.ts";
import type { Broker } from "./broker/mod.ts";
import type { BucketWorld } from "./features/backup/feature.ts";
import type { BackgroundJobs } from "./common/mod.ts";
import type { CleanerThread } from "./features/compaction/mod.ts";
import type { MetadataState } from "./metadata/mod.ts";
import type { MetricRegistry } from "./metrics/mod.ts";
import type { BucketReport } from "./reports/mod.ts";
import type { StorageQuotas } from "./quotas/mod.ts";
import type { SegmentEvents, Segments } from "./replication/mod.ts";
import type { SchemaWorld } from "./schemas/mod.ts";

/** A running node. */
export interface Node {
  readonly nodeId: number;
  /** The advertised client address, with the actual port number. */
  readonly clientAddress: Address;
  /** The advertised address for peers. */
  readonly raftAddress: Address;
  /** Resolves when the node has stopped: with `null` after {@link stop}, otherwise with the reason. */
  readonly stopped: Promise<Error | null>;
  /**
   * Shuts down gracefully: transfers leadership, syncs, and marks the data directory clean. Further calls return the
   * same promise.
   */
  stop(): Promise<void>;
  /** The node's client operations, without authorization checks. */
  readonly broker: Broker;
  /** The node's background jobs. The host program registers its own jobs here too. */
  readonly jobs: BackgroundJobs;
  /** The node's metrics. The host program registers its process metrics here. */
  readonly metrics: MetricRegistry;
  /** Returns the node's internal state, for tests. The caller must not modify it. */
  inspect(): NodeInspection;
}

/** The injected environment of a node, with optional extensions. */
export interface NodeWorld extends World, BucketWorld {
  /** The Unix socket in the data directory. It acts as the first client listener, without TLS. The node closes it. */
  ownerListener?: Listener;
  /** Receives segment events (replication/segment/segment_events.ts). */
  segmentEvents?: SegmentEvents;
  /** Logs each change that a client makes to users, ACLs, topics and nodes (auth/audit_log.ts). */
  auditLogger?: Logger;
  /** Starts a log cleaner thread. By default the cleaner runs on the node's thread. */
  startCleaner?: () => CleanerThread;
  /** Measures the data file system. If absent, or if it returns `null`, the node assumes enough free space. */
  volume?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
  /**
   * Called before the node bootstraps a cluster, once all other nodes in `--join` have reported that they have none. It
   * may restore a backup to the disk, or throw to prevent the start. `hasCluster` asks the nodes again.
   */
  beforeBootstrap?: (hasCluster: () => Promise<boolean>) => Promise<void>;
  /** Temporary files for idle groups and transactional ids. By default they are in memory. */
  scratch?: Scratch;
  /** Reads a small file with credentials for another system. Its errors omit the path and the content. */
  readConfigFile?: (path: string) => Promise<string>;
  /** Sends requests to other systems, such as identity providers. */
  http?: HttpClient;
  /** Connects to the schema registry, if there is one. It is called once, at the first use. */
  openSchemas?: (() => Promise<SchemaWorld>) | undefined;
  /** Describes the process for a bug report. */
  describeProcess?: () => ProcessReport;
}

/** See {@link Node.inspect}. */
export interface NodeInspection {
  metadata: MetadataState;
  store: LogStore;
  segments: Segments;
  storageQuotas: StorageQuotas;
  memory: MemoryBudget;
  /** The ids of the Raft voters. During a configuration change, it has those of both configurations. */
  voters: readonly number[];
  readonly raft: RaftStatus;
  /** `null` if the node has no bucket. */
  readonly backup: BucketReport | null;
}
