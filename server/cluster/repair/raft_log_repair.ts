/**
 * The background job that replaces a corrupt part of the Raft log with a snapshot. The scrub finds
 * the corruption. The running node has the metadata in memory, but a restart would fail.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { BackgroundJobs } from "../../common/mod.ts";

/**
 * Starts the job. It fails for as long as the log is corrupt, so that `check` doesn't permit a
 * restart.
 */
export function startRaftLogRepair(
  raft: Pick<RaftNode, "isLogCorrupt" | "requestSnapshot">,
  { checkIntervalMs, jobs }: { jobs: BackgroundJobs; checkIntervalMs: number },
): void {
  const job = jobs.register({
    name: "raft-log-repair",
    impact: "the node would refuse to start again",
    advice:
      "Don't stop the node while it rewrites the log: walrus cli check --within 60s. If that fails, create any topic",
    severity: "error",
    graceMs: 0,
  });
  job.every(checkIntervalMs, () => {
    if (!raft.isLogCorrupt) return;
    raft.requestSnapshot();
    throw new Error("the Raft log on disk is corrupt");
  });
}
