/**
 * Generates the requests of a classic member and a KIP-848 member of the same group. A third member
 * would make the responses depend on the assignor's free choices.
 *
 * @module
 */

import fc from "fast-check";
import type { Arbitrary } from "fast-check-library";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { assignment, decodeAssignment, subscription } from "./consumer_protocol.ts";
import { LONG_MS } from "./group_requests.ts";
import { createTopic } from "./log_requests.ts";
import {
  anyOf,
  type Area,
  type Body,
  fixed,
  mostly,
  named,
  request,
  type RequestStep,
  returned,
  shape,
  weighted,
} from "./steps.ts";

type Options = Partial<RequestStep>;

/** The group at the start of a sequence, and the instance ids of both members. */
interface Start {
  /** Whether the KIP-848 member has already joined. */
  readonly isMixed?: true;
  readonly protocolType?: string;
  readonly protocolName?: string;
  readonly metadata?: Body;
  readonly assigned?: Body;
  readonly classicInstanceId?: string;
  readonly consumerInstanceId?: string;
}

const groupId = named("g");
const CLASSIC_ID = returned("memberId", { or: "" });
/** No sequence reaches this epoch. */
const WRONG_EPOCH = 999;
const GENERATION = returned("generation", { or: WRONG_EPOCH });
const SAME_INSTANCE = "same";
const WITH_USER_DATA = assignment({ userData: Uint8Array.of(1) });
const MALFORMED = Uint8Array.of(0, 1, 2);
/** An eager member owns nothing when it joins. A cooperative member keeps its last assignment. */
const SUBSCRIPTION = shape({
  version: anyOf(3, 0, 1, 2),
  owned: anyOf([], returned("classic assignment", { or: [] })),
  userData: mostly(null, Uint8Array.of(1)),
}).map(subscription);

// These options also record the conditions that `intended.ts` tests.
const JOIN: Options = {
  learn(known, { errorCode, generationId, memberId }, { groupInstanceId }) {
    if (errorCode === 0) {
      known.set("generation", generationId).set("memberId", memberId);
      known.set("joined as new member", !known.has("classic state"));
      known.set("classic state", "joined").set("is empty consumer group", false);
      if (groupInstanceId === SAME_INSTANCE && known.get("has consumer")) {
        known.set("replaced by classic member", true);
      }
    }
    if (errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) known.set("memberId", memberId);
    if ([ERROR_CODES.UNKNOWN_MEMBER_ID, ERROR_CODES.FENCED_INSTANCE_ID].includes(errorCode)) {
      known.delete("memberId");
      known.delete("classic assignment");
    }
  },
};
const SYNC: Options = {
  learn(known, { assignment, errorCode }) {
    if (errorCode !== 0) return;
    known.set("classic state", "synced");
    known.set("classic assignment", decodeAssignment(assignment)?.topicPartitions ?? []);
  },
};
const LEAVE: Options = {
  learn(known, { errorCode, members }) {
    if (errorCode !== 0 || members?.[0]?.errorCode) return;
    if (!known.has("classic state")) known.set("left before joining", true);
    known.delete("classic state");
    known.set("left since heartbeat", known.get("has consumer"));
  },
};
const HEARTBEAT: Options = {
  learn(known, { assignment, errorCode, memberEpoch }, { instanceId, topicPartitions }) {
    if (errorCode !== 0) return;
    const countOf = (topics: Body) => topics?.[0]?.partitions.length ?? 0;
    // The member has both partitions, and hasn't yet heard that the classic member is to get one.
    const hasBoth = known.has("classic state") && countOf(known.get("assignment")) === 2;
    const mustRevoke = known.get("is revoking") || hasBoth;
    known.set("stopped while revoking", memberEpoch === -2 && mustRevoke);
    known.set(
      "is revoking",
      // While a member is stopped, it can't revoke what a new member should get.
      memberEpoch === -2 ||
        assignment !== null && countOf(assignment.topicPartitions) < countOf(topicPartitions),
    );
    // Kafka computes no assignment when a static member leaves temporarily.
    if (memberEpoch !== -2) known.delete("left since heartbeat");
    const isUnsynced = ["joined", "downgraded"].includes(known.get("classic state"));
    known.set("is converting unsynced group", isUnsynced && !known.get("has consumer"));
    known.set("converted", true).set("has consumer", memberEpoch !== -1);
    if (instanceId === SAME_INSTANCE) known.delete("classic state");
    if (memberEpoch === -1 && known.has("classic state")) known.set("classic state", "downgraded");
    known.set("is empty consumer group", memberEpoch === -1 && !known.has("classic state"));
    if (memberEpoch > 0) known.set("epoch", memberEpoch);
    if (assignment !== null) known.set("assignment", assignment.topicPartitions);
  },
};

const PRODUCER = {
  transactionalId: named("id"),
  producerId: returned("producerId", { or: -1n }),
  producerEpoch: 0,
};
/** A rejected commit would begin a transaction only on Kafka. So one is open from the start. */
const BEGIN_TRANSACTION = [
  fixed(
    "InitProducerId",
    { transactionalId: named("id"), transactionTimeoutMs: LONG_MS },
    { learn: (known, { producerId }) => known.set("producerId", producerId) },
  ),
  fixed(
    "AddOffsetsToTxn",
    { ...PRODUCER, groupId },
    { learn: (known) => known.set("transaction stays open", true) },
  ),
];

const ADMIN = anyOf(
  request("DescribeGroups", { groups: [groupId] }),
  request("ConsumerGroupDescribe", { groupIds: [groupId] }),
  request("ListGroups", { typesFilter: anyOf([], ["classic"], ["consumer"]) }),
  request("OffsetFetch", { groups: [{ groupId, topics: null }] }, { version: "newest" }),
);

/** The areas with both protocols, by name. */
export const MIGRATIONS: Readonly<Record<string, Area>> = {
  "mixed-conversion": migration({}),
  "mixed-groups": migration({ isMixed: true }),
  "mixed-static": migration({ isMixed: true, classicInstanceId: "old", consumerInstanceId: "new" }),
  "mixed-same-instance": migration({
    classicInstanceId: SAME_INSTANCE,
    consumerInstanceId: SAME_INSTANCE,
  }),
  // Kafka doesn't convert these groups.
  "mixed-connect": migration({ protocolType: "connect" }),
  "mixed-bad-metadata": migration({ metadata: MALFORMED }),
  "mixed-bad-assignment": migration({ assigned: MALFORMED }),
  "mixed-user-data": migration({ assigned: WITH_USER_DATA }),
  "mixed-sticky": migration({ assigned: WITH_USER_DATA, protocolName: "cooperative-sticky" }),
};

function migration(start: Start): Area {
  const classic = classicMember(start);
  const consumer = consumerMember(start);
  return {
    setUp: [...createTopic("a"), ...BEGIN_TRANSACTION, ...classic.setUp, ...consumer.setUp],
    steps: weighted([3, classic.steps], [2, consumer.steps], [1, ADMIN]),
    hasMembers: true,
  };
}

function classicMember(start: Start): Area {
  const { assigned = assignment({}), metadata, protocolType = "consumer" } = start;
  const protocolName = start.protocolName ?? "range";
  const groupInstanceId = start.classicInstanceId ?? null;
  const isStatic = groupInstanceId !== null;
  // The oldest versions have no instance id.
  const options: Options = isStatic ? { version: "newest" } : {};
  const valid = { groupId, memberId: CLASSIC_ID, groupInstanceId, generationId: GENERATION };
  const member = {
    ...valid,
    memberId: mostly(returned("memberId", { or: "nobody" }), "nobody"),
    generationId: mostly(GENERATION, 0, WRONG_EPOCH),
  };
  const join = (usual: Body) => ({
    ...valid,
    sessionTimeoutMs: LONG_MS,
    rebalanceTimeoutMs: LONG_MS,
    protocolType,
    protocols: [{ name: protocolName, metadata: metadata ?? usual }],
  });
  const assignments = [{ memberId: CLASSIC_ID, assignment: assigned }];
  const sync = { protocolType, protocolName, assignments };
  // A static member restarts without its member id.
  const rejoin = { ...join(SUBSCRIPTION), ...isStatic && { memberId: mostly(CLASSIC_ID, "") } };
  const resync = { ...member, ...sync, protocolName: mostly(protocolName, "sticky") };
  return {
    setUp: [
      fixed("JoinGroup", join(subscription({ version: 3 })), {
        version: "oldest",
        ...options,
        ...JOIN,
      }),
      fixed("SyncGroup", { ...valid, ...sync }, SYNC),
    ],
    steps: weighted(
      [6, request("JoinGroup", rejoin, { ...options, ...JOIN })],
      [5, request("SyncGroup", resync, { ...options, ...SYNC })],
      [4, request("Heartbeat", member, options)],
      [4, commit({ ...member, generationIdOrMemberEpoch: member.generationId }, options)],
      [1, request("LeaveGroup", { ...member, members: [member] }, { ...options, ...LEAVE })],
    ),
  };
}

function consumerMember({ consumerInstanceId, isMixed }: Start): Area {
  const instanceId = consumerInstanceId ?? null;
  const memberId = named("member");
  const memberEpoch = mostly(returned("epoch", { or: WRONG_EPOCH }), WRONG_EPOCH);
  const member = { groupId, memberId, instanceId };
  const heartbeat = (fields: Body) =>
    request("ConsumerGroupHeartbeat", { ...member, ...fields }, HEARTBEAT);
  const join = {
    memberEpoch: 0,
    rebalanceTimeoutMs: LONG_MS,
    subscribedTopicNames: [named("a")],
    topicPartitions: [],
  };
  return {
    setUp: isMixed ? [fixed("ConsumerGroupHeartbeat", { ...member, ...join }, HEARTBEAT)] : [],
    steps: weighted(
      [isMixed ? 1 : 6, heartbeat(join)],
      [6, heartbeat({ memberEpoch, topicPartitions: returned("assignment", { or: [] }) })],
      [1, heartbeat({ memberEpoch: instanceId === null ? -1 : anyOf(-2, -1) })],
      [3, commit({ memberId, generationIdOrMemberEpoch: memberEpoch }, { version: "newest" })],
    ),
  };
}

/** Commits both partitions, with or without a transaction. */
function commit(member: Body, options: Options): Arbitrary<RequestStep> {
  const partitions = [0, 1].map((partitionIndex) => (
    { partitionIndex, committedOffset: fc.nat(9), committedMetadata: "" }
  ));
  const body = { groupId, ...member, topics: [{ name: named("a"), partitions }] };
  return anyOf(
    request("OffsetCommit", body, options),
    request("TxnOffsetCommit", { ...PRODUCER, ...body }, { version: "newest" }),
  );
}
