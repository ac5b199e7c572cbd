/**
 * The format of restore points and metadata snapshots. A restore point records each partition's end
 * offset and the metadata at one time. It references a snapshot, and contains the commands since
 * then. Both objects start with a format byte and end with a SHA-256 of their content. The hash is
 * not keyed, so it does not prevent forgery.
 *
 * | bytes | field of a restore point |
 * | ----- | ------------------------ |
 * | … | {@link HEAD} |
 * | 4 | number of partitions. For each partition, with numbers as varints: |
 * | 1, 4 + n | flags: 1 = unresponsive; 2 = name and topic epoch follow, else it is the topic's next partition |
 * | … | the second pass: segment, position, offset; payload bytes; `firstSegment` |
 * | … | with flag 4, if the first pass differs: segment, position, offset |
 *
 * @module
 */

import {
  ByteReader,
  bytes,
  ByteWriter,
  type Clock,
  GET_BYTES_MAX,
  isObjectStoreError,
  list,
  listObjects,
  MalformedError,
  type ObjectStore,
  readList,
  SHA256_BYTES,
  sha256Field,
  sha256Of,
  string,
  struct,
  u64,
} from "../../../world/mod.ts";
import { readVarint, writeVarint } from "../../common/mod.ts";
import {
  decodeCommand,
  decodeSnapshot,
  decodeSnapshotInSteps,
  type MetadataState,
  parsePartitionName,
  partitionName,
} from "../../metadata/mod.ts";
import { BUCKET_FORMAT, type ObjectSource, validateBucketFormat } from "./data_object.ts";
import { validateMetadataState, validateRestorePoint } from "./restore_point_checks.ts";
import type { IndexedCommand, RestorePoint, SurveyedEnd } from "./restore_point_types.ts";
import { parseRestorePointName, type RestorePointName, snapshotObjectName } from "./names.ts";

/**
 * Size limit for a restore point, in bytes. It contains up to 16 MiB of commands, plus partition
 * and tail names.
 */
const RESTORE_POINT_BYTES_MAX = 96 * 1024 * 1024;
/** Limits list lengths, because a decoded item uses far more memory than its encoding. */
const LIST_LIMITS = { countMax: 1_000_000 } as const;
const IS_UNRESPONSIVE = 1;
const HAS_NAME = 2;
const HAS_FIRST = 4;

const HEAD = struct<Omit<RestorePoint, "partitions">>({
  timeMs: u64,
  startMs: u64,
  snapshotIndex: u64,
  indexBefore: u64,
  indexAfter: u64,
  commands: list(struct<IndexedCommand>({ index: u64, bytes }), LIST_LIMITS),
  tails: list(string, LIST_LIMITS),
});

/** Encodes a restore point object. */
export function encodeRestorePoint(restorePoint: RestorePoint): Uint8Array {
  const writer = new ByteWriter().u8(BUCKET_FORMAT);
  HEAD.write(writer, restorePoint);
  writer.u32(restorePoint.partitions.length);
  let next = "";
  for (const partition of restorePoint.partitions) {
    const { topicEpoch, first, isUnresponsive, name, second } = partition;
    const hasName = name !== next;
    const hasFirst = !isSameLogEnd(first, second);
    writer.u8(
      (isUnresponsive ? IS_UNRESPONSIVE : 0) | (hasName ? HAS_NAME : 0) |
        (hasFirst ? HAS_FIRST : 0),
    );
    if (hasName) writer.string(name).u32(topicEpoch);
    writeLogEnd(writer, second);
    writeVarint(writer, partition.bytes);
    writeVarint(writer, partition.firstSegment);
    if (hasFirst) writeLogEnd(writer, first);
    next = nameAfter(name);
  }
  return withDigest(writer);
}

/** Reads and validates a restore point. @throws {ObjectStoreError | MalformedError} */
export async function readRestorePoint(
  source: ObjectSource,
  objectName: string,
): Promise<RestorePoint> {
  const reader = await openPayload(source, { name: objectName, bytesMax: RESTORE_POINT_BYTES_MAX });
  let name = "";
  let topicEpoch = 0;
  const restorePoint = {
    ...HEAD.read(reader),
    partitions: readList(reader, () => {
      const flags = reader.u8();
      name = flags & HAS_NAME ? reader.string() : nameAfter(name);
      if (flags & HAS_NAME) topicEpoch = reader.u32();
      const second = readLogEnd(reader);
      const bytes = readVarint(reader);
      const firstSegment = readVarint(reader);
      const first = flags & HAS_FIRST ? readLogEnd(reader) : second;
      const isUnresponsive = (flags & IS_UNRESPONSIVE) !== 0;
      return { name, topicEpoch, first, second, bytes, firstSegment, isUnresponsive };
    }, LIST_LIMITS),
  };
  validateRestorePoint(restorePoint);
  return restorePoint;
}

/** A restore point found by listing a prefix. */
export interface ListedRestorePoint extends RestorePointName {
  /** The object name. */
  readonly name: string;
}

/**
 * Lists a prefix's restore points, oldest first. `day` restricts them to one date, such as
 * `2026-12-22`.
 */
export async function listRestorePoints(
  store: Pick<ObjectStore, "list">,
  prefix: string,
  day = "",
): Promise<ListedRestorePoint[]> {
  const restorePoints: ListedRestorePoint[] = [];
  for await (const { name } of listObjects(store, `${prefix}/restore-points/${day}`)) {
    const parsed = parseRestorePointName(name);
    if (parsed !== null) restorePoints.push({ ...parsed, name });
  }
  return restorePoints;
}

/** Wraps the output of `encodeSnapshot()` in a snapshot object. */
export function encodeSnapshotObject(snapshot: Uint8Array): Uint8Array {
  const writer = new ByteWriter(1 + snapshot.length + SHA256_BYTES);
  return withDigest(writer.u8(BUCKET_FORMAT).raw(snapshot));
}

/**
 * Reads a restore point's metadata as it was when its backup cycle began, at Raft index
 * `indexBefore`. The restore point's later commands are not applied. Yields to the event loop if
 * given a clock.
 *
 * @throws {ObjectStoreError | MalformedError}
 */
export async function readStateBefore(
  source: ObjectSource & { clock?: Clock },
  { prefix, restorePoint }: { prefix: string; restorePoint: RestorePoint },
): Promise<MetadataState> {
  const name = snapshotObjectName(prefix, restorePoint.snapshotIndex);
  const reader = await openPayload(source, { name, bytesMax: GET_BYTES_MAX });
  const state = source.clock === undefined
    ? decodeSnapshot(reader.rest())
    : await source.clock.scheduler.run(decodeSnapshotInSteps(reader.rest()));
  validateMetadataState(state);
  for (const { bytes, index } of restorePoint.commands) {
    if (index <= restorePoint.indexBefore) state.apply(decodeCommand(bytes), []);
  }
  await source.clock?.scheduler.next("background");
  validateMetadataState(state);
  return state;
}

/** Returns the trailing SHA-256 of an encoded restore point or snapshot. */
export function checksumIn(object: Uint8Array): string {
  return object.subarray(-SHA256_BYTES).toHex();
}

/**
 * Reads a restore point or snapshot, and returns its verified checksum.
 * @throws {ObjectStoreError | MalformedError}
 */
export async function readChecksum(source: ObjectSource, name: string): Promise<string> {
  return checksumIn(await readVerified(source, { name, bytesMax: GET_BYTES_MAX }));
}

/** Whether two ends have the same segment and position. */
export function isSameLogEnd(a: SurveyedEnd, b: SurveyedEnd): boolean {
  return a.segment === b.segment && a.position === b.position;
}

function withDigest(writer: ByteWriter): Uint8Array {
  sha256Field.write(writer, sha256Of(writer.view));
  return writer.view;
}

async function openPayload(
  source: ObjectSource,
  object: { name: string; bytesMax: number },
): Promise<ByteReader> {
  return new ByteReader((await readVerified(source, object)).subarray(1, -SHA256_BYTES));
}

async function readVerified(
  { sha256, store }: ObjectSource,
  { bytesMax, name }: { name: string; bytesMax: number },
): Promise<Uint8Array> {
  const { bytes } = await store.get(name, { bytesMax }).catch((error) => {
    if (!isObjectStoreError(error, "invalid")) throw error;
    throw new MalformedError(`The object ${name} is corrupt: ${error.message}.`);
  });
  const end = bytes.length - SHA256_BYTES;
  // Check the format first, because another format may use a different checksum.
  if (end >= 1) validateBucketFormat(bytes[0]!);
  if (
    end < 1 || await (sha256 ?? sha256Of)(bytes.subarray(0, end)) !== bytes.subarray(end).toHex()
  ) {
    throw new MalformedError(`The object ${name} is corrupt: checksum mismatch.`);
  }
  return bytes;
}

function nameAfter(name: string): string {
  const { index, topic } = parsePartitionName(name);
  return partitionName(topic, index + 1);
}

function writeLogEnd(writer: ByteWriter, { offset, position, segment }: SurveyedEnd): void {
  writeVarint(writer, segment);
  writeVarint(writer, position);
  writeVarint(writer, offset);
}

function readLogEnd(reader: ByteReader): SurveyedEnd {
  return { segment: readVarint(reader), position: readVarint(reader), offset: readVarint(reader) };
}
