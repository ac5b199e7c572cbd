/**
 * A moment: how far each partition was, and the metadata of that time. It needs one snapshot of metadata, and has the commands
 * since then itself. Both kinds of objects begin with the format (1 byte), and end with a SHA-256 of all before it.
 * It has no key, so whoever can write to the bucket can replace it.
 *
 * | bytes of a moment | field |
 * | ----------------- | ----- |
 * | … | {@link HEAD} |
 * | 4 | count of partitions. For each, with numbers in groups of 7 bits: |
 * | 1, 4 + n | flags: 1 it is silent; 2 its name and first segment number follow. Otherwise it is the next one of its topic |
 * | … | the second answer: segment, position, offset; its bytes; `firstSegment` |
 * | … | flag 4, if the first answer is another one: segment, position, offset |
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
import { BUCKET_FORMAT, mustKnowFormat, type ObjectSource } from "./data_object.ts";
import { mustBeValidRestorePoint, mustBeValidState } from "./restore_point_checks.ts";
import type { Answer, IndexedCommand, RestorePoint } from "./restore_point_types.ts";
import { parseRestorePointName, type RestorePointName, snapshotObjectName } from "./names.ts";

/** Size limit for a restore point's object, in bytes. It has up to 16 MiB of commands, and names of partitions and tails. */
const RESTORE_POINT_BYTES_MAX = 96 * 1024 * 1024;
/** A decoded item takes far more memory than its bytes, so the size limit alone isn't enough. */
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

/** The bytes of a moment's object. */
export function encodeRestorePoint(moment: RestorePoint): Uint8Array {
  const writer = new ByteWriter().u8(BUCKET_FORMAT);
  HEAD.write(writer, moment);
  writer.u32(moment.partitions.length);
  let next = "";
  for (const partition of moment.partitions) {
    const { topicEpoch, first, isUnresponsive, name, second } = partition;
    const hasName = name !== next, hasFirst = !isSameLogEnd(first, second);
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

/** Reads the object with this name. @throws {ObjectStoreError | MalformedError} */
export async function readRestorePoint(
  source: ObjectSource,
  objectName: string,
): Promise<RestorePoint> {
  const reader = await readChecked(source, { name: objectName, bytesMax: RESTORE_POINT_BYTES_MAX });
  let name = "", topicEpoch = 0;
  const moment = {
    ...HEAD.read(reader),
    partitions: readList(reader, () => {
      const flags = reader.u8();
      name = flags & HAS_NAME ? reader.string() : nameAfter(name);
      if (flags & HAS_NAME) topicEpoch = reader.u32();
      const second = readLogEnd(reader);
      const bytes = readVarint(reader), firstSegment = readVarint(reader);
      const first = flags & HAS_FIRST ? readLogEnd(reader) : second;
      const isUnresponsive = (flags & IS_UNRESPONSIVE) !== 0;
      return { name, topicEpoch, first, second, bytes, firstSegment, isUnresponsive };
    }, LIST_LIMITS),
  };
  mustBeValidRestorePoint(moment);
  return moment;
}

/** A moment in the list of a folder. */
export interface ListedRestorePoint extends RestorePointName {
  /** Of its object. */
  readonly name: string;
}

/** The moments of a cluster, the oldest first. `day`: only those of that date, such as `2026-12-22`. */
export async function listRestorePoints(
  store: Pick<ObjectStore, "list">,
  folder: string,
  day = "",
): Promise<ListedRestorePoint[]> {
  const moments: ListedRestorePoint[] = [];
  for await (const { name } of listObjects(store, `${folder}/moments/${day}`)) {
    const parsed = parseRestorePointName(name);
    if (parsed !== null) moments.push({ ...parsed, name });
  }
  return moments;
}

/** The bytes of the object for what `encodeSnapshot()` has returned. */
export function encodeSnapshotObject(snapshot: Uint8Array): Uint8Array {
  const writer = new ByteWriter(1 + snapshot.length + SHA256_BYTES);
  return withDigest(writer.u8(BUCKET_FORMAT).raw(snapshot));
}

/**
 * Reads metadata as it was before the moment's step 1; with a clock, in several turns. The moment's commands behind `indexBefore` take it to step 3.
 *
 * @throws {ObjectStoreError | MalformedError}
 */
export async function readStateBefore(
  source: ObjectSource & { clock?: Clock },
  { folder, moment }: { folder: string; moment: RestorePoint },
): Promise<MetadataState> {
  const name = snapshotObjectName(folder, moment.snapshotIndex);
  const reader = await readChecked(source, { name, bytesMax: GET_BYTES_MAX });
  const state = source.clock === undefined
    ? decodeSnapshot(reader.rest())
    : await source.clock.turns.run(decodeSnapshotInSteps(reader.rest()));
  mustBeValidState(state);
  for (const { bytes, index } of moment.commands) {
    if (index <= moment.indexBefore) state.apply(decodeCommand(bytes), []);
  }
  await source.clock?.turns.next("background");
  mustBeValidState(state);
  return state;
}

/** The SHA-256 at the end of a moment's or a snapshot's bytes. */
export function checksumIn(object: Uint8Array): string {
  return object.subarray(-SHA256_BYTES).toHex();
}

/** Reads a moment or a snapshot, and returns its verified checksum. @throws {ObjectStoreError | MalformedError} */
export async function readChecksum(source: ObjectSource, name: string): Promise<string> {
  return checksumIn(await readIntact(source, { name, bytesMax: GET_BYTES_MAX }));
}

/** Whether both name the same place. */
export function isSameLogEnd(a: Answer, b: Answer): boolean {
  return a.segment === b.segment && a.position === b.position;
}

function withDigest(writer: ByteWriter): Uint8Array {
  sha256Field.write(writer, sha256Of(writer.view));
  return writer.view;
}

async function readChecked(
  source: ObjectSource,
  object: { name: string; bytesMax: number },
): Promise<ByteReader> {
  return new ByteReader((await readIntact(source, object)).subarray(1, -SHA256_BYTES));
}

async function readIntact(
  { sha256, store }: ObjectSource,
  { bytesMax, name }: { name: string; bytesMax: number },
): Promise<Uint8Array> {
  const { bytes } = await store.get(name, { bytesMax }).catch((error) => {
    if (!isObjectStoreError(error, "invalid")) throw error;
    throw new MalformedError(`The object ${name} is damaged: ${error.message}.`);
  });
  const end = bytes.length - SHA256_BYTES;
  // Another format may have another checksum.
  if (end >= 1) mustKnowFormat(bytes[0]!);
  if (
    end < 1 || await (sha256 ?? sha256Of)(bytes.subarray(0, end)) !== bytes.subarray(end).toHex()
  ) {
    throw new MalformedError(`The object ${name} is damaged: it has a wrong checksum.`);
  }
  return bytes;
}

function nameAfter(name: string): string {
  const { index, topic } = parsePartitionName(name);
  return partitionName(topic, index + 1);
}

function writeLogEnd(writer: ByteWriter, { offset, position, segment }: Answer): void {
  writeVarint(writer, segment);
  writeVarint(writer, position);
  writeVarint(writer, offset);
}

function readLogEnd(reader: ByteReader): Answer {
  return { segment: readVarint(reader), position: readVarint(reader), offset: readVarint(reader) };
}
