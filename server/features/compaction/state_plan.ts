/**
 * Plans a run that removes obsolete queue state from sealed segments and keeps all committed
 * messages. It applies to any topic, regardless of its cleanup policy (docs/internals/queues.md).
 * Pure.
 *
 * ⛔ Rewriting a segment drops its list of aborted transactions, so their messages must first be
 * removed from earlier segments (rule QS3 in docs/internals/queues.md).
 *
 * @module
 */

import {
  isCompacted,
  isFolded,
  isHole,
  type PartitionInfo,
  retentionOf,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { cleanableEndOf, endOf, type Plan, type PlanView } from "./plan.ts";

/**
 * A run is due when the obsolete queue state is this many times as large as the live state. Each
 * run must first copy the live state, so an earlier run would write much to free little.
 */
const OBSOLETE_RATIO_MIN = 3;

/** The partition leader's state that is not in metadata. */
export interface StatePlanView extends PlanView {
  /**
   * Returns the size of the queue snapshot and delay lists in bytes, Infinity if unknown, or `null`
   * without queues.
   */
  readonly liveBytes: () => number | null;
}

/** The plan fields in which such a run differs from key compaction. */
export type StatePlan = Pick<Plan, "cleanBefore" | "lastOffset" | "purgeBefore" | "stateOnly">;

/** Returns the plan, or `null` if no run is due. */
export function statePlanOf(partition: PartitionInfo, view: StatePlanView): StatePlan | null {
  const { segments } = partition;
  if (!segments.some(({ stateBytes }) => stateBytes)) return null;
  const liveBytes = view.liveBytes();
  const cleanableEnd = cleanableEndOf(partition, view, Infinity);
  // Metadata can drop a segment without messages only if a later segment has a queue state record.
  const bloated = segments.filter((segment) =>
    segment.stateBytes !== undefined && !isHole(segment) &&
    (segment.count! > 0 ? endOf(segment) <= cleanableEnd : liveBytes !== null)
  );
  const obsoleteBytes = bloated.reduce((sum, { stateBytes }) => sum + stateBytes!, 0);
  if (obsoleteBytes === 0 || obsoleteBytes < OBSOLETE_RATIO_MIN * (liveBytes ?? 0)) return null;
  // Don't merge segments if the topic has time-based retention. A merged segment has the seal time
  // of its last input, so its earlier messages would be deleted late.
  const merges = !isCompacted(partition.topic) && retentionOf(partition.topic).ms === null;
  const groups = groupsOf(partition, { bloated: new Set(bloated), merges });
  // Wait until the leader has unfolded the range.
  if (groups.flat().some(isFolded)) return null;
  return {
    cleanBefore: endOf(bloated.at(-1)!),
    lastOffset: view.lastStableOffset - 1,
    purgeBefore: 0,
    stateOnly: {
      groups,
      lastSegment: bloated.at(-1)!.number,
      mustSeal: bloated.some(({ count }) => count === 0),
    },
  };
}

/**
 * Returns the segments to rewrite, oldest first. Those in one group are adjacent and may be merged.
 */
function groupsOf(
  { aborted, segments }: PartitionInfo,
  { bloated, merges }: { bloated: ReadonlySet<SegmentInfo>; merges: boolean },
): SegmentInfo[][] {
  const abortedFrom = new Map(aborted.map((each) => [each.segment, each.abortedFrom]));
  const groups: SegmentInfo[][] = [];
  let neededFrom = Infinity;
  let next: SegmentInfo | undefined;
  for (let index = segments.length - 2; index >= 0; index--) {
    const segment = segments[index]!;
    const isAdjacent = next === segments[index + 1];
    // ⛔ QS3. A rewrite drops the list of aborted transactions, so first remove their messages from
    // earlier segments.
    const isNeeded = (bloated.has(segment) && segment.count! > 0) || endOf(segment) > neededFrom;
    // Merge with an earlier small output. Otherwise each run would add another small segment to
    // metadata.
    const isMerged = merges && isAdjacent && segment.generation > 0 && next!.generation === 0 &&
      segment.replicas.length > 0 && segment.bytes! <= (next!.stateBytes ?? 0);
    if (
      !isNeeded && !isMerged && !(merges && isAdjacent && segment.count === 0 && !isFolded(segment))
    ) continue;
    neededFrom = Math.min(neededFrom, abortedFrom.get(segment.number) ?? Infinity);
    if (merges && isAdjacent) groups.at(-1)!.push(segment);
    else groups.push([segment]);
    next = segment;
  }
  return groups.reverse().map((group) => group.reverse());
}
