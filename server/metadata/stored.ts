/**
 * What metadata knows of the bucket: which sealed segments it has, and which of them have left the disks. Pure.
 *
 * | `stored` | `replicas` | the segment is |
 * | -------- | ---------- | -------------- |
 * | `null` | some | only on disks |
 * | an id | some | on disks, and in that cluster's folder of the bucket |
 * | `null` | none | a *hole*: the backup from which the cluster was restored lacked it |
 * | an id | none | *released*: only in the bucket |
 *
 * The id names the cluster's own folder. After a restore or a move it names the old one, until the object is copied.
 *
 * @module
 */

import { valueOf } from "../common/mod.ts";
import { type CommandOf, KEEP_ALL, type Retention } from "./command.ts";
import type { Change } from "./outcome.ts";
import type { PartitionInfo, SegmentInfo, TopicInfo } from "./partition_info.ts";
import { isInternal } from "./partition_name.ts";
import { foldedRangeOf, segmentOf } from "./segment_lookup.ts";
import type { MetadataState } from "./state.ts";
import { TOPIC_SETTINGS } from "./topic_settings.ts";

/** Whether the topic goes to the bucket, if the cluster has one: `remote.storage.enable`. */
export function isBackedUp({ settings }: Pick<TopicInfo, "settings">): boolean {
  return valueOf(TOPIC_SETTINGS.remoteStorageEnable, settings);
}

/** Whether only the bucket has the segment. */
export function isOffloaded(
  { replicas, stored }: Pick<SegmentInfo, "replicas" | "stored">,
): boolean {
  return replicas.length === 0 && stored !== null;
}

/** Whether the segment is nowhere. */
export function isHole({ replicas, stored }: Pick<SegmentInfo, "replicas" | "stored">): boolean {
  return replicas.length === 0 && stored === null;
}

/**
 * Whether the segment may lack acknowledged entries that nobody has chosen to give up. Whoever restores a cluster knows that it
 * ends at a moment. An alert for each of its partitions would last for days, and hide a real loss.
 */
export function isLossy(segment: SegmentInfo): boolean {
  return segment.mayHaveLost && (!segment.isTruncatedByRestore || isHole(segment));
}

/** What the disks keep at least of a topic; `null`: all that the topic has, so released segments come back. */
export function localRetentionOf(topic: Pick<TopicInfo, "name" | "settings">): Retention | null {
  // Kafka's clients write −2 for the topic's own retention, and −1 for none.
  const limitOf = (value: number) => value >= 0 ? value : null;
  const bytes = limitOf(valueOf(TOPIC_SETTINGS.localRetentionBytes, topic.settings));
  const ms = limitOf(valueOf(TOPIC_SETTINGS.localRetentionMs, topic.settings));
  const isLimited = (bytes !== null || ms !== null) && isBackedUp(topic) && !isInternal(topic.name);
  return isLimited ? { ...KEEP_ALL, bytes, ms } : null;
}

/**
 * ⛔ Whether a sealed segment stays on the disks in any case: appends never need the bucket. The next leader reads the
 * producers, the open transactions and the queues there. Once this is false for a segment, it stays false.
 */
export function isPinned(partition: PartitionInfo, segment: SegmentInfo): boolean {
  const { producersSegment, queuesSegment, firstUnstableOffset } = partition;
  return segment.number === producersSegment || segment.number === queuesSegment ||
    segment.baseOffset + segment.count! > (firstUnstableOffset ?? Infinity);
}

/** The offset from which on the disks have all entries of the partition, unless these were trimmed. */
export function offloadedEndOf({ segments }: PartitionInfo): number {
  const last = segments.findLast(isOffloaded);
  return last === undefined ? 0 : last.baseOffset + last.count!;
}

/** The offset after the last segment that the bucket has; 0: it has none. */
export function storedEndOf({ segments }: PartitionInfo): number {
  const last = segments.findLast(({ stored }) => stored !== null);
  return last === undefined ? 0 : last.baseOffset + last.count!;
}

/** Applies a command to all logs that it names. Returns why it is refused; `null`: it isn't. */
export function applyStored(
  state: MetadataState,
  command: CommandOf<"storeSegments" | "offloadSegments">,
  changes: Change[],
): string | null {
  // ⛔ The operator deletes the old folder when no segment needs it. A late command must not name it again.
  if (command.folder?.endsWith(state.backup.suffix) === false) {
    return "the backup has moved to a new folder";
  }
  for (const { partition: name, segment: number, ...log } of command.segments) {
    const partition = state.partitions.get(name);
    // A folded range moves to another folder as a whole, by the digest of its manifest.
    const segment = partition && (segmentOf(partition, number) ?? foldedRangeOf(partition, number));
    if (!segment || !applyToLog(command, { ...log, partition, segment })) continue;
    changes.push({ kind: "partition", partition: name, segment: number });
  }
  return null;
}

/** Returns whether the command has changed anything. */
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
  // ⛔ The object of another generation has other records, and perhaps fewer offsets.
  if (segment.generation !== generation || segment.count === null) return false;
  if (command.kind === "storeSegments") return store(segment, { folder: command.folder, sha256 });
  return segment.sha256 === sha256 && release(partition, segment, command.folder);
}

function store(
  segment: SegmentInfo,
  { folder, sha256 }: Record<"folder" | "sha256", string | null>,
): boolean {
  // Without replicas there is nothing to upload again. The object may come back, from an older version or an archive.
  if (segment.stored === folder || (folder === null && isOffloaded(segment))) return false;
  // ⛔ No object counts without a digest, and a copy in another folder has the same one.
  const isOther = sha256 === null || (segment.stored !== null && sha256 !== segment.sha256);
  if (folder !== null && isOther) return false;
  segment.stored = folder;
  if (folder !== null) segment.sha256 = sha256;
  return true;
}

function release(partition: PartitionInfo, segment: SegmentInfo, folder: string): boolean {
  // ⛔ Since the proposer looked, the sweep may have missed the object, or a user may have ended the local retention.
  if (segment.stored !== folder || localRetentionOf(partition.topic) === null) return false;
  if (isOffloaded(segment) || isPinned(partition, segment)) return false;
  segment.replicas = NO_REPLICAS;
  // ⛔ A repair that is under way must not register its copy, or drop one: it relies on replicas that go now.
  segment.replicaChanges++;
  return true;
}

/** The replica set of all offloaded segments. */
export const NO_REPLICAS: readonly number[] = [];
