/**
 * The list of consumer groups.
 *
 * @module
 */

import "./groups.css";
import type { JSX } from "preact";
import { useContext, useMemo } from "preact/hooks";
import { type Group, type GroupPage, HistoryContext, trendSamples } from "../api/mod.ts";
import { count, durationText, Empty, ListView, NoAccess, Sparkline } from "../ui/mod.ts";

/** Lists the consumer groups with their lag. */
export function GroupsPage({ canDescribeAll }: { canDescribeAll: boolean }): JSX.Element {
  const history = useContext(HistoryContext);
  const source = useMemo(() => ({
    path: "groups",
    query: { trend: "true" },
    itemsOf: ({ groups }: GroupPage) => groups,
    onRead: ({ lag, name }: Group) => history.add(`lag ${name}`, lag),
    orders: { lag: ({ lag }: Group) => lag ?? -1, age: ({ lagMs }: Group) => lagMs ?? -1 },
  }), []);
  return (
    <ListView
      source={source}
      one="group"
      badges={(group) => <GroupBadge {...group} />}
      columns={[
        ["Lag", ({ lag }) => count(lag), "number"],
        ["Age", ({ lagMs }) => lagMs ? durationText(lagMs) : "–", "number"],
        [
          "Trend",
          ({ name, trend }) => (
            <Sparkline samples={history.withTrend(`lag ${name}`, trendSamples(trend))} />
          ),
        ],
        ["Members", ({ memberCount }) => memberCount, "number"],
        ["State", ({ state }) => state],
        ["Topics", ({ topics }) => topics.join(", "), "quiet"],
      ]}
      whenEmpty={canDescribeAll
        ? (
          <Empty title="No groups yet">
            <p>
              A group appears when its first consumer joins, or when a client commits an offset.
            </p>
          </Empty>
        )
        : <NoAccess what="groups" />}
    />
  );
}

/** Marks a group that needs attention. */
export function GroupBadge({ lag, memberCount, problem, type }: Group): JSX.Element | null {
  if (problem) return <span class="badge">{problem === "stuck" ? "stuck" : "falling behind"}</span>;
  return memberCount === 0 && type !== "simple" && lag !== 0
    ? <span class="badge">no members</span>
    : null;
}
