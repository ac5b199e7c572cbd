/**
 * Applies `reassignTopic`, which changes a topic's replication factor or replica assignments. No
 * I/O.
 *
 * ⛔ The command changes only the desired placement, never the replica set of an existing segment.
 * Every quorum is a majority of one segment's replicas. If the replica set of an open segment
 * changed, a recovery could miss acknowledged messages:
 *
 * 1. Node 1 is the only replica, and acknowledges a message.
 * 2. The replica set becomes {1, 2, 3}. Node 1 fails.
 * 3. Nodes 2 and 3 are a majority. They seal the segment without the message.
 *
 * Instead, the leader seals the open segment, and the next one uses the new replica set. Repair
 * moves sealed segments.
 *
 * @module
 */

import type { CommandOf } from "./command.ts";
import type { Change } from "./outcome.ts";
import type { TopicInfo } from "./partition_info.ts";
import type { MetadataState } from "./state.ts";

/** Applies `reassignTopic`. Returns the rejection reason, or `null` on success. */
export function applyReassignment(
  state: MetadataState,
  command: CommandOf<"reassignTopic">,
  changes: Change[],
): string | null {
  const { assignments, replicationFactor } = command;
  const topic = state.topics.get(command.topic);
  if (topic?.topicEpoch !== command.topicEpoch) return `topic ${command.topic} was deleted`;
  if (topic.reassignments !== command.expectedReassignments) {
    return `topic ${topic.name} was reassigned concurrently`;
  }
  if (replicationFactor < 1) return "the replication factor must be at least 1";
  for (const { index, nodes } of assignments) {
    if (index >= topic.partitions.length) return `topic ${topic.name} has no partition ${index}`;
    if (nodes.length > 0 && nodes.length !== replicationFactor) {
      return `partition ${index} is assigned to ${nodes.length} nodes, but the replication factor is ${replicationFactor}`;
    }
  }
  const isOtherFactor = replicationFactor !== topic.replicationFactor;
  if (replicationFactor > topic.replicationFactor) markFactorRaised(topic);
  topic.replicationFactor = replicationFactor;
  topic.reassignments++;
  if (isOtherFactor) {
    for (const partition of topic.partitions) delete partition.assigned;
  }
  for (const { index, nodes } of assignments) {
    const partition = topic.partitions[index]!;
    if (nodes.length > 0) partition.assigned = state.shared(nodes);
    else delete partition.assigned;
    if (nodes.length > 0) delete partition.advertisedLeader;
  }
  const changed = isOtherFactor
    ? topic.partitions
    : assignments.map(({ index }) => topic.partitions[index]!);
  for (const { name } of changed) {
    changes.push({ kind: "partition", partition: name, segment: null });
  }
  changes.push({ kind: "reassignment" });
  return null;
}

/** Marks the fully replicated segments. Call it before the factor changes. */
function markFactorRaised({ partitions, replicationFactor }: TopicInfo): void {
  for (const { segments } of partitions) {
    for (const segment of segments) {
      if (segment.replicas.length >= replicationFactor) segment.isFactorRaised = true;
    }
  }
}

/** Returns the partitions that were assigned to a removed node to automatic placement. */
export function clearAssignmentsTo(state: MetadataState, node: number, changes: Change[]): void {
  const affected = [
    ...state.partitions.values().filter(({ assigned }) => assigned?.includes(node)),
  ];
  for (const partition of affected) {
    delete partition.assigned;
    changes.push({ kind: "partition", partition: partition.name, segment: null });
  }
  if (affected.length > 0) changes.push({ kind: "reassignment" });
}
