/**
 * The table of nodes.
 *
 * @module
 */

import type { JSX } from "preact";
import type { Node } from "../api/mod.ts";
import { bytesText, type Column, count, Table } from "../ui/mod.ts";
import { nodeColour } from "./cluster_history.ts";

/** Shows one row per node, with its status and load. */
export function Nodes({ nodes }: { nodes: readonly Node[] }): JSX.Element {
  return <Table kind="nodes" columns={COLUMNS} rows={nodes} />;
}

const COLUMNS: readonly Column<Node>[] = [
  ["Node", ({ id, raftRole }) => (
    <>
      <NodeMark id={id} />
      {raftRole === "leader" && (
        <span class="badge quiet-badge" title="Leader of the metadata Raft group">controller</span>
      )}
    </>
  )],
  ["Address", ({ address }) => address, "mono"],
  ["State", (node) => <State node={node} />],
  ["Leaders", ({ leaderCount }) => count(leaderCount), "number"],
  ["Replicas", ({ replicaCount }) => count(replicaCount), "number"],
  ["Size", ({ storedBytes }) => storedBytes === null ? "–" : bytesText(storedBytes), "number"],
  ["Replication lag", ({ replicationLag }) => count(replicationLag), "number"],
  ["Clients", ({ connections }) => count(connections), "number"],
  ["Version", ({ build, version }) => `${version} (${build})`, "quiet"],
];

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
