/**
 * The report of topics, with a row for each partition.
 *
 * @module
 */

import type { PartitionRow } from "../common/mod.ts";
import {
  firstOffsetOf,
  isLossy,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  type TopicInfo,
  totalSegmentsOf,
} from "../metadata/mod.ts";

/** What the report reads besides metadata. */
export interface TopicsView {
  isLive: (node: number) => boolean;
  underReplication: (partition: PartitionInfo) => (segment: SegmentInfo) => boolean;
  /**
   * Offsets of the partition's end and of its shared cursor; `null` if this node doesn't lead it. Another node tells only
   * the end.
   */
  led: (partition: PartitionInfo) => { next: number; cursor: number | null } | null;
}

/** Reports the partitions of these topics. */
export function partitionRows(topics: Iterable<TopicInfo>, view: TopicsView): PartitionRow[] {
  return [...topics].flatMap(({ partitions }) =>
    partitions.map((partition) => {
      const open = openSegmentOf(partition);
      const led = view.led(partition);
      const isUnderReplicated = view.underReplication(partition);
      return {
        topic: partition.topic.name,
        partition: partition.index,
        segments: totalSegmentsOf(partition),
        leader_node: open.leader,
        first_offset: firstOffsetOf(partition),
        sealed_bytes: partition.segments.reduce((sum, segment) => sum + (segment.bytes ?? 0), 0),
        next_offset: led?.next ?? null,
        cursor_offset: led?.cursor ?? null,
        under_replicated_segments: partition.segments.filter(isUnderReplicated).length,
        lossy_segments: partition.segments.filter(isLossy).length,
        recovering: isBlocked(open, view.isLive),
      };
    })
  );
}

/**
 * Whether a partition takes no messages. No recovery begins for a segment whose only replica is on its leader: it waits for
 * that node.
 */
export function isBlocked(open: SegmentInfo, isLive: (node: number) => boolean): boolean {
  return open.isSealing || (open.replicas.length === 1 && !isLive(open.leader));
}
