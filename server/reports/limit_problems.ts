/**
 * Turns limits with high usage into problems for `check`. Each component declares its own limits
 * (metrics/definitions.ts).
 *
 * @module
 */

import type { NodeStatus } from "./node_status.ts";
import type { ClusterProblem } from "../common/mod.ts";

/** Fraction of a limit above which `check` and the alert warn. */
export const LIMIT_WARNING_RATIO = 0.5;

/**
 * Reports the limits that are more than half used. A warning becomes an error when usage exceeds
 * the limit.
 */
export function limitProblems(
  nodes: readonly Pick<NodeStatus, "id" | "limits">[],
): ClusterProblem[] {
  return nodes.flatMap(({ id, limits }, index) =>
    limits.flatMap(({ advice, by = {}, isClusterWide, max, severity = "note", used, what }) => {
      const ratio = used / max;
      if (ratio <= LIMIT_WARNING_RATIO || (isClusterWide && index > 0)) return [];
      const who = isClusterWide ? "the cluster" : `node ${id}`;
      const names = Object.entries(by).map((label) => `, ${label.join(" ")}`).join("");
      const text = `${who} is at ${Math.floor(100 * Math.min(ratio, 1))} % of the limit on ${what}`;
      const isError = severity === "warning" && ratio > 1;
      return [{ severity: isError ? "error" : severity, text: text + names, advice }];
    })
  );
}
