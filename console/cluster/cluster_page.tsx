/**
 * The cluster overview page.
 *
 * @module
 */

import "./cluster.css";
import type { JSX } from "preact";
import { useContext } from "preact/hooks";
import { type Cluster, HistoryContext, type Polled } from "../api/mod.ts";
import { bytesText, Chart, count, counted, ItemPage, shortCount } from "../ui/mod.ts";
import { Backup } from "./backup.tsx";
import { nodeLines } from "./cluster_history.ts";
import { Nodes } from "./nodes.tsx";
import { Problems } from "./problems.tsx";
import { SegmentMap } from "./segment_map.tsx";
import { Mirrors } from "./mirrors.tsx";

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
  const { nodes, segments } = cluster;
  return (
    <div class="scroll cluster">
      <Problems cluster={cluster} />
      <Nodes nodes={nodes} />
      <Mirrors />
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
      <Backup cluster={cluster} />
      <Repairs cluster={cluster} />
      <SegmentMap nodes={nodes} partitions={segments} />
    </div>
  );
}

function Repairs({ cluster: { moves, repairs } }: { cluster: Cluster }): JSX.Element {
  const { partitionCount, partitions, segments } = repairs;
  const more = partitionCount - partitions.length;
  const isMoving = moves.running + moves.planned > 0;
  return (
    <section>
      <h2>Moves and repairs</h2>
      {segments === 0 && !isMoving && <p class="quiet">No moves or repairs are pending.</p>}
      {isMoving && (
        <p>Moving {counted(moves.running, "segment")}, with {count(moves.planned)} more planned.</p>
      )}
      {segments > 0 && (
        <p>
          {`${counted(segments, "segment")} to replicate, in ${partitions.join(", ")}`}
          {more > 0 && ` and ${counted(more, "other partition")}`}.
        </p>
      )}
    </section>
  );
}
