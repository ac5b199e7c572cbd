/**
 * How much is used of the counters that have an end: the key `counters` of `METRICS`.
 *
 * @module
 */

import type { CountersReport } from "../../client/report_types.ts";
import { MAX_SNAPSHOT_BYTES } from "../../raft/mod.ts";
import { type StoreStats, WRITABLE_LOG_ID_MAX } from "../../storage/mod.ts";
import {
  estimatedSnapshotBytes,
  type MetadataState,
  openSegmentOf,
  totalSegmentsOf,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../metadata/mod.ts";

/** Returns the key `counters`. */
export function countersReport(
  state: Pick<MetadataState, "partitions">,
  { nextLogId }: Pick<StoreStats, "nextLogId">,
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
  const metadataBytes = estimatedSnapshotBytes(state);
  return {
    log_ids: nextLogId / WRITABLE_LOG_ID_MAX,
    segment_numbers: highest / WRITABLE_SEGMENT_NUMBER_MAX,
    partition,
    segments,
    metadata_entries: entries,
    metadata_bytes: metadataBytes,
    metadata: metadataBytes / MAX_SNAPSHOT_BYTES,
  };
}
