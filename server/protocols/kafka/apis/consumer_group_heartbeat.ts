/**
 * ConsumerGroupHeartbeat (KIP-848): joins or leaves a group, or renews a member's session. The
 * coordinator assigns the partitions, and the response carries the member's assignment.
 *
 * @module
 */

import { parsePartitionId, type PartitionId, partitionId } from "../../../features/groups/mod.ts";
import { api, outcomeOf } from "./api.ts";

const TOPIC_PARTITIONS = [{ topicId: "uuid", partitions: ["int32"] }] as const;

/** The heartbeat response of consumer groups and share groups. */
export const HEARTBEAT_RESPONSE = {
  throttleTimeMs: { type: "int32", default: 0 },
  errorCode: "int16",
  errorMessage: { type: "string", nullable: 0, default: null },
  memberId: { type: "string", nullable: 0, default: null },
  memberEpoch: { type: "int32", default: 0 },
  heartbeatIntervalMs: { type: "int32", default: 0 },
  assignment: { type: { topicPartitions: TOPIC_PARTITIONS }, nullable: 0, default: null },
} as const;

/** Version 1: regex subscriptions. */
export const ConsumerGroupHeartbeat = api({
  key: 68,
  versions: [0, 1],
  flexible: 0,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    memberId: "string",
    memberEpoch: "int32",
    instanceId: { type: "string", nullable: 0, default: null },
    rackId: { type: "string", nullable: 0, default: null },
    rebalanceTimeoutMs: { type: "int32", default: -1 },
    subscribedTopicNames: { type: ["string"], nullable: 0, default: null },
    subscribedTopicRegex: { type: "string", since: 1, nullable: 1, default: null },
    serverAssignor: { type: "string", nullable: 0, default: null },
    topicPartitions: { type: TOPIC_PARTITIONS, nullable: 0, default: null },
  },
  response: HEARTBEAT_RESPONSE,
}, (request, { broker, client, connection }) =>
  outcomeOf(async () => {
    const { groupId, memberEpoch: epoch, rebalanceTimeoutMs, topicPartitions } = request;
    const result = await broker.groups.consumerHeartbeat(groupId, {
      memberId: request.memberId,
      instanceId: request.instanceId,
      clientId: client.id,
      clientHost: client.host,
      connection: connection.id,
      negotiatedMs: connection.negotiatedMs,
      epoch,
      rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? null : rebalanceTimeoutMs,
      topics: request.subscribedTopicNames,
      pattern: request.subscribedTopicRegex,
      assignor: request.serverAssignor,
      owned:
        topicPartitions?.flatMap(({ partitions, topicId }) =>
          partitions.map((index) => partitionId(topicId, index))
        ) ?? null,
    });
    const { epoch: memberEpoch, heartbeatMs: heartbeatIntervalMs, memberId, partitions } = result;
    const assignment = partitions && { topicPartitions: byTopicId(partitions) };
    return { memberId, memberEpoch, heartbeatIntervalMs, assignment };
  }, "group"));

function byTopicId(partitions: readonly PartitionId[]) {
  const byId = Map.groupBy(partitions.map(parsePartitionId), ({ topicId }) => topicId);
  return Array.from(byId, ([topicId, each]) => (
    { topicId, partitions: each.map(({ index }) => index) }
  ));
}
