/**
 * Decides which sealed segments a partition need not keep any longer. Pure.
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
  TOPIC_SETTINGS,
  type TopicInfo,
  totalSegmentsOf,
} from "../../metadata/mod.ts";
import { type Control, CURSOR_RECORD_BYTES } from "../segment/mod.ts";

/**
 * How many bytes an open segment must have to be sealed because all its entries are hidden. Some clients hide what they
 * have read every few seconds: Kafka Streams does.
 */
const DELETED_BYTES_MIN = 16 * 1024 * 1024;
/**
 * A smaller segment is sealed when all its entries are hidden at this number of consecutive checks: by default for a minute.
 * Otherwise a quiet partition would keep deleted messages without a time limit.
 */
export const DELETED_CHECKS_MIN = 6;

/** Minimum size of a segment that `local.retention.bytes` seals, bytes. */
const LOCAL_SEAL_BYTES_MIN = 1024 * 1024;

/**
 * Bounds the small segments that a short local retention creates: each is an object for as long as the topic keeps it.
 * Beyond `count` segments in a partition, each one adds `ageMs` to the minimum age of a segment below `bytes`. That
 * allows about 8,000 such segments in a year, and 25,000 in ten.
 */
const SMALL_SEGMENTS = { bytes: 16 * 1024 * 1024, count: 100, ageMs: 1000 } as const;

/** The committed part of the open segment. */
export interface OpenPart {
  /** See {@link entryBytesOf}. */
  openBytes: number;
  openEntries: number;
}

/** Whether metadata has reached `METADATA_SOFT_LIMIT_BYTES`. Then age seals a segment only for the sake of a deletion. */
export interface Crowding {
  isCrowded?: boolean;
}

/** The same as {@link OpenPart}, and the date. */
export interface RetentionView extends OpenPart {
  /** Milliseconds since 1970. */
  wallMs: number;
  /** Default: the topic's. */
  retention?: Retention;
}

/**
 * Payload bytes of a segment's entries alone. ⛔ Each `GET` adds a control record. If those counted, reading a partition
 * would delete what is still to be read.
 */
export function entryBytesOf(
  { bytes, length, count }: { bytes: number; length: number; count: number },
): number {
  return bytes - (length - count) * CURSOR_RECORD_BYTES;
}

/**
 * The number of the first segment to keep. The oldest segments can go as long as the partition keeps all that its
 * retention promises without them. A partition without retention keeps all. A segment without a date of its seal counts
 * as new until the next one is old enough.
 */
export function firstRetained(partition: PartitionInfo, view: RetentionView): number {
  const { bytes, ms, entries } = view.retention ?? retentionOf(partition.topic);
  const open = openSegmentOf(partition);
  const oldest = firstVisible(partition);
  if (bytes === null && ms === null && entries === null) return oldest;
  let bytesLeft = view.openBytes;
  let messagesLeft = view.openEntries;
  let sealedMs = view.wallMs;
  let first = open.number;
  // From the newest to the oldest: what follows a segment decides whether it can go.
  for (let i = partition.segments.length - 2; i >= 0; i--) {
    const segment = partition.segments[i]!;
    if (segment.sealedMs > 0) sealedMs = Math.min(sealedMs, segment.sealedMs);
    const isKept = bytesLeft >= (bytes ?? 0) && messagesLeft >= (entries ?? 0) &&
      (ms === null || view.wallMs - sealedMs >= ms);
    if (!isKept) first = segment.number;
    const { bytes: all, length, count } = segment;
    bytesLeft += entryBytesOf({ bytes: all!, length: length!, count: count! });
    messagesLeft += count!;
  }
  return Math.max(first, oldest);
}

/** The number of the first segment that stays on the disks. As in Kafka, each limit of the local retention counts alone. */
export function firstRetainedLocally(partition: PartitionInfo, view: RetentionView): number {
  const { bytes, ms } = localRetentionOf(partition.topic) ?? KEEP_ALL;
  const first = Math.max(
    firstRetained(partition, { ...view, retention: { ...KEEP_ALL, bytes } }),
    firstRetained(partition, { ...view, retention: { ...KEEP_ALL, ms } }),
  );
  // A burst can fill a segment far beyond the limit. On a quiet partition nothing would follow to displace it.
  const oversizeBytes = 2 * Math.max(bytes ?? Infinity, LOCAL_SEAL_BYTES_MIN);
  const isOversize = (segmentOf(partition, first)?.bytes ?? 0) > oversizeBytes;
  return isOversize ? partition.segments.find(({ number }) => number > first)!.number : first;
}

/**
 * The age of its first entry at which the local retention seals the open segment, milliseconds; Infinity: never. Only
 * sealed segments can be offloaded.
 */
export function localSealAgeMs(
  partition: PartitionInfo,
  { isCrowded = false, openBytes }: OpenPart & Crowding,
): number {
  const { bytes, ms } = localRetentionOf(partition.topic) ?? KEEP_ALL;
  const isFull = openBytes >= Math.max(bytes ?? Infinity, LOCAL_SEAL_BYTES_MIN);
  const ageMs = isFull ? 0 : isCrowded ? Infinity : ms ?? Infinity;
  if (openBytes >= SMALL_SEGMENTS.bytes) return ageMs;
  return Math.max(
    ageMs,
    (totalSegmentsOf(partition) - SMALL_SEGMENTS.count) * SMALL_SEGMENTS.ageMs,
  );
}

/** State that the open segment must take over, so that the sealed segments that hold it can be offloaded. */
export interface Unpinning {
  readonly hasProducers: boolean;
  readonly hasQueues: boolean;
  /** Whether to seal the open segment then. Metadata learns only by a seal that the state has moved. */
  readonly mustSeal: boolean;
}

/** `null`: no segment that the local retention has expired stays on the disks for its producers or queues. */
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
  // Otherwise a steady producer would cause a seal at each check, if the limit is 0 bytes.
  const isLarge = Math.max(producers?.bytes ?? 0, queues?.bytes ?? 0) >= LOCAL_SEAL_BYTES_MIN;
  return {
    hasProducers: !!producers,
    hasQueues: !!queues,
    mustSeal: isLarge || view.openEntries === 0,
  };
}

/** The number of the first segment with an entry that isn't hidden, or of the open one. */
function firstVisible({ deleteRecordsOffset, segments }: PartitionInfo): number {
  const isVisible = ({ baseOffset, count }: SegmentInfo) =>
    count === null || baseOffset + count > deleteRecordsOffset;
  // Without hidden entries it is the first one, even if that is empty.
  return (segments[0]!.baseOffset < deleteRecordsOffset ? segments.find(isVisible) : segments[0])!
    .number;
}

/**
 * Whether to seal an open segment that is `retention.ms` old. Only sealed segments can be deleted, and a quiet
 * partition may not fill one in years.
 *
 * It must already hold as much as the partition promises to keep by bytes and entries. With less it could not be
 * deleted, and a slow partition would get a segment for every few messages.
 */
export function isSealedByAge(retention: Retention, { openBytes, openEntries }: OpenPart): boolean {
  const { bytes, entries } = retention;
  return openEntries >= (entries ?? 0) && openBytes >= (bytes ?? 0);
}

/**
 * How old the first entry of an open segment may get, milliseconds. Only sealed segments are compacted, and only they get an
 * object in the bucket. Without either, the default of `segment.ms` would only fill metadata with short segments.
 */
export function openAgeMsMax(
  topic: TopicInfo,
  { hasBucket, isCrowded = false }: { hasBucket: boolean } & Crowding,
): number {
  const lagMsMax = valueOf(TOPIC_SETTINGS.compactionLagMsMax, topic.settings);
  const segmentMs = valueOf(TOPIC_SETTINGS.segmentMs, topic.settings);
  if (isCrowded) return isCompacted(topic) ? lagMsMax : Infinity;
  if (isCompacted(topic)) return Math.min(lagMsMax, segmentMs);
  if (hasBucket && isBackedUp(topic)) return segmentMs;
  return explicitValueOf(TOPIC_SETTINGS.segmentMs, topic.settings) ?? Infinity;
}

/**
 * Whether to seal an open segment before it is full, so that it can be deleted: its topic wants shorter segments by now,
 * or a client has hidden all its entries.
 */
export function isSealedBySize(
  partition: PartitionInfo,
  { openBytes, openEntries }: OpenPart,
): boolean {
  if (openBytes >= (segmentBytesOf(partition.topic, Infinity))) return true;
  return openBytes >= DELETED_BYTES_MIN && isBelowLogStart(partition, { openEntries });
}

/** Whether to seal an open segment so that its old records of queues can be removed. Only sealed ones are rewritten. */
export function isSealedForState({ bytes, control }: { bytes: number; control: Control }): boolean {
  const { extraBytes, queuesAt } = control;
  return extraBytes >= OPEN_STATE_BYTES_MAX &&
    isMostlyState({ bytes: bytes - extraBytes, extraBytes, hasQueues: queuesAt !== null });
}

/** Whether the open segment has entries, and a client has hidden all of them. */
export function isBelowLogStart(
  partition: PartitionInfo,
  { openEntries }: Pick<OpenPart, "openEntries">,
): boolean {
  const end = openSegmentOf(partition).baseOffset + openEntries;
  return openEntries > 0 && partition.deleteRecordsOffset >= end;
}
