/**
 * The metrics of `raft/`. They are declared here because that library doesn't depend on the
 * registry.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "./definitions.ts";

/** Declares the metrics of the Raft group that replicates metadata. */
export function raftMetrics(raft: Pick<RaftNode, "status">): Metrics {
  return [
    defineRowMetrics(
      { rows: () => [raft.status] },
      {
        walrus_raft_has_leader: gauge("1 if a Raft leader is known.", (s) => s.leader !== null),
        walrus_raft_is_leader: gauge(
          "1 if this node is the Raft leader.",
          (s) => s.leader === s.id,
        ),
        walrus_raft_term: gauge(
          "Current Raft term. It increases with each election.",
          (s) => s.term,
        ),
        walrus_raft_last_index: gauge("Last index in the metadata log.", (s) => s.lastIndex),
        walrus_raft_applied_index: gauge(
          "Last applied index of the metadata log.",
          (s) => s.applied,
        ),
      },
    ),
  ];
}
