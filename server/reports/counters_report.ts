/**
 * How much is used of the counters that have an end: the key `counters` of `METRICS`, and the warnings of `check`.
 *
 * @module
 */

import type { CountersReport, NodeMetrics } from "../../client/report_types.ts";
import { type StoreStats, WRITABLE_LOG_ID_MAX } from "../../storage/mod.ts";
import { type MetadataState, openSegmentOf, WRITABLE_SEGMENT_NUMBER_MAX } from "../metadata/mod.ts";
import type { ClusterProblem } from "./cluster_problems.ts";

/** `check` warns above this share. At 100 new segments a second, more than 100 days are left then. */
const WARNING_RATIO = 0.5;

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

/** Returns the counters that approach their end. Segment numbers are the cluster's, so the first node speaks for all. */
export function counterProblems(nodes: readonly NodeMetrics[]): ClusterProblem[] {
  const { partition = null, segment_numbers: segments = 0 } = nodes[0]?.counters ?? {};
  return [
    ...nodes.flatMap(({ counters, id }) =>
      problemAt(counters?.log_ids ?? 0, {
        text: (share) => `node ${id} has used ${share} of the log ids of its data directory`,
        advice:
          "At 100 % it stores no new segments. Replace it: add a node with a new directory, " +
          `then walrus cli remove-node ${id}`,
      })
    ),
    ...problemAt(segments, {
      text: (share) => `${partition} has used ${share} of its segment numbers`,
      advice: "At 100 % it is read-only. Raise segment_bytes and segment_ms, " +
        "or move to a topic with another name",
    }),
  ];
}

function problemAt(
  ratio: number,
  { advice, text }: { text: (share: string) => string; advice: string },
): ClusterProblem[] {
  if (ratio <= WARNING_RATIO) return [];
  const severity = ratio > 1 ? "error" : "warning";
  return [{ severity, text: text(`${Math.floor(100 * Math.min(ratio, 1))} %`), advice }];
}
