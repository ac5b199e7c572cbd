/**
 * The metrics and limits that follow from metadata alone. All nodes report the same values.
 *
 * @module
 */

import { MAX_SNAPSHOT_BYTES } from "../../raft/mod.ts";
import { partitionsMaxForMemory } from "../common/mod.ts";
import { defineMetrics, gauge, highestUse, type Limit, type Metrics } from "../metrics/mod.ts";
import {
  ACLS_MAX,
  CLUSTER_PARTITIONS_MAX,
  CLUSTER_QUEUES_MAX,
  estimatedSnapshotBytes,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  QUEUE_PARTITIONS_MAX,
  TOPIC_QUEUES_MAX,
  totalSegmentsOf,
  USERS_MAX,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../metadata/mod.ts";

/** Declares them. A node with a small budget, `memoryBytes`, has lower limits for partitions. */
export function metadataMetrics(state: () => MetadataState, memoryBytes: number): Metrics {
  const sum = (of: (partition: PartitionInfo) => number) =>
    state().partitions.values().reduce((total, partition) => total + of(partition), 0);
  const affordable = partitionsMaxForMemory(memoryBytes);
  const limits: Limit[] = [{
    limit: "partitions",
    what: "partitions",
    advice:
      "At the limit no topic can be created. Delete topics, raise --memory to 1 GiB, or use a second cluster",
    max: Math.min(CLUSTER_PARTITIONS_MAX, affordable),
    use: () => ({ used: state().partitions.size }),
  }, {
    limit: "metadata_bytes",
    what: "the size of metadata",
    advice: "From 75 % on, segment.ms seals no segments. At 100 % no node can join. " +
      "Delete old segments, or offload them with local.retention.ms, so that they are folded",
    severity: "warning",
    max: MAX_SNAPSHOT_BYTES,
    use: () => ({ used: estimatedSnapshotBytes(state()) }),
  }, {
    limit: "segment_numbers",
    what: "segment numbers of one partition",
    advice:
      "At 100 % it is read-only. Raise segment.bytes and segment.ms, or move to a topic with another name",
    severity: "warning",
    max: WRITABLE_SEGMENT_NUMBER_MAX,
    use: () =>
      highestUse(
        state().partitions.values()
          .map((info) => ({ used: openSegmentOf(info).number, by: { topic: info.name } })),
      ),
  }, {
    limit: "queues",
    what: "queues",
    advice: "At the limit no queue can be created. Delete unused ones",
    max: CLUSTER_QUEUES_MAX,
    use: () => ({ used: state().queues.count }),
  }, {
    limit: "queue_partitions",
    what: "partitions of all queues",
    advice: "At the limit no queue can be created. Delete unused ones, or raise --memory to 2 GiB",
    max: Math.min(QUEUE_PARTITIONS_MAX, affordable),
    use: () => ({ used: state().queues.partitionCount }),
  }, {
    limit: "topic_queues",
    what: "queues of one topic",
    advice: "At the limit that topic gets no new queue. walrus cli queues lists them",
    max: TOPIC_QUEUES_MAX,
    use: () => ({ used: state().queues.queuesPerTopicMax }),
  }, {
    limit: "users",
    what: "users",
    advice: "At the limit no user can be added. Remove unused ones",
    max: USERS_MAX,
    use: () => ({ used: state().users.byName.size }),
  }, {
    limit: "acls",
    what: "ACLs",
    advice: "At the limit none can be added. Use prefixes, such as logs*",
    max: ACLS_MAX,
    use: () => ({ used: state().users.aclCount }),
  }];
  return [
    defineMetrics({
      walrus_cluster_topics: gauge("Topics in the cluster.", () => state().topics.size),
      walrus_cluster_partitions: gauge("Partitions in the cluster.", () => state().partitions.size),
      walrus_cluster_segments: gauge("Segments in the cluster.", () => sum(totalSegmentsOf)),
      walrus_metadata_segment_entries: gauge(
        "Segment entries in metadata. One entry can stand for a range of offloaded segments.",
        () => sum(({ segments }) => segments.length),
      ),
    }),
    ...limits.map((limit) => ({ ...limit, isClusterWide: true })),
  ];
}
