/**
 * The segments of the cluster, counted: the key `counters` of `METRICS`.
 *
 * @module
 */

import type { CountersReport } from "../../client/report_types.ts";
import { type MetadataState, openSegmentOf, totalSegmentsOf } from "../metadata/mod.ts";

/** Returns the key `counters`. */
export function countersReport(
  state: Pick<MetadataState, "partitions">,
): CountersReport {
  let partition: string | null = null, highest = 0, entries = 0, segments = 0;
  for (const info of state.partitions.values()) {
    entries += info.segments.length;
    segments += totalSegmentsOf(info);
    const { number } = openSegmentOf(info);
    if (number <= highest) continue;
    partition = info.name;
    highest = number;
  }
  return { segment_number: highest, partition, segments, metadata_entries: entries };
}
