/**
 * Finds the start offset of a new queue in a partition that this node leads.
 *
 * @module
 */

import type { QueueInfo, SegmentInfo } from "../../metadata/mod.ts";
import { routeOffsetAt, segmentsIn } from "../../partitions/mod.ts";
import type { PartitionQueues } from "./partition_queues.ts";

/**
 * Time after the creation of a `latest` queue during which a partition's current end offset is used
 * as the start offset, in milliseconds. The creating call waits this long, unless all partitions
 * have initialized the queue.
 */
export const PROMPT_START_MS = 1000;

/** Returns the queue's start offset. @param info `fromMs` must be the value for this partition. */
export async function startOffsetOf(
  partition: PartitionQueues,
  { createdMs, fromMs }: Pick<QueueInfo, "createdMs" | "fromMs">,
): Promise<number> {
  const { name, deps: { dates, routes } } = partition;
  const { end, first } = partition.readableRange();
  const offsetAt = async (timeMs: number) =>
    (await routeOffsetAt(routes, name, timeMs, { stopsAtHole: true }))?.offset ?? end;
  if (fromMs !== null) return fromMs === 0 ? first : Math.min(end, await offsetAt(fromMs));
  if (dates().latestMs < createdMs + PROMPT_START_MS) return end;
  // ⛔ The leader was down or slow, so messages may have been written since the queue was created.
  // Start in the segment that was open at that time. Producers choose timestamps, so timestamps are
  // trusted only within that segment (rule O5 in docs/internals/queue-rules.md).
  const openAtCreation = (segments: readonly SegmentInfo[]) =>
    segments[
      1 + segments.findLastIndex(({ count, sealedMs }) => count !== null && sealedMs < createdMs)
    ];
  const info = routes.partitionNow(name)!;
  const entry = openAtCreation(info.segments)!;
  const { baseOffset, count } =
    openAtCreation([...await segmentsIn(routes, { partition: info, entry })]) ??
      entry;
  const lastStart = count === null ? end : baseOffset + count;
  return Math.min(end, Math.max(first, baseOffset, Math.min(lastStart, await offsetAt(createdMs))));
}
