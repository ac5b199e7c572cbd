/**
 * Routes for topics.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { Broker, SelectedTopics, TopicDescription } from "../../broker/mod.ts";
import { parseSettings, type PartitionRow, UnknownTopicError } from "../../common/mod.ts";
import { isCompacted, partitionName, retentionIn, TOPIC_SETTINGS } from "../../metadata/mod.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import {
  changeOf,
  count,
  integer,
  only,
  page,
  PageQuery,
  PARTITION_MAX,
  partitionIn,
  TopicName,
  TopicPath,
} from "./schemas.ts";
import { Setting, SettingChanges, settingsJson } from "./settings.ts";

/** What is kept at least; null: no such limit. */
export const Retention = z.object({
  ms: count.nullable(),
  bytes: count.nullable(),
  messages: count.nullable(),
}).openapi("Retention");
export type Retention = z.infer<typeof Retention>;

/** A topic in a list. */
export const Topic = z.object({
  name: z.string(),
  id: z.string().describe("A later topic of the same name has another id"),
  partitionCount: count,
  leaders: z.array(count).describe("The nodes that lead its partitions"),
  replicationFactor: count,
  fsync: z.string().nullable().describe("When replicas sync messages; null: as the nodes do"),
  messages: count.nullable().describe("Messages that can be read; null: a leader doesn't answer"),
  appended: count.nullable().describe(
    "Messages ever appended, so that two looks give the rate; null as for `messages`",
  ),
  unread: count.nullable().describe(
    "Messages that no consumer of the shared cursor has taken yet; null as for `messages`",
  ),
  segments: count,
  bytes: count.describe(
    "Bytes of the messages, one replica of each. Those of open segments are missing if this node " +
      "doesn't hold them",
  ),
  retention: Retention,
  isCompacted: z.boolean().describe(
    "It keeps the newest message of each key. Gaps count as messages",
  ),
  underReplicatedSegments: count,
  lossySegments: count.describe("Segments that may have lost acknowledged messages"),
  isRecovering: z.boolean().describe(
    "A partition takes no messages until its leader is back or replaced",
  ),
}).openapi("Topic");
export type Topic = z.infer<typeof Topic>;

/** One partition of a topic. */
export const Partition = z.object({
  partition: count,
  leader: count.nullable(),
  replicas: z.array(count),
  liveReplicas: z.array(count),
  firstOffset: count,
  nextOffset: count.nullable().describe(
    "Offset of the next message to be appended; null: the leader doesn't answer",
  ),
  sharedCursor: count.nullable().describe(
    "Offset of the next message that `GET` of the text protocol returns; null as for `nextOffset`",
  ),
  segments: count,
  bytes: count,
  underReplicatedSegments: count,
  isRecovering: z.boolean(),
}).openapi("Partition");
export type Partition = z.infer<typeof Partition>;

/** Everything about one topic. */
export const TopicDetails = Topic.extend({
  partitions: z.array(Partition),
  settings: z.array(Setting),
}).openapi("TopicDetails");
export type TopicDetails = z.infer<typeof TopicDetails>;

const CreatedTopic = Topic.pick({ name: true }).strict().openapi("CreatedTopic");

/** A page of topics. */
export const TopicPage = z.object({
  topics: z.array(Topic),
  ...page,
}).openapi("TopicPage");
export type TopicPage = z.infer<typeof TopicPage>;

/** A topic to create. */
export const NewTopic = only({
  name: TopicName,
  partitions: z.int().min(1).max(PARTITION_MAX).optional(),
  settings: SettingChanges.optional(),
}).openapi("NewTopic");

/** What to change of a topic. */
const TopicChange = changeOf({
  partitions: z.int().min(1).max(PARTITION_MAX).optional()
    .describe("How many there are then. They can't become fewer"),
  settings: SettingChanges.optional(),
}).openapi("TopicChange");

/** Which topic of a name to delete. */
const TopicIdQuery = z.object({
  id: z.string().max(36).optional().describe("Delete only the topic with this id"),
});

/** Which messages to delete. */
const DeletionQuery = z.object({
  partition: integer(0, PARTITION_MAX).optional().describe("Needed if the topic has several"),
  before: integer(0, Number.MAX_SAFE_INTEGER).describe("Offset of the first message to keep"),
});

const tags = ["Topics"];

const listTopics = createRoute({
  tags,
  method: "get",
  path: "/v1/topics",
  summary: "List topics by name",
  request: { query: PageQuery },
  responses: { 200: jsonOf(TopicPage, "A page"), ...PROBLEMS },
});

const getTopic = createRoute({
  tags,
  method: "get",
  path: "/v1/topics/{topic}",
  summary: "Describe a topic",
  request: { params: TopicPath },
  responses: { 200: jsonOf(TopicDetails, "The topic"), ...PROBLEMS },
});

const createTopic = createRoute({
  tags,
  method: "post",
  path: "/v1/topics",
  summary: "Create a topic",
  request: { body: { required: true, ...contentOf(NewTopic) } },
  responses: {
    201: jsonOf(
      z.union([TopicDetails, CreatedTopic]),
      "The topic; only its name, if the caller may not describe it",
    ),
    ...PROBLEMS,
  },
});

const changeTopic = createRoute({
  tags,
  method: "patch",
  path: "/v1/topics/{topic}",
  summary: "Change a topic",
  request: { params: TopicPath, body: { required: true, ...contentOf(TopicChange) } },
  responses: { 200: jsonOf(TopicDetails, "The topic"), ...PROBLEMS },
});

const deleteTopic = createRoute({
  tags,
  method: "delete",
  path: "/v1/topics/{topic}",
  summary: "Delete a topic",
  request: { params: TopicPath, query: TopicIdQuery },
  responses: { 204: { description: "It is gone, with all messages" }, ...PROBLEMS },
});

const deleteMessages = createRoute({
  tags,
  method: "delete",
  path: "/v1/topics/{topic}/messages",
  summary: "Delete old messages",
  request: { params: TopicPath, query: DeletionQuery },
  responses: { 200: jsonOf(TopicDetails, "The topic with what is left"), ...PROBLEMS },
});

/** Makes the routes. */
export function topicRoutes(): App {
  const app = newApp();
  app.openapi(listTopics, async (context) => {
    const { after = "", limit, search = "" } = context.req.valid("query");
    const broker = context.var.access.broker();
    const { hasMore, topics, total } = await broker.selectTopics({ after, limit, search });
    const stored = broker.storedBytes();
    const next = hasMore ? topics.at(-1)!.description.name : null;
    return context.json(
      { topics: topics.map((topic) => topicOf(topic, stored)), total, next },
      200,
    );
  });
  app.openapi(getTopic, async (context) => {
    const { topic } = context.req.valid("param");
    return context.json(await detailsOf(context.var.access.broker(), topic), 200);
  });
  app.openapi(createTopic, async (context) => {
    const { name, partitions = null, settings = {} } = context.req.valid("json");
    const broker = context.var.access.broker();
    const changes = parseSettings(TOPIC_SETTINGS, Object.entries(settings));
    await broker.createTopic(name, { partitions, settings: changes });
    // Relative: a proxy may have put the node below a path.
    context.header("location", `topics/${name}`);
    const isVisible = context.var.access.may("describe", "topic", name);
    return context.json(isVisible ? await detailsOf(broker, name) : { name }, 201);
  });
  app.openapi(changeTopic, async (context) => {
    const { topic } = context.req.valid("param");
    const { partitions, settings } = context.req.valid("json");
    const broker = context.var.access.broker();
    const changes = parseSettings(TOPIC_SETTINGS, Object.entries(settings ?? {}));
    const known = await mustDescribe(broker, topic);
    const added = known.partitions.length === partitions ? undefined : partitions;
    // A topic can't get fewer partitions again. So it gets them last, when nothing else can be refused.
    if (added !== undefined) await broker.addPartitions(topic, added, { validateOnly: true });
    if (settings !== undefined) await broker.changeSettings(topic, changes);
    if (added !== undefined) await broker.addPartitions(topic, added);
    return context.json(await detailsOf(broker, topic), 200);
  });
  app.openapi(deleteTopic, async (context) => {
    const broker = context.var.access.broker();
    const { name } = await mustDescribe(broker, context.req.valid("param").topic);
    // ⛔ Not the id that this node knows: it may be that of a topic that was deleted before.
    await broker.deleteTopic(name, context.req.valid("query").id ?? null);
    return context.body(null, 204);
  });
  app.openapi(deleteMessages, async (context) => {
    const { topic } = context.req.valid("param");
    const { before, partition } = context.req.valid("query");
    const broker = context.var.access.broker();
    const name = partitionIn(topic, partition);
    await broker.deleteRecords(await broker.partitions.onlyOf(name), before);
    return context.json(await detailsOf(broker, topic), 200);
  });
  return app;
}

/** @throws {UnknownTopicError} */
export async function mustDescribe(broker: Broker, topic: string): Promise<TopicDescription> {
  const description = await broker.describeTopic(topic);
  if (description === null) throw new UnknownTopicError(topic);
  return description;
}

async function detailsOf(broker: Broker, name: string): Promise<TopicDetails> {
  const exactly = {
    after: "",
    limit: 1,
    search: name,
    isVisible: (topic: string) => topic === name,
  };
  // This asks the cluster if this node doesn't know the topic yet.
  await mustDescribe(broker, name);
  const [found] = (await broker.selectTopics(exactly)).topics;
  if (found === undefined) throw new UnknownTopicError(name);
  const stored = broker.storedBytes();
  const settings = settingsJson(broker.settingValues(found.description));
  return { ...topicOf(found, stored), partitions: partitionsOf(found, stored), settings };
}

type SelectedTopic = SelectedTopics["topics"][number];
/** Bytes of each partition on this node. */
type StoredBytes = ReturnType<Broker["storedBytes"]>;

function topicOf(selected: SelectedTopic, stored: StoredBytes): Topic {
  const { description: { name, partitions, replicationFactor, settings, topicId }, rows } =
    selected;
  const { bytes, entries: messages, ms } = retentionIn(settings);
  /** `null`: this node doesn't know it of all partitions. */
  const sum = (of: (row: PartitionRow) => number | null) =>
    rows.map(of).reduce((a, b) => a === null || b === null ? null : a + b, 0);
  return {
    name,
    id: topicId,
    partitionCount: partitions.length,
    replicationFactor,
    leaders: [...new Set(rows.map((row) => row.leader_node))],
    fsync: settings["fsync"] ?? null,
    messages: sum(({ first_offset: first, next_offset: next }) => next && next - first),
    appended: sum((row) => row.next_offset),
    unread: sum(({ cursor_offset: cursor, first_offset: first, next_offset: next }) =>
      next === null || cursor === null ? null : next - Math.max(cursor, first)
    ),
    segments: sum((row) => row.segments)!,
    bytes: partitionsOf(selected, stored).reduce((sum, { bytes }) => sum + bytes, 0),
    retention: { ms, bytes, messages },
    isCompacted: isCompacted({ settings }),
    underReplicatedSegments: sum((row) => row.under_replicated_segments)!,
    lossySegments: sum((row) => row.lossy_segments)!,
    isRecovering: rows.some((row) => row.recovering),
  };
}

function partitionsOf({ description, rows }: SelectedTopic, stored: StoredBytes): Partition[] {
  return rows.map((row) => {
    const { leader = null, liveReplicas = [], replicas = [] } =
      description.partitions[row.partition] ?? {};
    return {
      partition: row.partition,
      leader,
      replicas: [...replicas],
      liveReplicas: [...liveReplicas],
      firstOffset: row.first_offset,
      nextOffset: row.next_offset,
      sharedCursor: row.cursor_offset,
      segments: row.segments,
      // The open segment counts only on the nodes that hold it.
      bytes: Math.max(
        row.sealed_bytes,
        stored.get(partitionName(row.topic, row.partition)) ?? 0,
      ),
      underReplicatedSegments: row.under_replicated_segments,
      isRecovering: row.recovering,
    };
  });
}
