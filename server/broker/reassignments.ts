/**
 * Changes a topic's replication factor or replica assignment, and reports the progress.
 *
 * Metadata stores only the target (metadata/reassignments.ts). Progress is derived from the
 * segments, so no state has to survive a failover. Sealed segments follow a new assignment later,
 * as replica moves. Progress excludes those moves.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import {
  type Expecting,
  explicitValueOf,
  InvalidAssignmentError,
  InvalidReplicationFactorError,
  REPLICATION_FACTOR_MAX,
  UnknownTopicError,
} from "../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../features/groups/offsets/mod.ts";
import {
  isInternal,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  TOPIC_SETTINGS,
  type TopicInfo,
} from "../metadata/mod.ts";
import { KAFKA_OFFSETS_TOPIC } from "./topic_admin.ts";
import { listedReplicasOf } from "./topic_description.ts";
import type { NodeContext } from "../features/mod.ts";

/** The target of a reassignment. */
export interface ReassignmentTarget extends Expecting {
  readonly replicationFactor: number;
  /**
   * Replica lists by partition, preferred leader first. To change the replication factor, list all
   * partitions. With `null`, the cluster places all partitions.
   */
  readonly assignments: readonly { index: number; nodes: readonly number[] }[] | null;
}

/** A partition that has not reached its target. */
export interface PartitionReassignment {
  readonly partition: number;
  /** The target replicas, followed by `removing`. */
  readonly replicas: readonly number[];
  /** Target nodes that lack the open segment or an under-replicated sealed segment. */
  readonly adding: readonly number[];
  /** Replicas of the open segment that are not in the target. */
  readonly removing: readonly number[];
  /** Number of under-replicated sealed segments. */
  readonly segmentsToCopy: number;
}

/** The replication status of one topic. */
export interface TopicReplication {
  readonly topic: string;
  readonly replicationFactor: number;
  /** Number of partitions with an explicit replica assignment. */
  readonly assignedPartitions: number;
  readonly inProgress: readonly PartitionReassignment[];
}

type ReassignmentDeps = Pick<NodeContext, "clock" | "isUsable" | "metadata">;

/**
 * Starts a reassignment, and resolves when the target is committed. Segments move in the
 * background.
 *
 * @throws {UnknownTopicError | InvalidReplicationFactorError | InvalidAssignmentError} before any
 * change.
 * @throws {RejectedError} if another client has concurrently reassigned or deleted the topic.
 */
export async function startReassignment(
  { metadata }: ReassignmentDeps,
  name: string,
  target: ReassignmentTarget,
): Promise<void> {
  const { assignments, expected, replicationFactor } = target;
  const condition = { object: { kind: "topic" as const, name }, expected };
  await metadata.refresh();
  metadata.requireLocally(condition);
  const topic = findTopic(metadata.state, name);
  if (topic === undefined) throw new UnknownTopicError(name);
  if (assignments !== null) validateAssignments(metadata.state, topic, target);
  if (isInternal(topic.name)) validateOffsetsTopicChange(topic, target);
  const isFactorChanged = replicationFactor !== topic.replicationFactor;
  if (isFactorChanged) validateReplicationFactor(metadata.state, topic, replicationFactor);
  const changed = changedAssignments(topic, target);
  if (!isFactorChanged && changed.length === 0) return;
  await metadata.propose(
    {
      kind: "reassignTopic",
      topic: topic.name,
      topicEpoch: topic.topicEpoch,
      expectedReassignments: topic.reassignments,
      replicationFactor,
      assignments: changed,
    },
    { condition },
  );
}

/**
 * Raises the replication factor of the offsets topic to the configured one, if the topic was
 * created under a lower setting. Only the topic's leader proposes the change, because concurrent
 * reassignments are rejected.
 */
export async function maybeRaiseOffsetsFactor(
  metadata: ReassignmentDeps["metadata"],
  { nodeId, replicationFactor }: { nodeId: number; replicationFactor: number },
): Promise<void> {
  const topic = metadata.state.topics.get(INTERNAL_OFFSETS_TOPIC);
  if (topic === undefined || topic.replicationFactor >= replicationFactor) return;
  if (openSegmentOf(topic.partitions[0]!).leader !== nodeId) return;
  await metadata.propose({
    kind: "reassignTopic",
    topic: topic.name,
    topicEpoch: topic.topicEpoch,
    expectedReassignments: topic.reassignments,
    replicationFactor,
    assignments: [],
  });
}

/**
 * Reports the named topics, skipping unknown ones. `null` selects all topics that were ever
 * reassigned.
 */
export async function listReassignments(
  deps: ReassignmentDeps,
  names: readonly string[] | null,
): Promise<readonly TopicReplication[]> {
  const { clock, metadata } = deps;
  // Tools poll right after their change, possibly on another node. Stale metadata would report
  // completion.
  await metadata.refresh();
  const topics = names === null
    ? metadata.state.topics.values().filter(({ reassignments }) => reassignments > 0).toArray()
    : [...new Set(names)].flatMap((name) => findTopic(metadata.state, name) ?? []);
  const reports: TopicReplication[] = [];
  for (const { name, partitions, reassignments, replicationFactor } of topics) {
    const inProgress: PartitionReassignment[] = [];
    let assignedPartitions = 0;
    await clock.scheduler.forEach(partitions, (partition) => {
      if (partition.assigned !== undefined) assignedPartitions++;
      const progress = reassignments > 0 ? progressOf(deps, partition) : null;
      if (progress !== null) inProgress.push(progress);
    });
    const topic = name === INTERNAL_OFFSETS_TOPIC ? KAFKA_OFFSETS_TOPIC : name;
    reports.push({ topic, replicationFactor, assignedPartitions, inProgress });
  }
  return reports;
}

function findTopic({ topics }: MetadataState, name: string): TopicInfo | undefined {
  if (isInternal(name)) return undefined;
  return topics.get(name === KAFKA_OFFSETS_TOPIC ? INTERNAL_OFFSETS_TOPIC : name);
}

function validateReplicationFactor(
  state: MetadataState,
  { name, replicationFactor: current, settings }: TopicInfo,
  factor: number,
): void {
  const limit = state.replicasFor(REPLICATION_FACTOR_MAX);
  if (factor < 1 || factor > Math.max(limit, current)) {
    throw new InvalidReplicationFactorError(
      `invalid replication factor ${factor} for topic ${name}: this cluster allows 1 to ${limit}`,
    );
  }
  const inSync = explicitValueOf(TOPIC_SETTINGS.minInSyncReplicas, settings) ?? 1;
  if (factor > current || inSync <= majorityOf(factor)) return;
  throw new InvalidReplicationFactorError(
    `topic ${name} has min.insync.replicas=${inSync}, but a majority of ${factor} replicas is ` +
      `${majorityOf(factor)}: lower that setting first`,
  );
}

function validateAssignments(
  { draining, nodes: members }: MetadataState,
  { name, partitions, replicationFactor: current }: TopicInfo,
  { assignments, replicationFactor }: ReassignmentTarget,
): void {
  const seen = new Set<number>();
  for (const { index, nodes } of assignments ?? []) {
    if (partitions[index] === undefined) throw new UnknownTopicError(`${name}/${index}`);
    if (seen.has(index)) {
      throw new InvalidAssignmentError(`partition ${name}/${index} is listed twice`);
    }
    seen.add(index);
    if (nodes.length !== replicationFactor || new Set(nodes).size !== nodes.length) {
      throw new InvalidAssignmentError(
        `the assignment of ${name}/${index} must list ${replicationFactor} distinct nodes: ` +
          "all partitions of a topic have the same replication factor",
      );
    }
    const missing = nodes.find((id) => !members.has(id) || draining.has(id));
    if (missing === undefined) continue;
    throw new InvalidAssignmentError(
      `cannot assign ${name}/${index} to node ${missing}: ` +
        (members.has(missing) ? "the node is being removed" : "the node does not exist"),
    );
  }
  if (replicationFactor === 0) {
    throw new InvalidAssignmentError(`the replica list for topic ${name} is empty`);
  }
  if (replicationFactor === current || seen.size === partitions.length) return;
  throw new InvalidAssignmentError(
    `the replication factor applies to all partitions of ${name}: to change it from ${current} to ` +
      `${replicationFactor}, list all ${partitions.length} partitions in one request, ` +
      "or use walrus cli topics replication",
  );
}

/**
 * Returns `null` if the partition is at its target. A replica that stands in for a down node counts
 * as on target.
 */
function progressOf(
  { isUsable, metadata: { state } }: ReassignmentDeps,
  partition: PartitionInfo,
): PartitionReassignment | null {
  const { assigned, index, segments, topic: { replicationFactor } } = partition;
  const open = openSegmentOf(partition).replicas;
  const wanted = state.replicasFor(replicationFactor);
  const isAssignable = assigned?.every((id) => isUsable(id) && !state.draining.has(id));
  const count = Math.max(wanted, Math.min(open.length, replicationFactor));
  const target = isAssignable ? assigned! : listedReplicasOf(partition, state).slice(0, count);
  const lacking = segments.filter(({ length, replicas }) =>
    length !== null && replicas.length > 0 && replicas.length < wanted
  );
  const adding = target.filter((id) =>
    !open.includes(id) || lacking.some(({ replicas }) => !replicas.includes(id))
  );
  const removing = open.filter((id) => !target.includes(id));
  if (adding.length + removing.length === 0) return null;
  const replicas = [...target, ...removing];
  return { partition: index, replicas, adding, removing, segmentsToCopy: lacking.length };
}

/** Returns the assignments that differ from the current ones, for the metadata command. */
function changedAssignments(
  { name, partitions, replicationFactor: current }: TopicInfo,
  { assignments, replicationFactor }: ReassignmentTarget,
): { index: number; nodes: readonly number[] }[] {
  // The leader of the offsets topic coordinates all groups, so clients must not move it.
  if (isInternal(name)) return [];
  if (replicationFactor !== current) return [...assignments ?? []];
  return (assignments ?? partitions.map(({ index }) => ({ index, nodes: [] })))
    .filter(({ index, nodes }) => `${nodes}` !== `${partitions[index]!.assigned ?? []}`);
}

/** ⛔ Clients must not reduce the durability of the offsets topic. */
function validateOffsetsTopicChange(
  { replicationFactor: current }: TopicInfo,
  { assignments, replicationFactor }: ReassignmentTarget,
): void {
  if (replicationFactor > current || (replicationFactor === current && !assignments)) return;
  throw new InvalidReplicationFactorError(
    replicationFactor < current
      ? `the replication factor of ${KAFKA_OFFSETS_TOPIC} cannot be reduced from ${current} to ${replicationFactor}`
      : `the replicas of ${KAFKA_OFFSETS_TOPIC} cannot be assigned explicitly`,
  );
}
