/**
 * The route by which a consumer is a member of a group. It is the consumer protocol (KIP-848) for
 * one topic.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import {
  JOIN_EPOCH,
  LEAVE_EPOCH,
  type MemberOfGeneration,
  NON_MEMBER,
  parsePartitionId,
  partitionId,
} from "../../../features/groups/mod.ts";
import { TopicRecreatedError } from "../../../common/mod.ts";
import { jsonOf, type Route, route } from "../common/routes.ts";
import { count, only, PARTITION_MAX, TopicName } from "../common/schemas.ts";
import { requireTopic } from "../common/topic_lookup.ts";
import { GroupPath } from "./groups.ts";

const MemberId = z.string().min(1).max(100).describe("A UUID that the member chooses");

/** The sender of a commit. */
export const CommittingMember = only({ id: MemberId, epoch: count }).optional().describe(
  "Required if the group has members. A member can only advance the offsets of its own partitions",
);

/** Converts the sender of a commit. */
export function memberOf(member: z.infer<typeof CommittingMember>): MemberOfGeneration {
  if (member === undefined) return NON_MEMBER;
  return { memberId: member.id, generation: member.epoch, instanceId: null, isHttp: true };
}

const Heartbeat = only({
  id: MemberId,
  epoch: z.int32().min(LEAVE_EPOCH).describe(
    "0 joins, and -1 leaves. Otherwise that of the last response",
  ),
  clientId: z.string().max(255).default(""),
  topic: TopicName,
  topicId: z.string().max(36).describe("Expected topic id. A mismatch returns 410"),
  owned: z.array(count.max(PARTITION_MAX)).max(PARTITION_MAX + 1)
    .describe("The last assignment, and the revoked partitions that are not committed yet"),
  rebalanceTimeoutMs: z.int32().min(0).describe("Maximum time to give up a revoked partition"),
}).openapi("Heartbeat");

const Assignment = z.object({
  epoch: z.int(),
  partitions: z.array(count),
  heartbeatMs: count.describe("Time until the next heartbeat"),
  sessionMs: count.describe("Time without a heartbeat after which the member is removed"),
}).openapi("MemberAssignment");

/** Joins, stays in or leaves a group. */
export const HEARTBEAT_ROUTE: Route = route("POST /v1/groups/{group}/heartbeat", {
  id: "sendHeartbeat",
  summary: "Join, stay in or leave a group",
  description:
    "After 409 `unknownMember` or `fencedEpoch`, stop consuming, and join with a new id.",
  isUnstable: true,
  params: GroupPath,
  headers: z.object({
    "walrus-session": z.enum(["long"]).optional().describe(
      "Asks for the default session timeout of Kafka's consumers",
    ),
  }),
  json: Heartbeat,
  response: jsonOf(Assignment, "The partitions that the member may consume"),
}, async ({ broker, headers, json, params, session }) => {
  const { clientId, epoch, id, owned, rebalanceTimeoutMs, topic, topicId } = json;
  // A member with partitions learns of a deletion from its polls.
  if (epoch >= JOIN_EPOCH && owned.length === 0) {
    if ((await requireTopic(broker, topic)).topicId !== topicId) {
      throw new TopicRecreatedError(topic);
    }
  }
  const result = await broker.groups.consumerHeartbeat(params.group, {
    isHttp: true,
    hasLongSession: headers["walrus-session"] === "long",
    memberId: id,
    instanceId: null,
    clientId,
    clientHost: session.stream.remoteAddress,
    epoch,
    rebalanceTimeoutMs,
    topics: [topic],
    pattern: "",
    assignor: null,
    owned: owned.map((index) => partitionId(topicId, index)),
  });
  const assigned = (result.partitions ?? []).map(parsePartitionId);
  return {
    epoch: result.epoch,
    partitions: assigned.filter((each) => each.topicId === topicId).map(({ index }) => index),
    heartbeatMs: result.heartbeatMs,
    sessionMs: result.sessionMs ?? 0,
  };
});
