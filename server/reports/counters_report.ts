/**
 * How much is used of the counters that have an end: the key `counters` of `METRICS`.
 *
 * @module
 */

import type { CountersReport } from "../../client/report_types.ts";
import { type StoreStats, WRITABLE_LOG_ID_MAX } from "../../storage/mod.ts";
import { type MetadataState, openSegmentOf, WRITABLE_SEGMENT_NUMBER_MAX } from "../metadata/mod.ts";

/** Returns the key `counters`. */
export function countersReport(
  state: Pick<MetadataState, "partitions">,
  { nextLogId }: Pick<StoreStats, "nextLogId">,
): CountersReport {
  let partition: string | null = null, highest = 0;
  for (const info of state.partitions.values()) {
    const { number } = openSegmentOf(info);
    if (number <= highest) continue;
    partition = info.name;
    highest = number;
  }
  return {
    log_ids: nextLogId / WRITABLE_LOG_ID_MAX,
    segment_numbers: highest / WRITABLE_SEGMENT_NUMBER_MAX,
    partition,
  };
}
