/**
 * Routes that list a topic's offsets and commit offsets.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Scheduler } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { errorCodeOf } from "../../../common/mod.ts";
import { parsePartitionName } from "../../../metadata/mod.ts";
import { GroupName, GroupPath } from "./groups.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import {
  count,
  integer,
  listOf,
  only,
  PARTITION_MAX,
  partitionIn,
  TopicName,
  TopicPath,
} from "../common/schemas.ts";
import { requireTopic } from "../common/topic_lookup.ts";
import { CommittingMember, memberOf } from "./members.ts";

/** Maximum number of partition lookups that one request starts per event loop turn. */
const LOOKUPS_PER_TURN = 500;

/** The offsets of a topic's partitions. */
export const TopicOffsets = z.object({
  topicId: z.string(),
  partitions: z.array(z.object({
    partition: count,
    logStartOffset: count.describe("The log start offset"),
    lastStableOffset: count.nullable().describe(
      "Last stable offset; null if the leader is unavailable",
    ),
    endOffset: count.nullable().describe("High watermark; null if the leader is unavailable"),
    committedOffset: count.nullable().describe("Committed offset of `group`; null if it has none"),
    hasPendingCommit: z.boolean().optional().describe(
      "Present if a transaction is about to change that offset",
    ),
  })),
}).openapi("TopicOffsets");
export type TopicOffsets = z.infer<typeof TopicOffsets>;

const OffsetCommit = only({
  topic: TopicName,
  topicId: z.string().max(36).optional().describe("Expected topic id. A mismatch returns 410"),
  member: CommittingMember,
  offsets: listOf(only({
    partition: count.max(PARTITION_MAX).optional().describe(
      "Required if the topic has more than one partition",
    ),
    offset: count.describe("Offset of the next message to read"),
  })),
}).openapi("OffsetCommit");

/** Lists a topic's offsets. */
export const LIST_OFFSETS_ROUTE: Route = route("GET /v1/topics/{topic}/offsets", {
  id: "listOffsets",
  summary: "List start, end and committed offsets",
  params: TopicPath,
  query: z.object({
    partition: integer(0, PARTITION_MAX).optional().describe("Default: all"),
    group: GroupName.optional(),
  }),
  response: jsonOf(TopicOffsets, "The offsets"),
}, async ({ broker, params: { topic }, query: { group, partition }, session }) => {
  const names = await broker.partitions.allOf(partitionIn(topic, partition));
  const ranges = await findRanges(broker, names, session.client.budgets.scheduler);
  // ⛔ Read the topic id before the offsets. If the topic is recreated in between, the next fetch or
  // commit fails.
  const topicId = ranges[0]!.topicId ?? (await requireTopic(broker, topic)).topicId;
  // ⛔ Read these first. A transaction that is no longer pending has then already committed its
  // offsets.
  const pending = new Set(
    group === undefined ? [] : await broker.transactionAdmin.pendingOf(group),
  );
  const commits = group === undefined ? null : await broker.groups.fetchOffsets(group, names);
  const partitions = names.map((name, i) => {
    const { logStartOffset, highWatermark: endOffset, lastStableOffset } = ranges[i]!;
    const commit = commits?.get(name);
    if (commit instanceof Error) throw commit;
    const committedOffset = commit?.offset ?? null;
    return {
      partition: parsePartitionName(name).index,
      logStartOffset,
      lastStableOffset,
      endOffset,
      committedOffset,
      ...pending.has(name) && { hasPendingCommit: true },
    };
  });
  return { topicId, partitions };
});

/** Commits a group's offsets. */
export const COMMIT_OFFSETS_ROUTE: Route = route("POST /v1/groups/{group}/offsets", {
  id: "commitOffsets",
  summary: "Commit offsets",
  description: "These offsets never expire.",
  params: GroupPath,
  json: OffsetCommit,
  response: noContent("The offsets were committed"),
}, async ({ broker, json: { member, offsets, topic, topicId }, params }) => {
  const { groups, partitions } = broker;
  const commits = [];
  for (const [index, offset] of new Map(offsets.map((each) => [each.partition, each.offset]))) {
    const partition = await partitions.onlyOf(partitionIn(topic, index));
    // Fail the request for an unknown partition. The coordinator would still commit the other
    // partitions.
    if (!partitions.isKnown(partition)) await broker.logStartOffset(partition);
    commits.push({
      partition,
      offset,
      topicId,
      leaderEpoch: -1,
      metadata: "",
      isPermanent: true,
    });
  }
  await groups.coordinator(); // creates the offsets topic on the cluster's first commit
  const errors = await groups.commit(params.group, memberOf(member), commits);
  for (const error of errors) if (error !== null) throw error;
});

/**
 * Looks up the offsets of partitions, yielding between groups of them. The groups run concurrently,
 * so an unavailable leader costs one timeout instead of one per group.
 */
async function findRanges(broker: Broker, names: readonly string[], scheduler: Scheduler) {
  const findRange = (name: string) =>
    broker.listOffsets(name).catch(async (error) => {
      if (errorCodeOf(error) !== "unavailable") throw error;
      return {
        logStartOffset: await broker.logStartOffset(name),
        highWatermark: null,
        lastStableOffset: null,
        topicId: null,
      };
    });
  const groups = [];
  for (let start = 0; start < names.length; start += LOOKUPS_PER_TURN) {
    if (start > 0) await scheduler.next("request");
    const group = Promise.all(names.slice(start, start + LOOKUPS_PER_TURN).map(findRange));
    group.catch(() => {}); // prevents an unhandled rejection before the group is awaited
    groups.push(group);
  }
  return (await Promise.all(groups)).flat();
}
