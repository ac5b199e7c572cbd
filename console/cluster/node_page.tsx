/**
 * The page of one node.
 *
 * @module
 */

import type { JSX } from "preact";
import type { BackgroundJob, Cluster, Node, Polled } from "../api/mod.ts";
import {
  ago,
  bytesText,
  type Column,
  count,
  durationText,
  Empty,
  ItemPage,
  Table,
} from "../ui/mod.ts";
import { NODE_COLUMNS } from "./nodes.tsx";

const FACTS: readonly Column<Node>[] = [
  ...NODE_COLUMNS,
  ["Build", ({ build }) => build],
  ["Uptime", ({ uptimeMs }) => uptimeMs ? durationText(uptimeMs) : "–"],
  ["Client address", ({ address }) => address],
  ["Inter-node address", ({ raftAddress }) => raftAddress],
  ["Raft role", ({ raftRole }) => raftRole],
  ["Segment replicas", ({ replicaCount }) => count(replicaCount)],
  [
    "Data files",
    ({ storedBytes }) =>
      storedBytes === null
        ? "–"
        : `${bytesText(storedBytes)}, including preallocated and reusable space`,
  ],
];

const JOB_COLUMNS: readonly Column<BackgroundJob>[] = [
  ["Job", ({ name }) => name],
  ["State", ({ state }) => <span class={`state ${state === "ok" ? "good" : "bad"}`}>{state}</span>],
  ["Last success", ({ lastSuccess }) => ago(lastSuccess) || "–", "quiet"],
  ["Last error", ({ lastError: error }) => error && `${ago(error.time)}: ${error.text}`, "quiet"],
];

/** Shows a node's resources and background jobs. */
export function NodePage({ cluster, id }: { cluster: Polled<Cluster>; id: string }): JSX.Element {
  return (
    <ItemPage name={`Node ${id}`} polled={cluster} list="cluster">
      {({ backgroundJobs, nodes }) => {
        const node = nodes.find((each) => `${each.id}` === id);
        if (node === undefined) return <Empty title="Node not found" />;
        const jobs = backgroundJobs.filter((job) => job.node === node.id)
          .sort((a, b) => Number(a.state === "ok") - Number(b.state === "ok"));
        return (
          <div class="scroll cluster" tabIndex={0}>
            <dl class="node-facts">
              {FACTS.map(([name, valueOf]) => (
                <div key={name}>
                  <dt>{name}</dt>
                  <dd>{valueOf(node)}</dd>
                </div>
              ))}
            </dl>
            {jobs.length > 0 && (
              <section>
                <h2>Background jobs</h2>
                <Table columns={JOB_COLUMNS} rows={jobs} />
              </section>
            )}
          </div>
        );
      }}
    </ItemPage>
  );
}
