/**
 * Finds the offset at which a new queue begins in a partition that this node leads.
 *
 * @module
 */

import type { QueueInfo, SegmentInfo } from "../../metadata/mod.ts";
import { routeOffsetAt, segmentsIn } from "../../partitions/mod.ts";
import type { PartitionQueues } from "./partition_queues.ts";

/**
 * For so long after the creation of a queue with `share.auto.offset.reset=latest`, a partition's present end is its start, milliseconds.
 * ⛔ The creating call doesn't return earlier unless all partitions have begun.
 */
export const PROMPT_START_MS = 1000;

/** @param info Its `fromMs` is the one for this partition. */
export async function startOffsetOf(
  partition: PartitionQueues,
  { createdMs, fromMs }: Pick<QueueInfo, "createdMs" | "fromMs">,
): Promise<number> {
  const { name, parts: { dates, routes } } = partition;
  const { end, first } = partition.mustFindEndOffsets();
  const offsetAt = async (timeMs: number) =>
    (await routeOffsetAt(routes, name, timeMs, { stopsAtHole: true }))?.offset ?? end;
  if (fromMs !== null) return fromMs === 0 ? first : Math.min(end, await offsetAt(fromMs));
  if (dates().latestMs < createdMs + PROMPT_START_MS) return end;
  // ⛔ O5: the leader was down or slow, and messages may have been written since the creation. The queue begins in the
  // segment that was open then. Producers choose timestamps, so these decide only within that segment.
  const openThen = (segments: readonly SegmentInfo[]) =>
    segments[
      1 + segments.findLastIndex(({ count, sealedMs }) => count !== null && sealedMs < createdMs)
    ];
  const known = routes.partitionNow(name)!, entry = openThen(known.segments)!;
  const { baseOffset, count } =
    openThen([...await segmentsIn(routes, { partition: known, entry })]) ??
      entry;
  const lastStart = count === null ? end : baseOffset + count;
  return Math.min(end, Math.max(first, baseOffset, Math.min(lastStart, await offsetAt(createdMs))));
}
