/**
 * Reports mirrors that stand still or lag.
 *
 * @module
 */

import { commandOf } from "./context.ts";
import type { MirrorReport } from "./feature.ts";
import { mostSevere, totalLag } from "./progress.ts";
import { type ClusterProblem, NAMED_MAX, shortenList, spanText } from "../../common/mod.ts";

/**
 * Time after which a retried failure fails `check`, in milliseconds. It exceeds a failover in the
 * source.
 */
const GRACE_MS = 15_000;
/** Lag from which on it is noted, in milliseconds. */
const NOTED_LAG_MS = 5000;

/** Shortens a mirror's report for a node's status, which is polled. */
export function briefReport(report: MirrorReport): MirrorReport {
  const command = commandOf(report.name, "status --all");
  // One more than `check` shows, so that it refers to the rest.
  const problems = mostSevere(report.problems.toSorted((a, b) => b.forMs - a.forMs))
    .slice(0, NAMED_MAX + 1)
    .map((problem) => ({ ...problem, text: shortenList(problem.text, command), names: [] }));
  return { ...report, problems };
}

/** Returns the first problems of each mirror, and its lag. */
export function mirrorProblems(
  statuses: readonly { mirrors: readonly MirrorReport[] }[],
): ClusterProblem[] {
  const byName = Map.groupBy(statuses.flatMap(({ mirrors }) => mirrors), ({ name }) => name);
  return [...byName].flatMap(([name, nodes]) => {
    const { isPaused } = nodes[0]!;
    const { lagMs, lagRecords } = totalLag(nodes);
    const found = mostSevere(
      nodes.flatMap(({ problems }) => problems).sort((a, b) => b.forMs - a.forMs),
    );
    const problems = found.slice(0, NAMED_MAX).map(
      ({ advice, forMs, kind, text }): ClusterProblem => {
        const isLasting = kind === "failing" && forMs >= GRACE_MS && !isPaused;
        const severity = kind === "stopped"
          ? "error"
          : isLasting || kind === "diverged"
          ? "warning"
          : "note";
        const page = kind === "stopped" || kind === "diverged" ? kind : "lag";
        const runbook = `runbooks/mirrors.md#mirror-${page}`;
        return { severity, text: `mirror ${name}: ${text}`, advice, runbook };
      },
    );
    if (!isPaused && lagMs < NOTED_LAG_MS && found.length <= NAMED_MAX) return problems;
    const records = lagRecords === null ? "" : `${lagRecords} records and `;
    const lag = spanText(lagMs);
    return [...problems, {
      severity: "note",
      text: `mirror ${name} is ${isPaused ? "paused, and " : ""}${records}${lag} behind`,
      advice: isPaused
        ? `To continue, run: ${commandOf(name, "resume")}`
        : `For all details, run: ${commandOf(name, "status --all")}`,
    }];
  });
}
