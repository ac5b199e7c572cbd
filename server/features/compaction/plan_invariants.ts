/**
 * The invariants of a compaction plan. Metadata can't check them when it replaces a segment.
 *
 * The assertions cite rule B1 of docs/internals/compaction.md, and QS3 of
 * docs/internals/queues.md.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import { isHole, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import { endOf, type Plan } from "./plan.ts";

/**
 * Asserts that a compaction run may execute the plan. Call it right after planning, without an
 * `await` in between, because the partition's metadata keeps changing.
 */
export function assertSafePlan(
  { cleanBefore, purgeBefore, readBefore, stateOnly }: Plan,
  { hasBackup, lastStableOffset, partition }: {
    partition: PartitionInfo;
    lastStableOffset: number;
    hasBackup: boolean;
  },
): void {
  if (stateOnly !== undefined) {
    return assertAbortsRemoved(partition, new Set(stateOnly.groups.flat()));
  }
  assert(
    Math.max(readBefore, cleanBefore) <= lastStableOffset,
    "compaction stays below the last stable offset",
  );
  assert(purgeBefore < lastStableOffset, "compaction keeps the last readable record");
  for (const segment of hasBackup ? partition.segments : []) {
    if (segment.baseOffset >= readBefore) break;
    assert(
      segment.stored !== null || isHole(segment),
      "B1: only uploaded messages supersede others",
    );
  }
}

function assertAbortsRemoved(
  { aborted, segments }: PartitionInfo,
  rewritten: ReadonlySet<SegmentInfo>,
): void {
  const abortedFrom = new Map(aborted.map((each) => [each.segment, each.abortedFrom]));
  let keptEnd = 0;
  for (const segment of segments.slice(0, -1)) {
    if (!rewritten.has(segment)) {
      keptEnd = endOf(segment);
      continue;
    }
    assert(
      keptEnd <= (abortedFrom.get(segment.number) ?? Infinity),
      "QS3: no aborted message outlives the record of its abort",
    );
  }
}
