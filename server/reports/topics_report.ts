/**
 * The report of topics, with a row for each partition.
 *
 * @module
 */

import type { PartitionRow } from "../common/mod.ts";
import {
  isInternal,
  isLossy,
  isOffloaded,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  type TopicInfo,
  totalSegmentsOf,
} from "../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";

/** Inputs of the report, besides metadata. */
export interface TopicsView {
  isLive: (node: number) => boolean;
  underReplication: (partition: PartitionInfo) => (segment: SegmentInfo) => boolean;
  /**
   * Returns a partition's high watermark (`next`) and the read position of the text protocol's
   * `GET` (`cursor`), or `null` if they are unknown. `cursor` is `null` unless this node leads the
   * partition.
   */
  led: (
    partition: PartitionInfo,
  ) => { next: number; cursor: number | null; openBytes?: number } | null;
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
        first_offset: logStartOffsetOf(partition),
        sealed_bytes: bytesOf(partition.segments),
        offloaded_bytes: bytesOf(partition.segments.filter(isOffloaded)),
        open_bytes: led?.openBytes ?? 0,
        next_offset: led?.next ?? null,
        cursor_offset: led?.cursor ?? null,
        under_replicated_segments: partition.segments.filter(isUnderReplicated).length,
        lossy_segments: partition.segments.filter(isLossy).length,
        recovering: isOffline(open, view.isLive),
      };
    })
  );
}

function bytesOf(segments: readonly SegmentInfo[]): number {
  return segments.reduce((sum, { bytes }) => sum + (bytes ?? 0), 0);
}

/**
 * Whether a partition is offline for writes, given its open segment. It is while that segment is
 * being sealed. It also is if the segment's only replica is on a node that is down, because no
 * other node can take over.
 */
export function isOffline(open: SegmentInfo, isLive: (node: number) => boolean): boolean {
  return open.isSealing || (open.replicas.length === 1 && !isLive(open.leader));
}

/**
 * Declares the metrics of partitions. A partition's leader reports its offsets. The Raft leader
 * reports the other metrics, because an unhealthy partition may have no leader.
 */
export function partitionMetrics(
  all: () => Promise<readonly PartitionRow[]>,
  isRaftLeader: () => boolean,
): Metrics {
  const labels = ["topic", "partition"] as const;
  const led = async () => (await all()).filter((row) => row.next_offset !== null);
  const ledByTopic = async () =>
    Array.from(
      Map.groupBy(await led(), ({ topic }) => topic),
      ([topic, rows]) => ({ topic, rows }),
    );
  return [
    defineRowMetrics(
      { rows: led, labels },
      {
        walrus_partition_log_start_offset: gauge("Log start offset.", (row) => row.first_offset),
        walrus_partition_high_watermark: gauge("High watermark.", (row) => row.next_offset),
        walrus_partition_shared_cursor_lag_records: gauge(
          "Records that the text command GET has not returned yet.",
          // Clients can't read internal topics.
          (row) =>
            isInternal(row.topic)
              ? null
              : row.next_offset! - Math.max(row.cursor_offset!, row.first_offset),
        ),
      },
    ),
    defineRowMetrics(
      { rows: ledByTopic, labels: ["topic"] },
      {
        walrus_topic_size_bytes: gauge(
          "Size of the topic's partitions that this node leads, without replication. Sum it over the nodes.",
          ({ rows }) => rows.reduce((sum, row) => sum + row.sealed_bytes + row.open_bytes, 0),
        ),
      },
    ),
    defineRowMetrics(
      { rows: () => isRaftLeader() ? all() : [], labels },
      {
        walrus_partition_segments: gauge("Segments, sealed and open.", (row) => row.segments),
        walrus_partition_sealed_bytes: gauge("Size of sealed segments.", (row) => row.sealed_bytes),
        walrus_partition_under_replicated_segments: gauge(
          "Segments with fewer replicas than the replication factor.",
          (row) => row.under_replicated_segments,
        ),
        walrus_partition_possible_loss_segments: gauge(
          "Segments that may have lost acknowledged records, as after an unclean leader election.",
          (row) => row.lossy_segments,
        ),
        walrus_partition_offline: gauge(
          "1 if the partition accepts no writes until its open segment is recovered.",
          (row) => row.recovering,
        ),
      },
    ),
  ];
}
