/**
 * One finding of `check`. The command line loads this file at its start, so it imports only types.
 *
 * @module
 */

import type { NodeMetrics } from "../../client/report_types.ts";

/** Something that needs attention. */
export interface ClusterProblem {
  /** `note`: no message is at risk, and nodes may be stopped. */
  readonly severity: "error" | "warning" | "note";
  readonly text: string;
  readonly advice: string;
}

/** A problem and its advice in one line. */
export function problemLine({ advice, text }: ClusterProblem): string {
  return `${text.replace(/\.$/, "")}. ${advice}`;
}

/**
 * Returns why the node's view of the cluster is useless, or `null`. A node whose storage has failed is cut off: it sees the
 * other nodes as down.
 */
export function storageFailureOf(asked: NodeMetrics): ClusterProblem | null {
  const { id, membership_config: config, storage_failure: failure } = asked;
  if (!failure) return null;
  const hasOthers = Object.keys(config?.membership?.nodes ?? {}).length > 1;
  return {
    severity: "error",
    text: `the storage of node ${id}, which was asked, has failed: ${failure}`,
    advice: (hasOthers ? "It is cut off: ask another node about the cluster. " : "") +
      "Repair its disk, then restart it",
  };
}
