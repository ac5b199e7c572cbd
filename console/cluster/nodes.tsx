/**
 * The table of nodes.
 *
 * @module
 */

import type { JSX } from "preact";
import type { Node } from "../api/mod.ts";
import { bytesText, type Column, count, linkTo, Table } from "../ui/mod.ts";
import { nodeColour } from "./cluster_history.ts";
import { isDiskLow } from "./problems.tsx";

/** Shows one row per node, with its status and load. */
export function Nodes({ nodes }: { nodes: readonly Node[] }): JSX.Element {
  return <Table kind="nodes" columns={COLUMNS} rows={nodes} />;
}

/** The facts that both the table and a node's page show. */
export const NODE_COLUMNS: readonly Column<Node>[] = [
  ["State", (node) => <State node={node} />],
  ["Zone", ({ zone }) => zone ?? "–"],
  ["Disk usage", (node) => node.disk ? <Disk node={node} /> : "–"],
  [
    "Memory",
    ({ memory }) =>
      memory ? `${bytesText(memory.residentBytes)} of ${bytesText(memory.budgetBytes)}` : "–",
  ],
  ["Connections", ({ connections }) => count(connections), "number"],
  ["Leaders", ({ leaderCount }) => count(leaderCount), "number"],
  ["Replication lag", ({ replicationLag }) => count(replicationLag), "number"],
  ["Version", ({ version }) => version, "quiet"],
];

const COLUMNS: readonly Column<Node>[] = [
  ["Node", ({ id, raftRole }) => (
    <>
      <a href={linkTo(["cluster", `${id}`])}>
        <NodeMark id={id} />
      </a>
      {raftRole === "leader" && (
        <span class="badge quiet-badge" title="Leader of the metadata Raft group">controller</span>
      )}
    </>
  )],
  ...NODE_COLUMNS,
];

function Disk({ node }: { node: Node }): JSX.Element {
  const { freeBytes, totalBytes } = node.disk!;
  return (
    <span class={`usage ${isDiskLow(node) ? "state warning" : ""}`}>
      {bytesText(Math.max(0, totalBytes - freeBytes))} of {bytesText(totalBytes)}
      <span class="usage-bar">
        <i style={{ width: `${100 - 100 * freeBytes / totalBytes}%` }} />
      </span>
    </span>
  );
}

function State({ node }: { node: Node }): JSX.Element {
  if (!node.isLive) return <span class="state bad">down</span>;
  if (node.storageFailure !== null) return <span class="state bad">storage failed</span>;
  if (node.isDiskFull === true) return <span class="state bad">disk full</span>;
  if (node.isDraining) return <span class="state warning">draining</span>;
  return <span class="state good">up</span>;
}

/** Shows a node's id with its colour. */
export function NodeMark({ id }: { id: number }): JSX.Element {
  return (
    <span class="node-mark">
      <i style={{ background: `var(${nodeColour(id)})` }} />
      Node {id}
    </span>
  );
}
