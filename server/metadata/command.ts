/**
 * The commands of the metadata state machine: what each does, and one table for its type and its bytes. Snapshots share some
 * fields with them.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 1 | format, 1 to {@link METADATA_FORMAT} |
 * | 1 | kind: its place in {@link COMMANDS} |
 * | … | its fields |
 *
 * A cluster writes a format only after all of its nodes can read it: see `raiseFormat`.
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
import type { Durability } from "../../storage/common/mod.ts";
import {
  type Address,
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  type Field,
  list,
  listOfFew,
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
import { rangeSummary, unfoldedSegment } from "./folded_fields.ts";

/**
 * The newest format of commands and snapshots. Raise it when a kind or a field is added after the first release, and let
 * the codecs read and write the older ones, too. ⛔ Each format has the number of the protocol version that comes with it
 * (`tooOldText` in `membership/admission.ts`).
 */
export const METADATA_FORMAT = 1;

/** A node's addresses, and its data directory. */
export interface NodeInfo {
  id: number;
  /** UUID made with the node's data directory. */
  incarnation: string;
  raftHost: string;
  raftPort: number;
  /** Where clients reach the node's first listener for them. */
  clientHost: string;
  clientPort: number;
  /** Where they reach its other listeners, in their order. Default: it has none. */
  otherClientAddresses?: readonly Address[];
  /** The data centre or rack that the node is in. Default: unknown. */
  zone?: string;
  /** The machine that the node runs on. Default: unknown. */
  machine?: string;
  /** UUID made at each start of the node. */
  nodeEpoch: string;
  /** New secrets are encrypted for this key (membership/sealed_secret.ts). Missing until a restored node starts. */
  publicKey?: string;
}

/** What proves a password by one mechanism, without telling it. */
export interface ScramCredential extends ScramKeys {
  readonly mechanism: ScramMechanism;
}

/**
 * Where clients of a listener reach the node; the first listener has the number 0. A node without such a listener is
 * reached at its first one, if at all.
 */
export function clientAddressOf(node: NodeInfo, listener: number): Address {
  const first = { host: node.clientHost, port: node.clientPort };
  return node.otherClientAddresses?.[listener - 1] ?? first;
}

/** A node, also in snapshots and join calls. */
export const nodeInfo: Field<NodeInfo> = mapped(
  struct<Required<NodeInfo>>({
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
  }),
  {
    from: (node) => ({ zone: "", machine: "", publicKey: "", otherClientAddresses: [], ...node }),
    to: ({ otherClientAddresses: others, machine, publicKey, zone, ...node }) => ({
      ...node,
      ...zone !== "" && { zone },
      ...machine !== "" && { machine },
      ...publicKey !== "" && { publicKey },
      ...others.length > 0 && { otherClientAddresses: others },
    }),
  },
);

/** `null`: the nodes' default. */
export const durability: Field<Durability | null> = orNull(
  mapped<Durability, { kind: "each" | "none" | "ms"; ms: number }>(
    struct({ kind: oneOf(["each", "none", "ms"]), ms: u32 }),
    {
      from: (value) =>
        typeof value === "object" ? { kind: "ms", ms: value.ms } : { kind: value, ms: 0 },
      to: ({ kind, ms }) => kind === "ms" ? { ms } : kind,
    },
  ),
);

/**
 * How much of a topic is kept at least. A sealed segment is deleted when all limits are met without it. `null`: no such
 * limit. Without any limit, everything is kept.
 */
export interface Retention {
  /** Payload bytes. */
  bytes: number | null;
  /** Time since the segment was sealed, milliseconds. */
  ms: number | null;
  entries: number | null;
}

/** Everything is kept. */
export const KEEP_ALL: Retention = { bytes: null, ms: null, entries: null };

/** How settings are sent and stored. */
export const topicSettings: Field<SettingValues> = mapped(
  list(struct({ name: string, value: string })),
  {
    from: (settings) => Object.entries(settings).map(([name, value]) => ({ name, value })),
    to: (pairs) => Object.fromEntries(pairs.map(({ name, value }) => [name, value])),
  },
);

/** What proves a user's password. */
export const credentials: Field<readonly ScramCredential[]> = list(struct<ScramCredential>({
  mechanism: oneOf(["SCRAM-SHA-256", "SCRAM-SHA-512"]),
  iterations: u32,
  salt: bytes,
  storedKey: bytes,
  serverKey: bytes,
}));

/** What a user may take. */
export const quota: Field<Quota> = struct<Quota>({
  inBytesPerSecond: orNull(u64),
  outBytesPerSecond: orNull(u64),
  connections: orNull(u64),
  partitions: orNull(u64),
  groupBytes: orNull(u64),
});

/** The rights of a name. */
export const rights: Field<readonly AclBinding[]> = list(struct<AclBinding>({
  operation: oneOf(OPERATIONS),
  resource: oneOf(RESOURCES),
  isPrefix: bool,
  name: string,
}));

/** Numbers of nodes. */
export const nodeIds: Field<readonly number[]> = list(u32);

/** For each partition, the nodes that a client wants it on: see `PartitionInfo.assigned`. */
export type Assignments = readonly (readonly number[])[];

/** The nodes of a new partition. */
export interface FirstNodes {
  /** Of its first segment. The leader is one of the replicas. */
  leader: number;
  replicas: readonly number[];
  /** See `PartitionInfo.assigned`. */
  assigned?: readonly number[];
}

/** Thousands of partitions share a few. */
const segmentNodes: Field<readonly FirstNodes[]> = listOfFew(mapped(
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
   * ⛔ `SegmentInfo.replicaChanges` from before the nodes were asked what they hold. If it has changed since, the
   * command is refused, since the replies were about other replicas (spec/DECISIONS.md, 28).
   */
  expectedChanges: u32,
});

/** A segment's object in the bucket: see `SegmentInfo.stored` and `SegmentInfo.sha256`. */
export interface StoredObject {
  readonly folder: string;
  readonly sha256: string;
}

/** Names a log that compaction writes. */
const REWRITE = { partition: string, topicEpoch: u32, generation: u32 };

/** Names a folded range. A trim changes neither its last segment nor its manifest. */
const MANIFEST = { partition: string, lastNumber: u32, sha256: sha256Field };

/** Names the logs of sealed segments, with the digests of their objects: see `SegmentInfo.sha256`. */
const logs = list(
  struct({ partition: string, segment: u32, generation: u32, sha256: orNull(sha256Field) }),
);

const NEW_TOPIC = {
  topic: string,
  replicationFactor: u32,
  /** When an append is durable on a replica. */
  durability,
  partitions: segmentNodes,
  /**
   * 1, or, after a topic of that name was deleted, a number after all segments of all its partitions. With any other
   * number the command does nothing. ⛔ A number is never used twice: old records and fences may still be on some disk.
   */
  firstSegment: u32,
  settings: topicSettings,
  /** Whose share its partitions are part of: a user, or another caller's name. "": the cluster itself, or unknown. */
  owner: string,
};

/** The fields of each command. ⛔ Add a new one at the end: its place is its number. */
const COMMANDS = {
  /** Registers a node, or its new addresses and node epoch. Refused for another incarnation. */
  registerNode: nodeInfo,
  /**
   * Creates a topic with the first segments of its partitions. Does nothing if the topic exists. Refused if the owner
   * can't have so many partitions.
   */
  createTopic: struct(NEW_TOPIC),
  /**
   * ⛔ Seals exactly this segment at exactly `count` entries, if it is in the expected state, and opens the next one. The
   * same command twice has one effect.
   *
   * Why it names the node epoch:
   * 1. The only replica's leader proposes a seal at 10 entries, and dies.
   * 2. It restarts, appends entry 11 and acknowledges it.
   * 3. If the old proposal were accepted now, entry 11 would be lost.
   */
  sealSegment: struct({
    partition: string,
    segment: u32,
    /**
     * For a rollover: the leader's node epoch. The segment must be open and led by it. `null` for a recovery: its seal
     * must have begun.
     */
    expectedNodeEpoch: orNull(string),
    /** Entries. */
    count: u64,
    /** Entries and control records: where the segment's log ends on every replica. */
    length: u64,
    /** Payload bytes of all entries, for reports. */
    bytes: u64,
    /** Set by a recovery if too few replicas were certain. It is always shown, never silent. */
    mayHaveLost: bool,
    /** The shared cursor at the end of the segment: offset of the entry that the next plain `GET` returns. */
    cursor: u64,
    nextLeader: u32,
    nextReplicas: nodeIds,
    /** Time of the seal by the proposer's clock, milliseconds since 1970. */
    sealedMs: u64,
    /** The largest timestamp of a message in the segment, milliseconds since 1970; −1: unknown, or none. */
    timestampMsMax: timestamp,
    /** Whether the end of the segment's log knows producers: `PartitionInfo.producersSegment`. */
    hasProducers: bool,
    /** Whether the segment has a record with the queues: `PartitionInfo.queuesSegment`. */
    hasQueues: bool,
    /** With queues: `PartitionInfo.listsFrom`. */
    listsFrom: orNull(u32),
    /** Bytes of control records that `bytes` leaves out. See `SegmentInfo.stateBytes`. */
    extraBytes: u64,
    /** With producers: first offset of the oldest transaction that is open at the segment's end; `null`: none is. */
    firstUnstableOffset: orNull(u64),
    /** With producers: first offset of the oldest transaction that was aborted in the segment; `null`: none was. */
    abortedFrom: orNull(u64),
  }),
  /**
   * ⛔ From now on the segment's leader must stop, if it is still running, and only a recovery can seal the segment. Does
   * nothing unless the segment is open.
   */
  beginSeal: struct({ partition: string, segment: u32 }),
  /** From now on the node gets nothing new, and its replicas are moved to other nodes. */
  drainNode: nodeId,
  /** Removes a drained node. Refused while it holds a segment. */
  removeNode: nodeId,
  /** Adds a node that holds a complete, checked replica of a sealed segment. Does nothing if it is in the set. */
  addReplica: repair,
  /** Removes a node from a sealed segment's replica set. ⛔ Refused for the last replica. */
  dropReplica: repair,
  /** From now on the cluster writes this format, since all of its nodes can read it. It never goes back. */
  raiseFormat: struct({ format: u8 }),
  /**
   * Deletes the topic with all its partitions. Does nothing if the name belongs to another topic now, by
   * `TopicInfo.topicEpoch`.
   */
  deleteTopic: struct({ topic: string, topicEpoch: u32 }),
  /**
   * Deletes the partition's sealed segments before `firstSegment`. With a `firstOffset` it hides the entries of those that
   * `producersSegment` or `queuesSegment` protect. The partition's leader deletes them later.
   */
  trimPartition: struct({
    partition: string,
    firstSegment: u32,
    /**
     * Also hides entries of the segment `firstSegment` before this offset in the partition; 0: none. ⛔ The proposer has
     * checked that it isn't behind the last committed entry.
     */
    firstOffset: u64,
  }),
  /** Changes the topic's settings. Does nothing if the name belongs to another topic now. */
  changeSettings: struct({
    topic: string,
    topicEpoch: u32,
    settings: topicSettings,
    /**
     * ⛔ What the client saw. Only what it changes of that is changed: another client may have changed the rest meanwhile.
     */
    before: topicSettings,
  }),
  /**
   * Like `drainNode`, for a node that will never come back: recoveries don't wait for it. ⛔ Records that only this node had
   * acknowledged are lost by that, and each seal says so.
   */
  declareNodeLost: nodeId,
  /**
   * Gives a topic more partitions, behind the ones that it has. Does nothing if the name belongs to another topic now, or
   * if the topic doesn't have `from` partitions. They are part of the share of the topic's owner, whoever adds them.
   */
  addPartitions: struct({ topic: string, topicEpoch: u32, from: u32, partitions: segmentNodes }),
  /** Creates a user, or changes the given fields. */
  putUser: struct({
    name: string,
    /** ⛔ They replace all others: no old password stays valid by another mechanism. `null`: as before. */
    credentials: orNull(credentials),
    quota: orNull(quota),
    /** Random bytes. Those of the first user become `UserTable.secret`. */
    secret: bytes,
    /** Refused if the user has another version; 0: if there is such a user. `null`: any. */
    expectedVersion: orNull(u64),
  }),
  /** Removes a user with its rights. Refused for the last one: without users, everybody has access. */
  removeUser: struct({ name: string }),
  /** Changes the rights of a name. Those that it has already, or never had, change nothing. */
  alterAcls: struct({ user: string, add: rights, remove: rights }),
  /**
   * Gives the partition's next generation to a log that is to replace `segment`, and perhaps some behind it. Ends the
   * rewrite before it. ⛔ The log is created only after this: nodes delete logs of generations that have passed.
   */
  beginRewrite: struct({ ...REWRITE, segment: u32, node: u32, nodeEpoch: string }),
  /**
   * Swaps the log in for adjacent sealed segments. ⛔ Refused unless its rewrite is still the one that has begun, the
   * segments are what it names, and a majority holds it.
   */
  replaceSegments: struct({
    ...REWRITE,
    segments: list(struct({ number: u32, generation: u32 })),
    /** Offsets of the log, gaps included. */
    count: u64,
    bytes: u64,
    timestampMsMax: timestamp,
    /** ⛔ Each of them holds the whole log, synced, with the same digest. */
    replicas: nodeIds,
    /** Up to this segment, a later one knows the producers and the queues, too; 0: none. */
    carriedOver: u32,
    /** Whether the log has all committed messages of the segments. Then the topic needn't be compacted. */
    keepsMessages: bool,
    /** The log's object in the bucket; `null`: the partition is compacted without the backup. */
    object: orNull(struct<StoredObject>({ folder: string, sha256: sha256Field })),
  }),
  /** Ends a run of compaction, whose last log had this generation. */
  endCompaction: struct({
    ...REWRITE,
    /** See `CompactionInfo`. `null`: the run was given up. */
    result: orNull(struct({
      cleanedBefore: u64,
      readBefore: u64,
      /** No tombstone is left before this offset. */
      purgedBefore: u64,
      /** Whether there are some in what has become clean. */
      hasTombstones: bool,
      /** The date after the last swap, milliseconds since 1970; 0: unknown. */
      ms: u64,
      keyless: u64,
    })),
  }),
  /**
   * Does nothing if the topic has a queue of that name, if the topic's name belongs to another topic now, or if a worker
   * may not create the queue (`QueueTable.rejectionOf()`).
   */
  createQueue: struct({
    name: string,
    topic: string,
    topicEpoch: u32,
    /** Whose share it is part of. */
    owner: string,
    /** A Kafka client has created it, so it has Kafka's defaults. */
    isShareGroup: bool,
    /** It begins at the first message of this time or later, milliseconds since 1970; `null`: at the end. */
    fromMs: orNull(u64),
    /** The earliest that the date was when it was proposed, milliseconds since 1970. */
    createdMs: u64,
    /** False: a worker's take creates it. */
    isExplicit: bool,
  }),
  /** `mayRejoin`: see `DeletedQueue`. */
  deleteQueue: struct({ id: u32, mayRejoin: bool }),
  /** Changes the settings of all queues of a name, as `changeSettings` does. */
  configureQueue: struct({
    name: string,
    owner: string,
    settings: topicSettings,
    before: topicSettings,
    /** See `DeadLetterSettingChange.user`. */
    chooser: orNull(string),
    /** Settings that become the chooser's choice although their value stays. */
    confirmed: list(string),
  }),
  /** The same for the settings of a node that can change while it runs; 0: of all nodes. */
  configureNodes: struct({ node: u32, settings: topicSettings, before: topicSettings }),
  /**
   * The bucket has the objects of these segments, in the folder of the cluster with this id. `null`: they are missing there,
   * and are to be uploaded again.
   */
  storeSegments: struct({ folder: orNull(string), segments: logs }),
  /**
   * Empties the replica sets of segments that are stored in this folder: the nodes delete their logs. ⛔ The proposer has just
   * compared each object with a replica.
   */
  offloadSegments: struct({ folder: string, segments: logs }),
  /**
   * Creates a topic with sealed segments. `node` holds their logs, which have this generation. Refused if the topic exists, or
   * the node has another epoch.
   */
  importTopic: struct({
    ...NEW_TOPIC,
    generation: u32,
    node: u32,
    nodeEpoch: string,
    sealedMs: u64,
    /** One for each partition. */
    imported: list(struct({
      baseOffset: u64,
      segments: list(struct({ count: u64, bytes: u64, timestampMsMax: timestamp })),
    })),
  }),
  /** Sets `MetadataState.expectedNodes`. */
  expectNodes: struct({ count: u32 }),
  /**
   * Adds the next claim on the backup's folder. `suffix` names the folder, as in the next three commands: they are
   * refused for another one. See `backup_history.ts`.
   */
  claimBackup: struct({ suffix: string, number: u64, token: string }),
  /** Stops the backup until it moves to a new folder. */
  reportBackupConflict: struct({ suffix: string, conflict: string }),
  /** Records the result of a verification. */
  reportBackupCorruption: struct({ suffix: string, damage: orNull(string), missing: list(string) }),
  /** Begins a new folder. Stored segments stay in the old one until they are copied. */
  moveBackup: struct({ suffix: string, newSuffix: string }),
  /** Replaces the nodes' secret. `recipients`: the public keys that it is encrypted for, in the order of the nodes. */
  rotateSecret: struct({ generation: u32, recipients: list(string), rotation: bytes }),
  /**
   * Sets the topic's replication factor, and `PartitionInfo.assigned` of the listed partitions. Another factor ends the
   * assignments of all others. See `reassignments.ts`.
   */
  reassignTopic: struct({
    topic: string,
    topicEpoch: u32,
    /**
     * ⛔ `TopicInfo.reassignments` as the proposer saw it. Otherwise a repeated command could lower a factor that another
     * client has raised since.
     */
    expectedReassignments: u32,
    replicationFactor: u32,
    /** Without nodes, the cluster chooses them again. */
    assignments: list(struct({ index: u32, nodes: nodeIds })),
  }),
  /**
   * Replaces adjacent offloaded segments and folded ranges by one range (`folds.ts`). ⛔ The proposer has read the manifest
   * back from the bucket. Refused unless the entries are what it names, and `sequence` is the partition's next one.
   */
  foldSegments: struct({
    partition: string,
    folder: string,
    sequence: u32,
    sha256: sha256Field,
    replaced: list(struct({ number: u32, generation: u32, sha256: sha256Field })),
  }),
  /** Deletes the first segments of the range with this manifest, if it is the partition's first entry. `rest` describes what stays. */
  trimFolded: struct({ ...MANIFEST, rest: rangeSummary }),
  /** Replaces the range with this manifest by its segments. */
  unfoldSegments: struct({ ...MANIFEST, segments: list(unfoldedSegment) }),
};

/** One kind of command, or several. */
export type CommandOf<Kind extends keyof typeof COMMANDS> = {
  [Each in Kind]: { kind: Each } & ReturnType<typeof COMMANDS[Each]["read"]>;
}[Kind];

/** Any metadata command. */
export type Command = CommandOf<keyof typeof COMMANDS>;

const kind: Field<Command["kind"]> = oneOf(Object.keys(COMMANDS) as Command["kind"][]);

/** Encodes a command in the format that the cluster writes. */
export function encodeCommand(command: Command, format: number = METADATA_FORMAT): Uint8Array {
  const writer = new ByteWriter();
  // ⛔ A program that doesn't know the next format must stop here. If it applied this command, it would write that format's
  // number in front of its own commands, which no program can read then.
  writer.u8(command.kind === "raiseFormat" ? Math.max(format, command.format) : format);
  kind.write(writer, command.kind);
  (COMMANDS[command.kind] as Field<Command>).write(writer, command);
  return writer.view;
}

/** @throws {MalformedError} for an unknown format or kind, or incomplete bytes. */
export function decodeCommand(encoded: Uint8Array): Command {
  const reader = new ByteReader(encoded);
  readFormat(reader, "command");
  const known = kind.read(reader);
  const command = { kind: known, ...COMMANDS[known].read(reader) } as Command;
  reader.end();
  return command;
}

/** Reads the first byte of commands and snapshots. @throws {MalformedError} for an unknown format. */
export function readFormat(reader: ByteReader, what: string): number {
  const format = reader.u8();
  if (format >= 1 && format <= METADATA_FORMAT) return format;
  throw new MalformedError(
    `metadata ${what} has format ${format}, this build reads 1 to ${METADATA_FORMAT}: upgrade this node`,
  );
}

/**
 * The settings `now`, after a client has changed `before` to `wanted`. What has changed since `before` stays as it is.
 *
 * ⛔ Also if the client wanted to change it, too: the command may be a repetition, because a reply was lost. It must not
 * undo what another client was told is done.
 */
export function mergeSettings(
  now: SettingValues,
  { before, wanted }: { before: SettingValues; wanted: SettingValues },
): SettingValues {
  const names = new Set([...Object.keys(now), ...Object.keys(wanted)]);
  const valueIn = (settings: SettingValues, name: string) =>
    Object.hasOwn(settings, name) ? settings[name] : undefined;
  return Object.fromEntries(
    [...names].sort().flatMap((name) => {
      const isOld = valueIn(now, name) === valueIn(before, name);
      const value = valueIn(isOld ? wanted : now, name);
      return value === undefined ? [] : [[name, value]];
    }),
  );
}
