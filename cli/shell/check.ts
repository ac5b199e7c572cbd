/**
 * `check`: verifies that all nodes are live, all segments are fully replicated, and no background
 * job is failing. Operators and scripts run it before they stop a node.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import { problemLine } from "../../server/common/problem.ts";
import { buildTexts } from "../../server/reports/upgrade_problems.ts";
import type { BackgroundJob, Cluster, ClusterProblem } from "../../server/protocols/http/api.ts";
import { printableJson, printableText } from "../../world/mod.ts";
import { EXIT, type Output } from "../common/mod.ts";
import { advertisedAddressNote } from "./advertised_address.ts";
import { alignedTable } from "./table.ts";
import { pause } from "./signals.ts";
import { asOneWord, suggestCommand } from "../../world/mod.ts";
import { counted } from "../../world/units.ts";
import { listOf } from "./lists.ts";

const POLL_MS = 500;
/**
 * Maximum time to wait for pending results, such as the backup lag after a restart, even without
 * `--within`.
 */
const PENDING_MS_MAX = 10_000;
/** Maximum time for listing the groups. With more groups than that allows, none is reported. */
const GROUPS_MS_MAX = 2000;

/** Options of {@link checkCluster}. */
export interface CheckOptions {
  /** Deadline, as a `performance.now()` time. */
  endMs: number;
  /** Minimum number of nodes in the cluster. Default: 1. */
  nodesMin?: number | undefined;
  /** Whether to also list all background jobs. */
  listsJobs?: boolean | undefined;
  /** Whether to print the result as JSON. */
  json?: boolean | undefined;
  output: Output;
  signal: AbortSignal;
}

/**
 * Polls until the cluster is healthy, `endMs` passes or `signal` aborts. Prints the last result.
 * Returns the exit code.
 *
 * @throws {ClientError} if the last request failed.
 */
export async function checkCluster(
  client: WalrusClient,
  options: CheckOptions,
): Promise<number> {
  const { listsJobs, output } = options;
  const cluster = await checkUntil(client, options);
  const { backup, nodes, tieredStorage, problems, segmentCount, topicCount } = cluster;
  const note = await advertisedAddressNote(client.address, { nodes });
  if (note !== null) problems.push(note);
  const isHealthy = problems.every(isNote);
  // In an unhealthy cluster, the groups may wait for the cluster.
  if (isHealthy) problems.push(...await stuckGroupNotes(client));
  const exitCode = isHealthy ? EXIT.ok : EXIT.failure;
  if (options.json) {
    output.out(`${printableJson(cluster)}\n`);
    return exitCode;
  }
  if (listsJobs) output.out(`${jobsTable(cluster.backgroundJobs, output.columns).join("\n")}\n`);
  for (const problem of problems) {
    const mark = isNote(problem) ? output.paint("yellow", "NOTE") : output.paint("red", "BAD ");
    output.out(`${mark} ${printableText(problemLine(problem))}\n`);
  }
  const lines = backup ? [`backup in ${backup}`, ...tieredStorage] : [];
  for (const line of lines) output.out(`     ${printableText(line)}\n`);
  const counts = [
    counted(nodes.length, "node"),
    counted(topicCount, "topic"),
    counted(segmentCount, "segment"),
  ].join(", ");
  if (isHealthy) {
    const builds = buildTexts(nodes);
    // Different builds are listed in a note.
    if (builds.length === 1) output.out(`     Walrus ${printableText(builds[0]!)}\n`);
    if (nodes.length > 1) output.out(`     ${printableText(await restartText(client, cluster))}\n`);
    const isReplicated = nodes.length > 1 && !cluster.singleReplicaPartitions;
    const verdict = isReplicated ? "all live and fully replicated" : "all live";
    output.out(`${output.paint("green", "OK")}   ${counts}: ${verdict}\n`);
  }
  return exitCode;
}

/** A stuck group is only a note, because it is no reason to keep a node running. */
async function stuckGroupNotes(client: WalrusClient): Promise<ClusterProblem[]> {
  const signal = AbortSignal.timeout(GROUPS_MS_MAX);
  const http: WalrusClient["http"] = (request) => client.http(request, undefined, { signal });
  const groups = await listOf({ http }, "groups", { hasTrend: true }).catch(() => []);
  const stuck = groups.filter(({ problem }) => problem === "stuck");
  if (stuck.length === 0) return [];
  const { name } = stuck[0]!;
  const others = stuck.length === 1 ? "" : `, like ${counted(stuck.length - 1, "other group")}`;
  return [{
    severity: "note",
    text: `group ${asOneWord(name)} is stuck${others}`,
    advice: `To find the message, run ${suggestCommand("walrus cli groups describe", [name])}`,
  }];
}

/** Tells what a stop of one node of a healthy cluster would interrupt. */
async function restartText(
  client: WalrusClient,
  { nodes, singleReplicaPartitions }: Cluster,
): Promise<string> {
  if (nodes.length < 3) return "With two nodes, a restart may interrupt all topics";
  if (!singleReplicaPartitions) return "Any one node may be restarted";
  const topics = await listOf(client, "topics").catch(() => []);
  const names = topics.filter(({ replicaCount }) => replicaCount === 1).map(({ name }) => name);
  const examples = names.length > 0 ? `, such as ${names.slice(0, 5).join(", ")}` : "";
  return `A restart makes parts of the topics with one replica unreadable${examples}`;
}

/** Returns the first healthy result, or the last result at the deadline. */
async function checkUntil(
  client: WalrusClient,
  { endMs, nodesMin = 1, signal }: CheckOptions,
): Promise<Cluster> {
  const pendingEndMs = performance.now() + PENDING_MS_MAX;
  while (true) {
    const isLast = performance.now() >= endMs || signal.aborted;
    const result = await client.http<Cluster>("GET /v1/cluster").catch((error) => {
      if (isLast) throw error;
      return null; // The node is starting or stopping, so retry.
    });
    if (result !== null && result.nodes.length < nodesMin) {
      result.problems.push({
        severity: "error",
        text: `the cluster has ${counted(result.nodes.length, "node")}, expected ${nodesMin}`,
        advice:
          "Start the other nodes with --join. If they are running, check their logs for join errors",
      });
    }
    if (result !== null) {
      const failures = result.problems.filter((problem) => !isNote(problem));
      const mayWait = failures.every(({ isPending }) => isPending) &&
        performance.now() < pendingEndMs && !signal.aborted;
      if (failures.length === 0 || (isLast && !mayWait)) return result;
    }
    await pause(POLL_MS, signal);
  }
}

function jobsTable(jobs: readonly BackgroundJob[], columns?: number): string[] {
  const rows = jobs.map(({ lastError, lastSuccess, name, node, state }) => [
    `${node}`,
    name,
    state,
    lastSuccess ?? "-",
    lastError === null ? "-" : `${lastError.time} ${lastError.text}`,
  ]);
  const head = ["NODE", "JOB", "STATE", "LAST SUCCESS", "LAST ERROR"];
  return alignedTable(head, rows, { columns, keyCount: 2, right: ["NODE"] });
}

/** Returns whether a problem is only informational. Waiting doesn't resolve such problems. */
function isNote({ severity }: ClusterProblem): boolean {
  return severity === "note";
}
