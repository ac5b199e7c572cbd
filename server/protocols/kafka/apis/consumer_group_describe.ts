/**
 * ConsumerGroupDescribe (KIP-848): describes groups with server-side assignment. For classic
 * groups, tools fall back to DescribeGroups.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import type { ConsumerMember } from "../../../features/groups/mod.ts";
import type { Encodable } from "../codec/mod.ts";
import { api, KafkaError, OPERATIONS_UNKNOWN } from "./api.ts";
import { describeEachGroup, GROUP_STATES } from "./describe_groups.ts";

/** The `memberType` of each protocol (KIP-1099). */
const MEMBER_TYPES = { classic: 0, consumer: 1 };

/** A member's assigned partitions. */
export const ASSIGNMENT = {
  topicPartitions: [{ topicId: "uuid", topicName: "string", partitions: ["int32"] }],
} as const;

/** Version 1: member types. */
export const ConsumerGroupDescribe = api({
  key: 69,
  versions: [0, 1],
  flexible: 0,
  request: { groupIds: ["string"], includeAuthorizedOperations: "bool" },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    groups: [{
      errorCode: "int16",
      errorMessage: { type: "string", nullable: 0, default: null },
      groupId: "string",
      groupState: "string",
      groupEpoch: "int32",
      assignmentEpoch: "int32",
      assignorName: "string",
      members: [{
        memberId: "string",
        instanceId: { type: "string", nullable: 0, default: null },
        rackId: { type: "string", nullable: 0, default: null },
        memberEpoch: "int32",
        clientId: "string",
        clientHost: "string",
        subscribedTopicNames: ["string"],
        subscribedTopicRegex: { type: "string", nullable: 0, default: null },
        assignment: { type: ASSIGNMENT },
        targetAssignment: { type: ASSIGNMENT },
        memberType: { type: "int8", since: 1, default: -1 },
      }],
      authorizedOperations: { type: "int32", default: OPERATIONS_UNKNOWN },
    }],
  },
}, (request, call) =>
  describeEachGroup(request, call, async (groupId) => {
    const group = await call.broker.describeGroup(groupId);
    if (group?.kind !== "consumer") {
      throw new KafkaError("GROUP_ID_NOT_FOUND", `group ${groupId} is not a consumer group`);
    }
    return {
      groupState: GROUP_STATES[group.state],
      groupEpoch: group.epoch,
      assignmentEpoch: group.epoch,
      assignorName: group.assignor,
      members: await Promise.all(group.members.map(async (member) => ({
        memberId: member.id,
        instanceId: member.instanceId,
        memberEpoch: member.epoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: member.topics,
        subscribedTopicRegex: member.pattern,
        assignment: await assignmentOf(member.partitions, call.broker),
        targetAssignment: await assignmentOf(member.target, call.broker),
        memberType: member.classic === undefined ? MEMBER_TYPES.consumer : MEMBER_TYPES.classic,
      }))),
    };
  }));

/** Returns the fields of {@link ASSIGNMENT}. */
export async function assignmentOf(
  topics: ConsumerMember["partitions"],
  broker: Broker,
): Promise<Encodable<typeof ASSIGNMENT>> {
  const described = topics.map(async ([topicName, partitions]) => {
    const topic = await broker.describeTopic(topicName);
    return topic === null ? [] : [{ topicId: topic.topicId, topicName, partitions }];
  });
  return { topicPartitions: (await Promise.all(described)).flat() };
}
