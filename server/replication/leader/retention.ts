/**
 * Decides which sealed segments a partition can delete or offload, and when to seal its open
 * segment. Pure.
 *
 * @module
 */

import { explicitValueOf, valueOf } from "../../common/mod.ts";
import {
  isBackedUp,
  isCompacted,
  isMostlyState,
  KEEP_ALL,
  localRetentionOf,
  OPEN_STATE_BYTES_MAX,
  openSegmentOf,
  type PartitionInfo,
  type Retention,
  retentionOf,
  segmentBytesOf,
  type SegmentInfo,
  segmentOf,
  TOMBSTONE_WAIT_MS_MAX,
  TOPIC_SETTINGS,
  type TopicInfo,
  totalSegmentsOf,
} from "../../metadata/mod.ts";
import { type Control, CURSOR_RECORD_BYTES } from "../segment/mod.ts";

/**
 * An open segment whose messages were all deleted by DeleteRecords is sealed without delay if it
 * has at least this many bytes, so that its space can be freed. Without a minimum, clients that
 * call DeleteRecords every few seconds, such as Kafka Streams, would cause a seal each time.
 */
const DELETED_BYTES_MIN = 16 * 1024 * 1024;
/**
 * The number of consecutive periodic checks (one minute by default) after which an open segment is
 * sealed if DeleteRecords has deleted all its messages. It matters for segments smaller than
 * {@link DELETED_BYTES_MIN}. Only sealed segments are removed from disk, so an idle partition would
 * otherwise keep deleted messages indefinitely.
 */
export const DELETED_CHECKS_MIN = 6;

/** Minimum size at which `local.retention.bytes` seals a segment, in bytes. */
const LOCAL_SEAL_BYTES_MIN = 1024 * 1024;

/**
 * Limits how many small segments a short local retention creates. Only sealed segments can be
 * offloaded, so local retention seals segments early, and each becomes an object in the bucket.
 *
 * A segment smaller than `bytes` must therefore reach a minimum age before it is sealed: `ageMs`
 * for each segment that the partition has beyond `count`. With 700 segments, that is (700 − 100) ×
 * 1 s = 10 minutes. A partition thus gets at most about 8,000 such segments in one year, and 25,000
 * in ten.
 */
const SMALL_SEGMENTS = { bytes: 16 * 1024 * 1024, count: 100, ageMs: 1000 } as const;

/** Kafka's default `segment.bytes`. Kafka serves up to this many expired bytes of a partition. */
const KAFKA_SEGMENT_BYTES = 1024 * 1024 * 1024;

/** The committed part of the open segment. */
export interface OpenSize {
  /** See {@link entryBytesOf}. */
  openBytes: number;
  openEntries: number;
}

/**
 * Whether the cluster's metadata is near its size limit (`METADATA_SOFT_LIMIT_RATIO`). Each seal
 * adds a segment to metadata. So a segment is then sealed because of its age only if that allows
 * data to be deleted.
 */
export interface MetadataPressure {
  isMetadataLarge?: boolean;
}

/** The inputs of a retention decision: the {@link OpenSize} and the wall-clock time. */
export interface RetentionView extends OpenSize {
  /** Milliseconds since the Unix epoch. */
  wallMs: number;
  /** Default: the topic's retention. */
  retention?: Retention;
  /** The partition's end offset at its promotion, while the mirror exists. */
  promotedEnd?: number | undefined;
}

/**
 * Returns the limits that delete the topic's segments. ⛔ MR12. Only the source's start offset trims
 * a copy.
 */
export function enforcedRetentionOf(topic: TopicInfo): Retention {
  return topic.mirror === undefined ? retentionOf(topic) : KEEP_ALL;
}

/**
 * Returns a segment's payload bytes without its control records, for size-based retention. ⛔ Each
 * `GET` request appends a control record with the new read position. If those counted, consuming a
 * partition would make it grow, and retention would delete unread messages.
 */
export function entryBytesOf(
  { bytes, length, count }: { bytes: number; length: number; count: number },
): number {
  return bytes - (length - count) * CURSOR_RECORD_BYTES;
}

/**
 * Returns the number of the first segment to retain. As in Kafka, one exceeded limit is enough to
 * delete a segment: either it is older than the time limit, or the segments after it already hold
 * as many bytes or messages as the topic retains. A segment without a seal timestamp expires with
 * the next segment.
 */
export function firstRetained(partition: PartitionInfo, view: RetentionView): number {
  const { bytes, ms, entries } = view.retention ?? enforcedRetentionOf(partition.topic);
  const open = openSegmentOf(partition);
  const oldest = firstVisible(partition);
  if (bytes === null && ms === null && entries === null) return oldest;
  let bytesLeft = view.openBytes;
  let messagesLeft = view.openEntries;
  let sealedMs = view.wallMs;
  let first = open.number;
  // Scan from newest to oldest, because the newer segments determine whether a segment can be
  // deleted.
  for (let i = partition.segments.length - 2; i >= 0; i--) {
    const segment = partition.segments[i]!;
    if (segment.sealedMs > 0) sealedMs = Math.min(sealedMs, segment.sealedMs);
    const isExpired = bytesLeft >= (bytes ?? Infinity) || messagesLeft >= (entries ?? Infinity) ||
      view.wallMs - sealedMs >= (ms ?? Infinity);
    if (isExpired) break;
    first = segment.number;
    const { bytes: all, length, count } = segment;
    bytesLeft += entryBytesOf({ bytes: all!, length: length!, count: count! });
    messagesLeft += count!;
  }
  return maySourceRetain(partition, { ...view, first }) ? oldest : Math.max(first, oldest);
}

/**
 * Whether to postpone deleting the expired segments before `first`. It applies only to a partition
 * that was mirrored from another cluster (the source) and then promoted to accept writes.
 *
 * The source may still have records that have expired here, because Kafka deletes a segment, of up
 * to 1 GiB, only when its last record expires. A consumer group that is still reading them there
 * would skip them when it moves to this cluster. So expired segments stay until they amount to 1
 * GiB, or until all mirrored records have expired.
 */
function maySourceRetain(
  partition: PartitionInfo,
  { first, promotedEnd }: RetentionView & { first: number },
): boolean {
  if (promotedEnd === undefined) return false;
  const expired = partition.segments.filter(({ number }) => number < first);
  const expiredBytes = expired.reduce((sum, { bytes }) => sum + bytes!, 0);
  const expiredEnd = partition.segments[expired.length]!.baseOffset;
  return expiredEnd < promotedEnd && expiredBytes < KAFKA_SEGMENT_BYTES;
}

/** Returns the number of the first segment to retain locally. */
export function firstRetainedLocally(partition: PartitionInfo, view: RetentionView): number {
  const retention = localRetentionOf(partition.topic) ?? KEEP_ALL;
  const first = firstRetained(partition, { ...view, retention });
  // Don't retain segment `first` if it alone is more than twice `local.retention.bytes`, as after a
  // burst of writes. Otherwise it would stay on the local disk until the newer segments add up to
  // that limit, which may never happen.
  const oversizeBytes = 2 * Math.max(retention.bytes ?? Infinity, LOCAL_SEAL_BYTES_MIN);
  const isOversize = (segmentOf(partition, first)?.bytes ?? 0) > oversizeBytes;
  return isOversize ? partition.segments.find(({ number }) => number > first)!.number : first;
}

/**
 * Returns how old the open segment's first message must be before the segment is sealed for the
 * sake of local retention, in milliseconds. Infinity means never. The seal is needed because only
 * sealed segments can be moved from the local disk to the bucket.
 */
export function localSealAgeMs(
  partition: PartitionInfo,
  { isMetadataLarge = false, openBytes }: OpenSize & MetadataPressure,
): number {
  const { bytes, ms } = localRetentionOf(partition.topic) ?? KEEP_ALL;
  const isFull = openBytes >= Math.max(bytes ?? Infinity, LOCAL_SEAL_BYTES_MIN);
  const ageMs = isFull ? 0 : isMetadataLarge ? Infinity : ms ?? Infinity;
  if (openBytes >= SMALL_SEGMENTS.bytes) return ageMs;
  return Math.max(
    ageMs,
    (totalSegmentsOf(partition) - SMALL_SEGMENTS.count) * SMALL_SEGMENTS.ageMs,
  );
}

/**
 * State that must be copied to the open segment, so that the sealed segments that contain it can be
 * offloaded.
 */
export interface Unpinning {
  readonly hasProducers: boolean;
  readonly hasQueues: boolean;
  /**
   * Whether to seal the open segment afterwards. Only a seal records the state's new location in
   * metadata.
   */
  readonly mustSeal: boolean;
}

/**
 * Returns the state to copy, or `null` if no segment beyond local retention is pinned by producer
 * or queue state.
 */
export function unpinningOf(partition: PartitionInfo, view: RetentionView): Unpinning | null {
  if (localRetentionOf(partition.topic) === null) return null;
  const first = firstRetainedLocally(partition, view);
  const [producers, queues] = [partition.producersSegment, partition.queuesSegment].map(
    (number) => {
      const segment = number !== null && number < first ? segmentOf(partition, number) : undefined;
      return segment?.stored && segment.count! > 0 ? segment : null;
    },
  );
  if (!producers && !queues) return null;
  // Without a minimum size, a steady producer would cause a seal at every check if the limit is 0
  // bytes.
  const isLarge = Math.max(producers?.bytes ?? 0, queues?.bytes ?? 0) >= LOCAL_SEAL_BYTES_MIN;
  return {
    hasProducers: !!producers,
    hasQueues: !!queues,
    mustSeal: isLarge || view.openEntries === 0,
  };
}

/**
 * Returns the number of the first segment with a message at or above the log start offset, or of
 * the open segment.
 */
function firstVisible({ deleteRecordsOffset, segments }: PartitionInfo): number {
  const isVisible = ({ baseOffset, count }: SegmentInfo) =>
    count === null || baseOffset + count > deleteRecordsOffset;
  // If no messages were deleted, this is the first segment, even if it is empty.
  return (segments[0]!.baseOffset < deleteRecordsOffset ? segments.find(isVisible) : segments[0])!
    .number;
}

/**
 * Returns how old an open segment's first message may get before the segment is sealed, in
 * milliseconds. Only sealed segments are compacted or get their own backup object, so compacted and
 * backed-up topics use `segment.ms` or its default. Other topics use it only if it is set
 * explicitly. A compacted topic's maximum compaction lag also applies, and is the only limit while
 * metadata is near its size limit (`isMetadataLarge`).
 */
export function openAgeMsMax(
  topic: TopicInfo,
  { hasBucket, isMetadataLarge = false }: { hasBucket: boolean } & MetadataPressure,
): number {
  const lagMsMax = valueOf(TOPIC_SETTINGS.compactionLagMsMax, topic.settings);
  const segmentMs = valueOf(TOPIC_SETTINGS.segmentMs, topic.settings);
  if (isMetadataLarge) return isCompacted(topic) ? lagMsMax : Infinity;
  if (isCompacted(topic)) {
    const isDefault = explicitValueOf(TOPIC_SETTINGS.segmentMs, topic.settings) === null;
    return Math.min(lagMsMax, isDefault ? TOMBSTONE_WAIT_MS_MAX : segmentMs);
  }
  if (hasBucket && isBackedUp(topic)) return segmentMs;
  return explicitValueOf(TOPIC_SETTINGS.segmentMs, topic.settings) ?? Infinity;
}

/**
 * Whether to seal an open segment now, so that it can be deleted. There are two cases:
 *
 * - It has reached the topic's segment size, which was lowered after the segment was opened.
 * - DeleteRecords has deleted all its messages, and it has at least {@link DELETED_BYTES_MIN}.
 */
export function shouldSealBySize(
  partition: PartitionInfo,
  { openBytes, openEntries }: OpenSize,
): boolean {
  if (openBytes >= (segmentBytesOf(partition.topic, Infinity))) return true;
  return openBytes >= DELETED_BYTES_MIN && isBelowLogStart(partition, { openEntries });
}

/** Whether to seal an open segment so that a rewrite can remove its obsolete queue state. */
export function shouldSealForState(
  { bytes, control }: { bytes: number; control: Control },
): boolean {
  const { extraBytes, queuesAt } = control;
  return extraBytes >= OPEN_STATE_BYTES_MAX &&
    isMostlyState({ bytes: bytes - extraBytes, extraBytes, hasQueues: queuesAt !== null });
}

/** Whether the open segment has messages, and all of them are below the log start offset. */
export function isBelowLogStart(
  partition: PartitionInfo,
  { openEntries }: Pick<OpenSize, "openEntries">,
): boolean {
  const end = openSegmentOf(partition).baseOffset + openEntries;
  return openEntries > 0 && partition.deleteRecordsOffset >= end;
}
