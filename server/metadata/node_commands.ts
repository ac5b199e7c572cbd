/**
 * Applies the commands that add, configure and remove nodes. Each returns the reason for a
 * rejection, or `null` on success.
 *
 * @module
 */

import type { Change } from "./outcome.ts";
import { openSegmentOf } from "./segment_lookup.ts";
import { type CommandOf, mergeSettings, type NodeInfo, validateFormat } from "./command.ts";
import { otherDiskText, removedText } from "./node_rejections.ts";
import { clearAssignmentsTo } from "./reassignments.ts";
import { formatMaxOf, tooOldText } from "./versions.ts";
import type { MetadataState } from "./state.ts";

/** Adds a node, or records its restart. */
export function registerNode(
  state: MetadataState,
  { kind: _, ...node }: CommandOf<"registerNode">,
  changes: Change[],
): string | null {
  const registered = state.nodes.get(node.id);
  if (registered && registered.incarnation !== node.incarnation) {
    return otherDiskText(registered, node.incarnation);
  }
  if (state.removed.has(node.incarnation)) return removedText(node.id);
  // A new cluster has the version of its first node. In a replayed log, that may be an old
  // release.
  if (state.nodes.size === 0) state.format = validateFormat(formatMaxOf(node), "log");
  const tooOld = tooOldText({ nodeId: node.id, version: formatMaxOf(node) }, state.format);
  if (tooOld !== null) return tooOld;
  state.nodes.set(node.id, node);
  const activeCount = state.nodes.size - state.draining.size;
  if (!registered) state.expectedNodes = Math.max(state.expectedNodes, activeCount);
  changes.push({ kind: "node", id: node.id });
  if (registered?.nodeEpoch !== node.nodeEpoch) {
    resumeSoleReplicas(state, node, changes);
    stopAdvertising(state, node.id, changes);
  }
  return null;
}

/**
 * Kafka clients have left a node that restarts. If it stayed their advertised leader, they would
 * move again.
 */
function stopAdvertising(state: MetadataState, node: number, changes: Change[]): void {
  for (const partition of state.partitions.values()) {
    if (partition.advertisedLeader !== node) continue;
    delete partition.advertisedLeader;
    changes.push({ kind: "partition", partition: partition.name, segment: null });
  }
}

/**
 * Lets a restarted node continue writing its open segments that have no other replica, by
 * recording its new node epoch as their writer. ⛔ It never resumes a replicated segment: it may
 * have lost records that the followers have, and would write different ones at the same
 * positions.
 */
function resumeSoleReplicas(state: MetadataState, node: NodeInfo, changes: Change[]): void {
  for (const partition of state.partitions.values()) {
    const open = openSegmentOf(partition);
    if (open.leader !== node.id || open.replicas.length > 1) continue;
    open.leaderNodeEpoch = node.nodeEpoch;
    changes.push({ kind: "partition", partition: partition.name, segment: open.number });
  }
}

/** Changes one node's dynamic settings, or with id 0 the defaults. */
export function configureNodes(
  state: MetadataState,
  { before, node, settings: wanted }: CommandOf<"configureNodes">,
): string | null {
  if (node !== 0 && !state.nodes.has(node)) return `node ${node} is not in the cluster`;
  const now = state.nodeSettings.get(node) ?? {};
  state.nodeSettings.set(node, mergeSettings(now, { before, wanted }));
  return null;
}

/** Starts the removal of a node. */
export function drainNode(state: MetadataState, id: number, changes: Change[]): string | null {
  if (!state.nodes.has(id)) return `node ${id} is not in the cluster`;
  const others = [...state.nodes.keys()].filter((other) => !state.draining.has(other));
  if (others.length === 1 && others[0] === id) {
    return `cannot remove node ${id}: it is the last node, so its data cannot be moved`;
  }
  state.draining.add(id);
  changes.push({ kind: "node", id });
  return null;
}

/** Removes a drained node that has no replica left. */
export function removeNode(state: MetadataState, id: number, changes: Change[]): string | null {
  const node = state.nodes.get(id);
  if (!node) return null;
  if (!state.draining.has(id)) return `node ${id} has not been drained`;
  for (const partition of state.partitions.values()) {
    const held = partition.segments.find((segment) => segment.replicas.includes(id));
    if (held) {
      return `node ${id} still has a replica of segment ${held.number} of ${partition.name}`;
    }
  }
  clearAssignmentsTo(state, id, changes);
  state.removed.add(node.incarnation);
  state.secret = { ...state.secret, isDue: true };
  state.nodes.delete(id);
  state.nodeSettings.delete(id);
  state.draining.delete(id);
  state.declaredLost.delete(id);
  changes.push({ kind: "node", id });
  return null;
}
