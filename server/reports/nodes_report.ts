/**
 * The report of all nodes: addresses, Raft roles, liveness and replica counts.
 *
 * @module
 */

import type { RaftStatus } from "../../raft/mod.ts";
import { formatAddress } from "../../world/mod.ts";
import {
  clientAddressOf,
  formatMaxOf,
  type MetadataState,
  openSegmentOf,
} from "../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";
import type { NodeReport } from "./node_report_schema.ts";

export function nodesReport(
  state: MetadataState,
  raft: RaftStatus,
  { isLive, listener }: { isLive: (node: number) => boolean; listener: number },
): NodeReport[] {
  const { leaderCount, replicaCount } = countSegments(state);
  return [...state.nodes.values()].sort((a, b) => a.id - b.id).map((node) => ({
    id: node.id,
    address: formatAddress(clientAddressOf(node, listener)),
    raftAddress: formatAddress({ host: node.raftHost, port: node.raftPort }),
    zone: node.zone ?? null,
    machine: node.machine ?? null,
    raftRole: roleOf(node.id, raft),
    isLive: isLive(node.id),
    isDraining: state.draining.has(node.id),
    isDeclaredLost: state.declaredLost.has(node.id),
    leaderCount: leaderCount.get(node.id) ?? 0,
    replicaCount: replicaCount.get(node.id) ?? 0,
    version: node.build?.version ?? "unknown",
    build: node.build?.commit ?? "unknown",
    maxMetadataVersion: formatMaxOf(node),
  }));
}

function countSegments(
  state: MetadataState,
): Record<"leaderCount" | "replicaCount", Map<number, number>> {
  const leaderCount = new Map<number, number>();
  const replicaCount = new Map<number, number>();
  const count = (map: Map<number, number>, id: number) => map.set(id, (map.get(id) ?? 0) + 1);
  for (const partition of state.partitions.values()) {
    count(leaderCount, openSegmentOf(partition).leader);
    for (const segment of partition.segments) {
      for (const id of segment.replicas) count(replicaCount, id);
    }
  }
  return { leaderCount, replicaCount };
}

function roleOf(id: number, raft: RaftStatus): NodeReport["raftRole"] {
  if (raft.leader === id) return "leader";
  if ([...raft.config.voters].includes(id)) return "voter";
  return [...raft.config.learners].includes(id) ? "learner" : "none";
}

/** Declares the metric for the reachability of each peer. */
export function peerMetrics(others: () => number[], isLive: (node: number) => boolean): Metrics {
  return [
    defineRowMetrics(
      { rows: () => others().map((peer) => ({ peer })), labels: ["peer"] },
      {
        walrus_peer_up: gauge("1 if this node can reach another node.", ({ peer }) => isLive(peer)),
      },
    ),
  ];
}
