/**
 * Chooses leaders so that each node leads about the same number of a topic's partitions. Pure.
 *
 * Clients refresh their metadata only every few minutes, so a partition of a multi-partition topic
 * keeps its leader at a rollover. `leader_balancer.ts` corrects any imbalance. The leadership of a
 * single-partition topic rotates with each segment, which spreads the load of a busy topic across
 * the nodes, unless Kafka clients write it.
 *
 * @module
 */

import { wrapU32 } from "../../../world/mod.ts";
import { type LeaderCounts, openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { isOverloadedLeader } from "./leader_moves.ts";

/**
 * Returns the next available node after `current`, round-robin by id, or `current` if no other node
 * is available. `available` lists the nodes that accept new segments, in any order.
 */
export function nextLeader(current: number, available: readonly number[]): number {
  const others = othersThan(current, available);
  return others.find((id) => id > current) ?? others[0] ?? current;
}

/**
 * Returns the next leader of a single-partition topic. It goes round-robin, but skips nodes that
 * already lead too many partitions. Otherwise all partitions of a failed node would move to the
 * same successor. `leads` is the number of partitions that each node leads, over all topics.
 */
export function rotatingLeader(
  current: number,
  { available, leads }: { available: readonly number[]; leads: LeaderCounts },
): number {
  return nextLeader(
    current,
    available.filter((id) => !isOverloadedLeader(id, { available, leads })),
  );
}

/**
 * Returns the leaders of new partitions, round-robin among the nodes that lead the fewest
 * partitions of the topic. `turn` is the start index, so that topics do not all start on the same
 * node.
 */
export function firstLeaders(
  partitions: number,
  { available, leads, turn }: {
    available: readonly number[];
    leads?: LeaderCounts | undefined;
    turn: number;
  },
): number[] {
  const nodes = [...available].sort((a, b) => a - b)
    .map((id) => ({ id, count: leads?.of(id) ?? 0 }));
  return Array.from({ length: partitions }, (_, i) => {
    let node = nodes[(turn + i) % nodes.length]!;
    for (let step = 1; step < nodes.length; step++) {
      const other = nodes[(turn + i + step) % nodes.length]!;
      if (other.count < node.count) node = other;
    }
    node.count++;
    return node.id;
  });
}

/**
 * Returns the leader of the next segment in a multi-partition topic. The current leader stays if it
 * is available. Otherwise its partitions are distributed round-robin across the other nodes.
 */
export function stickyLeader(partition: PartitionInfo, available: readonly number[]): number {
  const { index, topic } = partition;
  const { leader } = openSegmentOf(partition);
  const others = othersThan(leader, available);
  if (others.length === 0 || available.includes(leader)) return leader;
  return others[(Math.floor(unitHashOf(topic.name) * others.length) + index) % others.length]!;
}

function othersThan(node: number, available: readonly number[]): number[] {
  return available.filter((id) => id !== node).sort((a, b) => a - b);
}

/** Hashes a string to a number in [0, 1), using FNV-1a and a mixing step. */
function unitHashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return wrapU32(hash ^ (hash >>> 13)) / 2 ** 32;
}
