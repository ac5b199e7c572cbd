/**
 * Formats the cluster status as tables, as a full screen, or as a summary line.
 *
 * @module
 */

import type { Cluster, Node, Topic } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import { type Paint, painterFor, timeText } from "../common/mod.ts";
import { counted, grouped } from "../../world/units.ts";
import { alignedTable, maxLength } from "./table.ts";

/** The cluster status at one point in time. */
export interface ClusterSnapshot {
  cluster: Pick<Cluster, "nodes" | "segmentCount" | "time" | "topicCount">;
  /** The topics, possibly only the first page. */
  topics: readonly Topic[];
}

/** Two consecutive snapshots, for computing rates. `before` is `null` at the first update. */
export interface ClusterChange {
  now: ClusterSnapshot;
  before: ClusterSnapshot | null;
}

/** Size and colours of the screen. */
export interface ScreenOptions {
  columns: number;
  rows: number;
  paint: Paint;
}

const MEGABYTE = 1_000_000;
/** Placeholder for an unknown value. */
export const NONE = "-";
/** Columns that are shown only if at least one node has a value. */
const DETAIL_KEYS = ["zone", "machine", "version", "build"] as const;

/** Returns the table of nodes. Includes rates if `change` is set. */
export function nodesTable(
  nodes: readonly Node[],
  { columns, paint }: { columns?: number; paint: Paint },
  change: ClusterChange | null = null,
): string[] {
  // `watch` omits these columns, because it needs the width for its rate columns.
  const detailKeys = DETAIL_KEYS.filter((key) =>
    change === null && nodes.some((node) => node[key])
  );
  const head = ["node", "role", "live", "address", "raft", "leaders", "replicas", ...detailKeys];
  const rows = nodes.map((node) => [
    String(node.id),
    `${node.raftRole}${node.isDraining ? ", draining" : ""}${node.isDeclaredLost ? ", lost" : ""}`,
    node.isLive ? "yes" : "NO",
    node.address,
    node.raftAddress,
    String(node.leaderCount),
    String(node.replicaCount),
    ...detailKeys.map((key) => node[key] ?? NONE),
    ...change === null ? [] : countsOf(node, change),
  ]);
  const counts = change === null ? [] : ["appends/s", "p99 ms", "lag"];
  return alignedTable([...head, ...counts], rows, {
    columns,
    right: ["leaders", "replicas", ...counts],
    style: (line, row) => nodes[row]!.isLive ? line : paint("red", line),
  });
}

/** Minimum length of a shortened name, even if the table then exceeds the width. */
const NAME_CHARS_MIN = 20;

/**
 * Returns one line per topic. Shortens long names to fit into `columns`, so that the numbers stay
 * visible.
 */
function screenTopicsTable(topics: readonly Topic[], columns: number): string[] {
  const lines = topicsTable(topics);
  const excess = maxLength(lines) - columns;
  if (excess <= 0) return lines;
  const longest = maxLength(topics.map(({ name }) => name));
  const charsMax = Math.max(NAME_CHARS_MIN, longest - excess);
  return topicsTable(
    topics.map((topic) => ({ ...topic, name: elideMiddle(topic.name, charsMax) })),
  );
}

/** Returns the table of topics. */
export function topicsTable(topics: readonly Topic[], columns?: number): string[] {
  const counts = ["partitions", "segments", "messages", "get lag", "MB", "replicas"];
  const head = ["topic", "leader", ...counts, "fsync"];
  const rows = topics.map((topic) => [
    topic.name,
    topic.leaders.length > 1 ? `${topic.leaders.length} nodes` : `node ${topic.leaders[0]}`,
    String(topic.partitionCount),
    String(topic.segmentCount),
    // Compaction leaves gaps, so only the range of offsets is known.
    countText(topic.messageCount) + (topic.isCompacted && topic.messageCount ? " offsets" : ""),
    countText(topic.sharedCursorLag),
    (topic.bytes / MEGABYTE).toFixed(1),
    (topic.replicaCount < topic.replicationFactor ? `${topic.replicaCount} of ` : "") +
    topic.replicationFactor,
    topic.fsync ?? "default",
  ]);
  return alignedTable(head, rows, { columns, right: counts });
}

/** Elides the middle of a name, because generated names often differ only in their suffix. */
function elideMiddle(name: string, charsMax: number): string {
  if (name.length <= charsMax) return name;
  const end = Math.floor((charsMax - 1) / 2);
  return `${name.slice(0, charsMax - 1 - end)}…${name.slice(-end)}`;
}

/** Returns the lines of a full screen, truncated to its width and height. */
export function clusterScreen(
  change: ClusterChange,
  { columns, rows, paint }: ScreenOptions,
): string[] {
  const { cluster: { nodes, topicCount }, topics } = change.now;
  const rowsMax = Math.max(0, rows - nodes.length - FIXED_LINES);
  const visibleTopics = topics.slice(0, rowsMax);
  const omittedCount = topicCount - visibleTopics.length;
  const lines = [
    paint("bold", truncate(clusterLine(change), columns)),
    "",
    ...nodesTable(nodes, { paint: painterFor(false) }, change).map((line, i) =>
      styleRow(truncate(line, columns), { i, paint, isDown: nodes[i - 1]?.isLive === false })
    ),
    "",
    ...screenTopicsTable(visibleTopics, columns).map((line, i) =>
      styleRow(truncate(line, columns), { i, paint, isDown: false })
    ),
  ];
  if (omittedCount > 0) lines.push(truncate(`… and ${omittedCount} more topics`, columns));
  return lines.slice(0, rows);
}

/**
 * Lines besides the node and topic rows: the summary, two blank lines, two headers and the
 * omitted-topic count.
 */
const FIXED_LINES = 6;

/** Returns a one-line summary of the cluster. */
export function clusterLine({ now, before }: ClusterChange): string {
  const { nodes, segmentCount, time, topicCount } = now.cluster;
  // Only the queried node can report a storage failure, because a node with failed storage stops
  // contacting its peers.
  const failed = nodes.filter((node) => node.storageFailure !== null)
    .map(({ id }) => `STORAGE FAILED on node ${id}, `).join("");
  const live = nodes.filter((node) => node.isLive).length;
  const leader = nodes.find((node) => node.raftRole === "leader")?.id ?? "none";
  const rates = nodes.map((node) => rateOf(node, { now, before })).filter((rate) => rate !== null);
  const rate = rates.length === 0
    ? NONE
    : grouped(Math.round(rates.reduce((sum, x) => sum + x, 0)));
  return printableText(
    `${time.slice(11, 19)}Z  ${failed}${live} of ${nodes.length} nodes live, ` +
      `metadata leader ${leader}, ${counted(topicCount, "topic")}, ` +
      `${counted(segmentCount, "segment")}, ${rate} appends/s`,
  );
}

function countsOf(node: Node, change: ClusterChange): string[] {
  const rate = rateOf(node, change);
  return [
    countText(rate && Math.round(rate)),
    node.commitMs?.p99.toFixed(1) ?? NONE,
    countText(node.replicationLag),
  ];
}

/**
 * Returns the appends per second, or `null` if the node is missing from a snapshot or has
 * restarted.
 */
function rateOf({ appended, id }: Node, { now, before }: ClusterChange): number | null {
  const from = before?.cluster.nodes.find((node) => node.id === id)?.appended?.messageCount;
  const seconds = (Date.parse(now.cluster.time) - Date.parse(before?.cluster.time ?? "")) / 1000;
  const to = appended?.messageCount;
  if (from === undefined || to === undefined || to < from || !(seconds > 0)) return null;
  return (to - from) / seconds;
}

/** Formats a count with thousands separators, or returns a placeholder if it is unknown. */
export function countText(count: number | null): string {
  return count === null ? NONE : grouped(count);
}

/** Formats an ISO 8601 time in the local zone, or returns a placeholder if it is unknown. */
export function isoTimeText(time: string | null): string {
  return time === null ? NONE : timeText(Date.parse(time));
}

function truncate(line: string, columns: number): string {
  return line.length > columns ? `${line.slice(0, Math.max(0, columns - 1))}…` : line;
}

function styleRow(
  line: string,
  { i, paint, isDown }: { i: number; paint: Paint; isDown: boolean },
): string {
  if (i === 0) return paint("dim", line);
  return isDown ? paint("red", line) : line;
}
