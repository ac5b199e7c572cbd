/**
 * Applies the command that changes a topic's replication factor, or the nodes that its partitions are assigned to. Pure.
 *
 * ⛔ It changes only the target, and no segment. Every quorum is a majority of one segment's own replica set. If an open
 * segment's set changed, a recovery could miss acknowledged entries:
 *
 * 1. Node 1 is the only replica, and acknowledges an entry.
 * 2. The set becomes {1, 2, 3}. Node 1 stops.
 * 3. Nodes 2 and 3 are a majority. They seal the segment without the entry.
 *
 * So the leader seals the open segment, and the next one gets the new set. Repair copies and drops sealed replicas.
 *
 * @module
 */

import type { CommandOf } from "./command.ts";
import type { Change } from "./outcome.ts";
import type { MetadataState } from "./state.ts";

/** Returns why the command is refused, or `null`. */
export function applyReassignment(
  state: MetadataState,
  command: CommandOf<"reassignTopic">,
  changes: Change[],
): string | null {
  const { assignments, replicationFactor } = command;
  const topic = state.topics.get(command.topic);
  if (topic?.topicEpoch !== command.topicEpoch) return `topic ${command.topic} was deleted`;
  if (topic.reassignments !== command.expectedReassignments) {
    return `topic ${topic.name} was reassigned meanwhile`;
  }
  if (replicationFactor < 1) return "a topic has at least one replica";
  for (const { index, nodes } of assignments) {
    if (index >= topic.partitions.length) return `topic ${topic.name} has no partition ${index}`;
    if (nodes.length > 0 && nodes.length !== replicationFactor) {
      return `partition ${index} is assigned to ${nodes.length} nodes, not ${replicationFactor}`;
    }
  }
  const isOtherFactor = replicationFactor !== topic.replicationFactor;
  topic.replicationFactor = replicationFactor;
  topic.reassignments++;
  if (isOtherFactor) { for (const partition of topic.partitions) delete partition.assigned; }
  for (const { index, nodes } of assignments) {
    const partition = topic.partitions[index]!;
    if (nodes.length > 0) partition.assigned = state.shared(nodes);
    else delete partition.assigned;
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
