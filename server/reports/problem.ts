/**
 * One finding of `check`. The command line loads this file at its start, so it imports nothing.
 *
 * @module
 */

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
export function storageFailureOf(
  { id, nodeCount, storageFailure: failure }: {
    id: number;
    nodeCount: number;
    storageFailure: string | null;
  },
): ClusterProblem | null {
  if (!failure) return null;
  return {
    severity: "error",
    text: `the storage of node ${id}, which was asked, has failed: ${failure}`,
    advice: (nodeCount > 1 ? "It is cut off: ask another node about the cluster. " : "") +
      "Repair its disk, then restart it",
  };
}
