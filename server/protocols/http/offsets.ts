/**
 * Routes that list a topic's offsets and commit offsets for standalone consumers.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { Scheduler } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { errorCodeOf } from "../../common/mod.ts";
import { NON_MEMBER } from "../../features/groups/mod.ts";
import { parsePartitionName } from "../../metadata/mod.ts";
import { GroupName, GroupPath } from "./groups.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import {
  count,
  integer,
  listOf,
  only,
  PARTITION_MAX,
  partitionIn,
  TopicName,
  TopicPath,
} from "./schemas.ts";
import { requireTopic } from "./topics.ts";

/** Maximum number of partition lookups that one request starts per event loop turn. */
const LOOKUPS_PER_TURN = 500;

const TopicOffsets = z.object({
  topicId: z.string(),
  partitions: z.array(z.object({
    partition: count,
    startOffset: count.describe("The log start offset"),
    endOffset: count.nullable().describe("Last stable offset; null if the leader is unavailable"),
    committedOffset: count.nullable().describe("Committed offset of `group`; null if it has none"),
  })),
}).openapi("TopicOffsets");

const OffsetCommit = only({
  topic: TopicName,
  topicId: z.string().max(36).optional().describe("Expected topic id. A mismatch returns 410"),
  offsets: listOf(only({
    partition: count.max(PARTITION_MAX).optional().describe(
      "Required if the topic has more than one partition",
    ),
    offset: count.describe("Offset of the next message to read"),
  })),
}).openapi("OffsetCommit");

const getOffsets = createRoute({
  tags: ["Topics"],
  method: "get",
  path: "/v1/topics/{topic}/offsets",
  summary: "List start, end and committed offsets",
  request: {
    params: TopicPath,
    query: z.object({
      partition: integer(0, PARTITION_MAX).optional().describe("Default: all"),
      group: GroupName.optional(),
    }),
  },
  responses: { 200: jsonOf(TopicOffsets, "The offsets"), ...PROBLEMS },
});

const commitOffsets = createRoute({
  tags: ["Groups"],
  method: "post",
  path: "/v1/groups/{group}/offsets",
  summary: "Commit offsets",
  description: "The group must have no members. These offsets never expire.",
  request: { params: GroupPath, body: { required: true, ...contentOf(OffsetCommit) } },
  responses: { 204: { description: "The offsets were committed" }, ...PROBLEMS },
});

/** Creates the offset routes. */
export function offsetRoutes(): App {
  const app = newApp();
  app.openapi(getOffsets, async (context) => {
    const { topic } = context.req.valid("param"), { group, partition } = context.req.valid("query");
    const broker = context.var.access.broker();
    const names = await broker.partitions.allOf(partitionIn(topic, partition));
    const ranges = await findRanges(broker, names, context.env.session.client.budgets.turns);
    // ⛔ Read the topic id before the offsets. If the topic is recreated in between, the next fetch or commit fails.
    const topicId = ranges[0]!.topicId ?? (await requireTopic(broker, topic)).topicId;
    const commits = group === undefined ? null : await broker.groups.fetchOffsets(group, names);
    const partitions = names.map((name, i) => {
      const { first: startOffset, stable: endOffset } = ranges[i]!, commit = commits?.get(name);
      if (commit instanceof Error) throw commit;
      const committedOffset = commit?.offset ?? null;
      return { partition: parsePartitionName(name).index, startOffset, endOffset, committedOffset };
    });
    return context.json({ topicId, partitions }, 200);
  });
  app.openapi(commitOffsets, async (context) => {
    const { offsets, topic, topicId } = context.req.valid("json");
    const broker = context.var.access.broker(), { groups, partitions } = broker;
    const commits = [];
    for (const [index, offset] of new Map(offsets.map((each) => [each.partition, each.offset]))) {
      const partition = await partitions.onlyOf(partitionIn(topic, index));
      // Fail the request for an unknown partition. The coordinator would still commit the other partitions.
      if (!partitions.isKnown(partition)) await broker.firstOffset(partition);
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
    const errors = await groups.commit(context.req.valid("param").group, NON_MEMBER, commits);
    for (const error of errors) if (error !== null) throw error;
    return context.body(null, 204);
  });
  return app;
}

/**
 * Looks up the offsets of partitions, yielding between groups of them. The groups run concurrently, so an unavailable
 * leader costs one timeout instead of one per group.
 */
async function findRanges(broker: Broker, names: readonly string[], turns: Scheduler) {
  const findRange = (name: string) =>
    broker.offsets(name).catch(async (error) => {
      if (errorCodeOf(error) !== "unavailable") throw error;
      return { first: await broker.firstOffset(name), stable: null, topicId: null };
    });
  const groups = [];
  for (let start = 0; start < names.length; start += LOOKUPS_PER_TURN) {
    if (start > 0) await turns.next("request");
    const group = Promise.all(names.slice(start, start + LOOKUPS_PER_TURN).map(findRange));
    group.catch(() => {}); // prevents an unhandled rejection before the group is awaited
    groups.push(group);
  }
  return (await Promise.all(groups)).flat();
}
