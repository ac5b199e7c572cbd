/**
 * The response to `STATE`: a topic's segments.
 *
 * | key | value |
 * | --- | ----- |
 * | `topic_id` | the topic's UUID. A re-created topic gets a new one (metadata/topic_id.ts) |
 * | `current_segment` | number of the open segment |
 * | `leader_node` | its leader |
 * | `last_sealed_entry_offset` | entries in all sealed segments, including trimmed ones |
 * | `sealed_segments` | {number: count} |
 * | `segment_leaders` | {number: node}, including the open segment |
 * | `segment_replicas` | {number: [nodes]} of the newest {@link DETAILED_MAX} segments, including the open one |
 * | `replication_factor` | target number of replicas per segment |
 * | `first_offset` | the log start offset |
 * | `retention` | the retention limits `bytes`, `ms` and `entries`; null means unlimited |
 * | `segment_count` | number of segments |
 * | `under_replicated_segments`, `lossy_segments` | number of under-replicated segments; number with possible data loss, excluding truncation by a restore |
 * | `segments` | {number: object} of the newest {@link DETAILED_MAX} segments, including the open one, with these keys: |
 * | … `state` | `open`, `sealing` or `sealed` |
 * | … `count`, `bytes` | entries and payload bytes. For the open segment: committed entries and accepted bytes if this node leads it, else null |
 * | … `under_replicated` | whether it has fewer replicas than its target |
 * | … `sealed_ms` | the seal time, in milliseconds since the Unix epoch; null if open or unknown |
 * | … `may_have_lost` | whether a recovery or a restore sealed it with possible loss of acknowledged entries |
 * | … `folded` | present if the entry represents several offloaded segments, also in the maps above: `last_segment`, `segment_count` |
 * | `partitions` | present if there are several: [{`partition`, `leader_node`, `current_segment`}]. The other keys describe the requested partition, or the first |
 *
 * @module
 */

import type { SegmentState, TopicState } from "../../wire/report_types.ts";
import {
  isFolded,
  isLossy,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  retentionIn,
  type SegmentInfo,
  totalSegmentsOf,
} from "../metadata/mod.ts";

/** Maximum number of segments to report in detail. A topic can have 100,000 segments. */
export const DETAILED_MAX = 1000;

/** Inputs of the report, besides metadata. */
export interface StateView {
  topicId: string;
  isUnderReplicated: (segment: SegmentInfo) => boolean;
  /**
   * Committed entries and accepted bytes of the open segment; `null` if this node doesn't lead it.
   */
  open: { count: number; bytes: number } | null;
}

export function stateReport(partition: PartitionInfo, view: StateView): TopicState {
  const { partitions, replicationFactor, settings } = partition.topic;
  const open = openSegmentOf(partition);
  const detailedFrom = partition.segments.at(-DETAILED_MAX)?.number ?? 0;
  let underReplicated = 0;
  let lossy = 0;
  const sealed: Record<string, number> = {};
  const leaders: Record<string, number> = {};
  const replicas: Record<string, readonly number[]> = {};
  const segments: Record<string, SegmentState> = {};
  for (const segment of partition.segments) {
    if (segment.count !== null) sealed[segment.number] = segment.count;
    leaders[segment.number] = segment.leader;
    const isUnderReplicated = view.isUnderReplicated(segment);
    if (isUnderReplicated) underReplicated++;
    if (isLossy(segment)) lossy++;
    if (segment.number < detailedFrom) continue;
    const held = segment === open ? view.open : segment;
    replicas[segment.number] = segment.replicas;
    segments[segment.number] = {
      state: segmentStateOf(segment),
      count: held?.count ?? null,
      bytes: held?.bytes ?? null,
      under_replicated: isUnderReplicated,
      sealed_ms: segment.sealedMs || null,
      may_have_lost: segment.mayHaveLost,
      ...isFolded(segment) && {
        folded: {
          last_segment: segment.manifest.lastNumber,
          segment_count: segment.manifest.segmentCount,
        },
      },
    };
  }
  return {
    topic_id: view.topicId,
    current_segment: open.number,
    leader_node: open.leader,
    last_sealed_entry_offset: open.baseOffset,
    sealed_segments: sealed,
    segment_leaders: leaders,
    segment_replicas: replicas,
    replication_factor: replicationFactor,
    first_offset: logStartOffsetOf(partition),
    retention: retentionIn(settings),
    segment_count: totalSegmentsOf(partition),
    under_replicated_segments: underReplicated,
    lossy_segments: lossy,
    segments,
    ...(partitions.length > 1 && {
      partitions: partitions.map((partition) => {
        const { leader, number } = openSegmentOf(partition);
        return { partition: partition.index, leader_node: leader, current_segment: number };
      }),
    }),
  };
}

/** Returns the state of a segment, as reports show it. */
export function segmentStateOf(segment: SegmentInfo): "open" | "sealing" | "sealed" {
  if (segment.count !== null) return "sealed";
  return segment.isSealing ? "sealing" : "open";
}
