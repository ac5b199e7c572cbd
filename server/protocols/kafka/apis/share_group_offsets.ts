/**
 * DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932): manage
 * the start offsets of a share group's queues.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import { fallbackOn, UnavailableError, UnknownTopicError } from "../../../common/mod.ts";
import {
  api,
  type Call,
  errorFields,
  invalidRequest,
  mapAll,
  mapDistinct,
  NO_ERROR,
  outcomeOf,
} from "./api.ts";
import { isKafkaTopicName, NO_TOPIC_ID } from "./names.ts";
import { requireEmptyGroup, requireShareGroup } from "./share_groups.ts";

const RESULT = {
  errorCode: "int16",
  errorMessage: { type: "string", nullable: 0, default: null },
} as const;
const THROTTLE = { throttleTimeMs: { type: "int32", default: 0 } } as const;
/** The result for a partition on which the group has no queue. */
const NO_OFFSETS = { startOffset: -1, leaderEpoch: -1, lag: -1 };

/** Version 1 adds the lag: the number of unacknowledged messages. */
export const DescribeShareGroupOffsets = api({
  key: 90,
  versions: [0, 1],
  flexible: 0,
  request: {
    groups: [{
      groupId: "string",
      topics: { type: [{ topicName: "string", partitions: ["int32"] }], nullable: 0 },
    }],
  },
  response: {
    ...THROTTLE,
    groups: [{
      groupId: "string",
      topics: [{
        topicName: "string",
        topicId: "uuid",
        partitions: [{
          partitionIndex: "int32",
          startOffset: "int64",
          leaderEpoch: "int32",
          lag: { type: "int64", since: 1, default: -1 },
          ...RESULT,
        }],
      }],
      ...RESULT,
    }],
  },
}, async ({ groups }, call) => ({
  groups: await mapDistinct(
    groups,
    call.budgets.scheduler,
    ({ groupId }) => groupId,
    async ({ groupId, topics }) => ({
      groupId,
      ...await outcomeOf(async () => ({ topics: await offsetsOf(call, groupId, topics) }), "group"),
    }),
  ),
}));

type RequestedTopic = { topicName: string; partitions: readonly number[] | null };

async function offsetsOf(
  { broker, budgets }: Call,
  queue: string,
  requested: readonly RequestedTopic[] | null,
) {
  await broker.queues.explicitSettings(queue); // throws if not authorized; `list` only filters
  const names = (await broker.queues.list({ queue })).map(({ topic }) => ({ queue, topic }));
  const reports = new Map((await broker.queues.reports(names)).map((each) => [each.topic, each]));
  const topics: readonly RequestedTopic[] = requested ??
    names.map(({ topic }) => ({ topicName: topic, partitions: null }));
  const nameOf = ({ topicName }: RequestedTopic) => topicName;
  const unavailable = errorFields(
    new UnavailableError("the partition leader is unavailable"),
    "read",
  );
  return await mapDistinct(topics, budgets.scheduler, nameOf, async ({ partitions, topicName }) => {
    const topic = await requireTopic(broker, topicName).catch(fallbackOn("unknownTopic", null));
    const found = new Map(reports.get(topicName)?.partitions.map((each) => [each.partition, each]));
    const indexes = partitions ?? topic?.partitions.map(({ index }) => index) ?? [];
    return {
      topicName,
      topicId: topic?.topicId ?? NO_TOPIC_ID,
      partitions: indexes.map((partitionIndex) => {
        const report = found.get(partitionIndex);
        const partition = topic?.partitions[partitionIndex];
        if (report === undefined || partition === undefined) {
          return {
            partitionIndex,
            ...NO_OFFSETS,
            ...partition && reports.has(topicName) ? unavailable : NO_ERROR,
          };
        }
        const { delayed, deadLettersPending, start: startOffset, acquired, available } = report;
        const lag = available + acquired + delayed + deadLettersPending;
        return {
          partitionIndex,
          startOffset,
          leaderEpoch: partition.leaderEpoch,
          lag,
          ...NO_ERROR,
        };
      }),
    };
  });
}

/** Resets the start offsets of an empty share group. Creates its queues if necessary. */
export const AlterShareGroupOffsets = api({
  key: 91,
  versions: [0, 0],
  flexible: 0,
  request: {
    groupId: "string",
    topics: [{
      topicName: "string",
      partitions: [{ partitionIndex: "int32", startOffset: "int64" }],
    }],
  },
  response: {
    ...THROTTLE,
    ...RESULT,
    responses: [{
      topicName: "string",
      topicId: "uuid",
      partitions: [{ partitionIndex: "int32", ...RESULT }],
    }],
  },
}, ({ groupId: queue, topics }, { broker, budgets: { scheduler } }) =>
  outcomeOf(async () => {
    await requireEmptyGroup(broker, queue);
    const responses = await mapAll(topics, scheduler, async ({ partitions, topicName: topic }) => {
      const { topicId = NO_TOPIC_ID, ...created } = await outcomeOf(async () => {
        const { topicId } = await requireTopic(broker, topic);
        await broker.queues.create({ queue, topic }, { isShareGroup: true });
        return { topicId };
      }, "group");
      const moved = await mapAll(
        partitions,
        scheduler,
        async ({ partitionIndex, startOffset }) => ({
          partitionIndex,
          ...topicId === NO_TOPIC_ID ? created : await outcomeOf(async () => {
            if (partitionIndex < 0 || startOffset < 0) {
              throw invalidRequest(
                `invalid partition ${partitionIndex} or start offset ${startOffset}: must not be negative`,
              );
            }
            await broker.queues.reset({ queue, topic, partition: partitionIndex }, startOffset);
          }, "group"),
        }),
      );
      return { topicName: topic, topicId, partitions: moved };
    }, 1);
    return { responses };
  }, "group"));

/** Deletes an empty share group's queues on the given topics. */
export const DeleteShareGroupOffsets = api({
  key: 92,
  versions: [0, 0],
  flexible: 0,
  request: { groupId: "string", topics: [{ topicName: "string" }] },
  response: {
    ...THROTTLE,
    ...RESULT,
    responses: [{ topicName: "string", topicId: "uuid", ...RESULT }],
  },
}, ({ groupId: queue, topics }, { broker, budgets }) =>
  outcomeOf(async () => {
    await requireEmptyGroup(broker, queue);
    await requireShareGroup(broker, queue);
    const responses = await mapAll(topics, budgets.scheduler, async ({ topicName }) => ({
      topicName,
      ...await outcomeOf(async () => {
        const { topicId } = await requireTopic(broker, topicName);
        await broker.queues.delete(
          { queue, topic: topicName },
          { withSettings: false, mayRejoin: true },
        );
        return { topicId };
      }, "group"),
    }));
    return { responses };
  }, "group"));

async function requireTopic(broker: Broker, name: string) {
  const topic = isKafkaTopicName(name) ? await broker.describeTopic(name) : null;
  if (topic === null) throw new UnknownTopicError(name);
  return topic;
}
