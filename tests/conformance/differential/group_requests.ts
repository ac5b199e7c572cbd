/**
 * Generates requests for committed offsets, and of two members in each group protocol.
 *
 * @module
 */

import fc from "fast-check";
import type { Arbitrary } from "fast-check-library";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { subscription } from "./consumer_protocol.ts";
import { createTopic, PARTITION, TOPIC } from "./log_requests.ts";
import {
  anyOf,
  type Area,
  type Body,
  mostly,
  named,
  request,
  type RequestStep,
  returned,
  shape,
  some,
  weighted,
} from "./steps.ts";

/** No timeout expires during a sequence. */
export const LONG_MS = 120_000;
const GROUP = mostly(named("g"), named("other"));
/** The empty name can't have a prefix, so no request that might create a group uses it. */
const ANY_GROUP = mostly(GROUP, "");

/** The `topics` of a commit. */
export const COMMITTED: Arbitrary<Body> = shape([{
  name: TOPIC,
  partitions: some({
    partitionIndex: PARTITION,
    committedOffset: mostly(fc.nat(9), -1, -2),
    committedLeaderEpoch: anyOf(-1, mostly(returned("leaderEpoch a", { or: -1 }), 0)),
    committedMetadata: mostly(anyOf("", "note", null), "x".repeat(4097)),
  }),
}]);

/** Fetches committed offsets. */
export function offsetFetch(member: Body = {}): Arbitrary<RequestStep> {
  const topics = some({ name: TOPIC, partitionIndexes: some(PARTITION) });
  const groups = [{ groupId: ANY_GROUP, ...member, topics: anyOf(topics, null) }];
  return request("OffsetFetch", {
    groupId: ANY_GROUP,
    topics,
    groups,
    requireStable: fc.boolean(),
  });
}

function offsetCommit(member: Body): Arbitrary<RequestStep> {
  return request("OffsetCommit", { groupId: GROUP, ...member, topics: COMMITTED });
}

const ADMIN = weighted(
  [4, offsetFetch()],
  [
    4,
    offsetCommit({ generationIdOrMemberEpoch: mostly(-1, 0, 1), memberId: mostly("", "nobody") }),
  ],
  [
    1,
    request("OffsetDelete", {
      groupId: ANY_GROUP,
      topics: [{ name: TOPIC, partitions: some({ partitionIndex: PARTITION }) }],
    }),
  ],
  [1, request("DeleteGroups", { groupsNames: some(ANY_GROUP) })],
  [2, request("DescribeGroups", { groups: some(ANY_GROUP) })],
  [2, request("ConsumerGroupDescribe", { groupIds: some(ANY_GROUP) })],
  [
    1,
    request("ListGroups", {
      statesFilter: anyOf([], ["Stable"], ["empty"]),
      typesFilter: mostly([], ["classic"], ["nonsense"]),
    }),
  ],
  [1, request("FindCoordinator", { key: ANY_GROUP, coordinatorKeys: some(ANY_GROUP) })],
);

/** Groups without members. */
export const OFFSETS: Area = { setUp: createTopic("a"), steps: ADMIN };

const SUBSCRIPTION = subscription({ version: 0 });

/** Member 1 is dynamic. Member 2 is static, which needs a new version of JoinGroup. */
function classicMember(n: number): Arbitrary<RequestStep> {
  const groupId = named("g");
  const groupInstanceId = n === 1 ? null : "static";
  const memberId = mostly(returned(`memberId ${n}`, { or: "" }), "", "nobody");
  const generation = (delta: number) => returned(`generation ${n}`, { or: -1, delta });
  const generationId = mostly(generation(0), generation(-1), generation(1), 0, -1);
  const member = { groupId: mostly(groupId, ANY_GROUP), memberId, groupInstanceId };
  const assignments = [1, 2].map((each) => (
    { memberId: returned(`memberId ${each}`, { or: "nobody" }), assignment: Uint8Array.of(each) }
  ));
  return weighted(
    [
      5,
      request("JoinGroup", {
        ...member,
        groupId: mostly(groupId, groupId, ""),
        sessionTimeoutMs: mostly(LONG_MS, 0, -1),
        rebalanceTimeoutMs: LONG_MS,
        protocolType: mostly("consumer", "", "connect"),
        // A repeated protocol corrupts Kafka's group, so a unit test covers that.
        protocols: mostly(["range"], [], ["sticky"], ["range", "sticky"]).map((names) =>
          names.map((name: string) => ({ name, metadata: SUBSCRIPTION }))
        ),
      }, {
        ...n === 2 && { version: "newest" },
        learn(known, { errorCode, generationId, memberId }) {
          if (errorCode === 0) {
            known.set(`generation ${n}`, generationId).set(`joined ${n}`, memberId);
          }
          if ([0, ERROR_CODES.MEMBER_ID_REQUIRED].includes(errorCode)) {
            known.set(`memberId ${n}`, memberId);
          }
          if (errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID) {
            known.delete(`memberId ${n}`);
          }
        },
      }),
    ],
    [
      3,
      request("SyncGroup", {
        ...member,
        generationId,
        protocolType: mostly("consumer", null, ""),
        protocolName: mostly("range", null, ""),
        assignments: mostly(assignments, []),
      }),
    ],
    [2, request("Heartbeat", { ...member, generationId })],
    [2, offsetCommit({ memberId, groupInstanceId, generationIdOrMemberEpoch: generationId })],
    [
      1,
      request(
        "LeaveGroup",
        { ...member, members: some({ memberId, groupInstanceId }) },
        {
          learn(known) {
            // A static member gets no id before it joins.
            const id = known.get("memberId 1");
            if (id !== undefined && id !== known.get("joined 1")) {
              known.set("left before joining", true);
            }
          },
        },
      ),
    ],
  );
}

/** The classic protocol. */
export const CLASSIC_GROUPS: Area = {
  setUp: createTopic("a"),
  steps: weighted([3, classicMember(1)], [2, classicMember(2)], [1, ADMIN]),
  hasMembers: true,
};

function consumerMember(n: number): Arbitrary<RequestStep> {
  const memberId = named(`member${n}`);
  const instanceId = n === 1 ? null : "static";
  const epoch = mostly(returned(`epoch ${n}`, { or: 99 }), 99);
  const heartbeat = (fields: Body) =>
    request("ConsumerGroupHeartbeat", {
      groupId: mostly(named("g"), ""),
      memberId,
      instanceId,
      ...fields,
    }, {
      learn(known, { assignment, errorCode, memberEpoch }, { topicPartitions }) {
        if (errorCode !== 0) return;
        if (instanceId !== null) {
          // A member owns a partition until it reports an assignment without it.
          const hasBoth = (topics: Body) => topics?.[0]?.partitions.length === 2;
          const keepsBoth = known.get("static has both") &&
            (memberEpoch === -2 || topicPartitions === null || hasBoth(topicPartitions));
          known.set("static has both", keepsBoth || hasBoth(assignment?.topicPartitions));
          known.set("stopped while revoking", memberEpoch === -2 && keepsBoth);
        }
        known.set("follows leave", known.get("is leave")).set("is leave", memberEpoch === -1);
        if (memberEpoch > 0) known.set(`epoch ${n}`, memberEpoch);
        if (assignment !== null) known.set(`assignment ${n}`, assignment.topicPartitions);
      },
    });
  return weighted(
    [
      2,
      heartbeat({
        memberEpoch: 0,
        rebalanceTimeoutMs: mostly(LONG_MS, -1),
        subscribedTopicNames: mostly(
          [named("a")],
          [],
          null,
          [named("missing")],
          [named("a"), named("a")],
        ),
        serverAssignor: mostly(null, "uniform", "range", "", "nonsense"),
        rackId: mostly(null, ""),
        topicPartitions: mostly([], null),
      }),
    ],
    [
      5,
      heartbeat({
        memberId: mostly(memberId, "", "nobody"),
        memberEpoch: epoch,
        topicPartitions: mostly(returned(`assignment ${n}`, { or: [] }), null),
      }),
    ],
    [1, heartbeat({ memberEpoch: mostly(anyOf(-1, -2), -3) })],
    [2, offsetCommit({ memberId, generationIdOrMemberEpoch: mostly(epoch, 0, -1) })],
    [1, offsetFetch({ memberId: mostly(memberId, ""), memberEpoch: mostly(epoch, 0, -1) })],
  );
}

/** The consumer protocol (KIP-848). */
export const CONSUMER_GROUPS: Area = {
  setUp: createTopic("a"),
  steps: weighted([3, consumerMember(1)], [2, consumerMember(2)], [1, ADMIN]),
  hasMembers: true,
};
