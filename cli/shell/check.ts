/**
 * `check`: whether every node is live and every segment has all its replicas. People and scripts use it before they stop
 * a node.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import { problemLine } from "../../server/reports/cluster_problems.ts";
import type { Cluster, ClusterProblem } from "../../server/sessions/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { EXIT, type Output } from "../common/mod.ts";
import { counted } from "./cluster_view.ts";
import { pause } from "./signals.ts";

const POLL_MS = 500;

/**
 * Checks until all is well, until `endMs` (on the clock of `performance.now()`), or until `signal` aborts. Prints the last
 * result and returns the exit code.
 *
 * @throws {ClientError} if the last check could not be done.
 */
export async function checkCluster(
  client: WalrusClient,
  { endMs, output, signal }: { endMs: number; output: Output; signal: AbortSignal },
): Promise<number> {
  const { backup, nodes, oldData, problems, segmentCount, topicCount } = await checkUntil(client, {
    endMs,
    signal,
  });
  for (const problem of problems) {
    const mark = isNote(problem) ? output.paint("yellow", "NOTE") : output.paint("red", "BAD ");
    output.out(`${mark} ${printableText(problemLine(problem))}\n`);
  }
  const lines = backup ? [`backup in ${backup}`, ...oldData] : [];
  for (const line of lines) output.out(`     ${printableText(line)}\n`);
  const isGood = problems.every(isNote);
  const counts = [
    counted(nodes.length, "node"),
    counted(topicCount, "topic"),
    counted(segmentCount, "segment"),
  ].join(", ");
  if (isGood) {
    output.out(`${output.paint("green", "OK")}   ${counts}: all live, all with their replicas\n`);
  }
  return isGood ? EXIT.ok : EXIT.failure;
}

/** Returns the first result without problems, or the last one. */
async function checkUntil(
  client: WalrusClient,
  { endMs, signal }: { endMs: number; signal: AbortSignal },
): Promise<Cluster> {
  while (true) {
    const isLast = performance.now() >= endMs || signal.aborted;
    const result = await client.http<Cluster>("GET /v1/cluster").catch((error) => {
      if (isLast) throw error;
      return null; // The node is starting or stopping: try again.
    });
    if (result !== null && (isLast || result.problems.every(isNote))) return result;
    await pause(POLL_MS, signal);
  }
}

/** It will not change by waiting. */
function isNote({ severity }: ClusterProblem): boolean {
  return severity === "note";
}
