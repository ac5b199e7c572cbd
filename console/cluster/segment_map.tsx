/**
 * A map of the leaders and replicas of recent segments. Each partition has one lane per node, and
 * time runs from left to right, so rotating leadership appears as a staircase.
 *
 * @module
 */

import type { JSX } from "preact";
import type { Cluster, Node } from "../api/mod.ts";
import { count, counted, linkTo } from "../ui/mod.ts";
import { nodeColour } from "./cluster_history.ts";
import { NodeMark } from "./nodes.tsx";

const LANE_HEIGHT_PX = 9;
const CELL_HEIGHT_PX = 7;
/** Minimum number of columns, so that the few segments of a new topic are not stretched. */
const COLUMNS_MIN = 16;
/** Fraction of a column's width that its cells fill. */
const CELL_WIDTH_RATIO = 0.9;

type Partition = Cluster["segments"][number];

/** Shows the segment map. Renders nothing until a segment has rolled over. */
export function SegmentMap(
  { nodes, partitions }: { nodes: readonly Node[]; partitions: readonly Partition[] },
): JSX.Element | null {
  const rolled = partitions.filter(({ segments }) => segments.length > 1);
  if (rolled.length === 0) return null;
  // Partitions with the most segment rolls come first. This order is stable between refreshes.
  const sorted = rolled.sort((a, b) => newestOf(b) - newestOf(a));
  const columns = Math.max(COLUMNS_MIN, ...partitions.map(({ segments }) => segments.length));
  return (
    <section class="segment-map" aria-label="Segments">
      <header>
        <h2>Leaders of recent segments</h2>
        {nodes.map(({ id }) => <NodeMark key={id} id={id} />)}
        <span class="quiet">Solid: leader. Pale: follower. Newest on the right.</span>
      </header>
      <ul>
        {sorted.map((partition) => (
          <li key={`${partition.topic}/${partition.partition}`}>
            <a href={linkTo(["topics", partition.topic, "partitions"])}>
              <span class="name">{partition.topic}</span>
              <span class="quiet">/{partition.partition}</span>
            </a>
            <Lanes partition={partition} nodes={nodes} columns={columns} />
          </li>
        ))}
      </ul>
    </section>
  );
}

function newestOf({ segments }: Partition): number {
  return segments.at(-1)?.number ?? 0;
}

function Lanes(
  { columns, nodes, partition: { segments } }: {
    partition: Partition;
    nodes: readonly Node[];
    columns: number;
  },
): JSX.Element {
  const columnPercent = 100 / columns;
  const newest = segments.at(-1);
  const first = columns - segments.length;
  const segmentCount = counted(segments.length, "segment");
  return (
    <svg
      role="img"
      aria-label={`${segmentCount}, the newest led by node ${newest?.leader}`}
      height={nodes.length * LANE_HEIGHT_PX}
    >
      {segments.map((segment, index) => (
        <g
          key={segment.number}
          class={segment.state}
        >
          <title>{titleOf(segment)}</title>
          {nodes.map(({ id }, lane) => (
            <rect
              key={id}
              class={id === segment.leader && segment.replicas.length > 0
                ? "leads"
                : segment.replicas.includes(id)
                ? "holds"
                : "lacks"}
              x={`${(first + index) * columnPercent}%`}
              y={lane * LANE_HEIGHT_PX}
              width={`${CELL_WIDTH_RATIO * columnPercent}%`}
              height={CELL_HEIGHT_PX}
              rx={2}
              style={{ fill: `var(${nodeColour(id)})` }}
            />
          ))}
        </g>
      ))}
    </svg>
  );
}

function titleOf(
  { leader, messageCount, number, replicas, state }: Partition["segments"][number],
): string {
  const replicaIds = replicas.join(", ");
  return [
    `Segment ${number}, ${state}`,
    replicas.length === 0
      ? `led by node ${leader}, no local replicas`
      : `led by node ${leader}, on ${replicas.length === 1 ? "node" : "nodes"} ${replicaIds}`,
    ...(messageCount === null ? [] : [`${count(messageCount)} offsets`]),
  ].join("\n");
}
