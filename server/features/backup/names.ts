/**
 * The names of a cluster's objects. All begin with its _folder_: the cluster's id, and a suffix if the backup has moved.
 * Numbers have leading zeros, so a list returns them in order.
 *
 * | name in the folder | object |
 * | ------------------ | ------ |
 * | `cluster.json` | format and cluster id. It says that this is the right bucket |
 * | `claims/000000000042-5e1c09a7b2d4f836` | empty: a claim on the folder, with its number and token (`claims.ts`) |
 * | `claims/closed` | empty: no cluster writes or deletes here any more |
 * | `probes/n2-6f3a91c0` | a node epoch was here. The other nodes look for it |
 * | `segments/orders~1/3/0000000057-4711000-0` | a sealed segment: topic~first segment, partition, number-base offset-generation |
 * | `manifests/orders~1/3/0000000012-9f86…0a08` | a segment manifest: topic~first segment, partition, sequence number-SHA-256 |
 * | `tail/minutes/2026-12-22/100107000-n2-6f3a91c0-481` | what many segments got between two moments |
 * | `tail/days/2026-12-22/100107000-n2-6f3a91c0-482` | the same once more, for a day |
 * | `tail/days/2026-12-22/100107000-n2-6f3a91c0-482-r7` | the 7 pieces that are left of it, or of a `minutes` object |
 * | `tail/pieces/orders~1/3/0000000057-900-950` | a long piece of one segment: number, first position, end |
 * | `meta/0000000000918000` | a snapshot of metadata at this Raft index |
 * | `moments/2026-12-22/100107000-918273-918000-n2-6f3a91c0` | a moment: time, index before step 1, snapshot, node epoch |
 * | `sweeps/2026-12-22/100107000` | empty: the last complete sweep |
 *
 * The cluster's own topics are under `internal/`, without their `$`. ⛔ A name has one content: it follows from what the
 * object holds, or only one node epoch can make it.
 *
 * @module
 */

import { isInternal, parsePartitionName, partitionName } from "../../metadata/mod.ts";

/** A partition, as opposed to a deleted one of the same name. */
export interface PartitionId {
  readonly partition: string;
  /** See `TopicInfo.topicEpoch`. */
  readonly topicEpoch: number;
}

/** One log of a segment. */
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

/** The records between two positions of a segment's log of generation 0. */
export interface ChunkId extends PartitionId {
  readonly segment: number;
  readonly from: number;
  readonly to: number;
}

/** What the name of a tail object says. */
export type TailName = { kind: "minutes" | "days" } | { kind: "pieces"; piece: ChunkId };

/** What the name of a moment says. */
export interface RestorePointName {
  /** See `RestorePoint`. */
  readonly timeMs: number;
  readonly indexBefore: number;
  readonly snapshotIndex: number;
  /** See {@link writerOf}. */
  readonly writer: string;
  /** Whether all partitions have answered. The names of others end with `-partial`. */
  readonly isWhole: boolean;
}

const PARTITION = String.raw`(internal/)?([^/~]+)~(\d+)/(\d+)/(\d+)-(\d+)-(\d+)$`;
const SEGMENT_NAME = new RegExp(`^[^/]+/segments/${PARTITION}`);
const CHUNK_NAME = new RegExp(`^[^/]+/tail/pieces/${PARTITION}`);
const MANIFEST_NAME =
  /^[^/]+\/manifests\/(internal\/)?([^/~]+)~(\d+)\/(\d+)\/(\d+)-([0-9a-f]{64})$/;
const TIME = /^[^/]+\/\w+\/(\d{4}-\d\d-\d\d)\/(\d\d)(\d\d)(\d\d)(\d{3})/;
const RESTORE_POINT_NAME = /^[^/]+\/moments\/[^/]+\/\d{9}-(\d+)-(\d+)-(n\d+-[0-9a-f]+)(-partial)?$/;

/** The object that says whose folder this is. */
export function clusterObjectName(folder: string): string {
  return `${folder}/cluster.json`;
}

/** The object of a claim. */
export function claimObjectName(folder: string, claim: { number: number; token: string }): string {
  return `${folder}/claims/${`${claim.number}`.padStart(12, "0")}-${claim.token}`;
}

/** The object that stops all clusters that use the folder. A list returns it after all claims. */
export function closedObjectName(folder: string): string {
  return `${folder}/claims/closed`;
}

/** The object that shows to other nodes that this one has the same bucket. */
export function probeObjectName(folder: string, node: { id: number; nodeEpoch: string }): string {
  return `${folder}/probes/${writerOf(node)}`;
}

/** The object of a sealed segment. */
export function segmentObjectName(folder: string, id: SegmentId): string {
  return `${folder}/segments/${segmentPath(id)}-${id.baseOffset}-${id.generation}`;
}

/** The inverse of {@link segmentObjectName}; `null` for any other name. */
export function parseSegmentObjectName(name: string): SegmentId | null {
  const parsed = parseSegmentPath(SEGMENT_NAME.exec(name));
  return parsed && { ...parsed.id, baseOffset: parsed.a, generation: parsed.b };
}

/** What the names of all segments of the partition's topic begin with. */
export function topicPrefixOf(
  folder: string,
  { topicEpoch, name }: { name: string; topicEpoch: number },
): string {
  const { prefix } = segmentNamesFrom(folder, { partition: name, topicEpoch, segment: 0 });
  return prefix.replace(/\d+\/$/, "");
}

/** How to list the objects of a partition from this segment on. */
export function segmentNamesFrom(
  folder: string,
  id: PartitionId & { segment: number },
): { prefix: string; after: string } {
  const after = `${folder}/segments/${segmentPath(id)}`;
  return { prefix: after.slice(0, after.lastIndexOf("/") + 1), after };
}

/** The object of a segment manifest. */
export function manifestObjectName(folder: string, id: ManifestId): string {
  return `${folder}/manifests/${segmentPath({ ...id, segment: id.sequence })}-${id.sha256}`;
}

/** The inverse of {@link manifestObjectName}; `null` for any other name. */
export function parseManifestName(name: string): ManifestId | null {
  const match = MANIFEST_NAME.exec(name), parsed = parseSegmentPath(match);
  if (parsed === null) return null;
  const { segment: sequence, ...partition } = parsed.id;
  return { ...partition, sequence, sha256: match![6]! };
}

/** What names the object of one of a partition's segments. */
export function segmentIdOf(
  { topicEpoch, name }: { name: string; topicEpoch: number },
  { baseOffset, generation, number }: { number: number; baseOffset: number; generation: number },
): SegmentId {
  return { partition: name, topicEpoch, segment: number, baseOffset, generation };
}

/** A tail object with one piece. */
export function chunkObjectName(folder: string, id: ChunkId): string {
  return `${folder}/tail/pieces/${segmentPath(id)}-${id.from}-${id.to}`;
}

/** A tail object that many partitions share. `sequence`: a number that the writer uses once. */
export function sharedTailName(
  folder: string,
  name: { kind: "minutes" | "days"; timeMs: number; writer: string; sequence: number },
): string {
  return `${folder}/tail/${name.kind}/${timePath(name.timeMs)}-${name.writer}-${name.sequence}`;
}

/**
 * The copy of a shared tail object that has only `count` of its pieces. ⛔ The count determines the content: a piece that
 * is gone stays gone, so of any two copies one has all pieces of the other.
 */
export function reducedTailName(name: string, count: number): string {
  return `${name.replace(/-r\d+$/, "")}-r${count}`;
}

/** `null`: it is no tail object. */
export function parseTailName(name: string): TailName | null {
  const kind = /^[^/]+\/tail\/(minutes|days)\//.exec(name)?.[1];
  if (kind === "minutes" || kind === "days") return { kind };
  const parsed = parseSegmentPath(CHUNK_NAME.exec(name));
  return parsed && { kind: "pieces", piece: { ...parsed.id, from: parsed.a, to: parsed.b } };
}

/** The snapshot of metadata after the command with this Raft index. */
export function snapshotObjectName(folder: string, index: number): string {
  return `${folder}/meta/${`${index}`.padStart(16, "0")}`;
}

/** The object of a moment. */
export function restorePointObjectName(folder: string, name: RestorePointName): string {
  const { indexBefore, isWhole, snapshotIndex, timeMs, writer } = name;
  const last = isWhole ? writer : `${writer}-partial`;
  return `${folder}/moments/${timePath(timeMs)}-${indexBefore}-${snapshotIndex}-${last}`;
}

/** The inverse of {@link restorePointObjectName}; `null` for any other name. */
export function parseRestorePointName(name: string): RestorePointName | null {
  const [, index, snapshot, writer, partial] = RESTORE_POINT_NAME.exec(name) ?? [];
  const timeMs = timeInName(name);
  if (writer === undefined || Number.isNaN(timeMs)) return null;
  const indexes = { indexBefore: Number(index), snapshotIndex: Number(snapshot) };
  return { timeMs, ...indexes, writer, isWhole: partial === undefined };
}

/** The object that a sweep leaves. */
export function sweepObjectName(folder: string, timeMs: number): string {
  return `${folder}/sweeps/${timePath(timeMs)}`;
}

/** The time in the name of a moment or a sweep, milliseconds since 1970; NaN: it has none. */
export function timeInName(name: string): number {
  const [, day, hours, minutes, seconds, ms] = TIME.exec(name) ?? [];
  return day === undefined ? NaN : Date.parse(`${day}T${hours}:${minutes}:${seconds}.${ms}Z`);
}

/** How names call a node epoch. Its end is random. */
export function writerOf({ id, nodeEpoch }: { id: number; nodeEpoch: string }): string {
  return `n${id}-${nodeEpoch.slice(-8)}`;
}

function timePath(timeMs: number): string {
  return new Date(timeMs).toISOString().replace("T", "/").replace(/[:.Z]/g, "");
}

function segmentPath(id: PartitionId & { segment: number }): string {
  const { index, topic } = parsePartitionName(id.partition);
  const name = isInternal(topic) ? `internal/${topic.slice(1)}` : topic;
  // A store may take a name that begins with a dot for one of its own.
  const shown = name.replace(/^\./, "=");
  return `${shown}~${id.topicEpoch}/${index}/${`${id.segment}`.padStart(10, "0")}`;
}

function parseSegmentPath(
  match: RegExpExecArray | null,
): { id: PartitionId & { segment: number }; a: number; b: number } | null {
  if (match === null) return null;
  const [, internal, name, born, index, segment, a, b] = match;
  const topic = internal ? `$${name}` : name!.replace(/^=/, ".");
  const partition = partitionName(topic, Number(index));
  const id = { partition, topicEpoch: Number(born), segment: Number(segment) };
  return { id, a: Number(a), b: Number(b) };
}
