/**
 * Finds the start offset of a new queue in a partition that this node leads.
 *
 * @module
 */

import type { QueueInfo, SegmentInfo } from "../../metadata/mod.ts";
import { routeOffsetAt, segmentsIn } from "../../controller/mod.ts";
import type { LedPartition } from "./led_partition.ts";
import type { QueueDeps } from "./queue_deps.ts";

/**
 * A queue with `share.auto.offset.reset=latest` starts at each partition's end. A leader that
 * learns of the queue within this many milliseconds of its creation simply uses its current end
 * offset.
 *
 * The creating call waits until all leaders have chosen their start, or this time has passed. So no
 * message that is produced after the call is skipped.
 */
export const PROMPT_START_MS = 1000;

/** Returns the queue's start offset. @param info `fromMs` must be the value for this partition. */
export async function startOffsetOf(
  partition: LedPartition<Pick<QueueDeps, "dates" | "routes">>,
  { createdMs, fromMs }: Pick<QueueInfo, "createdMs" | "fromMs">,
): Promise<number> {
  const { name, deps: { dates, routes } } = partition;
  const { end, first } = partition.readableRange();
  const offsetAt = async (timeMs: number) =>
    (await routeOffsetAt(routes, name, timeMs, { stopsAtHole: true }))?.offset ?? end;
  if (fromMs !== null) return fromMs === 0 ? first : Math.min(end, await offsetAt(fromMs));
  if (dates().latestMs < createdMs + PROMPT_START_MS) return end;
  // ⛔ This leader learns of the queue late, so starting at the current end would skip the messages
  // written since its creation. Look up the creation time by timestamp instead. Producers can set
  // any timestamp, so the result is clamped to the segment that was open when the queue was created
  // (rule O5 in docs/internals/queues.md).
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
