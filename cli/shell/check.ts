/**
 * `check`: whether every node is live, every segment has all its replicas, and all background jobs work. People and
 * scripts use it before they stop a node.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import { problemLine } from "../../server/reports/problem.ts";
import type { BackgroundJob, Cluster, ClusterProblem } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { EXIT, type Output } from "../common/mod.ts";
import { alignedTable, counted } from "./cluster_view.ts";
import { pause } from "./signals.ts";

const POLL_MS = 500;

/** How `check` runs. */
export interface CheckOptions {
  /** When to give up, on the clock of `performance.now()`. */
  endMs: number;
  /** Minimum number of nodes that the cluster must have. Default: 1. */
  nodesMin?: number | undefined;
  /** Also list all background jobs. */
  listsJobs?: boolean | undefined;
  output: Output;
  signal: AbortSignal;
}

/**
 * Checks until all is well, until `endMs`, or until `signal` aborts. Prints the last result and returns the exit code.
 *
 * @throws {ClientError} if the last check could not be done.
 */
export async function checkCluster(
  client: WalrusClient,
  options: CheckOptions,
): Promise<number> {
  const { listsJobs, output } = options;
  const cluster = await checkUntil(client, options);
  const { backup, nodes, tieredStorage, problems, segmentCount, topicCount } = cluster;
  if (listsJobs) output.out(`${jobsTable(cluster.backgroundJobs).join("\n")}\n`);
  for (const problem of problems) {
    const mark = isNote(problem) ? output.paint("yellow", "NOTE") : output.paint("red", "BAD ");
    output.out(`${mark} ${printableText(problemLine(problem))}\n`);
  }
  const lines = backup ? [`backup in ${backup}`, ...tieredStorage] : [];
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
  { endMs, nodesMin = 1, signal }: CheckOptions,
): Promise<Cluster> {
  while (true) {
    const isLast = performance.now() >= endMs || signal.aborted;
    const result = await client.http<Cluster>("GET /v1/cluster").catch((error) => {
      if (isLast) throw error;
      return null; // The node is starting or stopping: try again.
    });
    if (result !== null && result.nodes.length < nodesMin) {
      result.problems.push({
        severity: "error",
        text: `the cluster has ${
          counted(result.nodes.length, "node")
        }, and ${nodesMin} are expected`,
        advice:
          "Start the other nodes with --join. If they run, their logs say why they can't join",
      });
    }
    if (result !== null && (isLast || result.problems.every(isNote))) return result;
    await pause(POLL_MS, signal);
  }
}

function jobsTable(jobs: readonly BackgroundJob[]): string[] {
  const rows = jobs.map(({ lastError, lastSuccess, name, node, state }) => [
    `${node}`,
    name,
    state,
    lastSuccess ?? "-",
    lastError === null ? "-" : `${lastError.time} ${lastError.text}`,
  ]);
  const head = ["NODE", "JOB", "STATE", "LAST SUCCESS", "LAST ERROR"];
  return alignedTable(head, rows, { right: ["NODE"] });
}

/** It will not change by waiting. */
function isNote({ severity }: ClusterProblem): boolean {
  return severity === "note";
}
