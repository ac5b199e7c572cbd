/**
 * Routes for consumer groups.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { GroupReport, ResetTarget } from "../../common/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { GroupError } from "../../features/groups/mod.ts";
import { totalLagOf } from "../../reports/mod.ts";
import { timeText } from "./message_json.ts";
import { jsonOf, noContent, type Route, route } from "./routes.ts";
import { count, only, page, pageOf, PageQuery, PARTITION_MAX, time, TopicName } from "./schemas.ts";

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
  lag: count.nullable().describe("Number of messages that the group has not consumed yet"),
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
}).openapi("Group");
export type Group = z.infer<typeof Group>;

/** A group with its members and offsets. */
export const GroupDetails = Group.extend({
  members: z.array(GroupMember),
  offsets: z.array(GroupOffset),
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
    time: z.iso.datetime({ offset: true, error: "expected a time such as 2026-12-20T22:50:00Z" }),
  }).describe("Reset to the first message at or after this time"),
  only({ ...reset, to: z.enum(["earliest", "latest"]) }),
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
    summary: "List groups by name",
    query: PageQuery.extend({
      topic: TopicName.optional().describe("Only the groups of this topic, with their lag in it"),
    }),
    response: jsonOf(GroupPage, "A page"),
  }, async ({ broker, query }) => {
    const all = await broker.groupReports();
    const reports = query.topic === undefined ? all : restrictedTo(query.topic, all);
    const { items, paging } = pageOf(reports, ({ group }) => group, query);
    return { ...paging, groups: items.map(groupOf) };
  }),

  route("GET /v1/groups/{group}", {
    summary: "Describe a group",
    params: GroupPath,
    response: jsonOf(GroupDetails, "The group"),
  }, async ({ broker, params }) => detailsOf(await mustFind(broker, params.group))),

  route("DELETE /v1/groups/{group}", {
    summary: "Delete an empty group",
    params: GroupPath,
    response: noContent("The group and its offsets were deleted"),
  }, async ({ broker, params: { group } }) => {
    await mustFind(broker, group);
    await broker.deleteGroup(group);
  }),

  route("POST /v1/groups/{group}/reset", {
    summary: "Reset the offsets of an empty group",
    params: GroupPath,
    json: GroupReset,
    response: jsonOf(GroupChanges, "The old and new offsets"),
  }, async ({ broker, json, params }) => {
    const { dryRun: isDryRun, partition = null, topic } = json;
    const target = { topic, partition, to: targetOf(json), isDryRun };
    return { changes: [...await broker.resetGroup(params.group, target)] };
  }),
];

async function mustFind(broker: Broker, group: string): Promise<GroupReport> {
  const [report] = await broker.groupReports(group);
  if (report === undefined) throw new GroupError("unknownGroup", `group ${group} not found`);
  return report;
}

function restrictedTo(topic: string, reports: readonly GroupReport[]): GroupReport[] {
  return reports.flatMap((report) => {
    const positions = report.positions.filter((position) => position.topic === topic);
    return positions.length === 0 ? [] : [{ ...report, positions, lag: totalLagOf(positions) }];
  });
}

function targetOf(reset: GroupReset): ResetTarget["to"] {
  if ("offset" in reset) return { offset: reset.offset };
  return "time" in reset ? { time: Date.parse(reset.time) } : reset.to;
}

function groupOf({ group: name, type, lag, members, positions, state }: GroupReport): Group {
  return {
    name,
    lag,
    state,
    type: type ?? "simple",
    memberCount: members.length,
    topics: [...new Set(positions.map(({ topic }) => topic))],
    partitionCount: positions.length,
  };
}

function detailsOf(report: GroupReport): GroupDetails {
  const partitions = new Map<string | null, number>();
  for (const { member } of report.positions) {
    partitions.set(member, (partitions.get(member) ?? 0) + 1);
  }
  return {
    ...groupOf(report),
    members: report.members.map((member) => (
      { ...member, partitionCount: partitions.get(member.id) ?? 0 }
    )),
    offsets: report.positions.map(({ committed_ms: committedMs, ...position }) => (
      { ...position, committedTime: committedMs === null ? null : timeText(committedMs) }
    )),
  };
}
