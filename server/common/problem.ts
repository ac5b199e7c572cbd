/**
 * One finding of `check`. The CLI loads this file at startup, so it has no imports.
 *
 * @module
 */

/** A condition that needs an operator's attention. */
export interface ClusterProblem {
  /** A `note` doesn't fail `check`: it is no reason to wait before stopping a node. */
  readonly severity: "error" | "warning" | "note";
  readonly text: string;
  readonly advice: string;
  /** The page below docs/operating/ that helps, with an optional `#section`. */
  readonly runbook?: string | undefined;
  /** Whether the cluster is still determining this state. `check` waits briefly for the result. */
  readonly isPending?: boolean | undefined;
}

/**
 * Maximum number of partitions, groups or objects to name in one problem. A failed node can affect
 * all of them.
 */
export const NAMED_MAX = 3;

/** Replaces a name that the caller may not describe. A problem is reported to every caller. */
export const HIDDEN_NAME = "<hidden>";

/**
 * Lists the first names, as in `a, b, c and 7 more`. `total` is the number of all items, if `names`
 * is a sample.
 */
export function listNames(
  names: readonly string[],
  { max = NAMED_MAX, noun = "", total = names.length } = {},
): string {
  const listed = names.slice(0, max).join(", ");
  return total > max ? `${listed} and ${total - max} more ${noun}`.trimEnd() : listed;
}

/** Length from which a view cuts a sentence that ends with a list, in characters. */
const LIST_CHARS_MAX = 600;

/** Cuts a long sentence that ends with a list. `command` names what shows all of it. */
export function shortenList(text: string, command: string): string {
  const end = text.indexOf(", ", LIST_CHARS_MAX);
  if (end < 0) return text;
  const omitted = text.slice(end).split(", ").length - 1;
  return `${text.slice(0, end)} and ${omitted} more (${command} lists all)`;
}

/** Gives each problem a runbook: its own, the page that its advice cites, or else `fallback`. */
export function withRunbook(
  fallback: string,
  problems: readonly ClusterProblem[],
): ClusterProblem[] {
  return problems.map((problem) => {
    const cited = /docs\/operating\/([\w/-]+\.md(#[\w-]+)?)/.exec(problem.advice)?.[1];
    return { runbook: cited ?? fallback, ...problem };
  });
}

/** Formats a problem and its advice as one line. */
export function problemLine({ advice, text }: ClusterProblem): string {
  return `${text.replace(/\.$/, "")}. ${advice}`;
}

/**
 * Returns the node's storage failure as a problem, or `null` if its storage works. A node with
 * failed storage is disconnected and considers all peers down, so the rest of its report is
 * meaningless.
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
    text: `storage has failed on the queried node ${id}: ${failure}`,
    advice:
      (nodeCount > 1 ? "It is disconnected: query another node for the cluster status. " : "") +
      "Repair its disk, then restart it",
  };
}

/** Formats a duration: `42 s`, `5 min`, `3 h`. */
export function spanText(ms: number): string {
  if (ms < 120_000) return `${Math.round(ms / 1000)} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${Math.round(ms / 3_600_000)} h`;
}
