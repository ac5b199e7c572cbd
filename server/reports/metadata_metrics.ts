/**
 * The metrics and limits that are derived from metadata. All nodes report the same values.
 *
 * @module
 */

import { partitionsMaxForMemory } from "../common/mod.ts";
import {
  defineMetrics,
  gauge,
  highestUse,
  type Limit,
  type Metrics,
  unstable,
} from "../metrics/mod.ts";
import {
  ACLS_MAX,
  CLUSTER_PARTITIONS_MAX,
  CLUSTER_QUEUES_MAX,
  estimatedSnapshotBytes,
  metadataBytesMax,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  QUEUE_PARTITIONS_MAX,
  TOPIC_QUEUES_MAX,
  totalSegmentsOf,
  USERS_MAX,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../metadata/mod.ts";

/**
 * Declares the metadata metrics and limits. A small memory budget, `memoryBytes`, lowers some of
 * them.
 */
export function metadataMetrics(state: () => MetadataState, memoryBytes: number): Metrics {
  const sum = (of: (partition: PartitionInfo) => number) =>
    state().partitions.values().reduce((total, partition) => total + of(partition), 0);
  const affordable = partitionsMaxForMemory(memoryBytes);
  const partitionsMax = Math.min(CLUSTER_PARTITIONS_MAX, affordable);
  const queuePartitionsMax = Math.min(QUEUE_PARTITIONS_MAX, affordable);
  const limits: Limit[] = [{
    limit: "partitions",
    what: "partitions",
    advice: "At the limit, topic creation fails. Delete topics, raise the user's quota, " +
      "increase --memory to 1 GiB, or use a second cluster",
    max: partitionsMax,
    use: () => state().partitionUse(partitionsMax),
  }, {
    limit: "metadata_bytes",
    what: "metadata size",
    advice:
      "Above 75 %, segment.ms no longer rolls segments. At the limit, nodes may run out of memory. " +
      "At 256 MiB, no node can join. Increase --memory up to 4 GiB, " +
      "delete old segments, or offload them with local.retention.ms, which moves their metadata to the bucket",
    severity: "warning",
    max: metadataBytesMax(memoryBytes),
    use: () => ({ used: estimatedSnapshotBytes(state()) }),
  }, {
    limit: "segment_numbers",
    what: "segment numbers per partition",
    advice:
      "At the limit, the partition is read-only. Increase segment.bytes and segment.ms, or migrate to a new topic name",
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
    advice: "At the limit, queue creation fails. Delete unused queues",
    max: CLUSTER_QUEUES_MAX,
    use: () => state().queues.queueUse,
  }, {
    limit: "queue_partitions",
    what: "partitions of all queues",
    advice:
      "At the limit, queue creation fails. Delete unused queues, or increase --memory to 2 GiB",
    max: queuePartitionsMax,
    use: () => state().queues.partitionUse(queuePartitionsMax),
  }, {
    limit: "topic_queues",
    what: "queues per topic",
    advice:
      "At the limit, queue creation fails for that topic. List queues with walrus cli queues list",
    max: TOPIC_QUEUES_MAX,
    use: () => ({ used: state().queues.queuesPerTopicMax }),
  }, {
    limit: "users",
    what: "users",
    advice: "At the limit, user creation fails. Remove unused users",
    max: USERS_MAX,
    use: () => ({ used: state().users.byName.size }),
  }, {
    limit: "acls",
    what: "ACLs",
    advice: "At the limit, ACL creation fails. Use prefixed patterns, such as logs*",
    max: ACLS_MAX,
    use: () => ({ used: state().users.aclCount }),
  }];
  return [
    defineMetrics({
      walrus_cluster_topics: gauge("Topics in the cluster.", () => state().topics.size),
      walrus_cluster_partitions: gauge("Partitions in the cluster.", () => state().partitions.size),
      walrus_cluster_segments: gauge("Segments in the cluster.", () => sum(totalSegmentsOf)),
      walrus_metadata_segment_entries: unstable(gauge(
        "Segment entries in metadata. One entry can represent a range of offloaded segments.",
        () => sum(({ segments }) => segments.length),
      )),
    }),
    ...limits.map((limit) => ({ ...limit, isClusterWide: true })),
  ];
}
