/**
 * The tables of a group's page: partitions, members and rebalances.
 *
 * @module
 */

import type { JSX } from "preact";
import type { GroupDetails, GroupMember, GroupOffset, GroupRebalance } from "../api/mod.ts";
import { linkToMessage } from "../messages/mod.ts";
import { ago, type Column, count, durationText, linkTo, LongTable, Table } from "../ui/mod.ts";

/** Maximum number of topics, and of partitions per topic, that a member's row lists. */
const LISTED_MAX = 12;
const NONE = <span class="quiet">none</span>;

/** Lists a group's partitions, largest lag first. */
export function Partitions({ group: { members, offsets } }: { group: GroupDetails }): JSX.Element {
  const rows = offsets.toSorted((a, b) => (b.lag ?? 1) - (a.lag ?? 1));
  const lagMax = rows[0]?.lag || 1;
  const clients = new Map(members.map(({ clientId, id }) => [id, clientId]));
  const linkOf = ({ endOffset, lag, partition, topic }: GroupOffset) =>
    lag
      ? linkToMessage(topic, { partition, offset: endOffset! - lag })
      : linkTo(["topics", topic], { partition });
  const columns: Column<GroupOffset>[] = [
    ["Partition", (row) => <a href={linkOf(row)}>{row.topic}/{row.partition}</a>],
    ["Lag", ({ lag }) => <Lag lag={lag} ratio={(lag ?? 0) / lagMax} />, "number"],
    ["Time behind", ({ lagMs }) => lagMs ? durationText(lagMs) : "–", "number"],
    ["Consumer", ({ member }) => member === null ? NONE : clients.get(member)],
    [
      "Committed offset",
      ({ committedOffset }) => committedOffset === null ? NONE : count(committedOffset),
      "number",
    ],
    ["End offset", ({ endOffset }) => count(endOffset), "number"],
    ["Last commit", ({ committedTime }) => ago(committedTime), "quiet"],
  ];
  return <LongTable columns={columns} rows={rows} />;
}

function Lag({ lag, ratio }: { lag: number | null; ratio: number }): JSX.Element {
  return (
    <>
      <span class="lag-bar" aria-hidden="true">
        <i style={{ width: `${100 * ratio}%` }} />
      </span>
      {count(lag)}
    </>
  );
}

/** Lists a group's members with their partitions, largest lag first. */
export function Members({ group: { members, offsets } }: { group: GroupDetails }): JSX.Element {
  const byMember = Map.groupBy(offsets, ({ member }) => member);
  const rows = members.map((member) => {
    const assigned = byMember.get(member.id) ?? [];
    const lag = assigned.reduce((sum, { lag }) => sum + (lag ?? NaN), 0);
    return { ...member, assigned, lag: Number.isNaN(lag) ? null : lag };
  });
  return (
    <LongTable
      columns={MEMBER_COLUMNS}
      rows={rows.sort((a, b) => (b.lag ?? 1) - (a.lag ?? 1))}
    />
  );
}

const MEMBER_COLUMNS: readonly Column<
  GroupMember & { assigned: GroupOffset[]; lag: number | null }
>[] = [
  ["Client", ({ clientId }) => clientId],
  ["Host", ({ host }) => host],
  ["Partitions", ({ assigned }) => assignmentText(assigned) || NONE],
  ["Lag", ({ lag }) => count(lag), "number"],
  ["Member ID", ({ id }) => id, "mono"],
];

function assignmentText(assigned: readonly GroupOffset[]): string {
  const listOf = (items: readonly (number | string)[], separator: string) =>
    items.slice(0, LISTED_MAX).join(separator) +
    (items.length > LISTED_MAX ? ` and ${count(items.length - LISTED_MAX)} more` : "");
  const topics = [...Map.groupBy(assigned, ({ topic }) => topic)];
  return listOf(
    topics.map(([topic, rows]) =>
      `${topic}/${listOf(rows.map(({ partition }) => partition), ", ")}`
    ),
    "; ",
  );
}

const REASONS: Readonly<Record<GroupRebalance["reason"], string>> = {
  joined: "Joined",
  rejoined: "Rejoined: its topics changed, or it released partitions",
  left: "Left: it was closed, or exceeded max.poll.interval.ms",
  sessionTimeout: "Removed: no heartbeat within the session timeout",
  rebalanceTimeout: "Removed: it didn't complete a rebalance in time",
  subscriptionChanged: "Changed its subscription",
  topicsChanged: "The subscribed topics or their partitions changed",
  coordinatorChanged: "The coordinator moved to another node",
  writeFailed: "The coordinator failed to store the assignment",
};

const REBALANCE_COLUMNS: readonly Column<GroupRebalance>[] = [
  ["When", ({ time }) => <time title={time}>{ago(time)}</time>, "quiet"],
  ["Consumer", ({ clientId, host }) => host === null ? "" : `${clientId} at ${host}`],
  ["Reason", ({ reason }) => REASONS[reason] ?? reason],
];

/** Lists the events that caused a group's last rebalances. */
export function Rebalances({ group: { rebalances } }: { group: GroupDetails }): JSX.Element {
  if (rebalances.length === 0) {
    return <p class="quiet">None recorded. A node forgets them when it restarts.</p>;
  }
  return <Table columns={REBALANCE_COLUMNS} rows={rebalances} />;
}
