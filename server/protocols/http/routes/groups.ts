/**
 * Routes for consumer groups.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import { type GroupReport, type ResetTarget, trendsOf } from "../../../common/mod.ts";
import { GroupError, REBALANCE_REASONS } from "../../../features/groups/mod.ts";
import { timeText } from "../common/message_json.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { timeMsOf } from "../common/message_json.ts";
import {
  count,
  offsetList,
  only,
  page,
  PageQuery,
  PARTITION_MAX,
  PreviewedOffset,
  time,
  TopicName,
  Trend,
  zonedTime,
} from "../common/schemas.ts";
import { conditionOf, IfMatch, Version } from "../common/versions.ts";
import {
  type InspectedGroup,
  LAG_CAUSES,
  lagCausesOf,
  lagMsOf,
  lagProblemOf,
  type SampledGroup,
  totalLagOf,
} from "../../../features/lag/mod.ts";

/** Time that the trends in a list cover, in milliseconds. */
const LISTED_TREND_MS = 600_000;

/** A member of a group. */
export const GroupMember = z.object({
  id: z.string(),
  clientId: z.string(),
  host: z.string(),
  partitionCount: count.describe("Number of assigned partitions"),
}).openapi("GroupMember");
export type GroupMember = z.infer<typeof GroupMember>;

/** A group's committed offset and lag in one partition. */
export const GroupOffset = z.object({
  topic: z.string(),
  partition: count,
  committedOffset: count.nullable().describe("Committed offset; null if there is none"),
  endOffset: count.nullable().describe(
    "End offset of the partition; null if the leader is unavailable",
  ),
  lag: count.nullable().describe(
    "Number of messages that the group has not consumed yet. Without a commit, all retained messages",
  ),
  lagMs: count.nullable().describe(
    "Age of the first unconsumed message; null if unknown. Read for the 100 largest lags",
  ),
  member: z.string().nullable().describe("Id of the member that the partition is assigned to"),
  committedTime: time.nullable(),
}).openapi("GroupOffset");
export type GroupOffset = z.infer<typeof GroupOffset>;

/** A group's summary, as listed. */
export const Group = z.object({
  name: z.string(),
  type: z.string().describe("`classic`, `consumer` (KIP-848), or `simple` (offsets only)"),
  state: z.string(),
  memberCount: count,
  topics: z.array(z.string()),
  partitionCount: count.describe("Number of partitions that are assigned or have an offset"),
  lag: count.nullable().describe("Total lag over all partitions, in messages"),
  lagWithoutCommit: count.nullable().describe(
    "The part of `lag` in partitions without a committed offset",
  ),
  committedTime: time.nullable().describe(
    "Time of the last stored commit; null if there is none, or if one has no time",
  ),
  lagMs: count.nullable().optional().describe(
    "Age of the oldest unconsumed message, from a sample. Only with `trend=true`",
  ),
  problem: z.enum(["stuck", "fallingBehind"]).nullable().optional().describe(
    "Only in a list with `trend=true`",
  ),
  trend: Trend.optional().describe(
    "The lag in the last ten minutes. Only in a list with `trend=true`",
  ),
}).openapi("Group");
export type Group = z.infer<typeof Group>;

/** A reason for a group's lag. */
export const LagCause = z.object({
  kind: z.enum(LAG_CAUSES),
  severity: z.enum(["warning", "note"]),
  text: z.string().describe("An explanation for people"),
  position: z.object({ topic: z.string(), partition: count, offset: count }).nullable().describe(
    "The message at which the group waits",
  ),
}).openapi("LagCause");
export type LagCause = z.infer<typeof LagCause>;

/** An event that started or extended a rebalance. */
export const GroupRebalance = z.object({
  time,
  reason: z.enum(REBALANCE_REASONS),
  clientId: z.string().nullable().describe("The member that caused it, if any"),
  host: z.string().nullable(),
}).openapi("GroupRebalance");
export type GroupRebalance = z.infer<typeof GroupRebalance>;

/** A group with its members and offsets. */
export const GroupDetails = Group.extend({
  members: z.array(GroupMember),
  offsets: z.array(GroupOffset).describe("All partitions of the group's topics"),
  lagMs: count.nullable().describe("The largest known `lagMs` of the partitions"),
  causes: z.array(LagCause),
  rebalances: z.array(GroupRebalance).describe("The last 20 events, newest first"),
  version: Version,
}).openapi("GroupDetails");
export type GroupDetails = z.infer<typeof GroupDetails>;

/** A page of groups. */
export const GroupPage = z.object({ groups: z.array(Group), ...page })
  .openapi("GroupPage");
export type GroupPage = z.infer<typeof GroupPage>;

const reset = {
  topic: TopicName,
  partition: count.max(PARTITION_MAX).optional().describe("Default: all"),
  dryRun: z.boolean().default(false).describe("Return the changes without applying them"),
};

/** The target of an offset reset. */
export const GroupReset = z.union([
  only({ ...reset, offset: count }),
  only({
    ...reset,
    time: zonedTime,
  }).describe("Reset to the first message at or after this time"),
  only({ ...reset, to: z.enum(["earliest", "latest"]) }),
  only({ ...reset, shiftBy: z.int() }).describe(
    "Move by this many offsets, at most to the start or the end. A negative number moves back. " +
      "A positive number counts from the next message, past transaction markers. " +
      "Of several partitions, only those with a committed offset move",
  ),
  only({ topic: TopicName, dryRun: reset.dryRun, offsets: offsetList(PreviewedOffset) })
    .describe("Reset to these offsets, such as those of a dry run"),
]).openapi("GroupReset");
export type GroupReset = z.input<typeof GroupReset>;

/** The offsets that a reset changes. */
export const GroupChanges = z.object({
  changes: z.array(z.object({
    topic: z.string(),
    partition: count,
    from: count.nullable(),
    to: count,
  })),
}).openapi("GroupChanges");
export type GroupChanges = z.infer<typeof GroupChanges>;

export const GroupName: z.ZodString = z.string().min(1).max(1000).openapi({ example: "billing" });
/** The group's path parameter. */
export const GroupPath = z.object({ group: GroupName });

/** The group routes. */
export const GROUP_ROUTES: readonly Route[] = [
  route("GET /v1/groups", {
    id: "listGroups",
    summary: "List groups by name",
    query: PageQuery.extend({
      topic: TopicName.optional().describe("Only the groups of this topic, with their lag in it"),
      trend: z.enum(["true", "false"]).default("false").describe(
        "Include each group's `trend`, `lagMs` and `problem`",
      ),
    }),
    response: jsonOf(GroupPage, "A page"),
  }, async ({ broker, query }) => {
    const { search = "", topic } = query;
    const { reports, ...paging } = await broker.groupPage({
      ...query,
      hasAges: query.trend === "true",
      matches: (name) => name.toLowerCase().includes(search.toLowerCase()),
    });
    const listed = topic === undefined ? reports : restrictedTo(topic, reports);
    if (query.trend === "false") return { ...paging, groups: listed.map(groupOf) };
    const { nowMs, samples } = await broker.lagHistory(
      listed.map(({ group }) => group),
      LISTED_TREND_MS,
    );
    const isListed = ({ topic }: { topic: string }) => topic === (query.topic ?? topic);
    const trendOf = trendsOf(
      samples.map((each) => ({ ...each, series: each.series.filter(isListed) })),
      nowMs,
    );
    const groups = listed.map((report) => {
      const trend = trendOf(report.group);
      return {
        ...groupOf(report),
        trend,
        lagMs: lagMsOf(report.positions),
        problem: lagProblemOf(report, trend),
      };
    });
    return { ...paging, groups };
  }),

  route("GET /v1/groups/{group}", {
    id: "describeGroup",
    summary: "Describe a group",
    params: GroupPath,
    response: jsonOf(GroupDetails, "The group"),
  }, async ({ broker, params: { group } }) => {
    const report = await broker.inspectGroup(group);
    if (report === null) throw notFound(group);
    return detailsOf(report);
  }),

  route("GET /v1/groups/{group}/history", {
    id: "getGroupHistory",
    isUnstable: true,
    summary: "Get a group's lag in the last hour",
    description: "Nodes keep the samples in memory, so a restart leaves a gap.",
    params: GroupPath,
    response: jsonOf(Trend, "The lag in messages; empty if the group has no samples"),
  }, async ({ broker, params: { group } }) => {
    const { nowMs, samples } = await broker.lagHistory([group]);
    return trendsOf(samples, nowMs)(group);
  }),

  route("DELETE /v1/groups/{group}", {
    id: "deleteGroup",
    summary: "Delete an empty group",
    params: GroupPath,
    headers: IfMatch,
    response: noContent("The group and its offsets were deleted"),
  }, async ({ broker, headers, params: { group } }) => {
    const condition = conditionOf(headers);
    if (!headers["if-match"] && (await broker.groupReports(group)).length === 0) {
      throw notFound(group);
    }
    await broker.deleteGroup(group, condition);
  }),

  route("POST /v1/groups/{group}/reset", {
    id: "resetOffsets",
    summary: "Reset the offsets of an empty group",
    params: GroupPath,
    headers: IfMatch,
    json: GroupReset,
    response: jsonOf(GroupChanges, "The old and new offsets"),
  }, async ({ broker, headers, json, params }) => {
    const { dryRun: isDryRun, topic } = json;
    const partition = "offsets" in json ? null : json.partition ?? null;
    const target = { topic, partition, to: targetOf(json), isDryRun, ...conditionOf(headers) };
    return { changes: [...await broker.resetGroup(params.group, target)] };
  }),
];

function notFound(group: string): GroupError {
  return new GroupError("unknownGroup", `group ${group} not found`);
}

function restrictedTo(topic: string, reports: readonly SampledGroup[]): SampledGroup[] {
  return reports.flatMap((report) => {
    const positions = report.positions.filter((position) => position.topic === topic);
    const topics = report.topics.filter((each) => each.topic === topic);
    return positions.length === 0
      ? []
      : [{ ...report, positions, topics, lag: totalLagOf(topics) }];
  });
}

function targetOf(reset: z.output<typeof GroupReset>): ResetTarget["to"] {
  if ("offsets" in reset) return { offsets: reset.offsets };
  if ("offset" in reset) return { offset: reset.offset };
  if ("shiftBy" in reset) return { shiftBy: reset.shiftBy };
  return "time" in reset ? { time: timeMsOf(reset.time) } : reset.to;
}

function groupOf(
  { group: name, type, lag, members, positions, state, topics }: GroupReport,
): Group {
  const committedMs = positions.filter((each) => each.committedOffset !== null).reduce(
    (max, each) => Math.max(max, each.committed_ms ?? Infinity),
    -1,
  );
  return {
    name,
    committedTime: committedMs === Infinity ? null : timeText(committedMs),
    lag,
    lagWithoutCommit: totalLagOf(topics, "lagWithoutCommit"),
    state,
    type: type ?? "simple",
    memberCount: members.length,
    topics: topics.map(({ topic }) => topic),
    partitionCount:
      positions.filter((each) => each.committedOffset !== null || each.member !== null).length,
  };
}

function detailsOf(report: InspectedGroup): GroupDetails {
  const partitions = new Map<string | null, number>();
  for (const { member } of report.positions) {
    partitions.set(member, (partitions.get(member) ?? 0) + 1);
  }
  return {
    ...groupOf(report),
    members: report.members.map((member) => (
      { ...member, partitionCount: partitions.get(member.id) ?? 0 }
    )),
    offsets: report.positions.map((position) => {
      const { committedOffset, endOffset, lag, lagMs, member, partition, topic } = position;
      const committedTime = timeText(position.committed_ms ?? -1);
      return { topic, partition, committedOffset, endOffset, lag, lagMs, member, committedTime };
    }),
    lagMs: lagMsOf(report.positions),
    version: report.version!,
    causes: lagCausesOf(report),
    rebalances: report.rebalances.map(({ atMs, ...event }) => ({
      time: timeText(atMs)!,
      ...event,
    })),
  };
}
