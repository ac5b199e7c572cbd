/**
 * Chooses leaders, so that each node leads about as many partitions of a topic as the others. Pure.
 *
 * Clients of a topic with several partitions look for leaders every few minutes. So a partition keeps its leader at a
 * planned rollover (`leader_balancer.ts` moves some if a node leads too many). With one partition, leadership goes around: the load of a busy
 * topic spreads over the nodes with its segments.
 *
 * @module
 */

import { wrapU32 } from "../../../world/mod.ts";
import { type LeaderCounts, openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { isOverloadedLeader } from "./leader_moves.ts";

/**
 * The next available node after `current`, round robin in the order of ids. Returns `current` only if no other node is
 * available. `available`: the ids of the nodes that may get new segments, in any order.
 */
export function nextLeader(current: number, available: readonly number[]): number {
  const others = othersThan(current, available);
  return others.find((id) => id > current) ?? others[0] ?? current;
}

/**
 * The next leader of a topic with one partition: the next node in turn that doesn't lead clearly too many. When a node is
 * gone, all its partitions move at once, and without that the next one would get them all. `leads`: of all topics.
 */
export function leaderInTurn(
  current: number,
  { available, leads }: { available: readonly number[]; leads: LeaderCounts },
): number {
  return nextLeader(
    current,
    available.filter((id) => !isOverloadedLeader(id, { available, leads })),
  );
}

/**
 * The leaders of new partitions: always one of the nodes that lead the fewest of the topic, in turn. `turn` says where
 * to begin, so that not all topics begin with the same node.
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
 * The leader of the next segment of a topic with several partitions: the same node, if it is available. Otherwise all
 * partitions of that node move now, and in turn each of the others gets its part.
 */
export function stickyLeader(partition: PartitionInfo, available: readonly number[]): number {
  const { index, topic } = partition;
  const { leader } = openSegmentOf(partition);
  const others = othersThan(leader, available);
  if (others.length === 0 || available.includes(leader)) return leader;
  return others[(Math.floor(fractionOf(topic.name) * others.length) + index) % others.length]!;
}

function othersThan(node: number, available: readonly number[]): number[] {
  return available.filter((id) => id !== node).sort((a, b) => a - b);
}

/** A number from 0 to 1 that looks random, and is always the same for the same text (FNV-1a, then mixed). */
function fractionOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d);
  return wrapU32(hash ^ (hash >>> 13)) / 2 ** 32;
}
