/**
 * The route that trims or empties a topic.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { Broker } from "../../../broker/mod.ts";
import {
  type Expecting,
  forEachConcurrently,
  mapConcurrently,
  OffsetOutOfRangeError,
  requireExpected,
  sameIdentity,
} from "../../../common/mod.ts";
import { parsePartitionName, partitionName } from "../../../metadata/mod.ts";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { timeMsOf } from "../common/message_json.ts";
import {
  count,
  listOf,
  only,
  PARTITION_MAX,
  partitionIn,
  PartitionOffset,
  TopicPath,
  zonedTime,
} from "../common/schemas.ts";
import { unfinishedWarnings } from "../common/unfinished.ts";
import { conditionOf, IfMatch } from "../common/versions.ts";

const PARTITION_LIMIT = { concurrency: 64 };

const scope = {
  partition: count.max(PARTITION_MAX).optional().describe(
    "Default: all. Required with `offset` if the topic has more than one partition",
  ),
  dryRun: z.boolean().default(false).describe("Return the changes without applying them"),
};

const TopicTrim = z.union([
  only({ ...scope, offset: count }).describe("Delete the messages before this offset"),
  only({
    ...scope,
    time: zonedTime,
  }).describe("Delete up to the first message at or after this time, if an older one precedes it"),
  only({
    ...scope,
    to: z.literal("latest"),
    deletesTopic: z.boolean().optional()
      .describe("In a dry run, also warn of what a deletion of the topic would lose"),
  }).describe("Delete all messages"),
  only({
    dryRun: scope.dryRun,
    offsets: listOf(PartitionOffset),
  }).describe("Delete the messages before these offsets, such as those of a dry run"),
]).openapi("TopicTrim");
type TopicTrim = z.infer<typeof TopicTrim>;
type PartitionTrim = Exclude<TopicTrim, { offsets: unknown }>;

/** The log start offsets that a trim changes. */
export const TrimChanges = z.object({
  changes: z.array(z.object({ partition: count, from: count, to: count })),
  warnings: z.array(z.string()).optional().describe(
    "Only in a dry run: the groups and queues that have not finished these messages",
  ),
}).openapi("TrimChanges");
export type TrimChanges = z.infer<typeof TrimChanges>;

/** Deletes the oldest messages of a topic. */
export const TRIM_ROUTE: Route = route("POST /v1/topics/{topic}/trim", {
  id: "trimTopic",
  summary: "Trim or empty a topic",
  description: "Offsets, settings, groups and queues remain. If the request fails, some " +
    "partitions may already be trimmed.",
  params: TopicPath,
  headers: IfMatch,
  json: TopicTrim,
  response: jsonOf(TrimChanges, "The old and new log start offsets"),
}, async ({ access, broker, headers, json, params: { topic }, session }) => {
  const condition = conditionOf(headers);
  access.must("delete", "topic", topic);
  // Look up all offsets first, so that an unavailable partition fails the request before it deletes
  // anything.
  const ranges = await mapConcurrently(
    [...await byPartition(broker, topic, json)],
    ([name, trim]) => rangeOf(broker, name, { ...trim, ...condition }),
    PARTITION_LIMIT,
  );
  await forEachConcurrently(
    json.dryRun ? [] : ranges.filter(({ from, to }) => to > from),
    ({ name, to, topicId }) =>
      broker.deleteRecords(name, to, { expected: condition.expected ?? [topicId] }),
    PARTITION_LIMIT,
  );
  const changes = ranges.map(({ from, name, to }) => (
    { partition: parsePartitionName(name).index, from, to }
  ));
  if (!json.dryRun) return { changes };
  const warnings = await unfinishedWarnings(
    { access, broker, session },
    { ranges: changes, topic, deletesTopic: "deletesTopic" in json && json.deletesTopic === true },
  );
  return { changes, ...warnings.length > 0 && { warnings } };
});

/** Splits a request by partition name. */
async function byPartition(
  broker: Broker,
  topic: string,
  trim: TopicTrim,
): Promise<Map<string, PartitionTrim>> {
  if ("offsets" in trim) {
    const { offsets, ...shared } = trim;
    return new Map(
      offsets.map((
        { offset, partition },
      ) => [partitionName(topic, partition), { ...shared, offset }]),
    );
  }
  const selection = partitionIn(topic, trim.partition);
  const names = "offset" in trim
    ? [await broker.partitions.onlyOf(selection)]
    : await broker.partitions.allOf(selection);
  return new Map(names.map((name) => [name, trim]));
}

/** Returns the offsets to delete from one partition. */
async function rangeOf(broker: Broker, name: string, trim: PartitionTrim & Expecting) {
  // ⛔ Read the end before the time lookup. Otherwise a message that arrives in between would be
  // deleted.
  const { logStartOffset: first, highWatermark: next, topicId } = await broker.listOffsets(name);
  // The offsets must be those of the topic that is trimmed.
  requireExpected(sameIdentity(trim), "the topic", () => topicId);
  let to = next;
  if ("time" in trim) {
    const offsetAt = async (timeMs: number) =>
      Math.min(next, (await broker.offsetForTime(name, timeMs))?.offset ?? next);
    to = await offsetAt(timeMsOf(trim.time));
    // ⛔ A lookup skips messages without a timestamp. Delete nothing unless some message is known to
    // be older.
    if (to > first && await offsetAt(0) >= to) to = first;
  } else if ("offset" in trim) to = trim.offset;
  if (to > next) {
    throw new OffsetOutOfRangeError(`offset ${to} exceeds the high watermark ${next} of ${name}`);
  }
  return { name, topicId, from: first, to: Math.max(first, to) };
}
