/**
 * The environment that a program passes to a node.
 *
 * @module
 */

import type { ProcessReport } from "../../reports/mod.ts";
import type { HttpClient, Listener, Logger, Scratch, World } from "../../../world/mod.ts";
import type { ResolveHost } from "../../cluster/membership/mod.ts";
import type { BucketWorld } from "../../features/backup/feature.ts";
import type { CleanerThread } from "../../features/compaction/mod.ts";
import type { SegmentEvents } from "../../replication/mod.ts";
import type { SchemaWorld } from "../../schemas/mod.ts";

/** The injected environment of a node, with optional extensions. */
export interface NodeWorld extends World, BucketWorld {
  /**
   * The Unix socket in the data directory. It acts as the first client listener, without TLS. The
   * node closes it.
   */
  ownerListener?: Listener;
  /** Receives segment events (replication/segment/segment_events.ts). */
  segmentEvents?: SegmentEvents;
  /** Logs each change that a client makes to users, ACLs, topics and nodes (auth/audit_log.ts). */
  auditLogger?: Logger;
  /** The process's limit on open files. Default: none. */
  openFilesMax?: number;
  /** Starts a log cleaner thread. By default the cleaner runs on the node's thread. */
  startCleaner?: () => CleanerThread;
  /**
   * Measures the data file system. If absent, or if it returns `null`, the node assumes enough free
   * space.
   */
  volume?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>;
  /**
   * Called before the node bootstraps a cluster, once all other nodes in `--join` have reported
   * that they belong to no cluster. It may restore a backup to the disk, or throw to prevent the
   * start. It can call `hasCluster` to ask those nodes again.
   */
  beforeBootstrap?: (hasCluster: () => Promise<boolean>) => Promise<void>;
  /** Called before the node creates an empty cluster. It throws to prevent that. */
  requireNoBackup?: () => Promise<void>;
  /** Recognizes other names of a node in `--join`. By default, only its advertised name counts. */
  resolveHost?: ResolveHost;
  /** Temporary files for idle groups and transactional ids. By default they are in memory. */
  scratch?: Scratch;
  /**
   * Reads a small file with credentials for another system. Its errors omit the path and the
   * content.
   */
  readConfigFile?: (path: string) => Promise<string>;
  /** Sends requests to other systems, such as identity providers. */
  http?: HttpClient;
  /** Connects to the schema registry, if there is one. It is called once, at the first use. */
  openSchemas?: (() => Promise<SchemaWorld>) | undefined;
  /** Describes the process for a bug report. */
  describeProcess?: () => ProcessReport;
}
