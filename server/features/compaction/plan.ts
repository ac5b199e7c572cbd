/**
 * Decides whether a partition is to be compacted, how far, and which segments are joined. Pure.
 *
 * @module
 */

import { valueOf } from "../../common/mod.ts";
import {
  isFolded,
  isHole,
  openSegmentOf,
  type PartitionInfo,
  retentionOf,
  type SegmentInfo,
  TOPIC_SETTINGS,
} from "../../metadata/mod.ts";

/** Segments that one log replaces. The command names each of them. */
const JOINED_MAX = 1000;
/** The most offsets that compaction joins in one log, or an import writes to one. Their gap records take 64 KiB. */
export const LOG_OFFSETS_MAX: number = 2 ** 31;

/** What the leader of the partition knows besides metadata. */
export interface PlanView {
  /** The earliest date that it may be, milliseconds since 1970. */
  readonly wallMs: number;
  /** The offset before which readers of committed messages may read. */
  readonly lastStableOffset: number;
  /** The offset after the last committed record. It exceeds `lastStableOffset` while a transaction is open. */
  readonly highWatermark: number;
  /** Only if the partition is backed up: a sealed segment usually reaches the bucket within this time, milliseconds. */
  readonly uploadDelayMs?: number | undefined;
}

/** What a run would do. */
export interface Plan {
  /** The first pass reads the messages from `CompactionInfo.cleanedBefore` up to this offset. */
  readonly readBefore: number;
  /** The second pass rewrites the segments before this offset. */
  readonly cleanBefore: number;
  /** Tombstones before this offset go. */
  readonly purgeBefore: number;
  /** ⛔ The last offset that consumers can read. The run keeps its record, also a tombstone or a transaction marker. */
  readonly lastOffset: number;
  /** Bytes of sealed segments that no run has cleaned. */
  readonly dirtyBytes: number;
  /** Their share of what the run would rewrite. */
  readonly dirtyRatio: number;
  readonly isDue: boolean;
  /** Whether an open transaction keeps sealed segments from being compacted. */
  readonly isHeldBack: boolean;
  /** Whether a segment that is overdue for the bucket does so. */
  readonly isWaitingForBackup: boolean;
  /** Only in a run of `state_plan.ts`, which compares no keys. */
  readonly stateOnly?: {
    /** The segments to rewrite, oldest first. Those of one group are adjacent, and may be joined. */
    readonly groups: readonly (readonly SegmentInfo[])[];
    /** The queues' state moves from the segments up to this one into the open one. */
    readonly lastSegment: number;
    /** Whether to seal the open segment then, so that metadata drops the segments that had only state. */
    readonly mustSeal: boolean;
  };
}

/** The plan of a partition that has nothing to do. */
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

/** Plans the next run of a partition of a compacted topic. */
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
  // ⛔ The last offset that can be read never becomes a gap. A client would stand before it, and never reach the end.
  const lastOffset = lastStableOffset - 1;
  const cleanableEnd = cleanableEndOf(partition, view, oldBefore);
  const cleanable = sealed.filter((segment) => endOf(segment) <= cleanableEnd);
  const cleanBefore = cleanable.length === 0 ? 0 : endOf(cleanable.at(-1)!);
  const isDirty = (segment: SegmentInfo) => endOf(segment) > compaction.cleanedBefore;
  const dirtyRatio = bytesOf(cleanable.filter(isDirty)) / Math.max(1, bytesOf(cleanable));
  // ⛔ The date belongs to the offset, and is that of the first run that came beyond it. Until then older values were there.
  const dates = compaction.tombstones.filter(({ before }) => before <= cleanBefore)
    .map(({ before, ms }) => ({ before: Math.min(before, lastOffset), ms }));
  const purgeBefore = dates.findLast(({ ms }) => isOlder(ms, tombstoneMs))?.before ?? 0;
  const isLate = (segment: SegmentInfo) =>
    isOlder(segment.sealedMs, lagMsMax) && endOf(segment) <= readBefore &&
    endOf(segment) >
      (endOf(segment) <= cleanBefore ? compaction.cleanedBefore : compaction.readBefore);
  const isDue = (dirtyRatio > 0 && dirtyRatio >= dirtyRatioMin) || sealed.some(isLate) ||
    // A run for tombstones alone reads the whole partition, so it waits until it has more of them to remove.
    dates.some(({ before, ms }) =>
      before > compaction.purgedBefore && isOlder(ms, 2 * tombstoneMs)
    );
  return {
    readBefore,
    cleanBefore,
    purgeBefore,
    lastOffset,
    dirtyBytes: bytesOf(sealed.filter(isDirty)),
    dirtyRatio,
    // A topic that has become compacted waits until its ranges are unfolded.
    isDue: isDue && cleanBefore > sealed[0]!.baseOffset && !sealed.some(isFolded),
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

/** The offset before which a run may read messages; at most `endMax`. */
function readableEndOf(partition: PartitionInfo, view: PlanView, endMax: number): number {
  const { lastStableOffset } = view;
  // ⛔ An undecided message must not replace a value: if its transaction is aborted, the key is gone.
  const stableBefore = Math.min(lastStableOffset, openSegmentOf(partition).baseOffset);
  // ⛔ B1. A message that the bucket lacks replaces nothing. A restore point that ends before it would lack the key.
  const unstored = firstUnstoredOf(partition, view);
  const storedBefore = unstored?.baseOffset ?? Infinity;
  return Math.min(stableBefore, storedBefore, endMax);
}

/** The offset before which a run may rewrite segments; at most `endMax`. */
export function cleanableEndOf(partition: PartitionInfo, view: PlanView, endMax: number): number {
  const { highWatermark, lastStableOffset } = view, lastOffset = lastStableOffset - 1;
  const readBefore = readableEndOf(partition, view, endMax);
  // Before an open transaction, the last offset may hold an aborted record, which a new log can't keep. Its segment waits.
  return Math.min(readBefore, lastStableOffset < highWatermark ? lastOffset : lastStableOffset);
}

/** A log that is being written. */
export interface JoinedSegments {
  /** What it replaces so far. */
  readonly segments: readonly SegmentInfo[];
  readonly bytes: number;
}

/**
 * Whether the log takes the next segment, too. It gets at most one and a half times `segmentBytes`, besides a segment
 * that was longer before.
 */
export function mayJoin(
  { bytes, segments }: JoinedSegments,
  next: SegmentInfo,
  { partition, segmentBytes }: { partition: PartitionInfo; segmentBytes: number },
): boolean {
  if (segments.length >= JOINED_MAX || isHole(next)) return false;
  if (endOf(next) - segments[0]!.baseOffset > LOG_OFFSETS_MAX) return false;
  if (bytes >= segmentBytes / 2 && bytes + next.bytes! > segmentBytes) return false;
  // A log has the date of its last segment. If each run joined newer ones, the retention would never delete it.
  const { ms } = retentionOf(partition.topic);
  const periodOf = ({ sealedMs }: SegmentInfo) => ms === null ? 0 : Math.floor(2 * sealedMs / ms);
  return periodOf(segments[0]!) === periodOf(next);
}

/** The offset after a sealed segment. */
export function endOf({ baseOffset, count }: SegmentInfo): number {
  return baseOffset + count!;
}

function bytesOf(segments: readonly SegmentInfo[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes!, 0);
}
