/**
 * A node's configuration, the table of node settings, and the timeouts and limits that depend on
 * each other.
 *
 * @module
 */

// The CLI loads this file for its flags, so it must not import the entire storage engine.
import { DEFAULT_LIMITS, type StorageLimits } from "../../storage/layout/limits.ts";
import { type Address, assert } from "../../world/mod.ts";
import { FAILURE_TIMEOUT_MS_DEFAULT, FAILURE_TIMEOUT_MS_MAX } from "./failure_timeouts.ts";
import type { Passwords } from "./passwords.ts";
import {
  BOOLEAN,
  byteCount,
  defineSettings,
  FSYNC_POLICY,
  integer,
  milliseconds,
  RATE,
  type SettingType,
  type SettingValues,
  UNLIMITED_RATE,
  type ValuesOf,
} from "./setting.ts";
import type { ClientCertificateConfig, IssuerConfig } from "./external_identity.ts";

/** The decoded values of {@link NODE_SETTINGS}. */
export type NodeSettingValues = ValuesOf<typeof NODE_SETTINGS>;

/**
 * The settings that components read from `NodeConfig`. They read all others from `NodeSettings`.
 */
type RequiredSetting =
  | "durability"
  | "failureTimeoutMs"
  | "maxFrameBytes"
  | "maxSegmentEntries"
  | "monitorCheckMs"
  | "repairAfterMs"
  | "replicationFactor";

/**
 * The configuration that `startNode` takes along with its `World`. Includes the static values of
 * node settings.
 */
export interface NodeConfig
  extends
    Pick<NodeSettingValues, RequiredSetting>,
    Partial<Omit<NodeSettingValues, RequiredSetting>> {
  /** Node id, from 1 to 2^31 − 1. Unique in the cluster. */
  nodeId: number;
  /**
   * Whether the operator specified no id. An empty data directory may then replace that of any
   * node.
   */
  isNodeIdImplicit?: boolean;
  /** Listen address for inter-node traffic. Port 0 selects an ephemeral port. */
  raft: Address;
  /** The host advertised to other nodes. It may differ from the bound host. */
  raftAdvertiseHost: string;
  /**
   * The client listeners, one for each client network. All nodes must list them in the same order.
   */
  clients: readonly ClientListenerConfig[];
  /** The node's data center or rack. Replicas are spread across zones. Default: none. */
  zone?: string;
  /**
   * The node's host. Replicas are spread across hosts. Default: the node is assumed to have a
   * dedicated host.
   */
  machine?: string;
  /** Whether writes over HTTP and the text protocol also auto-create topics. Default: false. */
  isAutoCreateForText?: boolean;
  /**
   * Address of any member of the cluster to join. If `null`, an empty data directory bootstraps a
   * new cluster.
   */
  join: Address | null;
  /**
   * Addresses of further cluster members. A joining node tries these and `join` in turn. ⛔ If
   * `join` is `null`, a node with an empty disk bootstraps a cluster only if all of these
   * addresses report that they belong to no cluster. Without this check, a member that has lost
   * its disk would create a second cluster.
   */
  otherMembers?: readonly Address[];
  /**
   * Time to wait for an existing cluster to connect before bootstrapping a new one, in
   * milliseconds. Default: 0.
   */
  bootstrapWaitMs?: number;
  /**
   * Segment size if neither `segment.bytes` nor `log.segment.bytes` is set. Not a setting: only
   * tests lower it.
   */
  maxSegmentBytes: number;
  /**
   * A smaller message limit for segments that `PUT` appends to, as in the original Walrus. Default:
   * none.
   */
  maxTextSegmentEntries?: number;
  /**
   * The cluster settings given at startup. The values in effect are in metadata
   * (cluster_settings.ts).
   */
  clusterSettings?: SettingValues;
  /** Memory budget of the process, in bytes (memory_budget.ts). Default: 4 GiB. */
  memoryBytes?: number;
  /**
   * The passwords that authenticate clients and other nodes. They can change at run time. Default:
   * none.
   */
  passwords?: Passwords;
  /** The providers whose tokens authenticate clients. Default: none. */
  issuers?: readonly IssuerConfig[];
  /** Default: certificates are no logins. */
  clientCertificates?: ClientCertificateConfig | undefined;
  /**
   * Returns the expiry time of the current TLS certificate in Unix milliseconds, or `null` without
   * TLS.
   */
  certificateExpiryMs?: () => number | null;
  /** Returns the resident memory of the process, in bytes. */
  residentBytes?: () => number;
  /**
   * Whether a host is a trusted proxy that may report its clients' addresses. Default: no host is
   * trusted.
   */
  isProxy?: (host: string) => boolean;
  /**
   * Lets a node with an empty disk join a cluster that has users (membership/cluster_keys.ts).
   * Default: none.
   */
  joinToken?: string;
  /** Lets the node start without the cluster password that it had. Default: false. */
  removesPassword?: boolean;
  /** Loads the web console's files on the first request for them. Default: no console. */
  loadConsole?: () => Promise<ConsoleFiles>;
  /**
   * The owner token, which grants superuser access to this node. Store it only in the data
   * directory.
   */
  localToken?: string;
  /**
   * Whether metrics can be scraped without authentication. Default: only while there are no users
   * or passwords.
   */
  hasPublicMetrics?: boolean;
  /** The origins whose pages may call the HTTP API. Default: none. */
  allowedOrigins?: readonly string[];
  /** The software version, for status reports and handshakes. */
  version: string;
  /** The commit that the software was built from. Default: unknown. */
  commit?: string;
  /** Internal limits that have no flag. Simulations lower them so that each limit is reached. */
  bounds?: NodeBounds;
}

/** Returns the addresses given with `--join`, excluding the node's own. */
export function membersOf({ join, otherMembers = [] }: NodeConfig): readonly Address[] {
  return join === null ? otherMembers : [join, ...otherMembers];
}

/** The files of the web console by name, compressed with gzip. */
export type ConsoleFiles = Readonly<Record<string, Uint8Array<ArrayBuffer>>>;

/** The addresses of a client listener. */
export interface ClientListenerConfig {
  /** The listen address. Port 0 selects an ephemeral port. */
  listen: Address;
  /** The address advertised to clients. Port 0 stands for the bound port. Default: `listen`. */
  advertised?: Address;
}

/** See {@link NodeConfig.bounds}. Omitted limits use their defaults. */
export interface NodeBounds {
  storage?: Partial<StorageLimits>;
  /**
   * Reserved disk space, in bytes (storage/writing/reserve.ts). There is none if only `storage` is
   * set.
   */
  reserve?: { bytes: number; aheadBytes: { min: number; max: number } };
  /** Number of metadata log entries between snapshots. */
  raftSnapshotEntries?: number;
  /**
   * Maximum size of the records in one replication message, in bytes. A single large append may
   * exceed it.
   */
  messageBytes?: number;
  /**
   * A leader writes a snapshot of the producer state into a segment's log after this many payload
   * bytes (leader/batch_appender.ts).
   */
  producersEveryBytes?: number;
  /**
   * An append above this size is sent before its predecessor commits
   * (controller/append/partition_queue.ts).
   */
  earlyGroupBytes?: number;
  /** Retention of tombstones in the offsets topic, in milliseconds. */
  offsetTombstoneMs?: number;
  /** Memory for the resident groups of the offset table, in bytes. */
  groupCacheBytes?: number;
  /** Memory for the keys of one compaction run, in bytes. */
  keyBytes?: number;
  /** Memory for all key indexes, in bytes. */
  tableBytes?: number;
  lists?: ListBounds;
  bucket?: Partial<BucketBounds>;
  rebalance?: RebalanceBounds;
}

/** Thresholds for moving sealed segments to balance disk usage (repair/rebalancer.ts). */
export interface RebalanceBounds {
  /**
   * How long the set of nodes must have been stable, in milliseconds. Default: `balanceAfterMs`.
   */
  afterMs?: number;
  /** Minimum difference between two nodes that triggers a move, in bytes. */
  imbalanceBytesMin?: number;
}

/** Timeouts and size limits of the backup. backup/backup.ts has the defaults. */
export interface BucketBounds {
  /**
   * Maximum duration of one backup run (*cycle*), in milliseconds. ⛔ A run that takes longer
   * doesn't write its *restore point*, the object that makes it restorable. The bucket's garbage
   * collection may by then have deleted objects that the restore point would refer to.
   */
  readonly cycleMsMax: number;
  readonly sweepEveryMs: number;
  /**
   * Time without a response or upload from a partition after which restore points proceed without
   * it (ms).
   */
  readonly silentMs: number;
  /**
   * The backup uploads a partition's new data as a separate object if it has at least this many
   * bytes. Less data shares an object with other partitions. The daily rewrite of the shared
   * objects uses a lower threshold (backup/uploads.ts).
   */
  readonly pieceBytes: number;
  /** Approximate maximum size of a tail object that several partitions share, in bytes. */
  readonly sharedBytes: number;
  readonly blockBytes: number;
  /**
   * Maximum number of sealed segments that a cycle uploads. With a larger backlog, the cycle waits.
   */
  readonly sealedUploadsMax: number;
  /** Maximum number of objects whose records one verification reads. */
  readonly sampleObjectsMax: number;
  /**
   * Minimum number of adjacent offloaded segments to combine into a manifest, unless fewer fill
   * one. At least 2.
   */
  readonly foldEntriesMin: number;
  /** Maximum number of segments in a new manifest. */
  readonly manifestSegmentsMax: number;
}

/**
 * Size limits of the delay lists: sorted on-disk indexes of a queue's delayed messages
 * (queues/delay_lists.ts).
 */
export interface ListBounds {
  /** Number of delayed messages above which they are written to a delay list. */
  readonly runsDelayed: number;
  /** Maximum size of a list's control record, in bytes. */
  readonly partBytes: number;
  /** Number of lists of similar size that are merged into one, from 2 to 36. */
  readonly merged: number;
}

/** Maximum node id. */
export const NODE_ID_MAX = 2 ** 31 - 1;
/** Maximum replication factor. */
export const REPLICATION_FACTOR_MAX = 7;
/** Maximum number of partitions per topic. */
export const PARTITIONS_MAX = 10_000;
/**
 * Upper bound of `maxFrameBytes`, the size limit of a client's request. Replication never splits an
 * append (replication/segment/whole_batch_read.ts). An append that didn't fit in one message
 * between nodes could not be copied, so its segment and all later ones could never be sealed.
 */
export const MAX_FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum payload size of the response to one inter-node consume or fetch, in bytes. */
export const READ_BYTES_MAX = 1024 * 1024;
/**
 * Maximum body size of an inter-node message: the largest client frame (16 MiB), plus headroom for
 * headers and for preceding records.
 */
export const MAX_BODY_BYTES: number = 18 * 1024 * 1024;
/** Maximum overhead of an inter-node message for the topic, positions and lengths, in bytes. */
const MESSAGE_HEAD_BYTES_MAX = 1024;
/**
 * Maximum size of an append, in bytes of encoded records. An append must fit in one inter-node
 * message, because replication never splits it (replication/segment/whole_batch_read.ts). The limit
 * leaves room for the rest of that message: its header, {@link READ_BYTES_MAX} of earlier records,
 * and later appends from the same block on disk (*frame*).
 */
export const APPEND_BYTES_MAX: number = MAX_BODY_BYTES - READ_BYTES_MAX -
  DEFAULT_LIMITS.frameBytesTarget - MESSAGE_HEAD_BYTES_MAX;
/**
 * `bootstrapWaitMs` for a cluster on several hosts. Nodes retry a connection to a peer within four
 * seconds.
 */
export const BOOTSTRAP_WAIT_MS = 5000;
/**
 * `bootstrapWaitMs` on a single host, where nodes reconnect much more often (`LOOPBACK_BACKOFF`).
 */
export const BOOTSTRAP_WAIT_LOOPBACK_MS = 500;
/**
 * Interval for rechecking an expired lease, in milliseconds. Metadata changes also trigger a check.
 */
export const LEASE_CHECK_MS = 100;
/**
 * Maximum time that a request waits for a leader, a seal or a quorum, in milliseconds. With the
 * default `failure.timeout.ms`, it outlasts a failover. It doesn't scale with that setting, because
 * clients have timeouts too.
 */
export const REQUEST_TIMEOUT_MS = 5000;
/** Timeout for another node to read or copy a complete segment, in milliseconds. */
export const COMPLETE_TIMEOUT_MS = 60_000;
/** Maximum number of messages in the response to one inter-node consume. */
export const CONSUME_ENTRIES_MAX = 4096;

const INT_MAX = 2 ** 31 - 1;

const SCRUB_RATE: SettingType<number | "auto"> = {
  ...RATE,
  validValues: `auto, ${RATE.validValues}`,
  isValid: (text) => text === "auto" || RATE.isValid(text),
  decode: (text) => text === "auto" ? text : RATE.decode(text),
  encode: (value) => value === "auto" ? value : RATE.encode(value),
};

/**
 * Minimum replication factor of the offsets topic. All groups and transactions stop if it is
 * unavailable.
 */
export const INTERNAL_REPLICATION_FACTOR_MIN = 3;

const INTERNAL_REPLICATION_FACTOR = {
  type: integer(1, REPLICATION_FACTOR_MAX),
  default: INTERNAL_REPLICATION_FACTOR_MIN,
  description:
    "Minimum replication factor of the internal topic for offsets and transactions. Its factor is also at least 3 " +
    "and at least default.replication.factor, and never decreases.",
  isReadOnly: true,
  kafka: { default: "3", difference: "A minimum. Values below 3 have no effect." },
};

/**
 * The node settings. `walrus serve` reads each from `--config` or its environment variable, and
 * stores it under its key in {@link NodeConfig}. Kafka's config APIs can change a setting at run
 * time unless it is read-only.
 *
 * ⛔ Each node may have its own values. So don't add a setting here that decides when replicated
 * data is deleted. Make it a cluster setting.
 */
export const NODE_SETTINGS = defineSettings("node", {
  autoCreateTopics: {
    name: "auto.create.topics.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether to create a missing topic when a Kafka client asks for it, as " +
      "producers do. A write over HTTP or the text protocol creates a topic only if the node " +
      "also runs with `--dev`.",
    kafka: { default: "true" },
  },
  numPartitions: {
    name: "num.partitions",
    type: integer(1, PARTITIONS_MAX),
    default: 1,
    description: "Default number of partitions for new topics.",
    hasFlag: true,
    kafka: { default: "1" },
  },
  replicationFactor: {
    name: "default.replication.factor",
    type: integer(1, REPLICATION_FACTOR_MAX),
    default: 3,
    description: "Default replication factor for new topics.",
    kafka: { default: "1", difference: "With fewer nodes, replicas are added as nodes join." },
  },
  offsetsReplicationFactor: {
    ...INTERNAL_REPLICATION_FACTOR,
    name: "offsets.topic.replication.factor",
  },
  transactionsReplicationFactor: {
    ...INTERNAL_REPLICATION_FACTOR,
    name: "transaction.state.log.replication.factor",
  },
  durability: {
    name: "fsync",
    type: FSYNC_POLICY,
    default: "each",
    description: "When to fsync: each (append), none or <n>ms.",
    isReadOnly: true,
    hasFlag: true,
    kafka: null,
  },
  maxFrameBytes: {
    name: "socket.request.max.bytes",
    type: byteCount(1024, MAX_FRAME_BYTES_MAX),
    default: MAX_FRAME_BYTES_MAX,
    description: "Maximum size of a client request.",
    isReadOnly: true,
    kafka: { default: "104857600", difference: "Can only be lowered." },
  },
  maxSegmentEntries: {
    name: "max.segment.entries",
    type: integer(1),
    // A compressed batch can hold several messages per byte. This default keeps a segment well
    // below 2^31 offsets.
    default: 1_000_000_000,
    description:
      "Number of messages at which a segment is sealed. If unset, segments that PUT writes to are sealed at 1000000.",
    isReadOnly: true,
    kafka: null,
  },
  groupInitialDelayMs: {
    name: "group.initial.rebalance.delay.ms",
    type: milliseconds(0, INT_MAX),
    default: 3000,
    description:
      "Time to wait for more members before a new group's first rebalance. 0 with --dev.",
    kafka: { default: "3000" },
  },
  transactionTimeoutMsMax: {
    name: "transaction.max.timeout.ms",
    type: milliseconds(1, INT_MAX),
    default: 900_000,
    description: "Maximum transaction timeout that a producer may request.",
    kafka: { default: "900000" },
  },
  monitorCheckMs: {
    name: "monitor.check.ms",
    type: milliseconds(1),
    default: 10_000,
    description: "Interval between background checks, such as the retention check.",
    isReadOnly: true,
    kafka: null,
  },
  failureTimeoutMs: {
    name: "failure.timeout.ms",
    type: milliseconds(FAILURE_TIMEOUT_MS_DEFAULT, FAILURE_TIMEOUT_MS_MAX),
    default: FAILURE_TIMEOUT_MS_DEFAULT,
    description:
      "Time without contact after which a node is failed over. The timeouts for elections, leases, " +
      "connections and stalled disks scale with it. Use the same value on all nodes.",
    isReadOnly: true,
    kafka: null,
  },
  repairAfterMs: {
    name: "repair.after.ms",
    type: milliseconds(FAILURE_TIMEOUT_MS_DEFAULT + 1),
    // Long enough that a restart or an upgrade does not trigger any copying.
    default: 60_000,
    description:
      "Time that a node must be unreachable before its replicas are re-created elsewhere.",
    isReadOnly: true,
    kafka: null,
  },
  balanceAfterMs: {
    name: "balance.after.ms",
    type: milliseconds(1),
    // Longer than the interval between two nodes in a rolling restart.
    default: 120_000,
    description: "Delay after a node starts or stops before leaders and segments are rebalanced.",
    isReadOnly: true,
    kafka: null,
  },
  moveBytesPerSecond: {
    name: "segment.move.bytes.per.second",
    type: RATE,
    default: 30_000_000,
    description: "Maximum rate for moving sealed segments to this node.",
    kafka: null,
  },
  compactionBytesPerSecond: {
    name: "log.cleaner.io.max.bytes.per.second",
    type: RATE,
    default: 50_000_000,
    description: "Maximum read rate of the log cleaner.",
    kafka: {
      default: "1.7976931348623157E308",
      difference: "Counts only reads. 0 pauses compaction, and -1 means no limit.",
    },
  },
  scrubBytesPerSecond: {
    name: "scrub.bytes.per.second",
    type: SCRUB_RATE,
    default: "auto",
    description: "Read rate of the scrub. With auto, a full scrub takes at most 14 days.",
    isReadOnly: true,
    kafka: null,
  },
  backupBytesPerSecond: {
    name: "backup.bytes.per.second",
    type: RATE,
    default: UNLIMITED_RATE,
    description: "Maximum rate of this node's uploads to the bucket.",
    isReadOnly: true,
    kafka: null,
  },
});

/**
 * Asserts that the configuration is consistent. The CLI has already validated the flags, so a
 * failure is a bug.
 */
export function checkConfig(config: NodeConfig): void {
  assert(config.nodeId >= 1 && config.nodeId <= NODE_ID_MAX, "the node id is in range");
  assert(config.clients.length >= 1, "a node has at least one client listener");
  assert(config.maxSegmentEntries >= 1, "a segment holds at least one message");
  assert(config.replicationFactor >= 1, "a segment has at least one replica");
  assert(
    config.maxFrameBytes <= MAX_FRAME_BYTES_MAX,
    "a client frame fits in an inter-node message",
  );
  assert(
    MAX_FRAME_BYTES_MAX < APPEND_BYTES_MAX,
    "a client frame fits in an append",
  );
  assert(
    config.failureTimeoutMs < config.repairAfterMs,
    "failover starts before repair",
  );
}
