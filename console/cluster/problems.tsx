/**
 * The cluster's problems, with links to their remedies.
 *
 * @module
 */

import type { JSX } from "preact";
import { type Cluster, type ClusterProblem, type Node, useStaleness } from "../api/mod.ts";
import { bytesText, count, Icon, linkTo, problemText } from "../ui/mod.ts";
import { docsLink } from "./docs_page.tsx";

/** The threshold of the alert `WalrusDiskAlmostFull`. */
const FREE_RATIO_MIN = 0.15;
const SEVERITIES = ["error", "warning", "note"];
const LARGEST_TOPICS = ["Show the largest topics", linkTo(["topics"], { sort: "size" })] as const;
/** The console page that helps with a problem, by runbook. */
const REMEDIES: Readonly<Record<string, readonly [label: string, link: string]>> = {
  "runbooks/disks.md#disk-almost-full": LARGEST_TOPICS,
  "runbooks/disks.md#disk-full": LARGEST_TOPICS,
  "runbooks/consumers.md#long-running-transaction": [
    "Show open transactions",
    linkTo(["transactions"]),
  ],
  "runbooks/queues.md#queue-blocked": ["Show queues", linkTo(["queues"])],
};

/** Whether a node's volume is almost full. */
export function isDiskLow({ disk }: Node): boolean {
  return Boolean(disk && disk.freeBytes < FREE_RATIO_MIN * disk.totalBytes);
}

/**
 * Returns the cluster's problems, worst first, and adds low disk space. The server doesn't list
 * that as a problem, because it would fail `walrus cli check`, and so block a rolling restart.
 */
export function allProblems({ nodes, problems }: Cluster): ClusterProblem[] {
  const disks = nodes.filter((node) => isDiskLow(node) && !node.isDiskFull).map((
    { disk, id, storedBytes },
  ) => ({
    severity: "warning" as const,
    text: `node ${id} has only ${bytesText(disk!.freeBytes)} of free disk space`,
    advice: `Its data files take up to ${bytesText(storedBytes ?? 0)} of the volume. ` +
      "Expand the volume, remove other files, or reduce retention",
    runbook: "runbooks/disks.md#disk-almost-full",
  }));
  return [...problems, ...disks].sort((a, b) =>
    SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity)
  );
}

/**
 * Lists the problems. Similar ones are grouped, because one failed node affects many partitions.
 */
export function Problems({ cluster }: { cluster: Cluster }): JSX.Element | null {
  const isStale = useStaleness() !== null;
  const groups = Map.groupBy(
    allProblems(cluster),
    ({ advice, severity }) => `${severity} ${advice}`,
  );
  if (groups.size === 0) {
    if (isStale) return null;
    return (
      <p class="all-well">
        <Icon name="check" />No problems found.
      </p>
    );
  }
  return (
    <ul class="problems">
      {[...groups].map(([key, [first, ...others]]) => (
        <li key={key} class={first!.severity}>
          <Icon name="warning" />
          <div>
            <strong>{problemText(first!)}</strong>
            <Advice problem={first!} />
            {others.length > 0 && (
              <details>
                <summary>{count(others.length)} similar</summary>
                <ul>{others.map((other) => <li key={other.text}>{problemText(other)}</li>)}</ul>
              </details>
            )}
          </div>
        </li>
      ))}
    </ul>
  );
}

/** The advice may cite other pages than the problem's runbook. */
function Advice({ problem: { advice, runbook } }: { problem: ClusterProblem }): JSX.Element {
  if (runbook === undefined) return <p>{advice}</p>;
  const remedy = REMEDIES[runbook];
  const parts = advice.split(/docs\/operating\/([\w/-]+\.md(?:#[\w-]+)?)/).map((part, index) => {
    if (index % 2 === 0) return part;
    return part === runbook ? "the runbook" : <a key={index} href={docsLink(part)}>{part}</a>;
  });
  return (
    <>
      <p>{parts}</p>
      <p class="remedies">
        {remedy && <a href={remedy[1]}>{remedy[0]}</a>}
        <a href={docsLink(runbook)}>Runbook</a>
      </p>
    </>
  );
}
