/**
 * Formats what nodes report about the cluster: as tables, as a screen, and as one line.
 *
 * @module
 */

import type { Cluster, Node, Topic } from "../../server/protocols/http/api.ts";
import { printableText } from "../../world/mod.ts";
import type { Paint } from "../common/mod.ts";

/** The cluster at one moment. */
export interface ClusterSnapshot {
  cluster: Pick<Cluster, "nodes" | "segmentCount" | "time" | "topicCount">;
  /** The first ones. */
  topics: readonly Topic[];
}

/** Two snapshots, to compute rates. `before` is `null` for the first one. */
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
/** Shown for an unknown value. */
const NONE = "-";
/** Columns that are shown if a node has a value for them. */
const PLACES = ["zone", "machine"] as const;

/** Makes the table of all nodes, with rates if `change` is given. */
export function nodesTable(
  nodes: readonly Node[],
  paint: Paint,
  change: ClusterChange | null = null,
): string[] {
  // `top` needs the width for its counts.
  const places = PLACES.filter((key) => change === null && nodes.some((node) => node[key]));
  const head = ["node", "role", "live", "clients", "raft", "leads", "holds", ...places];
  const rows = nodes.map((node) => [
    String(node.id),
    `${node.role}${node.isDraining ? ", draining" : ""}${node.isDeclaredLost ? ", given up" : ""}`,
    node.isLive ? "yes" : "NO",
    node.address,
    node.raftAddress,
    String(node.leads),
    String(node.holds),
    ...places.map((key) => node[key] ?? NONE),
    ...change === null ? [] : countsOf(node, change),
  ]);
  const counts = change === null ? [] : ["appends/s", "p99 ms", "lag"];
  const lines = alignedTable([...head, ...counts], rows, { right: ["leads", "holds", ...counts] });
  return lines.map((line, i) => nodes[i - 1]?.isLive === false ? paint("red", line) : line);
}

/** A name is not shortened below this, even if the table is too wide. */
const NAME_CHARS_MIN = 20;

/** Makes the table of all topics. Shortens long names if it has more than `columns`, so that the numbers stay visible. */
export function topicsTable(topics: readonly Topic[], columns = Infinity): string[] {
  const lines = topicsTableWith(topics, Infinity);
  const excess = longestOf(lines) - columns;
  if (excess <= 0) return lines;
  const longest = longestOf(topics.map(({ name }) => name));
  return topicsTableWith(topics, Math.max(NAME_CHARS_MIN, longest - excess));
}

function topicsTableWith(topics: readonly Topic[], nameCharsMax: number): string[] {
  const counts = ["partitions", "segments", "messages", "unread", "MB", "replicas"];
  const head = ["topic", "leader", ...counts, "fsync"];
  const rows = topics.map((topic) => [
    shortened(topic.name, nameCharsMax),
    topic.leaders.length > 1 ? `${topic.leaders.length} nodes` : `node ${topic.leaders[0]}`,
    String(topic.partitionCount),
    String(topic.segments),
    countText(topic.messages),
    countText(topic.unread),
    (topic.bytes / MEGABYTE).toFixed(1),
    String(topic.replicationFactor),
    topic.fsync ?? "default",
  ]);
  return alignedTable(head, rows, { right: counts });
}

/** Cuts the middle out: names that programs make often differ only at the end. */
function shortened(name: string, charsMax: number): string {
  if (name.length <= charsMax) return name;
  const end = Math.floor((charsMax - 1) / 2);
  return `${name.slice(0, charsMax - 1 - end)}…${name.slice(-end)}`;
}

/** Makes the lines of a whole screen. They never exceed its size. */
export function clusterScreen(
  change: ClusterChange,
  { columns, rows, paint }: ScreenOptions,
): string[] {
  const { cluster: { nodes, topicCount }, topics } = change.now;
  const room = Math.max(0, rows - nodes.length - FIXED_LINES);
  const shown = topics.slice(0, room);
  const hidden = topicCount - shown.length;
  const lines = [
    paint("bold", cut(clusterLine(change), columns)),
    "",
    ...nodesTable(nodes, UNPAINTED, change).map((line, i) =>
      styled(cut(line, columns), { i, paint, isAlarm: nodes[i - 1]?.isLive === false })
    ),
    "",
    ...topicsTable(shown, columns).map((line, i) =>
      styled(cut(line, columns), { i, paint, isAlarm: false })
    ),
  ];
  if (hidden > 0) lines.push(cut(`… and ${hidden} more topics`, columns));
  return lines.slice(0, rows);
}

const UNPAINTED: Paint = (_style, text) => text;
/** Lines of a screen besides nodes and topics: the summary, empty lines, two heads, and the count of hidden topics. */
const FIXED_LINES = 6;

/** Makes a summary of the cluster in one line. */
export function clusterLine({ now, before }: ClusterChange): string {
  const { nodes, segmentCount, time, topicCount } = now.cluster;
  // This can only be the node that was asked: after its storage failed, it reaches no other node.
  const failed = nodes.filter((node) => node.storageFailure !== null)
    .map(({ id }) => `the storage of node ${id} HAS FAILED, `).join("");
  const live = nodes.filter((node) => node.isLive).length;
  const leader = nodes.find((node) => node.role === "leader")?.id ?? "none";
  const known = nodes.map((node) => rateOf(node, { now, before })).filter((rate) => rate !== null);
  const rate = known.length === 0
    ? NONE
    : grouped(Math.round(known.reduce((sum, x) => sum + x, 0)));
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

/** Returns the appends per second, or `null` if the node missed a snapshot or was restarted. */
function rateOf({ appended, id }: Node, { now, before }: ClusterChange): number | null {
  const from = before?.cluster.nodes.find((node) => node.id === id)?.appended?.messages;
  const seconds = (Date.parse(now.cluster.time) - Date.parse(before?.cluster.time ?? "")) / 1000;
  const to = appended?.messages;
  if (from === undefined || to === undefined || to < from || !(seconds > 0)) return null;
  return (to - from) / seconds;
}

/** Makes a table. Each column is as wide as its longest cell, with two spaces between columns. */
export function alignedTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  { right }: { right: readonly string[] },
): string[] {
  const all = [head, ...rows.map((row) => row.map(printableText))];
  const widths = head.map((_, i) => longestOf(all.map((row) => row[i]!)));
  return all.map((row) =>
    row.map((cell, i) =>
      right.includes(head[i]!) ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)
    ).join("  ").trimEnd()
  );
}

/** Returns the length of the longest text. Not by `Math.max(…)`: there can be more topics than a call takes arguments. */
function longestOf(texts: readonly string[]): number {
  return texts.reduce((longest, { length }) => Math.max(longest, length), 0);
}

/** Returns a count with commas between thousands. `Intl` would take 20 ms to load. */
export function grouped(count: number): string {
  return String(count).replaceAll(/\B(?=(?:\d{3})+$)/g, ",");
}

/** Returns the same of a count that may be unknown. */
export function countText(count: number | null): string {
  return count === null ? NONE : grouped(count);
}

/** Returns a count with its noun: `1 node`, `2,000 nodes`. */
export function counted(count: number, thing: string): string {
  return `${grouped(count)} ${thing}${count === 1 ? "" : "s"}`;
}

function cut(line: string, columns: number): string {
  return line.length > columns ? `${line.slice(0, Math.max(0, columns - 1))}…` : line;
}

function styled(
  line: string,
  { i, paint, isAlarm }: { i: number; paint: Paint; isAlarm: boolean },
): string {
  if (i === 0) return paint("dim", line);
  return isAlarm ? paint("red", line) : line;
}
