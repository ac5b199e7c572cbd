/**
 * Plans a run that removes old records of queues from sealed segments, and keeps all committed messages. Such a run is
 * for any topic, with or without compaction and retention (spec/DECISIONS.md, 90). Pure.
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

/** A run is due when the old records are this many times as long as the state, which it must copy first. */
const OLD_PER_LIVE = 3;

/** What the leader knows besides metadata. */
export interface StatePlanView extends PlanView {
  /** Returns the size of the queues' snapshot and lists, bytes. Infinity: unknown so far. `null`: there are no queues. */
  readonly liveBytes: () => number | null;
}

/** The fields in which such a run differs from compaction. */
export type StatePlan = Pick<Plan, "cleanBefore" | "lastOffset" | "purgeBefore" | "stateOnly">;

/** Returns `null` unless a run is due. */
export function statePlanOf(partition: PartitionInfo, view: StatePlanView): StatePlan | null {
  const { segments } = partition;
  if (!segments.some(({ stateBytes }) => stateBytes)) return null;
  const liveBytes = view.liveBytes(), cleanableEnd = cleanableEndOf(partition, view, Infinity);
  // Only a record of the queues in a later segment lets metadata drop a segment without messages.
  const bloated = segments.filter((segment) =>
    segment.stateBytes !== undefined && !isHole(segment) &&
    (segment.count! > 0 ? endOf(segment) <= cleanableEnd : liveBytes !== null)
  );
  const oldBytes = bloated.reduce((sum, { stateBytes }) => sum + stateBytes!, 0);
  if (oldBytes === 0 || oldBytes < OLD_PER_LIVE * (liveBytes ?? 0)) return null;
  // ⛔ A joined log has the date of its last segment. That would postpone the deletion of the earlier ones' messages.
  const joins = !isCompacted(partition.topic) && retentionOf(partition.topic).ms === null;
  const groups = groupsOf(partition, { bloated: new Set(bloated), joins });
  // The leader unfolds such a range first.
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

/** The segments to rewrite, oldest first. Those of one group are adjacent, and may be joined. */
function groupsOf(
  { aborted, segments }: PartitionInfo,
  { bloated, joins }: { bloated: ReadonlySet<SegmentInfo>; joins: boolean },
): SegmentInfo[][] {
  const abortedFrom = new Map(aborted.map((each) => [each.segment, each.abortedFrom]));
  const groups: SegmentInfo[][] = [];
  let neededFrom = Infinity, next: SegmentInfo | undefined;
  for (let index = segments.length - 2; index >= 0; index--) {
    const segment = segments[index]!, isAdjacent = next === segments[index + 1];
    // ⛔ QS3. A new log has no list of aborted transactions. So their messages must leave the earlier segments first.
    const isNeeded = (bloated.has(segment) && segment.count! > 0) || endOf(segment) > neededFrom;
    // Otherwise each run would leave one more short segment in metadata.
    const isJoined = joins && isAdjacent && segment.generation > 0 && next!.generation === 0 &&
      segment.replicas.length > 0 && segment.bytes! <= (next!.stateBytes ?? 0);
    if (
      !isNeeded && !isJoined && !(joins && isAdjacent && segment.count === 0 && !isFolded(segment))
    ) continue;
    neededFrom = Math.min(neededFrom, abortedFrom.get(segment.number) ?? Infinity);
    if (joins && isAdjacent) groups.at(-1)!.push(segment);
    else groups.push([segment]);
    next = segment;
  }
  return groups.reverse().map((group) => group.reverse());
}
