/**
 * The names of a cluster's objects. All start with the backup _prefix_, which consists of the
 * cluster id and, if the backup has moved, a suffix. Numbers are zero-padded, so listings are in
 * numeric order.
 *
 * | name under the prefix | object |
 * | ------------------ | ------ |
 * | `cluster.json` | format version and cluster id; identifies the correct bucket |
 * | `claims/000000000042-5e1c09a7b2d4f836` | a claim (empty): number, token (`claims.ts`) |
 * | `claims/closed` | empty; forbids all further writes and deletes under the prefix |
 * | `probes/n2-6f3a91c0` | the marker object of a node epoch, which its peers look for |
 * | `segments/orders~1/3/0000000057-4711000-0` | a segment: topic~epoch, partition, number, base offset, generation |
 * | `manifests/orders~1/3/0000000012-9f86…0a08` | a segment manifest: topic~epoch, partition, sequence, SHA-256 |
 * | `tail/minutes/2026-12-22/100107000-n2-6f3a91c0-481` | new records of many segments from one backup cycle |
 * | `tail/days/2026-12-22/100107000-n2-6f3a91c0-482` | the same records, consolidated for one day |
 * | `tail/days/2026-12-22/100107000-n2-6f3a91c0-482-r7` | a `days` or `minutes` object reduced to 7 chunks |
 * | `tail/pieces/orders~1/3/0000000057-900-950` | a large chunk of one segment: number, start and end position |
 * | `meta/0000000000918000` | a metadata snapshot at this Raft index |
 * | `restore-points/2026-12-22/100107000-918273-918000-n2-6f3a91c0` | time, `indexBefore`, snapshot index, writer |
 * | `sweeps/2026-12-22/100107000` | empty; marks the last completed sweep |
 *
 * Internal topics are under `internal/`, without their `$`. ⛔ A name always has the same content:
 * either the name is derived from the content, or only one node epoch can generate it.
 *
 * @module
 */

import { isInternal, parsePartitionName, partitionName } from "../../metadata/mod.ts";

/** Identifies a partition, and distinguishes it from a deleted one with the same name. */
export interface PartitionId {
  readonly partition: string;
  /** See `TopicInfo.topicEpoch`. */
  readonly topicEpoch: number;
}

/** Identifies one generation of a segment. */
export interface SegmentId extends PartitionId {
  readonly segment: number;
  readonly baseOffset: number;
  readonly generation: number;
}

/** A segment manifest. See `ManifestInfo`. */
export interface ManifestId extends PartitionId {
  readonly sequence: number;
  readonly sha256: string;
}

/** Identifies the records between two positions of a segment's generation 0 log. */
export interface ChunkId extends PartitionId {
  readonly segment: number;
  readonly from: number;
  readonly to: number;
}

/** The parsed name of a tail object. */
export type TailName = { kind: "minutes" | "days" } | { kind: "pieces"; chunk: ChunkId };

/** The parsed name of a restore point. */
export interface RestorePointName {
  /** See `RestorePoint`. */
  readonly timeMs: number;
  readonly indexBefore: number;
  readonly snapshotIndex: number;
  /** See {@link writerOf}. */
  readonly writer: string;
  /**
   * Whether all partitions responded. Otherwise the restore point is partial, and its name ends in
   * `-partial`.
   */
  readonly isWhole: boolean;
}

const PARTITION = String.raw`(internal/)?([^/~]+)~(\d+)/(\d+)/(\d+)-(\d+)-(\d+)$`;
const SEGMENT_NAME = new RegExp(`^[^/]+/segments/${PARTITION}`);
const CHUNK_NAME = new RegExp(`^[^/]+/tail/pieces/${PARTITION}`);
const MANIFEST_NAME =
  /^[^/]+\/manifests\/(internal\/)?([^/~]+)~(\d+)\/(\d+)\/(\d+)-([0-9a-f]{64})$/;
const TIME = /^[^/]+\/[\w-]+\/(\d{4}-\d\d-\d\d)\/(\d\d)(\d\d)(\d\d)(\d{3})/;
const RESTORE_POINT_NAME =
  /^[^/]+\/restore-points\/[^/]+\/\d{9}-(\d+)-(\d+)-(n\d+-[0-9a-f]+)(-partial)?$/;

/** Returns the name of the object that identifies the prefix's cluster. */
export function clusterObjectName(prefix: string): string {
  return `${prefix}/cluster.json`;
}

/** Returns the name of a claim object. */
export function claimObjectName(prefix: string, claim: { number: number; token: string }): string {
  return `${prefix}/claims/${`${claim.number}`.padStart(12, "0")}-${claim.token}`;
}

/**
 * Returns the name of the object that stops all clusters that use the prefix. It sorts after all
 * claims.
 */
export function closedObjectName(prefix: string): string {
  return `${prefix}/claims/closed`;
}

/** Returns the name of the marker object by which peers verify that a node uses the same bucket. */
export function probeObjectName(prefix: string, node: { id: number; nodeEpoch: string }): string {
  return `${prefix}/probes/${writerOf(node)}`;
}

/** Returns the name of a segment object. */
export function segmentObjectName(prefix: string, id: SegmentId): string {
  return `${prefix}/segments/${segmentPath(id)}-${id.baseOffset}-${id.generation}`;
}

/** The inverse of {@link segmentObjectName}; `null` for any other name. */
export function parseSegmentObjectName(name: string): SegmentId | null {
  const parsed = parseSegmentPath(SEGMENT_NAME.exec(name));
  return parsed && { ...parsed.id, baseOffset: parsed.a, generation: parsed.b };
}

/** Returns the common prefix of all segment objects of a topic. */
export function topicPrefixOf(
  prefix: string,
  { topicEpoch, name }: { name: string; topicEpoch: number },
): string {
  const first = segmentNamesFrom(prefix, { partition: name, topicEpoch, segment: 0 });
  return first.partitionPrefix.replace(/\d+\/$/, "");
}

/** Returns the listing parameters for a partition's segment objects, starting at this segment. */
export function segmentNamesFrom(
  prefix: string,
  id: PartitionId & { segment: number },
): { partitionPrefix: string; after: string } {
  const after = `${prefix}/segments/${segmentPath(id)}`;
  return { partitionPrefix: after.slice(0, after.lastIndexOf("/") + 1), after };
}

/** Returns the name of a segment manifest. */
export function manifestObjectName(prefix: string, id: ManifestId): string {
  return `${prefix}/manifests/${segmentPath({ ...id, segment: id.sequence })}-${id.sha256}`;
}

/** The inverse of {@link manifestObjectName}; `null` for any other name. */
export function parseManifestName(name: string): ManifestId | null {
  const match = MANIFEST_NAME.exec(name);
  const parsed = parseSegmentPath(match);
  if (parsed === null) return null;
  const { segment: sequence, ...partition } = parsed.id;
  return { ...partition, sequence, sha256: match![6]! };
}

/** Returns the id from which a segment's object name is derived. */
export function segmentIdOf(
  { topicEpoch, name }: { name: string; topicEpoch: number },
  { baseOffset, generation, number }: { number: number; baseOffset: number; generation: number },
): SegmentId {
  return { partition: name, topicEpoch, segment: number, baseOffset, generation };
}

/** Returns the name of a tail object with a single chunk. */
export function chunkObjectName(prefix: string, id: ChunkId): string {
  return `${prefix}/tail/pieces/${segmentPath(id)}-${id.from}-${id.to}`;
}

/**
 * Returns the name of a tail object that many partitions share. `sequence` must be unique per
 * writer.
 */
export function sharedTailName(
  prefix: string,
  name: { kind: "minutes" | "days"; timeMs: number; writer: string; sequence: number },
): string {
  return `${prefix}/tail/${name.kind}/${timePath(name.timeMs)}-${name.writer}-${name.sequence}`;
}

/**
 * Returns the name for a copy of a shared tail object from which the obsolete chunks were removed,
 * leaving `count` chunks. The count is enough to identify the content. A chunk that is obsolete
 * stays obsolete, so a later copy is a subset of an earlier one, and two copies with the same count
 * have the same chunks.
 */
export function reducedTailName(name: string, count: number): string {
  return `${name.replace(/-r\d+$/, "")}-r${count}`;
}

/** Parses the name of a tail object. Returns `null` for any other name. */
export function parseTailName(name: string): TailName | null {
  const kind = /^[^/]+\/tail\/(minutes|days)\//.exec(name)?.[1];
  if (kind === "minutes" || kind === "days") return { kind };
  const parsed = parseSegmentPath(CHUNK_NAME.exec(name));
  return parsed && { kind: "pieces", chunk: { ...parsed.id, from: parsed.a, to: parsed.b } };
}

/** Returns the name of the metadata snapshot at this Raft index. */
export function snapshotObjectName(prefix: string, index: number): string {
  return `${prefix}/meta/${`${index}`.padStart(16, "0")}`;
}

/** Returns the name of a restore point object. */
export function restorePointObjectName(prefix: string, name: RestorePointName): string {
  const { indexBefore, isWhole, snapshotIndex, timeMs, writer } = name;
  const last = isWhole ? writer : `${writer}-partial`;
  return `${prefix}/restore-points/${timePath(timeMs)}-${indexBefore}-${snapshotIndex}-${last}`;
}

/** The inverse of {@link restorePointObjectName}; `null` for any other name. */
export function parseRestorePointName(name: string): RestorePointName | null {
  const [, index, snapshot, writer, partial] = RESTORE_POINT_NAME.exec(name) ?? [];
  const timeMs = timeInName(name);
  if (writer === undefined || Number.isNaN(timeMs)) return null;
  const indexes = { indexBefore: Number(index), snapshotIndex: Number(snapshot) };
  return { timeMs, ...indexes, writer, isWhole: partial === undefined };
}

/** Returns the name of the object that marks a completed sweep. */
export function sweepObjectName(prefix: string, timeMs: number): string {
  return `${prefix}/sweeps/${timePath(timeMs)}`;
}

/**
 * Parses the time in the name of a restore point or sweep, in Unix milliseconds. Returns NaN if
 * there is none.
 */
export function timeInName(name: string): number {
  const [, day, hours, minutes, seconds, ms] = TIME.exec(name) ?? [];
  return day === undefined ? NaN : Date.parse(`${day}T${hours}:${minutes}:${seconds}.${ms}Z`);
}

/** Returns the short form of a node epoch that object names use. The suffix is random. */
export function writerOf({ id, nodeEpoch }: { id: number; nodeEpoch: string }): string {
  return `n${id}-${nodeEpoch.slice(-8)}`;
}

function timePath(timeMs: number): string {
  return new Date(timeMs).toISOString().replace("T", "/").replace(/[:.Z]/g, "");
}

function segmentPath(id: PartitionId & { segment: number }): string {
  const { index, topic } = parsePartitionName(id.partition);
  const name = isInternal(topic) ? `internal/${topic.slice(1)}` : topic;
  // Escape a leading dot, because an object store may reserve such names.
  const escapedName = name.replace(/^\./, "=");
  return `${escapedName}~${id.topicEpoch}/${index}/${`${id.segment}`.padStart(10, "0")}`;
}

function parseSegmentPath(
  match: RegExpExecArray | null,
): { id: PartitionId & { segment: number }; a: number; b: number } | null {
  if (match === null) return null;
  const [, internal, name, topicEpoch, index, segment, a, b] = match;
  const topic = internal ? `$${name}` : name!.replace(/^=/, ".");
  const partition = partitionName(topic, Number(index));
  const id = { partition, topicEpoch: Number(topicEpoch), segment: Number(segment) };
  return { id, a: Number(a), b: Number(b) };
}
