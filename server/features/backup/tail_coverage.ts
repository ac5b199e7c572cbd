/**
 * The position ranges of segments that a set of tail objects contains. The sweep and the
 * verification use it. Pure.
 *
 * @module
 */

import { bisect } from "../../../world/mod.ts";
import { segmentSubject } from "../../common/mod.ts";
import type { ChunkId } from "./names.ts";

/**
 * A range of positions in one segment. The topic epoch is not needed to identify the segment,
 * because a partition name never reuses a segment number.
 */
type SegmentRange = Omit<ChunkId, "topicEpoch">;
type Range = [from: number, to: number];

/** Collects chunks in any order, and finds the gaps between them. */
export class TailCoverage {
  /** The ranges of each segment, sorted and merged. */
  readonly #ranges: Map<string, Range[]> = new Map();

  add(chunk: SegmentRange): void {
    const ranges = this.#ranges.getOrInsert(segmentSubject(chunk), []);
    const first = bisect(ranges.length, (at) => ranges[at]![1] < chunk.from);
    const end = bisect(ranges.length, (at) => ranges[at]![0] <= chunk.to);
    const from = Math.min(chunk.from, ranges[first]?.[0] ?? Infinity);
    const to = Math.max(chunk.to, ranges[end - 1]?.[1] ?? 0);
    ranges.splice(first, end - first, [from, to]);
  }

  /** Returns the parts of `range` that no chunk covers. */
  gapsIn(range: SegmentRange): Range[] {
    const gaps: Range[] = [];
    let { from } = range;
    for (const [start, end] of this.#ranges.get(segmentSubject(range)) ?? []) {
      if (start >= range.to) break;
      if (start > from) gaps.push([from, start]);
      from = Math.max(from, end);
    }
    return from < range.to ? [...gaps, [from, range.to]] : gaps;
  }
}
