/**
 * The commands of the metadata state machine. One table defines the type and the encoding of each
 * command. Snapshots reuse some of the field codecs.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | metadata version, 1 to {@link METADATA_FORMAT} |
 * | 1 | kind: its index in {@link COMMANDS} |
 * | … | the command's fields |
 *
 * A cluster writes a metadata version only after all nodes can read it. See `versions.ts`.
 *
 * @module
 */

import {
  type AclBinding,
  OPERATIONS,
  type Quota,
  RESOURCES,
  type ScramKeys,
  type ScramMechanism,
  type SettingValues,
} from "../common/mod.ts";
import { METADATA_FORMAT, METADATA_FORMAT_MIN } from "../common/metadata_version.ts";
import type { FsyncPolicy } from "../../storage/common/mod.ts";
import {
  type Address,
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  dictionaryList,
  type Field,
  list,
  MalformedError,
  mapped,
  oneOf,
  orNull,
  sha256Field,
  string,
  struct,
  timestamp,
  u32,
  u64,
  u8,
} from "../../world/mod.ts";
import { rangeSummary, unfoldedSegment } from "./backup/folded_fields.ts";
import { messageDigest, mirrorSpec, mirrorStop } from "./mirror/mirror_info.ts";

export { METADATA_FORMAT, METADATA_FORMAT_MIN };

/** The program that a node runs. */
export interface NodeBuild {
  /** The release, such as `0.1.0`. */
  version: string;
  commit: string;
  /** The newest metadata version that it supports. */
  formatMax: number;
}

/** A node's registration: its addresses and the identity of its data directory. */
export interface NodeInfo {
  id: number;
  /** UUID generated when the node's data directory was created. */
  incarnation: string;
  raftHost: string;
  raftPort: number;
  /** Advertised host of the first client listener. */
  clientHost: string;
  clientPort: number;
  /** Advertised addresses of the other client listeners, in order. Default: none. */
  otherClientAddresses?: readonly Address[];
  /** The node's data center or rack. Default: unknown. */
  zone?: string;
  /** The host that the node runs on. Default: unknown. */
  machine?: string;
  /** UUID generated each time the node starts. */
  nodeEpoch: string;
  /**
   * Key that new cluster secrets are encrypted with (`sealed_secret.ts`). Absent until a restored
   * node starts.
   */
  publicKey?: string;
  /** The startup values that concern other nodes: cluster settings and `fsync`. Default: none. */
  settings?: SettingValues;
  /** Absent until a restored node starts. */
  build?: NodeBuild;
}

/** The SCRAM keys that verify a password for one mechanism. They don't reveal the password. */
export interface ScramCredential extends ScramKeys {
  readonly mechanism: ScramMechanism;
}

/**
 * Returns the node's advertised address for a listener, given by its zero-based index. Falls back
 * to the first listener if the node doesn't have that one.
 */
export function clientAddressOf(node: NodeInfo, listener: number): Address {
  const first = { host: node.clientHost, port: node.clientPort };
  return node.otherClientAddresses?.[listener - 1] ?? first;
}

/** Codec for settings, as a list of name-value pairs. */
export const topicSettings: Field<SettingValues> = mapped(
  list(struct({ name: string, value: string })),
  {
    from: (settings) => Object.entries(settings).map(([name, value]) => ({ name, value })),
    to: (pairs) => Object.fromEntries(pairs.map(({ name, value }) => [name, value])),
  },
);

/** Codec for {@link NodeInfo}. Snapshots and join requests also use it. */
export const nodeInfo: Field<NodeInfo> = mapped(
  struct<Required<Omit<NodeInfo, "build">> & { build: NodeBuild | null }>({
    id: u32,
    incarnation: string,
    raftHost: string,
    raftPort: u32,
    clientHost: string,
    clientPort: u32,
    nodeEpoch: string,
    zone: string,
    machine: string,
    publicKey: string,
    otherClientAddresses: list(struct<Address>({ host: string, port: u32 })),
    settings: topicSettings,
    build: orNull(struct<NodeBuild>({ version: string, commit: string, formatMax: u8 })),
  }),
  {
    from: (node) => ({
      zone: "",
      machine: "",
      publicKey: "",
      otherClientAddresses: [],
      settings: {},
      build: null,
      ...node,
    }),
    to: ({ build, otherClientAddresses: others, machine, publicKey, settings, zone, ...node }) => ({
      ...node,
      ...build !== null && { build },
      ...zone !== "" && { zone },
      ...machine !== "" && { machine },
      ...publicKey !== "" && { publicKey },
      ...Object.keys(settings).length > 0 && { settings },
      ...others.length > 0 && { otherClientAddresses: others },
    }),
  },
);

/** Codec for a topic's durability. `null` selects the node's default. */
export const durability: Field<FsyncPolicy | null> = orNull(
  mapped<FsyncPolicy, { kind: "each" | "none" | "ms"; ms: number }>(
    struct({ kind: oneOf(["each", "none", "ms"]), ms: u32 }),
    {
      from: (value) =>
        typeof value === "object" ? { kind: "ms", ms: value.ms } : { kind: value, ms: 0 },
      to: ({ kind, ms }) => kind === "ms" ? { ms } : kind,
    },
  ),
);

/**
 * The retention limits of a topic. A sealed segment is deleted once any limit is exceeded.
 * `null` disables a limit. If no limit is set, all data is retained.
 */
export interface Retention {
  /** Payload bytes. */
  bytes: number | null;
  /** Time since the segment was sealed, in milliseconds. */
  ms: number | null;
  entries: number | null;
}

/** Unlimited retention. */
export const KEEP_ALL: Retention = { bytes: null, ms: null, entries: null };

/** Codec for a user's SCRAM credentials. */
export const credentials: Field<readonly ScramCredential[]> = list(struct<ScramCredential>({
  mechanism: oneOf(["SCRAM-SHA-256", "SCRAM-SHA-512"]),
  iterations: u32,
  salt: bytes,
  storedKey: bytes,
  serverKey: bytes,
}));

/** Codec for a user's quota. */
export const quota: Field<Quota> = struct<Quota>({
  producerByteRate: orNull(u64),
  consumerByteRate: orNull(u64),
  connections: orNull(u64),
  partitions: orNull(u64),
  groupBytes: orNull(u64),
});

/** Codec for the ACLs of one principal. */
export const acls: Field<readonly AclBinding[]> = list(struct<AclBinding>({
  operation: oneOf(OPERATIONS),
  resource: oneOf(RESOURCES),
  isPrefix: bool,
  name: string,
}));

/** Codec for `PartitionInfo.lost`. */
export const lostOffsets: Field<{ first: number; end: number } | null> = orNull(
  struct({ first: u64, end: u64 }),
);

/** Codec for a list of node ids. */
export const nodeIds: Field<readonly number[]> = list(u32);

/** The requested replica assignment of each partition. See `PartitionInfo.assigned`. */
export type Assignments = readonly (readonly number[])[];

/** The initial placement of a new partition. */
export interface FirstNodes {
  /** Leader of the first segment. It must be one of `replicas`. */
  leader: number;
  replicas: readonly number[];
  /** See `PartitionInfo.assigned`. */
  assigned?: readonly number[];
}

/** Dictionary-encoded, because thousands of partitions share a few placements. */
const segmentNodes: Field<readonly FirstNodes[]> = dictionaryList(mapped(
  struct<Required<FirstNodes>>({ leader: u32, replicas: nodeIds, assigned: nodeIds }),
  {
    from: (nodes: FirstNodes) => ({ assigned: [], ...nodes }),
    to: ({ assigned, ...nodes }) => assigned.length > 0 ? { ...nodes, assigned } : nodes,
  },
));
const nodeId = struct({ id: u32 });
const repair = struct({
  partition: string,
  segment: u32,
  node: u32,
  /**
   * ⛔ The segment's count of replica set changes (`SegmentInfo.replicaChanges`), read before the
   * proposer checked the replicas' contents. The command is rejected if the count has changed
   * since, because that check was then made on an outdated replica set.
   */
  expectedChanges: u32,
});

/**
 * Identifies a segment's object in the bucket. See `SegmentInfo.stored` and `SegmentInfo.sha256`.
 */
export interface StoredObject {
  readonly prefix: string;
  readonly sha256: string;
}

/** Identifies a log written by compaction. */
const REWRITE = { partition: string, topicEpoch: u32, generation: u32 };

/** Identifies a folded range. Retention changes neither its last segment nor its manifest. */
const MANIFEST = { partition: string, lastNumber: u32, sha256: sha256Field };

/**
 * Identifies the logs of sealed segments and the digests of their objects. See
 * `SegmentInfo.sha256`.
 */
const logs = list(
  struct({ partition: string, segment: u32, generation: u32, sha256: orNull(sha256Field) }),
);

const NEW_TOPIC = {
  topic: string,
  replicationFactor: u32,
  /** The fsync policy of the topic's replicas. */
  durability,
  partitions: segmentNodes,
  /**
   * The number of each partition's first segment. It is 1, unless a topic with this name was
   * deleted. It must then exceed all segment numbers of that topic, or the command is a no-op. ⛔
   * Segment numbers are never reused, because a disk may still have data under the old numbers.
   */
  firstSegment: u32,
  settings: topicSettings,
  /**
   * The principal whose partition quota the topic counts against. Empty for internal topics, or if
   * unknown.
   */
  owner: string,
};

/** Identifies a mirrored topic. */
const COPY = { mirror: string, topic: string, topicEpoch: u32 };

/**
 * The fields of each command. Add new commands at the end, because a command is encoded by its
 * index.
 */
const COMMANDS = {
  /**
   * Registers a node, or updates its addresses and node epoch. Rejected if the id has a different
   * incarnation.
   */
  registerNode: nodeInfo,
  /**
   * Creates a topic and the first segment of each partition. No-op if the topic exists. Rejected if
   * it would exceed the owner's partition quota.
   */
  createTopic: struct(NEW_TOPIC),
  /**
   * ⛔ Seals the given segment at exactly `count` messages, if it is in the expected state, and
   * opens the next segment. Applying the command twice has the same effect as applying it once.
   *
   * The command names the run of the leader's process that counted the messages
   * (`expectedNodeEpoch`). That prevents this race:
   * 1. The leader of a segment with one replica proposes a seal at 10 messages, and crashes.
   * 2. It restarts, appends message 11 and acknowledges it.
   * 3. If the old proposal were accepted now, message 11 would be lost.
   */
  sealSegment: struct({
    partition: string,
    segment: u32,
    /**
     * Says who seals. A leader that seals its own segment passes its node epoch (the id of its
     * current run), and the segment must still be open and led by that run. A recovery passes
     * `null`, and `beginSeal` must have been applied.
     */
    expectedNodeEpoch: orNull(string),
    /** Number of messages. */
    count: u64,
    /**
     * Number of messages and control records. The segment's log ends at this position on every
     * replica.
     */
    length: u64,
    /** Total payload bytes of the messages, for status reports. */
    bytes: u64,
    /**
     * Set by a recovery if too many replicas may have lost acknowledged writes. Status reports show
     * the flag.
     */
    mayHaveLost: bool,
    /** The shared cursor at the end of the segment: the offset that the next `GET` returns. */
    cursor: u64,
    nextLeader: u32,
    nextReplicas: nodeIds,
    /** Time of the seal on the proposer's clock, in Unix milliseconds. */
    sealedMs: u64,
    /**
     * Largest message timestamp in the segment, in Unix milliseconds, or −1 if there is none or it
     * is unknown.
     */
    timestampMsMax: timestamp,
    /** Whether the segment's log contains producer state. See `PartitionInfo.producersSegment`. */
    hasProducers: bool,
    /** Whether the segment's log contains a queue snapshot. See `PartitionInfo.queuesSegment`. */
    hasQueues: bool,
    /** The new `PartitionInfo.listsFrom`. Used only with `hasQueues`. */
    listsFrom: orNull(u32),
    /** Bytes of control records that are not included in `bytes`. See `SegmentInfo.stateBytes`. */
    extraBytes: u64,
    /**
     * First offset of the oldest transaction open at the segment's end, or `null`. Used only with
     * `hasProducers`.
     */
    firstUnstableOffset: orNull(u64),
    /**
     * First offset of the oldest transaction aborted in the segment, or `null`. Used only with
     * `hasProducers`.
     */
    abortedFrom: orNull(u64),
  }),
  /**
   * ⛔ Starts a recovery. The segment's leader must stop if it is still running, and only a recovery
   * can seal the segment from then on. Has no effect unless the segment is open.
   */
  beginSeal: struct({ partition: string, segment: u32 }),
  /** Stops placing new segments on the node, and moves its replicas to other nodes. */
  drainNode: nodeId,
  /** Removes a drained node. Rejected while the node has a replica. */
  removeNode: nodeId,
  /**
   * Adds a node with a complete, verified copy to a sealed segment's replica set. No-op if it is
   * already a member.
   */
  addReplica: repair,
  /** Removes a node from a sealed segment's replica set. ⛔ Rejected for the last replica. */
  dropReplica: repair,
  /**
   * Finalizes an upgrade. Rejected unless all nodes support the version. The version never
   * decreases.
   */
  raiseFormat: struct({ format: u8 }),
  /**
   * Deletes a topic and its partitions. No-op if `TopicInfo.topicEpoch` differs, which means that
   * the topic was re-created.
   */
  deleteTopic: struct({ topic: string, topicEpoch: u32 }),
  /**
   * Deletes the partition's sealed segments before `firstSegment`. Retention and a client's
   * DeleteRecords request both use it, and only DeleteRecords sets `firstOffset`. In that case, the
   * segments with the latest producer or queue state are kept, although consumers can no longer
   * read them. The leader deletes them after it has copied that state to the open segment.
   */
  trimPartition: struct({
    partition: string,
    firstSegment: u32,
    /**
     * The new log start offset, which lies in `firstSegment`, or 0 for none. ⛔ The proposer has
     * checked that it doesn't exceed the high watermark.
     */
    firstOffset: u64,
  }),
  /** Changes a topic's settings. No-op if the topic was re-created. */
  changeSettings: struct({
    topic: string,
    topicEpoch: u32,
    settings: topicSettings,
    /**
     * The settings that the client read. Only the difference is applied, which preserves concurrent
     * changes.
     */
    before: topicSettings,
  }),
  /**
   * Like `drainNode`, for a node that is permanently down. Recoveries stop waiting for it.
   * ⛔ Records that exist only on this node are lost, and each affected seal is marked as possible
   * data loss.
   */
  declareNodeLost: nodeId,
  /**
   * Adds partitions to a topic. No-op if the topic was re-created, or if its partition count is not
   * `from`. The new partitions count against the quota of the topic's owner, not that of the
   * caller.
   */
  addPartitions: struct({
    topic: string,
    topicEpoch: u32,
    from: u32,
    partitions: segmentNodes,
    addedMs: u64,
  }),
  /** Creates a user, or updates the non-null fields of an existing one. */
  putUser: struct({
    name: string,
    /**
     * ⛔ Replaces the credentials of all mechanisms, so that no old password stays valid. `null`
     * keeps them.
     */
    credentials: orNull(credentials),
    quota: orNull(quota),
    /** Random bytes. The value for the first user becomes `UserTable.secret`. */
    secret: bytes,
    /**
     * The user's expected version. 0 requires that the user doesn't exist, and `null` skips the
     * check.
     */
    expectedVersion: orNull(u64),
  }),
  /**
   * Sets new credentials, and keeps the current ones as `UserInfo.old`. With `null`, only discards
   * the old ones.
   */
  rotatePassword: struct({ name: string, credentials: orNull(credentials), expectedVersion: u64 }),
  /**
   * Removes a user and its ACLs. Rejected for the last user, because that would disable
   * authentication.
   */
  removeUser: struct({ name: string }),
  /**
   * Adds and removes ACLs of a principal. Adding an existing ACL or removing an absent one is a
   * no-op.
   */
  alterAcls: struct({ user: string, add: acls, remove: acls }),
  /**
   * Starts a compaction of `segment`, and possibly of later segments, and cancels the previous one.
   * It allocates the partition's next *generation*, a version number that names the new log. ⛔
   * Create that log only after this command is applied. Nodes delete every log whose generation is
   * neither in use nor being written.
   */
  beginRewrite: struct({ ...REWRITE, segment: u32, node: u32, nodeEpoch: string }),
  /**
   * Atomically replaces adjacent sealed segments with the log that compaction has written from
   * them. ⛔ Rejected if another rewrite has begun since, if the segments have changed, or if fewer
   * than a majority of the replicas have the new log.
   */
  replaceSegments: struct({
    ...REWRITE,
    segments: list(struct({ number: u32, generation: u32 })),
    /** Number of offsets in the log, including gaps. */
    count: u64,
    bytes: u64,
    timestampMsMax: timestamp,
    /** ⛔ Each of these nodes has synced the complete log, with the same digest. */
    replicas: nodeIds,
    /**
     * Producer and queue state up to this segment has been copied to a later segment. 0 if none
     * has.
     */
    carriedOver: u32,
    /**
     * Whether the log retains all committed messages. If so, the topic doesn't have to be a
     * compacted topic.
     */
    keepsMessages: bool,
    /** The log's object in the bucket, or `null` if the log was not uploaded. */
    object: orNull(struct<StoredObject>({ prefix: string, sha256: sha256Field })),
  }),
  /** Finishes a compaction run. `generation` is that of the run's last log. */
  endCompaction: struct({
    ...REWRITE,
    /** See `CompactionInfo`. `null` if the run was aborted. */
    result: orNull(struct({
      cleanedBefore: u64,
      readBefore: u64,
      /** All tombstones below this offset have been removed. */
      purgedBefore: u64,
      /** Whether the newly cleaned range contains tombstones. */
      hasTombstones: bool,
      /**
       * Wall-clock time after the run's last `replaceSegments`, in Unix milliseconds, or 0 if
       * unknown.
       */
      ms: u64,
      keyless: u64,
    })),
  }),
  /**
   * Creates a queue. No-op if the queue exists, if the topic was re-created, or if automatic
   * creation is not allowed (see `QueueTable.rejectionOf()`).
   */
  createQueue: struct({
    name: string,
    topic: string,
    topicEpoch: u32,
    /** The principal whose quota the queue counts against. */
    owner: string,
    /** Whether a Kafka client created the queue. If so, Kafka's defaults apply. */
    isShareGroup: bool,
    /**
     * The queue starts at the first message at or after this time, in Unix milliseconds. `null`
     * means latest.
     */
    fromMs: orNull(u64),
    /** Lower bound of the wall-clock time of the proposal, in Unix milliseconds. */
    createdMs: u64,
    /** False if a worker's take request creates the queue automatically. */
    isExplicit: bool,
  }),
  /** Deletes a queue. See `DeletedQueue` for `mayRejoin`. */
  deleteQueue: struct({ id: u32, mayRejoin: bool }),
  /** Changes the settings of all queues with this name. Merges like `changeSettings`. */
  configureQueue: struct({
    name: string,
    owner: string,
    settings: topicSettings,
    before: topicSettings,
    /** The user who makes the change. See `DeadLetterSettingChange.user`. */
    chooser: orNull(string),
    /** Settings that are attributed to `chooser` even though their values don't change. */
    confirmed: list(string),
  }),
  /**
   * Changes the dynamic settings of a node, or of all nodes if `node` is 0. Merges like
   * `changeSettings`.
   */
  configureNodes: struct({ node: u32, settings: topicSettings, before: topicSettings }),
  /**
   * Records that these segments are uploaded under `prefix`. A `null` prefix records that their
   * objects are missing and must be uploaded again.
   */
  storeSegments: struct({ prefix: orNull(string), segments: logs }),
  /**
   * Offloads segments that are uploaded under this bucket prefix: clears their replica sets, so
   * that the nodes delete their local logs and only the bucket has them. ⛔ The proposer must have
   * just verified each object against a replica.
   */
  offloadSegments: struct({ prefix: string, segments: logs }),
  /**
   * Creates a topic that already has sealed segments. Their logs are on `node`, under the log
   * version `generation`. Rejected if the topic exists, or if that node has restarted since (its
   * `nodeEpoch` has changed).
   */
  importTopic: struct({
    ...NEW_TOPIC,
    generation: u32,
    node: u32,
    nodeEpoch: string,
    sealedMs: u64,
    /** The imported segments, indexed by partition. */
    imported: list(struct({
      baseOffset: u64,
      segments: list(struct({ count: u64, bytes: u64, timestampMsMax: timestamp })),
      cursor: u64,
      /** An epoch of the deleted topic whose messages these are, if any. */
      leaderEpoch: orNull(u32),
    })),
    /** The topic's queues. See `QueueInfo`. */
    queues: list(
      struct({ name: string, owner: string, isShareGroup: bool, startStates: list(bytes) }),
    ),
  }),
  /** Sets `MetadataState.expectedNodes`. */
  expectNodes: struct({ count: u32 }),
  /**
   * Records a new claim on the backup's prefix in the bucket. A *claim* is a random token, stored
   * both in metadata and in the bucket, that reveals a second cluster writing to the same prefix
   * (`backup_history.ts`). This command and the next three are rejected unless `suffix` identifies
   * the current prefix.
   */
  claimBackup: struct({ suffix: string, number: u64, token: string }),
  /** Suspends the backup until it moves to a new prefix. */
  reportBackupConflict: struct({ suffix: string, conflict: string }),
  /** Records the corrupt and missing objects that a verification of the backup has found. */
  reportBackupCorruption: struct({ suffix: string, damage: orNull(string), missing: list(string) }),
  /** Switches to a new prefix. Uploaded segments remain under the old one until they are copied. */
  moveBackup: struct({ suffix: string, newSuffix: string }),
  /**
   * Replaces the cluster secret. `recipients` lists the public keys that it is encrypted with, in
   * node order.
   */
  rotateSecret: struct({ generation: u32, recipients: list(string), rotation: bytes }),
  /**
   * Sets the topic's replication factor, and the nodes that an operator has assigned to the listed
   * partitions (`PartitionInfo.assigned`). If the factor changes, all other partitions return to
   * automatic placement. Existing replicas are moved later (`reassignments.ts`).
   */
  reassignTopic: struct({
    topic: string,
    topicEpoch: u32,
    /**
     * ⛔ The value of `TopicInfo.reassignments` that the proposer read. Without this check, a
     * retried command could lower a replication factor that another client has since raised.
     */
    expectedReassignments: u32,
    replicationFactor: u32,
    /** An empty `nodes` list returns the partition to automatic placement. */
    assignments: list(struct({ index: u32, nodes: nodeIds })),
  }),
  /**
   * Shrinks metadata by replacing adjacent entries for offloaded segments with a single entry, a
   * *folded range*. A manifest in the bucket then lists the segments (see `folds.ts`). ⛔ The
   * proposer must have read that manifest back from the bucket. Rejected unless the replaced
   * entries are unchanged and `sequence` is the partition's `foldCount` + 1.
   */
  foldSegments: struct({
    partition: string,
    prefix: string,
    sequence: u32,
    sha256: sha256Field,
    replaced: list(struct({ number: u32, generation: u32, sha256: sha256Field })),
  }),
  /**
   * Deletes leading segments of this range, if it is the partition's first entry. `rest` describes
   * the remainder.
   */
  trimFolded: struct({ ...MANIFEST, rest: rangeSummary }),
  /** Replaces a folded range with its segments. */
  unfoldSegments: struct({ ...MANIFEST, segments: list(unfoldedSegment) }),
  /**
   * Replaces a damaged segment with a new log of its intact records, and ends the rewrite that
   * `beginRewrite` started. ⛔ If records are missing, propose it only if an operator has accepted
   * their loss, or if the topic's `fsync` setting permits such a loss. See `salvage.ts`.
   */
  salvageSegment: struct({
    partition: string,
    segment: u32,
    generation: u32,
    /** `SegmentInfo.replicaChanges` before the proposer read the replicas. */
    expectedChanges: u32,
    length: u64,
    bytes: u64,
    timestampMsMax: timestamp,
    /** ⛔ Each of these nodes has synced the complete log, with the same digest. */
    replicas: nodeIds,
    /** See `AbortedIn`. It includes the transactions whose outcome is lost. */
    abortedFrom: orNull(u64),
    lost: lostOffsets,
  }),
  /** Starts a mirror, or replaces its spec. Rejected if it exists for another source cluster. */
  putMirror: struct({ spec: mirrorSpec, clusterId: string }),
  /** Pauses or resumes a mirror. */
  pauseMirror: struct({ mirror: string, isPaused: bool }),
  /** Removes a mirror, and makes its topics writable. */
  removeMirror: struct({ mirror: string }),
  /**
   * Like `createTopic` if `from` is 0, and otherwise like `addPartitions`. The new partitions begin
   * at `startOffsets`.
   */
  mirrorTopic: struct({
    ...NEW_TOPIC,
    mirror: string,
    sourceId: string,
    from: u32,
    startOffsets: list(u64),
    wallMs: u64,
  }),
  /**
   * Like `deleteTopic`. ⛔ No-op if the topic is no longer a copy, because it may have new messages.
   */
  deleteCopy: struct(COPY),
  /** Stops the copy of a partition. `null` ends its skipping. */
  stopCopy: struct({ ...COPY, index: u32, stop: orNull(mirrorStop) }),
  /** Lets the topic's stopped partitions continue, unless they have diverged from the source. */
  skipStops: struct(COPY),
  /**
   * Replaces the ACLs that a mirror grants to a user. After a promotion, it only tracks them
   * (`mirror_acls.ts`).
   */
  mirrorAcls: struct({ mirror: string, user: string, acls }),
  /**
   * Makes all of these copies writable, or none. With `isAll`, they must be all that the mirror
   * has.
   */
  promoteTopics: struct({
    mirror: string,
    isAll: bool,
    topics: list(struct({ topic: string, topicEpoch: u32, ends: list(u64) })),
  }),
  /** Sets `UserTable.hasExternalLogins`. `secret` is as in `putUser`. */
  enableExternalLogins: struct({ secret: bytes }),
  /** Sets the quota of a principal that can't be a user. That of `*` is the default quota. */
  putQuota: struct({ name: string, quota }),
  /** Replaces the stored signing keys of an issuer. */
  putIssuerKeys: struct({ name: string, source: string, json: string }),
  /** Replaces a copy by an empty one, and keeps its groups' offsets. See `mirror_recopy.ts`. */
  replaceCopy: struct({
    ...COPY,
    sourceId: string,
    partitions: segmentNodes,
    settings: topicSettings,
    startOffsets: list(u64),
    /** By partition, the offset up to which the old copy agrees with the source. Default: 0. */
    commonEnds: list(u64),
    /** By partition, the source's leader epoch at the common end. */
    sourceEpochs: list(u32),
    lastMessages: list(orNull(messageDigest)),
    wallMs: u64,
  }),
};

/** The command type for the given kinds. */
export type CommandOf<Kind extends keyof typeof COMMANDS> = {
  [Each in Kind]: { kind: Each } & ReturnType<typeof COMMANDS[Each]["read"]> & AddedFields<Each>;
}[Kind];

/** The first metadata version with `SegmentInfo.isPresumed`. */
export const PRESUMED_SEAL_FORMAT = 4;

/**
 * From version 3 on, `sealSegment` ends with the new `PartitionInfo.advertisedLeader`, or 0 for
 * none. From version 4 on, one byte for `SegmentInfo.isPresumed` follows.
 */
type AddedFields<Kind> = Kind extends "sealSegment"
  ? { advertisedLeader?: number | undefined; isPresumed?: true }
  : unknown;

/** Any metadata command. */
export type Command = CommandOf<keyof typeof COMMANDS>;

const KINDS = Object.keys(COMMANDS) as Command["kind"][];
const kind: Field<Command["kind"]> = oneOf(KINDS);

/**
 * The last command of each metadata version, from {@link METADATA_FORMAT_MIN} on. New commands go
 * at the end of the table.
 */
const LAST_KINDS: readonly Command["kind"][] = ["replaceCopy"];

/** Returns the oldest metadata version in which this build may propose a command. */
export function formatOfCommand(name: Command["kind"]): number {
  return METADATA_FORMAT_MIN +
    LAST_KINDS.filter((last) => KINDS.indexOf(last) < KINDS.indexOf(name)).length;
}

/** Encodes a command in the given metadata version. */
export function encodeCommand(command: Command, format: number = METADATA_FORMAT): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(format);
  kind.write(writer, command.kind);
  (COMMANDS[command.kind] as Field<Command>).write(writer, command);
  if (command.kind === "sealSegment") {
    writer.u32(command.advertisedLeader ?? 0);
    writer.bool(command.isPresumed === true);
  }
  return writer.view;
}

/**
 * Decodes a command.
 * @throws {MalformedError} if the version or kind is unknown, or the input is truncated.
 */
export function decodeCommand(encoded: Uint8Array): Command {
  const reader = new ByteReader(encoded);
  const format = readFormat(reader, "command");
  const name = kind.read(reader);
  const command = { kind: name, ...COMMANDS[name].read(reader) } as Command;
  if (name === "sealSegment" && format >= 3) Object.assign(command, readAdvertisedLeader(reader));
  if (command.kind === "sealSegment" && format >= PRESUMED_SEAL_FORMAT && reader.bool()) {
    command.isPresumed = true;
  }
  reader.end();
  return command;
}

/** Reads a node id, or 0 for none. */
export function readAdvertisedLeader(reader: ByteReader): { advertisedLeader?: number } {
  const advertisedLeader = reader.u32();
  return advertisedLeader === 0 ? {} : { advertisedLeader };
}

/**
 * Reads the metadata version of a command or snapshot.
 * @throws {MalformedError} if it is unsupported.
 */
export function readFormat(reader: ByteReader, what: string): number {
  return validateFormat(reader.u8(), what);
}

/**
 * Returns `format`.
 * @throws {MalformedError} if this build doesn't support that metadata version.
 */
export function validateFormat(format: number, what: string): number {
  if (format >= 1 && format <= METADATA_FORMAT) return format;
  throw new UnsupportedFormatError(format, what);
}

/** A command or snapshot has a metadata version that this build doesn't support. */
export class UnsupportedFormatError extends MalformedError {
  constructor(readonly format: number, what: string) {
    super(
      `metadata ${what} has version ${format}, but this build supports 1 to ${METADATA_FORMAT}: upgrade this node`,
    );
  }
}

/**
 * Three-way merge: applies a client's change from `before` to `wanted` to the `current` settings. A
 * setting that has changed since `before` keeps its current value.
 *
 * The current value wins even if the client changes the same setting. The command may be a retry
 * after a lost response, and a retry must not undo another client's acknowledged change.
 */
export function mergeSettings(
  current: SettingValues,
  { before, wanted }: { before: SettingValues; wanted: SettingValues },
): SettingValues {
  const names = new Set([...Object.keys(current), ...Object.keys(wanted)]);
  const valueIn = (settings: SettingValues, name: string) =>
    Object.hasOwn(settings, name) ? settings[name] : undefined;
  return Object.fromEntries(
    [...names].sort().flatMap((name) => {
      const isUnchanged = valueIn(current, name) === valueIn(before, name);
      const value = valueIn(isUnchanged ? wanted : current, name);
      return value === undefined ? [] : [[name, value]];
    }),
  );
}
