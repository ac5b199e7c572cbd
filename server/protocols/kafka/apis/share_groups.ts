/**
 * ShareGroupHeartbeat and ShareGroupDescribe (KIP-932): share group membership.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import {
  type DescribedShare,
  GroupError,
  membersReport,
  notEmptyMessage,
} from "../../../features/groups/mod.ts";
import { GROUP_SETTINGS } from "../../../features/queues/mod.ts";
import { api, OPERATIONS_UNKNOWN, outcomeOf } from "./api.ts";
import { ASSIGNMENT, assignmentOf } from "./consumer_group_describe.ts";
import { HEARTBEAT_RESPONSE } from "./consumer_group_heartbeat.ts";
import { describeEachGroup, GROUP_STATES } from "./describe_groups.ts";

const TEXT = { type: "string", nullable: 0, default: null } as const;

/**
 * Joins or leaves the group, or keeps the membership alive. The response carries the member's
 * assignment.
 */
export const ShareGroupHeartbeat = api({
  key: 76,
  versions: [1, 1],
  flexible: 0,
  isQuotaExempt: true,
  request: {
    groupId: "string",
    memberId: "string",
    memberEpoch: "int32",
    rackId: TEXT,
    subscribedTopicNames: { type: ["string"], nullable: 0, default: null },
  },
  response: HEARTBEAT_RESPONSE,
}, (request, { broker, client }) =>
  outcomeOf(async () => {
    const { groupId, memberEpoch, memberId, subscribedTopicNames: topics } = request;
    const settings = broker.queues.settings({ queue: groupId, topic: "" }, { isShareGroup: true });
    const sessionMs = settings.valueOf(GROUP_SETTINGS.sessionMs);
    const { assignment, epoch } = await broker.groups.shareHeartbeat(groupId, {
      memberId,
      epoch: memberEpoch,
      topics,
      sessionMs,
      clientId: client.id,
      clientHost: client.host,
    });
    const topicPartitions = assignment?.map(({ id, partitions }) => ({
      topicId: id,
      partitions,
    }));
    const heartbeatMs = settings.valueOf(GROUP_SETTINGS.heartbeatMs);
    return {
      memberId,
      memberEpoch: epoch,
      assignment: topicPartitions ? { topicPartitions } : null,
      heartbeatIntervalMs: Math.min(heartbeatMs, Math.floor(sessionMs / 2)),
    };
  }, "group"));

/** Describes share groups. A queue that only HTTP clients use appears as an empty share group. */
export const ShareGroupDescribe = api({
  key: 77,
  versions: [1, 1],
  flexible: 0,
  request: { groupIds: ["string"], includeAuthorizedOperations: "bool" },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    groups: [{
      errorCode: "int16",
      errorMessage: TEXT,
      groupId: "string",
      groupState: "string",
      groupEpoch: "int32",
      assignmentEpoch: "int32",
      assignorName: "string",
      members: [{
        memberId: "string",
        rackId: TEXT,
        memberEpoch: "int32",
        clientId: "string",
        clientHost: "string",
        subscribedTopicNames: ["string"],
        assignment: { type: ASSIGNMENT },
      }],
      authorizedOperations: { type: "int32", default: OPERATIONS_UNKNOWN },
    }],
  },
}, (request, call) =>
  describeEachGroup(request, call, async (groupId) => {
    const { epoch, members, state } = await requireShareGroup(call.broker, groupId);
    return {
      groupState: GROUP_STATES[state],
      assignorName: "simple",
      groupEpoch: epoch,
      assignmentEpoch: epoch,
      members: await Promise.all(members.map(async (member) => ({
        memberId: member.id,
        memberEpoch: member.epoch,
        clientId: member.clientId,
        clientHost: member.clientHost,
        subscribedTopicNames: member.topics,
        assignment: await assignmentOf(member.partitions, call.broker),
      }))),
    };
  }));

/** Describes a share group. @throws {GroupError} if no share group or queue has this id. */
export async function requireShareGroup(broker: Broker, groupId: string): Promise<DescribedShare> {
  const group = await broker.describeGroup(groupId);
  if (group?.kind === "share") return group;
  const queues = await broker.queues.list({ queue: groupId });
  if (queues.length > 0) return { kind: "share", state: "empty", epoch: 0, members: [] };
  throw new GroupError("unknownGroup", `share group ${groupId} not found`);
}

/** @throws {GroupError} if the share group has members. */
export async function requireEmptyGroup(broker: Broker, groupId: string): Promise<void> {
  const group = await broker.describeGroup(groupId);
  if (group?.kind !== "share") return;
  throw new GroupError("groupNotEmpty", notEmptyMessage(membersReport(groupId, group)));
}
