/**
 * Counts the stored messages that new topic settings would delete. Pure.
 *
 * @module
 */

import {
  type DeletedMessages,
  type DeletedRange,
  type SettingValues,
  valueOf,
} from "../common/mod.ts";
import {
  isCompacted,
  isFolded,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  type Retention,
  retentionOf,
  splitFirst,
  TOPIC_SETTINGS,
  type TopicInfo,
} from "../metadata/mod.ts";
import type { PartitionEnd } from "../controller/mod.ts";
import { firstRetained } from "../replication/mod.ts";

type End = Pick<PartitionEnd, "firstMessageMs" | "next" | "openBytes" | "segment">;

/** The inputs of {@link deletedCountOf}. */
export interface DeletionView {
  /** The settings that would be in effect. */
  settings: SettingValues;
  /** The leaders' reports by partition name. A partition is absent if its leader is unavailable. */
  ends: ReadonlyMap<string, End>;
  /** Milliseconds since the Unix epoch. */
  wallMs: number;
  /** Interval between retention checks. The count applies to the time of the next check. */
  checkMs: number;
}

/**
 * Returns the number of messages that the settings would delete. ⛔ An unknown number is never 0.
 */
export function deletedCountOf(topic: TopicInfo, view: DeletionView): DeletedMessages {
  const retention = loweredLimitsOf(topic, view);
  const compacts = compactsMore(topic, view);
  const ranges: DeletedRange[] = [];
  const total = { count: 0, isUpperBound: false, ranges };
  if (!compacts && Object.values(retention).every((limit) => limit === null)) return total;
  for (const partition of topic.partitions) {
    const end = view.ends.get(partition.name);
    if (end === undefined) return { count: null, isUpperBound: false, ranges };
    // Only a scan could count the superseded values. After a concurrent roll, the report describes
    // another segment.
    const { isUpperBound, offset } = compacts || end.segment !== openSegmentOf(partition).number
      ? { offset: end.next, isUpperBound: true }
      : expiredBefore(partition, { ...view, end, retention });
    const count = offset - logStartOffsetOf(partition);
    if (count <= 0) continue;
    total.count += count;
    ranges.push({ partition: partition.index, from: offset - count, to: offset });
    // Compaction leaves gaps in the offsets.
    total.isUpperBound ||= isUpperBound || isCompacted(topic) ||
      partition.compaction.cleanedBefore > 0;
  }
  return total;
}

/**
 * Returns only the limits that become lower. The others delete nothing that the topic would
 * otherwise retain.
 */
function loweredLimitsOf(topic: TopicInfo, view: DeletionView): Retention {
  const before = retentionOf(topic);
  const after = retentionOf(view);
  const lowered = (limit: keyof Retention) =>
    (after[limit] ?? Infinity) < (before[limit] ?? Infinity) ? after[limit] : null;
  return { bytes: lowered("bytes"), entries: lowered("entries"), ms: lowered("ms") };
}

/** Whether compaction may remove messages that the current settings protect. */
function compactsMore(topic: TopicInfo, view: DeletionView): boolean {
  if (!isCompacted(view)) return false;
  return !isCompacted(topic) ||
    [TOPIC_SETTINGS.compactionLagMsMin, TOPIC_SETTINGS.deleteRetentionMs]
      .some((setting) => valueOf(setting, view.settings) < valueOf(setting, topic.settings));
}

/** Returns the offset before which the limits delete messages. */
function expiredBefore(
  partition: PartitionInfo,
  { checkMs, end, retention, wallMs }: DeletionView & { end: End; retention: Retention },
): { offset: number; isUpperBound: boolean } {
  const openEntries = end.next - openSegmentOf(partition).baseOffset;
  const view = { openBytes: end.openBytes, openEntries, retention, wallMs: wallMs + checkMs };
  // The leader seals an open segment whose first message has expired. Its later messages may be
  // within the limit.
  const openAgeMs = view.wallMs - (end.firstMessageMs ?? wallMs);
  if (openEntries > 0 && openAgeMs >= (retention.ms ?? Infinity)) {
    return { offset: end.next, isUpperBound: true };
  }
  const number = firstRetained(partition, view);
  const [first, ...later] = partition.segments.filter((segment) => segment.number >= number);
  // Only the manifest in the bucket tells how much of a folded range expires.
  const isPartlyExpired = isFolded(first!) &&
    firstRetained({
      ...partition,
      deleteRecordsOffset: 0,
      segments: [...splitFirst(first), ...later],
    }, view) > number;
  return {
    offset: (isPartlyExpired ? later[0] : first)!.baseOffset,
    isUpperBound: isPartlyExpired,
  };
}
