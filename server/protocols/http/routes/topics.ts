/**
 * Routes for topics.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Broker, SelectedTopics } from "../../../broker/mod.ts";
import {
  type MessageCount,
  messageCountText,
  parseSettings,
  type PartitionRow,
  REPLICATION_FACTOR_MAX,
  requireExpected,
  sameIdentity,
  UnknownTopicError,
} from "../../../common/mod.ts";
import { isCompacted, retentionIn, TOPIC_SETTINGS } from "../../../metadata/mod.ts";
import { invalidRequest } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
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
} from "../common/schemas.ts";
import { Setting, SettingChanges, settingsJson } from "../common/settings.ts";
import { requireTopic } from "../common/topic_lookup.ts";
import { unfinishedWarnings } from "../common/unfinished.ts";
import { conditionOf, IfMatch, Version } from "../common/versions.ts";

/** A topic's retention limits. null means unlimited. */
export const Retention = z.object({
  ms: count.nullable(),
  bytes: count.nullable(),
  messages: count.nullable(),
}).openapi("Retention");
export type Retention = z.infer<typeof Retention>;

/** A topic's summary, as listed. */
export const Topic = z.object({
  name: z.string(),
  id: z.string().describe("The topic id. It changes if the topic is deleted and recreated"),
  version: Version,
  partitionCount: count,
  leaders: z.array(count).describe("The nodes that lead its partitions"),
  mirror: z.string().optional().describe(
    "The mirror that copies the topic, which is then read-only",
  ),
  replicationFactor: count,
  replicaCount: count.describe(
    "The fewest replicas of any open segment. Below the factor if the cluster has fewer nodes",
  ),
  fsync: z.string().nullable().describe("The fsync policy; null for the node default"),
  messageCount: count.nullable().describe(
    "Retained offsets, including gaps left by compaction; null if a leader is unavailable",
  ),
  appended: count.nullable().describe(
    "Total number of messages ever appended; null if a leader is unavailable",
  ),
  sharedCursorLag: count.nullable().describe(
    "Lag of the shared cursor, in messages; null if a leader is unavailable",
  ),
  segmentCount: count,
  bytes: count.describe(
    "Size of the messages, excluding replication. An open segment counts only if its leader responds",
  ),
  offloadedBytes: count.describe("The part of `bytes` that is only in the bucket"),
  retention: Retention,
  isCompacted: z.boolean().describe(
    "Whether the topic is compacted. Offset gaps count as messages",
  ),
  underReplicatedSegments: count,
  possibleLossSegments: count.describe("Segments that may have lost acknowledged messages"),
  isRecovering: z.boolean().describe(
    "Whether a partition rejects writes until its leader returns or fails over",
  ),
}).openapi("Topic");
export type Topic = z.infer<typeof Topic>;

/** One partition of a topic. */
export const Partition = z.object({
  partition: count,
  leader: count.nullable(),
  replicas: z.array(count),
  liveReplicas: z.array(count),
  inSyncReplicas: z.array(count).describe(
    "The live replicas, without followers that are catching up.",
  ),
  logStartOffset: count,
  endOffset: count.nullable().describe(
    "The next offset to be assigned; null if the leader is unavailable",
  ),
  sharedCursor: count.nullable().describe(
    "The next offset that the text protocol's `GET` returns; null if the leader is unavailable",
  ),
  segmentCount: count,
  bytes: count,
  underReplicatedSegments: count,
  isRecovering: z.boolean(),
}).openapi("Partition");
export type Partition = z.infer<typeof Partition>;

/** A topic with its partitions and settings. */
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
  replicationFactor: z.int().min(1).max(REPLICATION_FACTOR_MAX).optional().describe(
    "Default: the node's `default.replication.factor`",
  ),
  settings: SettingChanges.optional(),
}).openapi("NewTopic");

/** Returns the partition count and the parsed settings of a new topic. */
export function topicSpecOf(
  { partitions, replicationFactor, settings = {} }: z.infer<typeof NewTopic>,
): Parameters<Broker["createTopic"]>[1] {
  const { name } = TOPIC_SETTINGS.replicationFactor;
  if (name in settings) {
    throw invalidRequest(
      `settings cannot contain ${name}=${settings[name]}: use the field replicationFactor`,
    );
  }
  const entries = Object.entries(settings);
  if (replicationFactor !== undefined) entries.push([name, `${replicationFactor}`]);
  return { partitions: partitions ?? null, settings: parseSettings(TOPIC_SETTINGS, entries) };
}

/** A partial update of a topic. */
const TopicChange = changeOf({
  partitions: z.int().min(1).max(PARTITION_MAX).optional()
    .describe("The new partition count. It cannot be decreased"),
  settings: SettingChanges.optional(),
}).openapi("TopicChange");

/** The irreversible effects that an update would have. */
export const TopicChangePreview = z.object({
  deletedMessages: count.nullable().describe(
    "Stored messages that the update would delete; null if a leader is unavailable",
  ),
  isUpperBound: z.boolean().describe("Whether the update may delete fewer messages"),
  warnings: z.array(z.string()).describe("The irreversible effects, for a confirmation prompt"),
}).openapi("TopicChangePreview");
export type TopicChangePreview = z.infer<typeof TopicChangePreview>;

/** Query parameters of a topic update. */
const ChangeQuery = z.object({
  dryRun: z.enum(["true", "false"]).default("false").describe(
    "Validate the update and return its effects without applying it",
  ),
});

/** Query parameters of a message deletion. */
const DeletionQuery = z.object({
  partition: integer(0, PARTITION_MAX).optional().describe(
    "Required if the topic has more than one partition",
  ),
  before: integer(0, Number.MAX_SAFE_INTEGER).describe("Offset of the first message to keep"),
});

/** The topic routes. */
export const TOPIC_ROUTES: readonly Route[] = [
  route("GET /v1/topics", {
    id: "listTopics",
    summary: "List topics by name",
    query: PageQuery,
    response: jsonOf(TopicPage, "A page"),
  }, async ({ broker, query: { after = "", limit, search = "" } }) => {
    const { hasMore, topics, total } = await broker.selectTopics({ after, limit, search });
    const next = hasMore ? topics.at(-1)!.description.name : null;
    return { topics: topics.map(topicOf), total, next };
  }),

  route("GET /v1/topics/{topic}", {
    id: "describeTopic",
    summary: "Describe a topic",
    params: TopicPath,
    response: jsonOf(TopicDetails, "The topic"),
  }, ({ broker, params }) => detailsOf(broker, params.topic)),

  route("POST /v1/topics", {
    id: "createTopic",
    summary: "Create a topic",
    json: NewTopic,
    response: jsonOf(
      z.union([TopicDetails, CreatedTopic]),
      "The topic, or only its name if the caller is not authorized to describe it",
      201,
    ),
  }, async ({ access, broker, json, responseHeaders }) => {
    const { name } = json;
    await broker.createTopic(name, topicSpecOf(json));
    // Use a relative URL, because a proxy may serve the node under a path prefix.
    responseHeaders.location = `topics/${name}`;
    return access.may("describe", "topic", name) ? await detailsOf(broker, name) : { name };
  }),

  route("PATCH /v1/topics/{topic}", {
    id: "alterTopic",
    summary: "Update a topic",
    params: TopicPath,
    headers: IfMatch,
    query: ChangeQuery,
    json: TopicChange,
    response: jsonOf(
      z.union([TopicDetails, TopicChangePreview]),
      "The topic, or the result of a dry run",
    ),
  }, async ({ access, broker, headers, json, params: { topic }, query, session }) => {
    const { partitions, settings } = json;
    const changes = parseSettings(TOPIC_SETTINGS, Object.entries(settings ?? {}));
    const condition = conditionOf(headers);
    const current = await requireTopic(broker, topic);
    const newCount = current.partitions.length === partitions ? undefined : partitions;
    // Adding partitions is irreversible, so do it last, after every other step has succeeded.
    if (newCount !== undefined) {
      await broker.addPartitions(topic, newCount, { ...condition, validateOnly: true });
    } else if (condition.expected && (settings === undefined || query.dryRun === "true")) {
      const { version } = await detailsOf(broker, topic); // Nothing will be changed.
      requireExpected(condition, "the topic", () => version);
    }
    if (query.dryRun === "true") {
      const deleted = await broker.previewSettings(topic, changes);
      const preview = previewOf(deleted, newCount);
      preview.warnings.push(
        ...await unfinishedWarnings({ access, broker, session }, { ...deleted, topic }),
      );
      return preview;
    }
    const client = session.stream.remoteAddress;
    const isChanged = settings !== undefined &&
      await broker.changeSettings(topic, changes, { ...condition, client });
    if (newCount !== undefined) {
      await broker.addPartitions(topic, newCount, isChanged ? sameIdentity(condition) : condition);
    }
    return await detailsOf(broker, topic);
  }),

  route("DELETE /v1/topics/{topic}", {
    id: "deleteTopic",
    summary: "Delete a topic",
    params: TopicPath,
    headers: IfMatch,
    response: noContent("The topic and its messages were deleted"),
  }, async ({ broker, headers, params: { topic } }) => {
    if (headers["if-match"] === undefined) await requireTopic(broker, topic);
    await broker.deleteTopic(topic, conditionOf(headers));
  }),

  route("DELETE /v1/topics/{topic}/messages", {
    id: "deleteMessages",
    summary: "Delete messages before an offset",
    params: TopicPath,
    headers: IfMatch,
    query: DeletionQuery,
    response: jsonOf(TopicDetails, "The topic after the deletion"),
  }, async ({ broker, headers, params: { topic }, query }) => {
    const partition = await broker.partitions.onlyOf(partitionIn(topic, query.partition));
    await broker.deleteRecords(partition, query.before, conditionOf(headers));
    return await detailsOf(broker, topic);
  }),
];

function previewOf(deleted: Required<MessageCount>, partitions?: number): TopicChangePreview {
  const warnings = [];
  if (deleted.count !== 0) warnings.push(`The new settings delete ${messageCountText(deleted)}.`);
  if (partitions !== undefined) {
    warnings.push(
      `The partition count increases to ${partitions}, and can't be decreased. Keys may map to other partitions.`,
    );
  }
  return { deletedMessages: deleted.count, isUpperBound: deleted.isUpperBound, warnings };
}

async function detailsOf(broker: Broker, name: string): Promise<TopicDetails> {
  const exactMatch = {
    after: "",
    limit: 1,
    search: name,
    isVisible: (topic: string) => topic === name,
  };
  // This refreshes the metadata if the topic is not known locally.
  await requireTopic(broker, name);
  const [found] = (await broker.selectTopics(exactMatch)).topics;
  if (found === undefined) throw new UnknownTopicError(name);
  const settings = settingsJson(broker.settingValues(found.description));
  return { ...topicOf(found), partitions: partitionsOf(found), settings };
}

type SelectedTopic = SelectedTopics["topics"][number];

function topicOf(selected: SelectedTopic): Topic {
  const { description: { name, partitions, replicationFactor, settings, topicId }, rows } =
    selected;
  const { bytes, entries: messages, ms } = retentionIn(settings);
  /** Sums over the partitions. Returns `null` if any value is unknown. */
  const sum = (of: (row: PartitionRow) => number | null) =>
    rows.map(of).reduce((a, b) => a === null || b === null ? null : a + b, 0);
  return {
    name,
    id: topicId,
    version: selected.version,
    partitionCount: partitions.length,
    mirror: selected.description.mirror,
    replicationFactor,
    replicaCount: Math.min(...partitions.map(({ replicas }) => replicas.length)),
    leaders: [...new Set(rows.map((row) => row.leader_node))],
    fsync: settings["fsync"] ?? null,
    messageCount: sum(({ first_offset: first, next_offset: next }) => next && next - first),
    appended: sum((row) => row.next_offset),
    sharedCursorLag: sum(({ cursor_offset: cursor, first_offset: first, next_offset: next }) =>
      next === null || cursor === null ? null : next - Math.max(cursor, first)
    ),
    segmentCount: sum((row) => row.segments)!,
    bytes: sum((row) => row.sealed_bytes + row.open_bytes)!,
    offloadedBytes: sum((row) => row.offloaded_bytes)!,
    retention: { ms, bytes, messages },
    isCompacted: isCompacted({ settings }),
    underReplicatedSegments: sum((row) => row.under_replicated_segments)!,
    possibleLossSegments: sum((row) => row.lossy_segments)!,
    isRecovering: rows.some((row) => row.recovering),
  };
}

function partitionsOf({ description, rows }: SelectedTopic): Partition[] {
  return rows.map((row) => {
    const { inSyncReplicas = [], leader = null, liveReplicas = [], replicas = [] } =
      description.partitions[row.partition] ?? {};
    return {
      partition: row.partition,
      leader,
      replicas: [...replicas],
      liveReplicas: [...liveReplicas],
      inSyncReplicas: [...inSyncReplicas],
      logStartOffset: row.first_offset,
      endOffset: row.next_offset,
      sharedCursor: row.cursor_offset,
      segmentCount: row.segments,
      bytes: row.sealed_bytes + row.open_bytes,
      underReplicatedSegments: row.under_replicated_segments,
      isRecovering: row.recovering,
    };
  });
}
