/**
 * The cluster overview page.
 *
 * @module
 */

import "./cluster.css";
import type { JSX } from "preact";
import { useContext } from "preact/hooks";
import { type Cluster, type ClusterProblem, HistoryContext, type Polled } from "../api/mod.ts";
import {
  bytesText,
  Chart,
  count,
  counted,
  Icon,
  ItemPage,
  problemText,
  shortCount,
} from "../ui/mod.ts";
import { nodeLines } from "./cluster_history.ts";
import { Nodes } from "./nodes.tsx";
import { SegmentMap } from "./segment_map.tsx";

/** Shows the cluster's problems, backup status, nodes, charts and segment map. */
export function ClusterPage({ cluster }: { cluster: Polled<Cluster> }): JSX.Element {
  return (
    <ItemPage name="Cluster" polled={cluster} summary={summaryOf}>
      {(value) => <Overview cluster={value} />}
    </ItemPage>
  );
}

function summaryOf({ partitionCount, segmentCount, topicCount }: Cluster): string {
  return [
    counted(topicCount, "topic"),
    counted(partitionCount, "partition"),
    counted(segmentCount, "segment"),
  ].join(" · ");
}

function Overview({ cluster }: { cluster: Cluster }): JSX.Element {
  const history = useContext(HistoryContext);
  const { backup, nodes, tieredStorage, problems, segments } = cluster;
  return (
    <div class="scroll cluster">
      <Problems problems={problems} />
      {backup !== null && <Backup backup={backup} tieredStorage={tieredStorage} />}
      <Nodes nodes={nodes} />
      <div class="charts">
        <Chart
          label="Messages per second"
          format={shortCount}
          lines={nodeLines(history, nodes, { of: "messages", as: "rates" })}
        />
        <Chart
          label="Bytes per second"
          format={bytesText}
          lines={nodeLines(history, nodes, { of: "bytes", as: "rates" })}
        />
        <Chart
          label="Commit latency, p99"
          format={(ms) => `${Number(ms.toPrecision(2))} ms`}
          lines={nodeLines(history, nodes, { of: "latency", as: "values" })}
        />
      </div>
      <SegmentMap nodes={nodes} partitions={segments} />
    </div>
  );
}

function Backup({ backup, tieredStorage }: Pick<Cluster, "backup" | "tieredStorage">): JSX.Element {
  return (
    <details class="backup">
      <summary>Backup in {backup}</summary>
      <ul>{tieredStorage.map((line) => <li key={line}>{line}</li>)}</ul>
    </details>
  );
}

function Problems({ problems }: { problems: readonly ClusterProblem[] }): JSX.Element {
  if (problems.length === 0) {
    return (
      <p class="all-well">
        <Icon name="check" />No problems found.
      </p>
    );
  }
  // Group similar problems, because one failed node affects many partitions.
  const similarProblems = Map.groupBy(problems, ({ advice, severity }) => `${severity} ${advice}`);
  return (
    <ul class="problems">
      {[...similarProblems.values()].map(([first, ...others]) => (
        <li key={first!.advice} class={first!.severity}>
          <Icon name="warning" />
          <div>
            <strong>{problemText(first!)}</strong>
            <p>{first!.advice}</p>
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
