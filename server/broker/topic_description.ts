/**
 * Pure functions that describe a topic for clients: its settings, and each partition's leader and
 * replicas.
 *
 * @module
 */

import {
  EARLIER_COUNTS_MAX,
  leaderEpochOf,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type TopicInfo,
} from "../metadata/mod.ts";
import type { TopicDescription } from "./broker_types.ts";
import { RANK, type RankOf } from "../common/mod.ts";
import { settingsOf } from "./topic_settings.ts";

/** The cluster membership in metadata. */
export type ClusterNodes = Pick<MetadataState, "draining" | "expectedNodes" | "nodes">;

/** Inputs of a description, besides the topic. */
export interface TopicView {
  readonly state: ClusterNodes;
  readonly topicId: string;
  readonly isUsable: (node: number) => boolean;
  readonly rankOf: RankOf;
  /** See `LaggingNodes`. */
  readonly isLagging: (node: number, partition: string) => boolean;
  /** See `IsolationDetector`. */
  readonly fallbackLeader: number | null;
}

/** Returns the client-facing description of a topic. */
export function topicDescriptionOf(
  topic: TopicInfo,
  { fallbackLeader, rankOf, isLagging, isUsable, state, topicId }: TopicView,
): TopicDescription {
  return {
    name: topic.name,
    topicId,
    replicationFactor: topic.replicationFactor,
    ...topic.mirror && { mirror: topic.mirror.name },
    settings: settingsOf(topic),
    ownSettings: settingsOf(topic, topic.ownSettings),
    earlierCounts: earlierCountsOf(topic),
    partitions: topic.partitions.map((partition) => {
      const { leader, replicas } = openSegmentOf(partition);
      const liveReplicas = replicas.filter(isUsable);
      return {
        index: partition.index,
        leader: fallbackLeader ?? (isUsable(leader) ? leader : null),
        advertisedLeader: fallbackLeader ??
          (isUsable(leader) ? advertisedLeaderOf(partition, { rankOf, isUsable, state }) : null),
        leaderEpoch: leaderEpochOf(partition),
        replicas,
        liveReplicas,
        inSyncReplicas: liveReplicas.filter((id) =>
          id === leader || !isLagging(id, partition.name)
        ),
        listedReplicas: listedReplicasOf(partition, state),
      };
    }),
  };
}

/**
 * Returns the node to which Kafka clients should send their requests. See
 * `PartitionInfo.advertisedLeader`.
 */
export function advertisedLeaderOf(
  partition: PartitionInfo,
  { rankOf, isUsable, state }: Pick<TopicView, "rankOf" | "isUsable" | "state">,
): number {
  const { advertisedLeader } = partition;
  if (advertisedLeader !== undefined && isUsable(advertisedLeader)) {
    const rank = rankOf(advertisedLeader);
    const isLeaving = rank === RANK.withdrawn || state.draining.has(advertisedLeader);
    if (!isLeaving && rank !== RANK.impaired) return advertisedLeader;
  }
  const { leader, replicas } = openSegmentOf(partition);
  if (rankOf(leader) !== RANK.impaired) return leader;
  // The healthy replicas take over. Behind a slow link or disk, the leader itself may not learn
  // that for minutes.
  const others = replicas.filter((id) => rankOf(id) !== RANK.impaired);
  if (2 * others.length <= replicas.length) return leader;
  return others.find((id) => rankOf(id) === RANK.healthy && isUsable(id)) ?? leader;
}

/**
 * Returns a partition's replica list for Kafka clients: the replicas of its open segment, padded
 * with other node ids if replicas are missing. The list must not shrink while a node is replaced.
 * Tools read its length as the replication factor, and some re-create a topic whose factor differs
 * from their configuration.
 *
 * If the replicas match an explicit assignment, that list is returned in its own order, because
 * tools wait until they read back exactly what they sent.
 */
export function listedReplicasOf(partition: PartitionInfo, state: ClusterNodes): readonly number[] {
  const { draining, expectedNodes, nodes } = state;
  const { advertisedLeader, assigned, topic: { replicationFactor } } = partition;
  let { replicas } = openSegmentOf(partition);
  // Monitoring tools expect the leader to be the first replica.
  if (advertisedLeader !== undefined && replicas.includes(advertisedLeader)) {
    replicas = [...new Set([advertisedLeader, ...replicas])];
  }
  const clusterSize = Math.max(expectedNodes, nodes.size - draining.size);
  const count = Math.max(replicas.length, Math.min(replicationFactor, clusterSize));
  if (assigned?.length === count && replicas.every((id) => assigned.includes(id))) return assigned;
  if (replicas.length === count) return replicas;
  const listed = new Set(replicas);
  for (const id of nodes.keys()) if (listed.size < count && !draining.has(id)) listed.add(id);
  // Metadata doesn't retain the ids of removed nodes. Clients treat an unknown id as a broker that
  // is down.
  for (let id = 1; listed.size < count; id++) listed.add(id);
  return [...listed];
}

/** Metadata keeps only the latest counts. Any lower count may have come before them. */
function earlierCountsOf({ earlierCounts }: TopicInfo): number[] {
  const counts = earlierCounts.map(({ partitions }) => partitions);
  if (counts.length < EARLIER_COUNTS_MAX) return counts;
  for (let count = counts.at(-1)! - 1; count > 0; count--) counts.push(count);
  return counts;
}
