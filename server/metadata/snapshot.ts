/**
 * Encodes the metadata state for Raft snapshots.
 *
 * Count and length of an unsealed segment, the last of each partition, are 0. Base offsets follow from the order.
 *
 * @module
 */

import {
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  concatBytes,
  type Field,
  list,
  MalformedError,
  mapped,
  orNull,
  readList,
  sha256Field,
  string,
  struct,
  timestamp,
  u32,
  u64,
} from "../../world/mod.ts";
import {
  credentials,
  durability,
  nodeIds,
  nodeInfo,
  quota,
  readFormat,
  rights,
  topicSettings,
} from "./command.ts";
import { segmentSize } from "./folded_fields.ts";
import { LeaderCounts } from "./leader_counts.ts";
import type {
  AbortedIn,
  CompactionInfo,
  ManifestInfo,
  PartitionInfo,
  SegmentInfo,
  TopicInfo,
} from "./partition_info.ts";
import { partitionName } from "./partition_name.ts";
import { NEVER_COMPACTED } from "./rewrites.ts";
import { MetadataState, NO_ABORTED_TRANSACTIONS } from "./state.ts";
import { estimatedSnapshotBytes } from "./snapshot_size.ts";
import { StateCapture } from "./state_capture.ts";
import type { QueueInfo, QueueSettingsInfo } from "./queues.ts";
import type { BackupHistory } from "./backup_history.ts";
import type { DeletedQueue } from "./deleted_queues.ts";
import type { UserInfo } from "./users.ts";

const STATE_OPEN = 0;
const STATE_SEALING = 1;
const STATE_SEALED = 2;
const TRUNCATED_BY_RESTORE = 2;
/** Bytes between two pauses: about 130 partitions. */
const STEP_BYTES = 16 * 1024;

/** Each node epoch and folder once, with its place in the list: thousands of segments share a few. */
type Epochs = Map<string, number>;

/** What comes before the topics. */
const HEAD = struct({
  /** Deleted topics, with the numbers of their next first segments. */
  deleted: list(struct({ topic: string, next: u32 })),
  firstSegmentMin: u32,
  nodes: list(nodeInfo),
  draining: list(u32),
  declaredLost: list(u32),
  expectedNodes: u32,
  /** The incarnations of removed nodes. */
  removed: list(string),
  nodeSettings: list(struct({ node: u32, settings: topicSettings })),
  secret: struct({ generation: u32, rotation: bytes, isDue: bool }),
  backup: struct<BackupHistory>({
    suffix: string,
    unclosed: list(string),
    claimCount: u64,
    tokens: list(string),
    conflict: orNull(string),
    damage: orNull(string),
    missing: list(string),
  }),
});

/** Between the queues and the topics: the node epochs and the folders of the bucket that segments refer to. */
const EPOCHS = list(string);

const TOPIC: Field<Omit<TopicInfo, "leads" | "partitions">> = struct({
  name: string,
  replicationFactor: u32,
  reassignments: u32,
  durability,
  topicEpoch: u32,
  settings: topicSettings,
  owner: string,
});

const ABORTED_IN: Field<AbortedIn> = mapped(
  struct({ segment: u32, abortedFrom: u64, endOffset: u64, isFolded: bool }),
  {
    from: (aborted: AbortedIn) => ({ isFolded: false, ...aborted }),
    to: ({ isFolded, ...aborted }) => isFolded ? { ...aborted, isFolded } : aborted,
  },
);

const MANIFEST = struct<ManifestInfo>({
  sequence: u32,
  lastNumber: u32,
  segmentCount: u32,
  first: segmentSize,
});

const TRANSACTIONS = struct<Pick<PartitionInfo, "aborted" | "firstUnstableOffset">>({
  firstUnstableOffset: orNull(u64),
  aborted: mapped(list(ABORTED_IN), {
    from: (aborted) => [...aborted],
    to: (aborted) => aborted.length === 0 ? NO_ABORTED_TRANSACTIONS : aborted,
  }),
});

/** `null`: the partition was never compacted. */
const COMPACTION: Field<CompactionInfo | null> = orNull(struct<CompactionInfo>({
  generation: u32,
  rewrite: orNull(struct({ node: u32, nodeEpoch: string, segment: u32 })),
  cleanedBefore: u64,
  readBefore: u64,
  purgedBefore: u64,
  tombstones: list(struct({ before: u64, ms: u64 })),
  keyless: u64,
}));

const USERS = struct({
  lastVersion: u64,
  secret: bytes,
  users: list(struct<UserInfo>({ name: string, version: u64, credentials, quota })),
  rights: list(struct({ name: string, rights })),
});

const QUEUES = struct({
  lastId: u32,
  queues: list(struct<QueueInfo>({
    id: u32,
    name: string,
    topic: string,
    owner: string,
    partitions: u32,
    isShareGroup: bool,
    fromMs: orNull(u64),
    createdMs: u64,
  })),
  deleted: list(
    struct<DeletedQueue>({ topic: string, name: string, owner: string, mayRejoin: bool }),
  ),
  settings: list(
    struct<QueueSettingsInfo>({
      name: string,
      owner: string,
      settings: topicSettings,
      choices: list(struct({ setting: string, user: orNull(string), isOverride: bool })),
    }),
  ),
});

/** Encodes the whole state. Equal states give equal bytes, since maps keep the order of the commands. */
export function encodeSnapshot(state: MetadataState): Uint8Array {
  return resultOf(encodeSnapshotInSteps(state, new StateCapture(state)));
}

function resultOf<T>(steps: Iterator<void, T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/**
 * The same with pauses. ⛔ Make the capture in the turn of the first step, and tell it each command that is applied in a
 * pause.
 */
export function* encodeSnapshotInSteps(
  state: MetadataState,
  capture: StateCapture,
): Generator<void, Uint8Array> {
  const writer = encodeHead(state);
  const topics = new ByteWriter(estimatedSnapshotBytes(state) + STEP_BYTES),
    epochs: Epochs = new Map();
  topics.u32(capture.topics.length);
  let pausedBytes = 0;
  for (const topic of capture.topics) {
    TOPIC.write(topics, topic);
    topics.u32(topic.partitions.length);
    for (const partition of topic.partitions) {
      writePartition(topics, capture.take(partition), epochs);
      if (topics.lengthBytes < pausedBytes + STEP_BYTES) continue;
      pausedBytes = topics.lengthBytes;
      yield;
    }
  }
  EPOCHS.write(writer, [...epochs.keys()]);
  return concatBytes([writer.view, topics.view]);
}

/** All but the topics. */
function encodeHead(state: MetadataState): ByteWriter {
  const writer = new ByteWriter();
  const { byName, lastVersion, secret } = state.users;
  writer.u8(state.format);
  HEAD.write(writer, {
    deleted: [...state.deleted].map(([topic, next]) => ({ topic, next })),
    firstSegmentMin: state.firstSegmentMin,
    nodes: [...state.nodes.values()],
    draining: [...state.draining],
    declaredLost: [...state.declaredLost],
    expectedNodes: state.expectedNodes,
    removed: [...state.removed],
    nodeSettings: [...state.nodeSettings].map(([node, settings]) => ({ node, settings })),
    secret: state.secret,
    backup: state.backup,
  });
  USERS.write(writer, {
    lastVersion,
    secret,
    users: [...byName.values()],
    rights: [...state.users.rights].map(([name, rights]) => ({ name, rights })),
  });
  const { byId, lastId, settings } = state.queues;
  QUEUES.write(writer, {
    lastId,
    queues: [...byId.values()],
    deleted: state.queues.deleted.values(),
    settings: [...settings.values()],
  });
  return writer;
}

/**
 * A topic is {@link TOPIC}, the count of its partitions in 4 bytes, and for each:
 *
 * | bytes | |
 * | ----- | - |
 * | 8, 8 | shared cursor, first offset that isn't hidden |
 * | 4, 4 | last segment that knows producers, and that has the queues; 0: none |
 * | 4, 4 | oldest segment with a list of delayed messages, or 0; number of folds |
 * | … | {@link TRANSACTIONS} |
 * | 8 | base offset of its first segment |
 * | 4, … | count of segments, and these |
 * | … | {@link COMPACTION} |
 * | 4 + 4 n | the nodes that it is assigned to |
 */
function writePartition(writer: ByteWriter, partition: PartitionInfo, epochs: Epochs): void {
  const { compaction, cursor, deleteRecordsOffset, producersSegment, segments } = partition;
  writer.u64(cursor).u64(deleteRecordsOffset).u32(producersSegment ?? 0).u32(
    partition.queuesSegment ?? 0,
  );
  writer.u32(partition.listsFrom ?? 0).u32(partition.foldCount ?? 0);
  TRANSACTIONS.write(writer, partition);
  writer.u64(segments[0]!.baseOffset).u32(segments.length);
  for (const segment of segments) writeSegment(writer, segment, epochs);
  COMPACTION.write(writer, compaction.generation === 0 ? null : compaction);
  nodeIds.write(writer, partition.assigned ?? []);
}

/**
 * By hand, as there may be a million:
 *
 * | bytes | |
 * | ----- | - |
 * | 4, 4 | its number and generation |
 * | 4, 4 | leader, and the index of its node epoch in the list of all |
 * | 4 + 4 n | replica ids |
 * | 1 | 0 open, 1 sealing, 2 sealed |
 * | 8, 8, 8, 1 | sealed count, sealed length, payload bytes; may have lost: 0 no, 1 yes, 2 only by a restore |
 * | 8 | when it was sealed |
 * | 4 | how often repair has changed its replicas |
 * | 8 | largest timestamp |
 * | 4 | 0, or 1 + the index of its folder in the list of all |
 * | 1 or 33 | whether the SHA-256 of its object's index follows, and that |
 * | 1 or 9 | whether `stateBytes` follows, and that |
 * | 1 or 45 | whether {@link MANIFEST} follows, and that |
 */
function writeSegment(writer: ByteWriter, segment: SegmentInfo, epochs: Epochs): void {
  writer.u32(segment.number).u32(segment.generation).u32(segment.leader);
  writer.u32(placeIn(epochs, segment.leaderNodeEpoch));
  nodeIds.write(writer, segment.replicas);
  writer.u8(stateByte(segment)).u64(segment.count ?? 0).u64(segment.length ?? 0);
  writer.u64(segment.bytes ?? 0).u8(
    segment.isTruncatedByRestore ? TRUNCATED_BY_RESTORE : Number(segment.mayHaveLost),
  );
  writer.u64(segment.sealedMs).u32(segment.replicaChanges);
  timestamp.write(writer, segment.timestampMsMax);
  writer.u32(segment.stored === null ? 0 : 1 + placeIn(epochs, segment.stored));
  writer.bool(segment.sha256 !== null);
  if (segment.sha256 !== null) sha256Field.write(writer, segment.sha256);
  writer.bool(segment.stateBytes !== undefined);
  if (segment.stateBytes !== undefined) writer.u64(segment.stateBytes);
  writer.bool(segment.manifest !== undefined);
  if (segment.manifest !== undefined) MANIFEST.write(writer, segment.manifest);
}

/** @throws {MalformedError} for an unknown format, or incomplete bytes. */
export function decodeSnapshot(bytes: Uint8Array): MetadataState {
  return resultOf(decodeSnapshotInSteps(bytes));
}

/** The same with pauses. */
export function* decodeSnapshotInSteps(bytes: Uint8Array): Generator<void, MetadataState> {
  const reader = new ByteReader(bytes);
  const state = new MetadataState();
  state.format = readFormat(reader, "snapshot");
  const head = HEAD.read(reader);
  for (const { next, topic } of head.deleted) state.deleted.set(topic, next);
  state.firstSegmentMin = head.firstSegmentMin;
  state.backup = head.backup;
  state.secret = { ...head.secret, rotation: head.secret.rotation.slice() };
  for (const node of head.nodes) state.nodes.set(node.id, node);
  state.expectedNodes = head.expectedNodes;
  for (const id of head.draining) state.draining.add(id);
  for (const id of head.declaredLost) state.declaredLost.add(id);
  for (const incarnation of head.removed) state.removed.add(incarnation);
  for (const { node, settings } of head.nodeSettings) state.nodeSettings.set(node, settings);
  const { lastVersion, rights, secret, users } = USERS.read(reader);
  Object.assign(state.users, { lastVersion, secret });
  for (const user of users) state.users.byName.set(user.name, user);
  for (const { name, rights: ofName } of rights) state.users.rights.set(name, ofName);
  const { deleted, lastId, queues, settings } = QUEUES.read(reader);
  for (const queue of deleted) state.queues.deleted.add(queue);
  state.queues.lastId = lastId;
  for (const queue of queues) state.queues.add(queue);
  for (const ofName of settings) state.queues.addSettings(ofName);
  const context = { epochs: EPOCHS.read(reader), state };
  let pausedBytes = reader.remainingBytes;
  for (let left = reader.u32(); left > 0; left--) {
    for (const _partition of readTopic(reader, context)) {
      if (reader.remainingBytes > pausedBytes - STEP_BYTES) continue;
      pausedBytes = reader.remainingBytes;
      yield;
    }
  }
  reader.end();
  return state;
}

interface Context {
  epochs: readonly string[];
  state: MetadataState;
}

/** Reads a topic into the state. Yields after each partition. */
function* readTopic(reader: ByteReader, context: Context): Generator<void> {
  const { state } = context;
  const fields = TOPIC.read(reader);
  const { topicEpoch, name } = fields;
  const topic: TopicInfo = { ...fields, partitions: [], leads: new LeaderCounts() };
  state.topics.set(name, topic);
  const count = reader.u32();
  for (let index = 0; index < count; index++) {
    state.addPartition({
      name: partitionName(name, index),
      index,
      topic,
      topicEpoch,
      cursor: reader.u64(),
      deleteRecordsOffset: reader.u64(),
      producersSegment: reader.u32() || null,
      queuesSegment: reader.u32() || null,
      listsFrom: reader.u32() || null,
      ...readFoldCount(reader),
      ...TRANSACTIONS.read(reader),
      segments: readSegments(reader, context),
      compaction: COMPACTION.read(reader) ?? NEVER_COMPACTED,
      ...readAssigned(reader, state),
    });
    yield;
  }
}

function readFoldCount(reader: ByteReader): Pick<PartitionInfo, "foldCount"> {
  const foldCount = reader.u32();
  return foldCount > 0 ? { foldCount } : {};
}

function readAssigned(reader: ByteReader, state: MetadataState): Pick<PartitionInfo, "assigned"> {
  const assigned = nodeIds.read(reader);
  return assigned.length > 0 ? { assigned: state.shared(assigned) } : {};
}

function readSegments(reader: ByteReader, context: Context): SegmentInfo[] {
  let baseOffset = reader.u64();
  const segments = readList(reader, () => {
    const segment = readSegment(reader, { baseOffset, ...context });
    baseOffset += segment.count ?? 0;
    return segment;
  });
  if (segments.at(-1)?.count === null) return segments;
  throw new MalformedError("metadata snapshot has a partition without an open segment");
}

function readSegment(
  reader: ByteReader,
  { baseOffset, epochs, state: metadata }: Context & { baseOffset: number },
): SegmentInfo {
  const number = reader.u32();
  const generation = reader.u32();
  const leader = reader.u32();
  const leaderNodeEpoch = nodeEpochAt(epochs, reader.u32());
  const replicas = metadata.shared(nodeIds.read(reader));
  const state = reader.u8();
  const count = reader.u64();
  const length = reader.u64();
  const bytes = reader.u64();
  const loss = reader.u8();
  const sealedMs = reader.u64();
  const replicaChanges = reader.u32();
  const timestampMsMax = timestamp.read(reader);
  const folder = reader.u32();
  const isSealed = state === STATE_SEALED;
  const segment: SegmentInfo = {
    number,
    generation,
    leader,
    leaderNodeEpoch,
    replicas,
    stored: folder === 0 ? null : nodeEpochAt(epochs, folder - 1),
    sha256: reader.bool() ? sha256Field.read(reader) : null,
    baseOffset,
    isSealing: state === STATE_SEALING,
    count: isSealed ? count : null,
    length: isSealed ? length : null,
    bytes: isSealed ? bytes : null,
    mayHaveLost: loss > 0,
    sealedMs,
    replicaChanges,
    timestampMsMax,
  };
  // A spread would reserve room for these rare fields in every segment.
  if (loss === TRUNCATED_BY_RESTORE) segment.isTruncatedByRestore = true;
  if (reader.bool()) segment.stateBytes = reader.u64();
  return reader.bool() ? { ...segment, manifest: MANIFEST.read(reader) } : segment;
}

function placeIn(epochs: Epochs, epoch: string): number {
  if (!epochs.has(epoch)) epochs.set(epoch, epochs.size);
  return epochs.get(epoch)!;
}

function nodeEpochAt(epochs: readonly string[], index: number): string {
  const epoch = epochs[index];
  if (epoch === undefined) throw new MalformedError(`metadata snapshot has no epoch ${index}`);
  return epoch;
}

function stateByte(segment: SegmentInfo): number {
  if (segment.count !== null) return STATE_SEALED;
  return segment.isSealing ? STATE_SEALING : STATE_OPEN;
}
