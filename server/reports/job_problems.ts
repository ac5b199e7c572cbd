/**
 * Turns the background jobs that are failing or stalled into problems for `check`.
 *
 * @module
 */

import type { NodeStatus } from "./node_status.ts";
import { type ClusterProblem, spanText } from "../common/mod.ts";

/** Returns one problem for each failing or stalled job of a node. */
export function jobProblems({ id, jobs }: NodeStatus): ClusterProblem[] {
  return jobs.flatMap(({ name, problem, state }) => {
    if (problem === null) return [];
    const { advice, error, forMs, impact, severity, subjects } = problem;
    const more = subjects > 1 ? ` (and ${subjects - 1} more)` : "";
    const text = `node ${id}: ${impact}: job ${name} has been ${state} for ${spanText(forMs)}`;
    return [{ severity, text: `${text}: ${error}${more}`, advice }];
  });
}
