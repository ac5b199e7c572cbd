/**
 * Reports an upgrade that is in progress, or not finalized.
 *
 * @module
 */

import type { ClusterProblem } from "../common/problem.ts";
import type { NodeReport } from "./node_report_schema.ts";

/** A node, and the program that it ran at its last start. */
export type NodeBuildReport = Pick<NodeReport, "build" | "id" | "maxMetadataVersion" | "version">;

/** Returns one text for each build in use, such as `0.1.0 (1a2b3c) on nodes 1, 2`. */
export function buildTexts(nodes: readonly NodeBuildReport[]): string[] {
  const byBuild = Map.groupBy(nodes, ({ build, version }) => `${version} (${build})`);
  return [...byBuild].map(([name, group]) =>
    `${name} on ${group.length === 1 ? "node" : "nodes"} ${group.map(({ id }) => id).join(", ")}`
  );
}

/** Returns only notes, because a rolling upgrade waits for `check` to succeed after each node. */
export function upgradeProblems(
  { metadataVersion, nodes }: { metadataVersion: number; nodes: readonly NodeBuildReport[] },
): ClusterProblem[] {
  const problems: ClusterProblem[] = [];
  const builds = buildTexts(nodes);
  if (builds.length > 1) {
    problems.push({
      severity: "note",
      text: `the nodes run different builds: ${builds.join("; ")}`,
      advice: "Finish the upgrade or the rollback, one node at a time",
    });
  }
  const supported = Math.min(...nodes.map(({ maxMetadataVersion }) => maxMetadataVersion));
  if (nodes.length > 0 && supported > metadataVersion) {
    problems.push({
      severity: "note",
      text: `the upgrade is not finalized: the cluster uses metadata version ${metadataVersion}, ` +
        `and all nodes support ${supported}`,
      advice: "When you no longer need a rollback, run: walrus cli upgrade finalize",
    });
  }
  return problems;
}
