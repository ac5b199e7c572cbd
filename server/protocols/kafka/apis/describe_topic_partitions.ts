/**
 * DescribeTopicPartitions (KIP-966): paginated topic metadata, sorted by topic name.
 *
 * @module
 */

import { api, OPERATIONS_UNKNOWN } from "./api.ts";
import { resultFor, withOperations } from "./metadata.ts";
import { allTopics, NO_TOPIC_ID } from "./names.ts";

/** Maximum number of partitions per response, as in Kafka. */
const PAGE_MAX = 2000;

const CURSOR = {
  type: { topicName: "string", partitionIndex: "int32" },
  nullable: 0,
  default: null,
} as const;
const NODES = { type: ["int32"], nullable: 0, default: null } as const;

/** An empty topic list selects all topics. */
export const DescribeTopicPartitions = api({
  key: 75,
  versions: [0, 0],
  flexible: 0,
  request: {
    topics: [{ name: "string" }],
    responsePartitionLimit: { type: "int32", default: PAGE_MAX },
    cursor: CURSOR,
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    topics: [{
      errorCode: "int16",
      name: { type: "string", nullable: 0 },
      topicId: "uuid",
      isInternal: { type: "bool", default: false },
      partitions: [{
        errorCode: "int16",
        partitionIndex: "int32",
        leaderId: "int32",
        leaderEpoch: { type: "int32", default: -1 },
        replicaNodes: ["int32"],
        isrNodes: ["int32"],
        eligibleLeaderReplicas: NODES,
        lastKnownElr: NODES,
        offlineReplicas: { type: ["int32"], default: [] },
      }],
      topicAuthorizedOperations: { type: "int32", default: OPERATIONS_UNKNOWN },
    }],
    nextCursor: CURSOR,
  },
}, async ({ cursor, responsePartitionLimit, topics: requested }, call) => {
  const all = (requested.length > 0 ? requested : allTopics(call.broker)).map(({ name }) => name);
  const names = [...new Set(all)].filter((name) => name >= (cursor?.topicName ?? "")).sort();
  const topics = [];
  let left = Math.max(1, Math.min(responsePartitionLimit, PAGE_MAX));
  for (const name of names) {
    if (left === 0) return { topics, nextCursor: { topicName: name, partitionIndex: 0 } };
    const topic = await resultFor(call.broker, { name, topicId: NO_TOPIC_ID }, () => false);
    const from = name === cursor?.topicName ? Math.max(0, cursor.partitionIndex) : 0;
    // Any replica can lead, so these lists are empty. The Java client cannot read null here.
    const partitions = topic.partitions.slice(from, from + left)
      .map((partition) => ({ ...partition, eligibleLeaderReplicas: [], lastKnownElr: [] }));
    topics.push({ ...withOperations(topic, call), partitions });
    if (from + left < topic.partitions.length) {
      return { topics, nextCursor: { topicName: name, partitionIndex: from + left } };
    }
    left -= Math.max(1, partitions.length);
    if (call.budgets.scheduler.isTimeUp) await call.budgets.scheduler.next("request");
  }
  return { topics };
});
