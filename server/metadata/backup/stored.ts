/**
 * The metadata of tiered storage: which sealed segments are uploaded, and which are offloaded. No
 * I/O.
 *
 * | `stored` | `replicas` | state of the segment |
 * | -------- | ---------- | -------------------- |
 * | `null` | non-empty | local only |
 * | a prefix | non-empty | local, and *uploaded* under that prefix |
 * | `null` | empty | a *hole*: it was missing from the backup that the cluster was restored from |
 * | a prefix | empty | *offloaded*: only in the bucket |
 *
 * The prefix is normally the cluster's own. After a restore or a move, it is the old prefix until
 * the object is copied.
 *
 * @module
 */

import { valueOf } from "../../common/mod.ts";
import { type CommandOf, KEEP_ALL, type Retention } from "../command.ts";
import type { Change } from "../outcome.ts";
import type { PartitionInfo, SegmentInfo, TopicInfo } from "../partition_info.ts";
import { isInternal } from "../partition_name.ts";
import { foldedRangeOf, segmentOf } from "../segment_lookup.ts";
import type { MetadataState } from "../state.ts";
import { TOPIC_SETTINGS } from "../topic_settings.ts";

/** Whether the topic is uploaded if the cluster has a bucket (`backup.enable`). */
export function isBackedUp({ settings }: Pick<TopicInfo, "settings">): boolean {
  return valueOf(TOPIC_SETTINGS.backupEnable, settings);
}

/** Whether the segment exists only in the bucket. */
export function isOffloaded(
  { replicas, stored }: Pick<SegmentInfo, "replicas" | "stored">,
): boolean {
  return replicas.length === 0 && stored !== null;
}

/** Whether the segment exists neither on a node nor in the bucket. */
export function isHole({ replicas, stored }: Pick<SegmentInfo, "replicas" | "stored">): boolean {
  return replicas.length === 0 && stored === null;
}

/**
 * Whether to report possible data loss for the segment. A segment that a restore has merely cut off
 * at the restore point isn't reported, because the operator expects that. An alert for every
 * restored partition would fire for days and mask real data loss.
 */
export function isLossy(segment: SegmentInfo): boolean {
  return segment.mayHaveLost && (!segment.isTruncatedByRestore || isHole(segment));
}

/**
 * Returns the topic's local retention. `null` means that all data is kept locally, so segments are
 * rehydrated.
 */
export function localRetentionOf(topic: Pick<TopicInfo, "name" | "settings">): Retention | null {
  // In Kafka, −2 selects the topic's overall retention, and −1 means unlimited.
  const limitOf = (value: number) => value >= 0 ? value : null;
  const bytes = limitOf(valueOf(TOPIC_SETTINGS.localRetentionBytes, topic.settings));
  const ms = limitOf(valueOf(TOPIC_SETTINGS.localRetentionMs, topic.settings));
  const isLimited = (bytes !== null || ms !== null) &&
    valueOf(TOPIC_SETTINGS.remoteStorageEnable, topic.settings) && isBackedUp(topic) &&
    !isInternal(topic.name);
  return isLimited ? { ...KEEP_ALL, bytes, ms } : null;
}

/**
 * Whether a sealed segment must stay on local disks instead of being offloaded to the bucket. That
 * applies if it has the latest producer state, the latest queue state, or messages of an open
 * transaction. A new leader needs those, and appends must never depend on the bucket. Once false,
 * the result stays false.
 */
export function isPinned(partition: PartitionInfo, segment: SegmentInfo): boolean {
  const { producersSegment, queuesSegment, firstUnstableOffset } = partition;
  return segment.number === producersSegment || segment.number === queuesSegment ||
    segment.baseOffset + segment.count! > (firstUnstableOffset ?? Infinity);
}

/**
 * Returns the end offset of the last offloaded segment, or 0. All later messages are on local
 * disks.
 */
export function offloadedEndOf({ segments }: PartitionInfo): number {
  const last = segments.findLast(isOffloaded);
  return last === undefined ? 0 : last.baseOffset + last.count!;
}

/** Returns the end offset of the last uploaded segment, or 0. */
export function storedEndOf({ segments }: PartitionInfo): number {
  const last = segments.findLast(({ stored }) => stored !== null);
  return last === undefined ? 0 : last.baseOffset + last.count!;
}

/**
 * Applies a command to each segment that it lists. Returns the rejection reason, or `null` on
 * success.
 */
export function applyStored(
  state: MetadataState,
  command: CommandOf<"storeSegments" | "offloadSegments">,
  changes: Change[],
): string | null {
  // ⛔ An operator may delete the old prefix once nothing references it. A delayed command must not
  // add a reference.
  if (command.prefix?.endsWith(state.backup.suffix) === false) {
    return "the backup has moved to a new prefix";
  }
  for (const { partition: name, segment: number, ...log } of command.segments) {
    const partition = state.partitions.get(name);
    // A folded range (offloaded segments that share one metadata entry) moves to another prefix as
    // a unit. The digest of its manifest identifies it.
    const segment = partition && (segmentOf(partition, number) ?? foldedRangeOf(partition, number));
    if (!segment || !applyToLog(command, { ...log, partition, segment })) continue;
    changes.push({ kind: "partition", partition: name, segment: number });
  }
  return null;
}

/** Returns whether the segment changed. */
function applyToLog(
  command: CommandOf<"storeSegments" | "offloadSegments">,
  log: {
    partition: PartitionInfo;
    segment: SegmentInfo;
    generation: number;
    sha256: string | null;
  },
): boolean {
  const { generation, partition, segment, sha256 } = log;
  // ⛔ The object of another generation contains different records, and may cover fewer offsets.
  if (segment.generation !== generation || segment.count === null) return false;
  if (command.kind === "storeSegments") return store(segment, { prefix: command.prefix, sha256 });
  return segment.sha256 === sha256 && offload(partition, segment, command.prefix);
}

function store(
  segment: SegmentInfo,
  { prefix, sha256 }: Record<"prefix" | "sha256", string | null>,
): boolean {
  // An offloaded segment can't be uploaded again. Keep the reference, as the object may be
  // recovered from an archive.
  if (segment.stored === prefix || (prefix === null && isOffloaded(segment))) return false;
  // ⛔ An object must have a digest, and a copy under another prefix must have the same digest.
  const isMismatch = sha256 === null || (segment.stored !== null && sha256 !== segment.sha256);
  if (prefix !== null && isMismatch) return false;
  segment.stored = prefix;
  if (prefix !== null) segment.sha256 = sha256;
  return true;
}

function offload(partition: PartitionInfo, segment: SegmentInfo, prefix: string): boolean {
  // ⛔ Check again that the segment may be offloaded. Since the command was proposed, bucket garbage
  // collection may have found that its object is missing, or a user may have removed the topic's
  // local retention limit.
  if (segment.stored !== prefix || localRetentionOf(partition.topic) === null) return false;
  if (isOffloaded(segment) || isPinned(partition, segment)) return false;
  segment.replicas = NO_REPLICAS;
  delete segment.isFactorRaised;
  // ⛔ A repair in progress must not add or drop a replica, because it relies on the replicas that
  // are being deleted.
  segment.replicaChanges++;
  return true;
}

/** The replica set of all offloaded segments. */
export const NO_REPLICAS: readonly number[] = [];
