/**
 * A node's configuration and the table of its settings, and the time limits and bounds that depend on each other.
 *
 * @module
 */

// The command line loads this file for its flags, but not the whole storage engine.
import { DEFAULT_LIMITS, type StorageLimits } from "../../storage/layout/limits.ts";
import { type Address, assert } from "../../world/mod.ts";
import type { Passwords } from "./passwords.ts";
import {
  BOOLEAN,
  byteCount,
  bytesPerSecond,
  defineSettings,
  DURABILITY,
  integer,
  milliseconds,
  type ValuesOf,
} from "./setting.ts";

/** The decoded values of {@link NODE_SETTINGS}. */
export type NodeSettingValues = ValuesOf<typeof NODE_SETTINGS>;

/** The settings that the node's parts read from its configuration. They read the others from `NodeSettings`. */
type RequiredSetting =
  | "durability"
  | "maxFrameBytes"
  | "maxSegmentBytes"
  | "maxSegmentEntries"
  | "monitorCheckMs"
  | "repairAfterMs"
  | "replicationFactor";

/** Everything that `startNode` needs to know besides its world. It includes the static values of the node's settings. */
export interface NodeConfig
  extends
    Pick<NodeSettingValues, RequiredSetting>,
    Partial<Omit<NodeSettingValues, RequiredSetting>> {
  /** 1 to 2^31 − 1, unique in the cluster. */
  nodeId: number;
  /** The address to listen on for other nodes. With port 0 the system chooses one. */
  raft: Address;
  /** The host that other nodes connect to. It may differ from the one that is bound. */
  raftAdvertiseHost: string;
  /**
   * Where to listen for clients: one listener, or one for each network that clients are in. All nodes have them in the
   * same order.
   */
  clients: readonly ClientListenerConfig[];
  /** The data centre or rack that the node is in. Replicas are spread over zones. Default: none. */
  zone?: string;
  /** The machine that the node runs on. Replicas are spread over machines. Default: the node has one of its own. */
  machine?: string;
  /** Whether appends of text clients create topics, too. Otherwise only Kafka clients do. Default: false. */
  isAutoCreateForText?: boolean;
  /** Any member of the cluster to join. `null`: an empty directory becomes a new cluster. */
  join: Address | null;
  /**
   * Further members, to ask in turn with that one. ⛔ Without `join`, a node with an empty disk creates a cluster only when
   * most of them say that they have none: it may have lost the disk.
   */
  otherMembers?: readonly Address[];
  /** How long a node waits for calls from an existing cluster before it creates a new one, milliseconds. Default: 0. */
  bootstrapWaitMs?: number;
  /** A lower limit for segments that `PUT` appends to, as in the original Walrus. Default: none. */
  maxTextSegmentEntries?: number;
  /** After so much silence of a leader, other nodes seal its segments, milliseconds. */
  failoverMs: number;
  /** What the node does with the `objectStore` of its world. Default: it has none. */
  bucket?: BucketConfig;
  /** Memory budget of the process, in bytes (memory_budget.ts). Default: 4 GiB. */
  memoryBytes?: number;
  /** The passwords that clients and other nodes must give. They may change while the node runs. Default: none. */
  passwords?: Passwords;
  /** Whether the host is a proxy that may name its clients. Default: none is. */
  isProxy?: (host: string) => boolean;
  /** Lets a node with an empty disk join a cluster that has users (membership/cluster_keys.ts). Default: none. */
  joinToken?: string;
  /** Returns the files of the web console. Called for the first browser. Default: there is no console. */
  loadConsole?: () => Promise<ConsoleFiles>;
  /** Whoever gives this token has full access at this node. It should be in the data directory only. Default: none. */
  localToken?: string;
  /** Whether Prometheus needs no login. Default: it does, once there are users or a password. */
  hasPublicMetrics?: boolean;
  /** For reports and handshakes. */
  version: string;
  /** Bounds without a flag. Simulations make them so small that they reach each of them. */
  bounds?: NodeBounds;
}

/** See {@link NodeConfig.bucket}. */
export interface BucketConfig {
  /** From one round of the backup to the next, milliseconds. */
  everyMs: number;
  /** How long the bucket keeps what was deleted in the cluster, milliseconds. */
  keepMs: number;
}

/** The addresses at `--join`, without the node's own. */
export function membersOf({ join, otherMembers = [] }: NodeConfig): readonly Address[] {
  return join === null ? otherMembers : [join, ...otherMembers];
}

/** The files of the web console by name, compressed with gzip. */
export type ConsoleFiles = Readonly<Record<string, Uint8Array<ArrayBuffer>>>;

/** An address for clients. */
export interface ClientListenerConfig {
  /** The address to listen on. With port 0 the system chooses one. */
  listen: Address;
  /** The address that clients are told. With port 0 it has the port that the node listens on. Default: `listen`. */
  advertised?: Address;
}

/** See {@link NodeConfig.bounds}. Missing ones have their defaults. */
export interface NodeBounds {
  storage?: Partial<StorageLimits>;
  /** The store's disk reserve, bytes (storage/writing/reserve.ts). None if only `storage` is given. */
  reserve?: { bytes: number; aheadBytes: { min: number; max: number } };
  /** Entries of the metadata log between two snapshots. */
  raftSnapshotEntries?: number;
  /** Bytes of records in one message to another replica. One long append may exceed it. */
  messageBytes?: number;
  /** After so many payload bytes a segment's log gets a new table of producers (leader/batch_appender.ts). */
  producersEveryBytes?: number;
  /** A longer append is sent before its predecessor is committed (partitions/append/partition_queue.ts). */
  earlyGroupBytes?: number;
  /** How long the topic of cursors keeps tombstones, milliseconds. */
  offsetTombstoneMs?: number;
  /** Memory for the keys in a run of compaction, bytes. */
  keyBytes?: number;
  /** Memory for the keys of all tables, bytes. */
  tableBytes?: number;
  lists?: ListBounds;
  bucket?: Partial<BucketBounds>;
  rebalance?: RebalanceBounds;
}

/** When sealed segments move for space (repair/rebalancer.ts). */
export interface RebalanceBounds {
  /** How long the nodes must have been the same, milliseconds. Default: `balanceAfterMs`. */
  afterMs?: number;
  /** A smaller difference between two nodes begins no moves, bytes. */
  imbalanceBytesMin?: number;
}

/** The times and sizes of the backup (backup/backup.ts has their defaults). */
export interface BucketBounds {
  /** ⛔ A longer round leaves no moment, milliseconds. The sweep relies on that. */
  readonly cycleMsMax: number;
  readonly sweepEveryMs: number;
  /** After so long without an answer or upload of a partition, moments go on without it, milliseconds. */
  readonly silentMs: number;
  /** Minimum size of a piece that gets its own object, in bytes. The daily rewrite has a lower limit (backup/uploads.ts). */
  readonly pieceBytes: number;
  /** A tail object that partitions share has about so many bytes at most. */
  readonly sharedBytes: number;
  readonly blockBytes: number;
  /** A round that would upload more sealed segments waits until fewer lack their objects. */
  readonly sealedUploadsMax: number;
  /** Maximum number of objects whose records one verification reads. */
  readonly sampleObjectsMax: number;
  /** A fold waits for this number of adjacent entries, unless they fill a manifest. At least 2. */
  readonly foldEntriesMin: number;
  /** Maximum number of segments in a new manifest. */
  readonly manifestSegmentsMax: number;
}

/** The sizes of the lists in which queues keep delayed messages (queues/delay_lists.ts). */
export interface ListBounds {
  /** More delayed messages than these become a list. */
  readonly runsDelayed: number;
  /** The longest control record of a list. */
  readonly partBytes: number;
  /** So many lists of a size become one: 2 to 36. */
  readonly merged: number;
}

/** Largest node id. */
export const NODE_ID_MAX = 2 ** 31 - 1;
/** Largest replication factor. */
export const REPLICATION_FACTOR_MAX = 7;
/** Partitions of a topic at most. */
export const PARTITIONS_MAX = 10_000;
/**
 * Upper bound of `maxFrameBytes`. Nodes pass on in one piece what a client sends in one piece
 * (replication/segment/whole_batch_read.ts). If it were too long for a message, its segment and all later ones could
 * never be sealed.
 */
export const MAX_FRAME_BYTES_MAX = 16 * 1024 * 1024;
/** Payload bytes in the reply to one consume or fetch between nodes. */
export const READ_BYTES_MAX = 1024 * 1024;
/**
 * Body of the longest message between nodes: the largest frame of a client, 16 MiB, and room for what a message adds, which
 * may include other records before it.
 */
export const MAX_BODY_BYTES: number = 18 * 1024 * 1024;
/** The bytes besides the records in a message between nodes: topic, positions, lengths. */
const MESSAGE_HEAD_BYTES_MAX = 1024;
/**
 * The longest append, bytes of packed records. A message to another node holds it, up to {@link READ_BYTES_MAX} of what is
 * before it, and the appends behind it that are in its last frame (replication/segment/whole_batch_read.ts).
 */
export const APPEND_BYTES_MAX: number = MAX_BODY_BYTES - READ_BYTES_MAX -
  DEFAULT_LIMITS.frameBytesTarget - MESSAGE_HEAD_BYTES_MAX;
/** Default of `failoverMs`. Nodes send a heartbeat every 250 ms, so several of them fit in. */
export const FAILOVER_MS_DEFAULT = 1000;
/** `bootstrapWaitMs` on a network: a node that looks for another one calls it again within four seconds. */
export const BOOTSTRAP_WAIT_MS = 5000;
/** `bootstrapWaitMs` on one machine, where nodes call each other much more often (`LOOPBACK_BACKOFF`). */
export const BOOTSTRAP_WAIT_LOOPBACK_MS = 500;
/** How often an expired lease is checked, besides at changes of metadata, milliseconds (spec/DESIGN.md §6). */
export const LEASE_CHECK_MS = 100;
/** How long a node may append after it last heard a Raft majority, milliseconds. */
export const LEASE_MS = 1500;
/** How long a request may wait for a leader, a seal or a majority before it fails, milliseconds. */
export const REQUEST_TIMEOUT_MS = 5000;
/** How long another node may take to read or copy a whole segment, milliseconds. */
export const COMPLETE_TIMEOUT_MS = 60_000;
/** Graceful shutdown, step 1: how long the node waits until the others know that it stops, milliseconds. */
export const SET_AVAILABILITY_TIMEOUT_MS = 500;
/** Step 2: how long it waits until its segments are handed over, milliseconds. */
export const HANDOVER_TIMEOUT_MS = 2000;
/** Step 3: how long it waits until another node leads Raft, milliseconds. */
export const TRANSFER_TIMEOUT_MS = 1000;
/** Step 4: how long it waits for a pause in the requests of Kafka's producers, milliseconds. */
export const CLIENT_DRAIN_TIMEOUT_MS = 200;
/**
 * Then they get so long to connect elsewhere, milliseconds. This node's end gives the others work, which would delay their
 * first answers.
 */
export const CLIENTS_MOVE_MS = 100;
/** Then: how long it waits until its clients have their responses, milliseconds. */
export const DRAIN_TIMEOUT_MS = 1000;
/** Step 5: how long it waits until segments that it got meanwhile are handed over, milliseconds. */
export const LAST_HANDOVER_TIMEOUT_MS = 1000;
/** Step 6: how long it waits until its last replies have arrived, milliseconds. */
export const AWAIT_DRAINED_TIMEOUT_MS = 2000;
/** Bound of all steps together. Many tools kill a process after ten seconds: this leaves two for the final writes. */
const STOP_MS_MAX = 8000;
/** Entries in the reply to one consume between nodes. */
export const CONSUME_ENTRIES_MAX = 4096;

const INT_MAX = 2 ** 31 - 1;

/**
 * The settings of nodes. `walrus serve` reads each from `--config` or its environment variable, and puts it into
 * {@link NodeConfig} under its key. Kafka's config APIs change those that are not read-only while the node runs.
 */
export const NODE_SETTINGS = defineSettings("node", {
  autoCreateTopics: {
    name: "auto.create.topics.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether a topic is created when a Kafka or HTTP client first uses it.",
  },
  numPartitions: {
    name: "num.partitions",
    type: integer(1, PARTITIONS_MAX),
    default: 1,
    description: "Default partition count of new topics.",
    hasFlag: true,
  },
  replicationFactor: {
    name: "default.replication.factor",
    type: integer(1, REPLICATION_FACTOR_MAX),
    default: 3,
    description: "Default replication factor of new topics.",
  },
  durability: {
    name: "fsync",
    type: DURABILITY,
    default: "each",
    description: "When appends are synced: each, none or <n>ms.",
    isReadOnly: true,
    hasFlag: true,
  },
  maxFrameBytes: {
    name: "socket.request.max.bytes",
    type: byteCount(1024, MAX_FRAME_BYTES_MAX),
    default: MAX_FRAME_BYTES_MAX,
    description: "Maximum size of a client's request.",
    isReadOnly: true,
  },
  maxSegmentBytes: {
    name: "max.segment.bytes",
    type: byteCount(1),
    default: 1024 ** 3,
    description: "Size at which a segment is sealed, unless its topic has segment.bytes.",
    isReadOnly: true,
  },
  maxSegmentEntries: {
    name: "max.segment.entries",
    type: integer(1),
    // Compressed batches can have several entries in a byte. This keeps a segment well below 2^31 offsets.
    default: 1_000_000_000,
    description:
      "Message count at which a segment is sealed. Unless it is set, PUT seals at 1000000.",
    isReadOnly: true,
  },
  groupInitialDelayMs: {
    name: "group.initial.rebalance.delay.ms",
    type: milliseconds(0, INT_MAX),
    default: 3000,
    description: "Time for which a new group waits for more members. With --dev: 0.",
  },
  transactionTimeoutMsMax: {
    name: "transaction.max.timeout.ms",
    type: milliseconds(1, INT_MAX),
    default: 900_000,
    description: "Maximum transaction timeout that a producer may request.",
  },
  monitorCheckMs: {
    name: "monitor.check.ms",
    type: milliseconds(1),
    default: 10_000,
    description: "Interval of the background checks, such as those for retention.",
    isReadOnly: true,
  },
  repairAfterMs: {
    name: "repair.after.ms",
    type: milliseconds(FAILOVER_MS_DEFAULT + 1),
    // Long enough for a restart or an upgrade, which should not copy anything.
    default: 60_000,
    description: "Time for which a node must be unreachable before its replicas are re-created.",
    isReadOnly: true,
  },
  balanceAfterMs: {
    name: "balance.after.ms",
    type: milliseconds(1),
    // Longer than the pause between two nodes of a rolling restart.
    default: 120_000,
    description: "Time since a node last started or stopped before leaders and segments move.",
    isReadOnly: true,
  },
  moveBytesPerSecond: {
    name: "segment.move.bytes.per.second",
    type: bytesPerSecond(0),
    default: 30_000_000,
    description: "Maximum rate at which sealed segments move to the node. 0 disables moves.",
  },
  compactionBytesPerSecond: {
    name: "log.cleaner.io.max.bytes.per.second",
    type: bytesPerSecond(0),
    default: 50_000_000,
    description: "Maximum rate at which compaction reads. 0 disables compaction.",
  },
  scrubBytesPerSecond: {
    name: "scrub.bytes.per.second",
    type: bytesPerSecond(-1),
    default: -1,
    description: "Rate at which the scrub reads. -1: all data in 14 days. 0 disables the scrub.",
    isReadOnly: true,
  },
  backupIntervalMs: {
    name: "backup.interval.ms",
    type: milliseconds(1000),
    default: 60_000,
    description: "Interval between two backup cycles.",
    isReadOnly: true,
  },
  backupRetentionMs: {
    name: "backup.retention.ms",
    type: milliseconds(0),
    default: 7 * 86_400_000,
    description: "Time for which the bucket retains data that the cluster has deleted.",
    isReadOnly: true,
  },
  backupBytesPerSecond: {
    name: "backup.bytes.per.second",
    type: bytesPerSecond(0),
    default: 0,
    description: "Maximum rate at which the node uploads to the bucket. 0: no limit.",
    isReadOnly: true,
  },
});

/**
 * Asserts that the configuration is consistent. The command line has checked its flags before, so a failure is a bug.
 */
export function checkConfig(config: NodeConfig): void {
  assert(config.nodeId >= 1 && config.nodeId <= NODE_ID_MAX, "the node id is in range");
  assert(config.clients.length >= 1, "a node listens for clients");
  assert(config.maxSegmentEntries >= 1, "a segment holds at least one entry");
  assert(config.replicationFactor >= 1, "a segment has at least one replica");
  assert(
    config.maxFrameBytes <= MAX_FRAME_BYTES_MAX,
    "a client's frame fits into a message between nodes",
  );
  assert(
    MAX_FRAME_BYTES_MAX < APPEND_BYTES_MAX,
    "a message to another node holds a client's frame",
  );
  assert(
    config.failoverMs < config.repairAfterMs,
    "a leader is replaced before its replicas are copied",
  );
  assert(LEASE_CHECK_MS < LEASE_MS, "a lease is checked more often than it expires");
  assert(
    LEASE_MS < REQUEST_TIMEOUT_MS,
    "a request lasts longer than the lease that it may wait for",
  );
  const stopMs = SET_AVAILABILITY_TIMEOUT_MS + HANDOVER_TIMEOUT_MS + TRANSFER_TIMEOUT_MS +
    CLIENT_DRAIN_TIMEOUT_MS + CLIENTS_MOVE_MS + DRAIN_TIMEOUT_MS +
    LAST_HANDOVER_TIMEOUT_MS + AWAIT_DRAINED_TIMEOUT_MS;
  assert(stopMs < STOP_MS_MAX, "a graceful shutdown ends before a supervisor kills the process");
}
