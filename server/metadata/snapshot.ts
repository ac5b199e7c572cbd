/**
 * Encodes the metadata state for Raft snapshots.
 *
 * The open segment of each partition is encoded with count and length 0. Base offsets are derived
 * from the counts.
 *
 * @module
 */

import {
  assertLocal,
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
import { Counts, type SettingValues } from "../common/mod.ts";
import { effectiveSettingsOf, topicDefaultsOf } from "./cluster_settings.ts";
import {
  acls,
  credentials,
  durability,
  lostOffsets,
  METADATA_FORMAT_MIN,
  nodeIds,
  nodeInfo,
  PRESUMED_SEAL_FORMAT,
  quota,
  readAdvertisedLeader,
  readFormat,
  topicSettings,
} from "./command.ts";
import { segmentSize } from "./backup/folded_fields.ts";
import type {
  AbortedIn,
  CompactionInfo,
  EarlierCount,
  EpochStart,
  ManifestInfo,
  PartitionInfo,
  SegmentInfo,
  TopicInfo,
} from "./partition_info.ts";
import { partitionName } from "./partition_name.ts";
import { NEVER_COMPACTED } from "./compaction/rewrites.ts";
import { MetadataState, NO_ABORTED_TRANSACTIONS } from "./state.ts";
import { estimatedSnapshotBytes } from "./snapshot_size.ts";
import { StateCapture } from "./state_capture.ts";
import type { QueueInfo, QueueSettingsInfo } from "./queues/queues.ts";
import type { BackupHistory } from "./backup/backup_history.ts";
import type { DeletedQueue } from "./queues/deleted_queues.ts";
import type { UserInfo } from "./users/users.ts";
import {
  type FormerSource,
  type MirrorInfo,
  mirrorSpec,
  recopyInfo,
  topicMirror,
} from "./mirror/mirror_info.ts";
import { TRACKED_ACLS_FORMAT } from "./mirror/mirror_acls.ts";

const STATE_OPEN = 0;
const STATE_SEALING = 1;
const STATE_SEALED = 2;
const FACTOR_RAISED_BIT = 4;
const TRUNCATED_BY_RESTORE = 2;
const PRESUMED_BIT = 8;
/** Bytes to process between yields, about 130 partitions. */
const STEP_BYTES = 16 * 1024;

/**
 * Dictionary that maps node epochs and bucket prefixes to indexes. Thousands of segments share a
 * few values.
 */
type Dictionary = Map<string, number>;

function setOf<Item>(item: Field<Item>): Field<Set<Item>> {
  return mapped(list(item), { from: (set) => [...set], to: (items) => new Set(items) });
}

function mapOf<Key, Value>(key: Field<Key>, value: Field<Value>): Field<Map<Key, Value>> {
  return mapped(list(struct({ key, value })), {
    from: (map) => Array.from(map, ([key, value]) => ({ key, value })),
    to: (entries) => new Map(entries.map(({ key, value }) => [key, value])),
  });
}

/** A map whose keys are derived from its values. */
function keyedBy<Key, Value>(
  keyOf: (value: Value) => Key,
  value: Field<Value>,
): Field<Map<Key, Value>> {
  return mapped(list(value), {
    from: (map) => [...map.values()],
    to: (values) => new Map(values.map((each) => [keyOf(each), each])),
  });
}

/** The cluster-wide fields at the start of a snapshot. */
const HEAD = struct({
  deleted: mapOf(string, u32),
  firstSegmentMin: u32,
  nodes: keyedBy(({ id }) => id, nodeInfo),
  draining: setOf(u32),
  declaredLost: setOf(u32),
  expectedNodes: u32,
  removed: setOf(string),
  nodeSettings: mapOf(u32, topicSettings),
  startupSettings: struct({ resolved: topicSettings, agreed: topicSettings }),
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

/**
 * The dictionary of node epochs and bucket prefixes. It follows the queues and precedes the topics.
 */
const DICTIONARY = list(string);

const TOPIC: Field<
  Omit<TopicInfo, "firstTopicEpoch" | "leads" | "mirror" | "partitions" | "recopy" | "settings">
> = struct({
  name: string,
  replicationFactor: u32,
  reassignments: u32,
  durability,
  topicEpoch: u32,
  ownSettings: topicSettings,
  owner: string,
  earlierCounts: list(struct<EarlierCount>({ partitions: u32, untilMs: u64 })),
});

/** From version 2 on, these follow {@link QUEUES} and each {@link TOPIC}. */
const MIRRORS = struct({
  mirrors: keyedBy(
    ({ spec }) => spec.name,
    struct<Omit<MirrorInfo, "trackedAcls">>({
      spec: mirrorSpec,
      clusterId: string,
      isPaused: bool,
      isPromoted: bool,
      promoted: mapOf(string, struct({ sourceId: string, ends: list(u64) })),
      acls: mapOf(string, acls),
    }),
  ),
});
const TOPIC_MIRROR = orNull(topicMirror);

const FORMER_SOURCES = mapOf(
  string,
  struct<FormerSource>({ promoted: list(string), acls: mapOf(string, acls) }),
);
/** From version 3 on, one for each mirror follows {@link LOGINS}. */
const TRACKED_ACLS = orNull(mapOf(string, acls));

const EPOCH_STARTS = list(struct<EpochStart>({ leaderEpoch: u32, offset: u64 }));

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

/** `null` if the partition was never compacted. */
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
  byName: keyedBy(
    ({ name }) => name,
    struct<UserInfo>({
      name: string,
      version: u64,
      credentials,
      quota,
      old: orNull(struct({ version: u64, credentials })),
    }),
  ),
  acls: mapOf(string, acls),
});

/** From version 2 on, it follows {@link MIRRORS}. */
const LOGINS = struct({
  hasExternalLogins: bool,
  quotas: mapOf(string, quota),
  issuerKeys: mapOf(string, struct({ source: string, json: string })),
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
    startStates: list(bytes),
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

/**
 * Encodes the complete state. The output is deterministic, because maps iterate in command order.
 */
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
 * Incremental version of {@link encodeSnapshot}. Commands may be applied between its steps, so it
 * reads the partitions from `capture`, a copy-on-write view of the state. ⛔ Create the capture in
 * the same event loop turn as the first step, and pass it every such command before it is applied.
 */
export function* encodeSnapshotInSteps(
  state: MetadataState,
  capture: StateCapture,
): Generator<void, Uint8Array> {
  assertLocal(state.format >= METADATA_FORMAT_MIN, "UP5: older metadata versions are only read");
  const writer = encodeHead(state);
  const topics = new ByteWriter(estimatedSnapshotBytes(state) + STEP_BYTES);
  const epochs: Dictionary = new Map();
  topics.u32(capture.topics.length);
  let pausedBytes = 0;
  for (const topic of capture.topics) {
    TOPIC.write(topics, topic);
    TOPIC_MIRROR.write(topics, topic.mirror ?? null);
    topics.u32(topic.firstTopicEpoch ?? 0);
    if (topic.recopy) recopyInfo.write(topics, topic.recopy);
    topics.u32(topic.partitions.length);
    for (const partition of topic.partitions) {
      writePartition(topics, capture.take(partition), epochs);
      if (topics.lengthBytes < pausedBytes + STEP_BYTES) continue;
      pausedBytes = topics.lengthBytes;
      yield;
    }
  }
  DICTIONARY.write(writer, [...epochs.keys()]);
  return concatBytes([writer.view, topics.view]);
}

/** Encodes everything except the topics. */
function encodeHead(state: MetadataState): ByteWriter {
  const writer = new ByteWriter();
  writer.u8(state.format);
  HEAD.write(writer, state);
  USERS.write(writer, state.users);
  const { byId, lastId, settings } = state.queues;
  QUEUES.write(writer, {
    lastId,
    queues: [...byId.values()],
    deleted: state.queues.deleted.values(),
    settings: [...settings.values()],
  });
  MIRRORS.write(writer, state);
  LOGINS.write(writer, state.users);
  for (const { trackedAcls = null } of state.mirrors.values()) {
    TRACKED_ACLS.write(writer, trackedAcls);
  }
  FORMER_SOURCES.write(writer, state.formerSources);
  return writer;
}

/**
 * A topic is encoded as {@link TOPIC} and a 4-byte partition count, followed by each partition:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8, 8 | shared cursor, `deleteRecordsOffset` |
 * | 4, 4 | `producersSegment`, `queuesSegment`; 0 for none |
 * | 4, 4 | `listsFrom` or 0, number of folds |
 * | … | {@link TRANSACTIONS} |
 * | 8 | base offset of the first segment |
 * | 4, … | segment count, segments |
 * | … | {@link COMPACTION} |
 * | 4 + 4 n | assigned node ids |
 * | … | {@link EPOCH_STARTS} |
 * | 1 or 17 | from version 2 on: {@link lostOffsets} |
 * | 4 | from version 3 on: `advertisedLeader` or 0 |
 */
function writePartition(
  writer: ByteWriter,
  partition: PartitionInfo,
  epochs: Dictionary,
): void {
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
  EPOCH_STARTS.write(writer, [...partition.epochStarts ?? []]);
  lostOffsets.write(writer, partition.lost ?? null);
  writer.u32(partition.advertisedLeader ?? 0);
}

/**
 * Encodes a segment. The codec is handwritten for speed, because a snapshot may contain a million
 * segments.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4, 4 | number, generation |
 * | 4, 4 | leader, dictionary index of its node epoch |
 * | 4 + 4 n | replica ids |
 * | 1 | 0 open, 1 sealing, 2 sealed; plus 4 if `isFactorRaised`; from version 4 on, plus 8 if `isPresumed` |
 * | 8, 8, 8 | message count, sealed length, payload bytes |
 * | 1 | possible data loss: 0 no, 1 yes, 2 only truncated by a restore |
 * | 8 | seal time |
 * | 4 | `replicaChanges` |
 * | 8 | largest timestamp |
 * | 4 | 1 + dictionary index of the bucket prefix, or 0 |
 * | 1 or 33 | presence flag, SHA-256 of the object's index |
 * | 1 or 9 | presence flag, `stateBytes` |
 * | 1 or 45 | presence flag, {@link MANIFEST} |
 */
function writeSegment(writer: ByteWriter, segment: SegmentInfo, epochs: Dictionary): void {
  writer.u32(segment.number).u32(segment.generation).u32(segment.leader);
  writer.u32(indexIn(epochs, segment.leaderNodeEpoch));
  nodeIds.write(writer, segment.replicas);
  writer.u8(
    stateByte(segment) | (segment.isFactorRaised ? FACTOR_RAISED_BIT : 0) |
      (segment.isPresumed ? PRESUMED_BIT : 0),
  );
  writer.u64(segment.count ?? 0).u64(segment.length ?? 0);
  writer.u64(segment.bytes ?? 0).u8(
    segment.isTruncatedByRestore ? TRUNCATED_BY_RESTORE : Number(segment.mayHaveLost),
  );
  writer.u64(segment.sealedMs).u32(segment.replicaChanges);
  timestamp.write(writer, segment.timestampMsMax);
  writer.u32(segment.stored === null ? 0 : 1 + indexIn(epochs, segment.stored));
  writer.bool(segment.sha256 !== null);
  if (segment.sha256 !== null) sha256Field.write(writer, segment.sha256);
  writer.bool(segment.stateBytes !== undefined);
  if (segment.stateBytes !== undefined) writer.u64(segment.stateBytes);
  writer.bool(segment.manifest !== undefined);
  if (segment.manifest !== undefined) MANIFEST.write(writer, segment.manifest);
}

/**
 * Decodes a snapshot.
 * @throws {MalformedError} if the version is unsupported or the input is truncated.
 */
export function decodeSnapshot(bytes: Uint8Array): MetadataState {
  return resultOf(decodeSnapshotInSteps(bytes));
}

/** Incremental version of {@link decodeSnapshot}. */
export function* decodeSnapshotInSteps(bytes: Uint8Array): Generator<void, MetadataState> {
  const reader = new ByteReader(bytes);
  const state = new MetadataState();
  state.format = readFormat(reader, "snapshot");
  Object.assign(state, HEAD.read(reader));
  Object.assign(state.users, USERS.read(reader));
  const { deleted, lastId, queues, settings } = QUEUES.read(reader);
  for (const queue of deleted) state.queues.deleted.add(queue);
  state.queues.lastId = lastId;
  for (const queue of queues) state.queues.add(queue);
  for (const entry of settings) state.queues.addSettings(entry);
  if (state.format >= 2) Object.assign(state, MIRRORS.read(reader));
  if (state.format >= 2) Object.assign(state.users, LOGINS.read(reader));
  for (const mirror of state.mirrors.values()) {
    const trackedAcls = state.format >= 3 ? TRACKED_ACLS.read(reader) : null;
    if (trackedAcls !== null) mirror.trackedAcls = trackedAcls;
  }
  if (state.format >= TRACKED_ACLS_FORMAT) state.formerSources = FORMER_SOURCES.read(reader);
  const context = { epochs: DICTIONARY.read(reader), state, topicDefaults: topicDefaultsOf(state) };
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
  topicDefaults: SettingValues;
}

/** Reads a topic into the state. Yields after each partition. */
function* readTopic(reader: ByteReader, context: Context): Generator<void> {
  const { state } = context;
  const fields = TOPIC.read(reader);
  const { topicEpoch, name } = fields;
  const settings = effectiveSettingsOf(fields, context.topicDefaults);
  const topic: TopicInfo = { ...fields, settings, partitions: [], leads: new Counts() };
  const mirror = state.format >= 2 ? TOPIC_MIRROR.read(reader) : null;
  if (mirror !== null) topic.mirror = mirror;
  const firstTopicEpoch = state.format >= 3 ? reader.u32() : 0;
  if (firstTopicEpoch > 0) {
    topic.firstTopicEpoch = firstTopicEpoch;
    topic.recopy = recopyInfo.read(reader);
  }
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
      ...readEpochStarts(reader),
      ...state.format >= 2 && readLost(reader),
      ...state.format >= 3 && readAdvertisedLeader(reader),
    });
    yield;
  }
}

function readFoldCount(reader: ByteReader): Pick<PartitionInfo, "foldCount"> {
  const foldCount = reader.u32();
  return foldCount > 0 ? { foldCount } : {};
}

function readEpochStarts(reader: ByteReader): Pick<PartitionInfo, "epochStarts"> {
  const epochStarts = EPOCH_STARTS.read(reader);
  return epochStarts.length > 0 ? { epochStarts } : {};
}

function readLost(reader: ByteReader): Pick<PartitionInfo, "lost"> {
  const lost = lostOffsets.read(reader);
  return lost === null ? {} : { lost };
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
  const leaderNodeEpoch = dictionaryAt(epochs, reader.u32());
  const replicas = metadata.shared(nodeIds.read(reader));
  const flags = reader.u8();
  const presumedBit = metadata.format >= PRESUMED_SEAL_FORMAT ? PRESUMED_BIT : 0;
  const state = flags & ~(FACTOR_RAISED_BIT | presumedBit);
  const count = reader.u64();
  const length = reader.u64();
  const bytes = reader.u64();
  const loss = reader.u8();
  const sealedMs = reader.u64();
  const replicaChanges = reader.u32();
  const timestampMsMax = timestamp.read(reader);
  const prefix = reader.u32();
  const isSealed = state === STATE_SEALED;
  const segment: SegmentInfo = {
    number,
    generation,
    leader,
    leaderNodeEpoch,
    replicas,
    stored: prefix === 0 ? null : dictionaryAt(epochs, prefix - 1),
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
  // Assigned separately, because a spread would allocate space for these rare fields in every
  // segment.
  if (flags & FACTOR_RAISED_BIT) segment.isFactorRaised = true;
  if (flags & presumedBit) segment.isPresumed = true;
  if (loss === TRUNCATED_BY_RESTORE) segment.isTruncatedByRestore = true;
  if (reader.bool()) segment.stateBytes = reader.u64();
  return reader.bool() ? { ...segment, manifest: MANIFEST.read(reader) } : segment;
}

function indexIn(epochs: Dictionary, epoch: string): number {
  if (!epochs.has(epoch)) epochs.set(epoch, epochs.size);
  return epochs.get(epoch)!;
}

function dictionaryAt(epochs: readonly string[], index: number): string {
  const epoch = epochs[index];
  if (epoch === undefined) {
    throw new MalformedError(`metadata snapshot has an invalid dictionary index ${index}`);
  }
  return epoch;
}

function stateByte(segment: SegmentInfo): number {
  if (segment.count !== null) return STATE_SEALED;
  return segment.isSealing ? STATE_SEALING : STATE_OPEN;
}
