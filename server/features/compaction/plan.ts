/**
 * Decides whether to compact a partition, up to which offset, and which segments to merge. Pure.
 *
 * ⛔ With a backup, only an uploaded message may supersede an older one, except in the offsets
 * topic (rule B1 in docs/internals/compaction.md).
 *
 * @module
 */

import { valueOf } from "../../common/mod.ts";
import {
  isFolded,
  isHole,
  isInternal,
  openSegmentOf,
  type PartitionInfo,
  retentionOf,
  type SegmentInfo,
  TOMBSTONE_WAIT_MS_MAX,
  TOPIC_SETTINGS,
} from "../../metadata/mod.ts";

/** Maximum number of segments merged into one. The metadata command lists each of them. */
const MERGED_MAX = 1000;
/** With a short `segment.ms`, a tombstone waits for its compaction this many times as long. */
const TOMBSTONE_WAIT_SEGMENTS = 10;
/**
 * Maximum number of offsets in a merged or imported segment. Gap records for that many offsets use
 * 64 KiB.
 */
export const LOG_OFFSETS_MAX: number = 2 ** 31;

/** The partition leader's state that is not in metadata. */
export interface PlanView {
  /** The earliest plausible wall-clock time, in Unix milliseconds. */
  readonly wallMs: number;
  /** The offset up to which `read_committed` consumers can read. */
  readonly lastStableOffset: number;
  /**
   * The offset after the last committed record. It exceeds `lastStableOffset` while a transaction
   * is open.
   */
  readonly highWatermark: number;
  /**
   * Normal maximum delay before a sealed segment is uploaded, in milliseconds. Set only if the
   * topic is backed up.
   */
  readonly uploadDelayMs?: number | undefined;
  /** The uncompacted messages before this offset are known to include no tombstone. */
  readonly checkedBefore?: number | undefined;
}

/** The plan for one compaction run. */
export interface Plan {
  /** The first pass reads the messages from `CompactionInfo.cleanedBefore` up to this offset. */
  readonly readBefore: number;
  /** The second pass rewrites the segments before this offset. */
  readonly cleanBefore: number;
  /** Tombstones below this offset are removed. */
  readonly purgeBefore: number;
  /**
   * The last offset that consumers can read. Its record is kept, even a tombstone or a transaction
   * marker.
   */
  readonly lastOffset: number;
  /** Size of the sealed segments that have not been cleaned, in bytes. */
  readonly dirtyBytes: number;
  /** The dirty fraction of the bytes that the run would rewrite. */
  readonly dirtyRatio: number;
  readonly isDue: boolean;
  /** Whether the run is due only if the uncompacted messages include a tombstone. */
  readonly needsTombstone?: boolean;
  /** Whether an open transaction blocks the compaction of sealed segments. */
  readonly isHeldBack: boolean;
  /** Whether an overdue upload blocks the compaction of sealed segments. */
  readonly isWaitingForBackup: boolean;
  /** Set only for a run that removes queue state (`state_plan.ts`) and compares no keys. */
  readonly stateOnly?: {
    /** The segments to rewrite, oldest first. Those in one group are adjacent and may be merged. */
    readonly groups: readonly (readonly SegmentInfo[])[];
    /** Queue state in the segments up to this number is copied to the open segment. */
    readonly lastSegment: number;
    /**
     * Whether to seal the open segment afterwards, so that metadata drops the segments that
     * contained only state.
     */
    readonly mustSeal: boolean;
  };
}

/** The plan for a partition that needs no compaction. */
export const IDLE_PLAN: Plan = {
  readBefore: 0,
  cleanBefore: 0,
  purgeBefore: 0,
  lastOffset: -1,
  dirtyBytes: 0,
  dirtyRatio: 0,
  isDue: false,
  isHeldBack: false,
  isWaitingForBackup: false,
};

/** Plans the next compaction run for a partition of a compacted topic. */
export function planOf(partition: PartitionInfo, view: PlanView): Plan {
  const { lastStableOffset, uploadDelayMs, wallMs } = view;
  const { compaction, topic } = partition;
  const dirtyRatioMin = valueOf(TOPIC_SETTINGS.dirtyRatioMin, topic.settings);
  const lagMsMin = valueOf(TOPIC_SETTINGS.compactionLagMsMin, topic.settings);
  const lagMsMax = valueOf(TOPIC_SETTINGS.compactionLagMsMax, topic.settings);
  const tombstoneMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, topic.settings);
  const sealed = partition.segments.slice(0, -1);
  const isOlder = (ms: number, ageMs: number) => ms > 0 && wallMs - ms >= ageMs;
  const lastOld = sealed.findLast(({ sealedMs }) => lagMsMin === 0 || isOlder(sealedMs, lagMsMin));
  const oldBefore = lastOld === undefined ? 0 : endOf(lastOld);
  const readBefore = readableEndOf(partition, view, oldBefore);
  const unstored = firstUnstoredOf(partition, view);
  // Compaction must keep the record at the last readable offset. A Kafka consumer advances only by
  // the batches that it receives, so without that record it would never reach the end.
  const lastOffset = lastStableOffset - 1;
  const cleanableEnd = cleanableEndOf(partition, view, oldBefore);
  const cleanable = sealed.filter((segment) => endOf(segment) <= cleanableEnd);
  const cleanBefore = cleanable.length === 0 ? 0 : endOf(cleanable.at(-1)!);
  const isDirty = (segment: SegmentInfo) => endOf(segment) > compaction.cleanedBefore;
  const dirtyRatio = bytesOf(cleanable.filter(isDirty)) / Math.max(1, bytesOf(cleanable));
  // A tombstone's age counts from the first run that compacted the log beyond it, not from its
  // timestamp. Until that run, consumers could still read the key's older values.
  const dates = compaction.tombstones.filter(({ before }) => before <= cleanBefore)
    .map(({ before, ms }) => ({ before: Math.min(before, lastOffset), ms }));
  const purgeBefore = dates.findLast(({ ms }) => isOlder(ms, tombstoneMs))?.before ?? 0;
  const isOverdue = (segment: SegmentInfo) =>
    isOlder(segment.sealedMs, lagMsMax) && endOf(segment) <= readBefore &&
    endOf(segment) >
      (endOf(segment) <= cleanBefore ? compaction.cleanedBefore : compaction.readBefore);
  const isDue = (dirtyRatio > 0 && dirtyRatio >= dirtyRatioMin) || sealed.some(isOverdue) ||
    // A run is also due just to remove expired tombstones. Such a run reads the whole partition. So
    // it waits until a tombstone is twice as old as `delete.retention.ms`, and then removes more of
    // them at once.
    dates.some(({ before, ms }) =>
      before > compaction.purgedBefore && isOlder(ms, 2 * tombstoneMs)
    );
  // A few tombstones never reach the dirty ratio. A segment's messages are no older than the seal
  // of the segment before it.
  const waitMs = Math.min(
    TOMBSTONE_WAIT_MS_MAX,
    TOMBSTONE_WAIT_SEGMENTS * valueOf(TOPIC_SETTINGS.segmentMs, topic.settings),
  );
  const knownBefore = Math.max(compaction.cleanedBefore, view.checkedBefore ?? 0);
  const oldest = isDue || isInternal(topic.name)
    ? -1
    : cleanable.findIndex((segment) => endOf(segment) > knownBefore);
  const needsTombstone = oldest >= 0 && isOlder(sealed[Math.max(0, oldest - 1)]!.sealedMs, waitMs);
  return {
    needsTombstone,
    readBefore,
    cleanBefore,
    purgeBefore,
    lastOffset,
    dirtyBytes: bytesOf(sealed.filter(isDirty)),
    dirtyRatio,
    // A topic that was switched to compaction waits until its ranges are unfolded.
    isDue: (isDue || needsTombstone) && cleanBefore > sealed[0]!.baseOffset &&
      !sealed.some(isFolded),
    isHeldBack: lastStableOffset < openSegmentOf(partition).baseOffset,
    isWaitingForBackup: unstored !== undefined && isOlder(unstored.sealedMs, uploadDelayMs!),
  };
}

function firstUnstoredOf(
  { segments }: PartitionInfo,
  { uploadDelayMs }: PlanView,
): SegmentInfo | undefined {
  if (uploadDelayMs === undefined) return undefined;
  return segments.find((each) => each.count !== null && each.stored === null && !isHole(each));
}

/** Returns the exclusive end offset of the first pass, at most `endMax`. */
function readableEndOf(partition: PartitionInfo, view: PlanView, endMax: number): number {
  const { lastStableOffset } = view;
  // ⛔ Compact only below the last stable offset. Otherwise an aborted message could replace the
  // key's last value.
  const stableBefore = Math.min(lastStableOffset, openSegmentOf(partition).baseOffset);
  // ⛔ B1. Only uploaded messages supersede others. Otherwise a restore point that ends earlier
  // would lose the key.
  const unstored = firstUnstoredOf(partition, view);
  const storedBefore = unstored?.baseOffset ?? Infinity;
  return Math.min(stableBefore, storedBefore, endMax);
}

/** Returns the exclusive end offset up to which a run may rewrite segments, at most `endMax`. */
export function cleanableEndOf(partition: PartitionInfo, view: PlanView, endMax: number): number {
  const { highWatermark, lastStableOffset } = view;
  const lastOffset = lastStableOffset - 1;
  const readBefore = readableEndOf(partition, view, endMax);
  // If a transaction is open, the record just before it is the last readable one, and may be an
  // aborted message. Compaction would remove that, and consumers would never reach the last stable
  // offset. So exclude its segment.
  return Math.min(readBefore, lastStableOffset < highWatermark ? lastOffset : lastStableOffset);
}

/** A compacted segment that is being written. */
export interface JoinedSegments {
  /** The segments merged into it so far. */
  readonly segments: readonly SegmentInfo[];
  readonly bytes: number;
}

/** How long after a growth of its topic a segment is sealed at most, in milliseconds. */
const GROWTH_SEAL_MS_MAX = 5000;

/**
 * Whether the next segment may be merged in. The result is at most 1.5 times `segmentBytes`, unless
 * an input segment was already larger.
 */
export function mayJoin(
  { bytes, segments }: JoinedSegments,
  next: SegmentInfo,
  { partition, segmentBytes }: { partition: PartitionInfo; segmentBytes: number },
): boolean {
  if (segments.length >= MERGED_MAX || isHole(next)) return false;
  if (endOf(next) - segments[0]!.baseOffset > LOG_OFFSETS_MAX) return false;
  if (bytes >= segmentBytes / 2 && bytes + next.bytes! > segmentBytes) return false;
  // Key lookups need the seal that followed a growth of the topic (key_lookup/write_order.ts).
  const isAtGrowth = ({ untilMs }: { untilMs: number }) =>
    Math.abs(segments.at(-1)!.sealedMs - untilMs) < GROWTH_SEAL_MS_MAX;
  if (partition.topic.earlierCounts.some(isAtGrowth)) return false;
  // A merged segment has the seal time of its last input. If each run merged in newer segments, the
  // old messages would never expire.
  const { ms } = retentionOf(partition.topic);
  const periodOf = ({ sealedMs }: SegmentInfo) => ms === null ? 0 : Math.floor(2 * sealedMs / ms);
  return periodOf(segments[0]!) === periodOf(next);
}

/** Returns the end offset of a sealed segment. */
export function endOf({ baseOffset, count }: SegmentInfo): number {
  return baseOffset + count!;
}

function bytesOf(segments: readonly SegmentInfo[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes!, 0);
}
