/**
 * The limits that a growing cluster can reach: the key `limits` of `METRICS`, and the warnings of `check`.
 *
 * Each entry of {@link LIMITS} gets a Prometheus sample and the alert `WalrusNearLimit`. A test requires its row in
 * spec/SIZING.md.
 *
 * @module
 */

import type { LimitName, LimitsReport, LimitUse, NodeMetrics } from "../../client/report_types.ts";
import { MAX_SNAPSHOT_BYTES } from "../../raft/mod.ts";
import { WRITABLE_LOG_ID_MAX } from "../../storage/mod.ts";
import { affordablePartitions } from "../common/mod.ts";
import {
  CLUSTER_PARTITIONS_MAX,
  CLUSTER_QUEUES_MAX,
  estimatedSnapshotBytes,
  type MetadataState,
  QUEUE_PARTITIONS_MAX,
  RIGHTS_MAX,
  TOPIC_QUEUES_MAX,
  USERS_MAX,
  WRITABLE_SEGMENT_NUMBER_MAX,
} from "../metadata/mod.ts";
import { ASKS_MAX } from "../partitions/mod.ts";
import { PRODUCERS_MAX } from "../replication/mod.ts";
import type { ClusterProblem } from "./problem.ts";

/** `check` and the alert warn above this share of a limit. One user is refused from two thirds on (quotas/shares.ts). */
export const LIMIT_WARNING_RATIO = 0.5;

/** How `check` reports one limit. */
interface Limit {
  /** All nodes report the same use, so only the first one counts. */
  readonly isOfCluster: boolean;
  /** A `note` doesn't fail `check`. It is for limits that refuse only additional load. */
  readonly severity: "note" | "warning";
  readonly text: (share: string, node: NodeMetrics) => string;
  readonly advice: (node: NodeMetrics) => string;
}

const LIMITS: Readonly<Record<LimitName, Limit>> = {
  partitions: clusterNote(
    "partitions",
    "At the limit no topic can be created. Delete topics, raise --memory to 1 GiB, or use a second cluster",
  ),
  metadata_bytes: {
    isOfCluster: true,
    severity: "warning",
    text: (share) => `metadata has ${share} of its maximum size`,
    advice: () =>
      "From 75 % on, segment_ms seals no segments. At 100 % no node can join. " +
      "Delete old segments, or offload them with local_retention_ms, so that they are folded",
  },
  segment_numbers: {
    isOfCluster: true,
    severity: "warning",
    text: (share, { counters }) =>
      `${counters?.partition ?? "a partition"} has used ${share} of its segment numbers`,
    advice: () =>
      "At 100 % it is read-only. Raise segment_bytes and segment_ms, or move to a topic with another name",
  },
  log_ids: {
    isOfCluster: false,
    severity: "warning",
    text: (share, { id }) => `node ${id} has used ${share} of the log ids of its data directory`,
    advice: ({ id }) =>
      "At 100 % it stores no new segments. Replace it: add a node with a new directory, " +
      `then walrus cli remove-node ${id}`,
  },
  connections: {
    isOfCluster: false,
    severity: "note",
    text: (share, { id }) => `node ${id} has ${share} of its maximum number of client connections`,
    advice: () => "At the limit it refuses new clients. Raise --memory, or add nodes",
  },
  partition_producers: {
    isOfCluster: false,
    severity: "note",
    text: (share, { id }) =>
      `a partition at node ${id} has ${share} of its maximum number of idempotent producers`,
    advice: () =>
      "At the limit it forgets some early, and their retries can be stored twice. " +
      "Look for an application that creates a producer for each message",
  },
  remote_waits: {
    isOfCluster: false,
    severity: "note",
    text: (share, { id }) =>
      `node ${id} has ${share} of its maximum number of calls that wait at other leaders`,
    advice: () =>
      "At the limit its consumers get new messages up to a second late. " +
      "Add nodes to its zone, or let some consumers read at the leaders",
  },
  share_sessions: {
    isOfCluster: false,
    severity: "note",
    text: (share, { id }) => `node ${id} has ${share} of its maximum number of share sessions`,
    advice: () => "At the limit it refuses new share consumers. Use fewer of them, or add nodes",
  },
  queues: clusterNote("queues", "At the limit no queue can be created. Delete unused ones"),
  queue_partitions: clusterNote(
    "partitions in queues",
    "At the limit no queue can be created. Delete unused ones, or raise --memory to 2 GiB",
  ),
  topic_queues: clusterNote(
    "queues on one topic",
    "At the limit that topic gets no new queue. walrus cli queues lists them",
  ),
  users: clusterNote("users", "At the limit no user can be added. Remove unused ones"),
  rights: clusterNote("rights", "At the limit none can be granted. Use prefixes, such as logs*"),
};

function clusterNote(what: string, advice: string): Limit {
  const text = (share: string) => `the cluster has ${share} of its maximum number of ${what}`;
  return { isOfCluster: true, severity: "note", text, advice: () => advice };
}

/** The use of the limits that doesn't follow from metadata alone. */
export type NodeLimitUse =
  & Record<"log_ids" | "partition_producers" | "remote_waits" | "segment_numbers", number>
  & Record<"connections" | "share_sessions", LimitUse>;

/** Returns the key `limits`. A node with little memory has lower limits for partitions. */
export function limitsReport(
  state: MetadataState,
  { memoryBytes, ...used }: NodeLimitUse & { memoryBytes: number },
): LimitsReport {
  const { partitions, queues, users } = state, affordable = affordablePartitions(memoryBytes);
  return {
    partitions: { used: partitions.size, max: Math.min(CLUSTER_PARTITIONS_MAX, affordable) },
    metadata_bytes: { used: estimatedSnapshotBytes(state), max: MAX_SNAPSHOT_BYTES },
    segment_numbers: { used: used.segment_numbers, max: WRITABLE_SEGMENT_NUMBER_MAX },
    log_ids: { used: used.log_ids, max: WRITABLE_LOG_ID_MAX },
    connections: used.connections,
    partition_producers: { used: used.partition_producers, max: PRODUCERS_MAX },
    remote_waits: { used: used.remote_waits, max: ASKS_MAX },
    share_sessions: used.share_sessions,
    queues: { used: queues.count, max: CLUSTER_QUEUES_MAX },
    queue_partitions: {
      used: queues.partitionCount,
      max: Math.min(QUEUE_PARTITIONS_MAX, affordable),
    },
    topic_queues: { used: queues.mostOfOneTopic, max: TOPIC_QUEUES_MAX },
    users: { used: users.byName.size, max: USERS_MAX },
    rights: { used: users.rightCount, max: RIGHTS_MAX },
  };
}

/** Returns the limits that are more than half used. A warning becomes an error beyond its limit. */
export function limitProblems(nodes: readonly NodeMetrics[]): ClusterProblem[] {
  return Object.entries(LIMITS).flatMap(([name, { advice, isOfCluster, severity, text }]) =>
    nodes.slice(0, isOfCluster ? 1 : undefined).flatMap((node): ClusterProblem[] => {
      const use = node.limits?.[name as LimitName], ratio = use ? use.used / use.max : 0;
      if (ratio <= LIMIT_WARNING_RATIO) return [];
      return [{
        severity: severity === "warning" && ratio > 1 ? "error" : severity,
        text: text(`${Math.floor(100 * Math.min(ratio, 1))} %`, node),
        advice: advice(node),
      }];
    })
  );
}
