/**
 * The response to `METRICS`: this node's Raft status, with the keys of the original Walrus.
 *
 * | key | value |
 * | --- | ----- |
 * | `id` | this node's id |
 * | `state` | the Raft role: `Leader`, `Follower`, `Candidate` or `Learner` |
 * | `current_term`, `current_leader` | number; number or null |
 * | `last_log_index`, `last_applied` | numbers |
 * | `membership_config` | `membership.configs`: [[voters]], two lists during joint consensus; `membership.nodes`: {id: {addr, client_addr}} |
 * | `replication` | {id: {index}} on the leader, including itself; null on other nodes |
 *
 * @module
 */

import type { NodeMetrics } from "../../wire/report_types.ts";
import type { RaftNode } from "../../raft/mod.ts";
import { formatAddress } from "../../world/mod.ts";
import type { MetadataState, NodeInfo } from "../metadata/mod.ts";

const ROLE_NAMES: Readonly<Record<RaftNode["status"]["role"], string>> = {
  leader: "Leader",
  follower: "Follower",
  preCandidate: "Candidate",
  candidate: "Candidate",
};

/** Builds the response to `METRICS`. */
export function raftReport(status: RaftNode["status"], state: MetadataState): NodeMetrics {
  const nodes = Object.fromEntries(
    state.nodes.values().map((node) => [node.id, addressesOf(node)]),
  );
  return {
    id: status.id,
    state: status.role === "follower" && !status.voter ? "Learner" : ROLE_NAMES[status.role],
    current_term: status.term,
    current_leader: status.leader,
    last_log_index: status.lastIndex,
    last_applied: status.applied,
    membership_config: {
      log_id: null,
      membership: { configs: configsOf(status.config), nodes },
    },
    replication: status.role === "leader" ? replicationOf(status) : null,
  };
}

function configsOf(config: RaftNode["status"]["config"]): number[][] {
  return config.votersOutgoing.length > 0
    ? [config.voters, config.votersOutgoing].map((ids) => [...ids])
    : [[...config.voters]];
}

function addressesOf(node: NodeInfo): { addr: string; client_addr: string } {
  return {
    addr: formatAddress({ host: node.raftHost, port: node.raftPort }),
    client_addr: formatAddress({ host: node.clientHost, port: node.clientPort }),
  };
}

function replicationOf(status: RaftNode["status"]): Record<string, { index: number }> {
  const indexes: Record<string, { index: number }> = { [status.id]: { index: status.lastIndex } };
  for (const [id, progress] of status.progress) indexes[id] = { index: progress.match };
  return indexes;
}
