/**
 * Online migration between the classic protocol and the consumer protocol (KIP-848). Pure.
 *
 * A group is a {@link ConsumerGroup} while at least one member uses the consumer protocol.
 * {@link upgradeGroup} and {@link downgradeGroup} convert it. In between, {@link ClassicAdapter}
 * translates the requests of classic members:
 *
 * | request | meaning in the consumer protocol |
 * | ------- | -------------------------------- |
 * | JoinGroup | a heartbeat with the subscription and the owned partitions. The generation is the member epoch |
 * | SyncGroup | fetches the assignment. No member is the group leader |
 * | Heartbeat | renews the session. REBALANCE_IN_PROGRESS asks for the next JoinGroup |
 *
 * @module
 */

import { type PartitionId, partitionId } from "./assignor.ts";
import {
  classicChargeOf,
  ClassicGroup,
  type ClassicGroupDeps,
  type Joined,
  type JoinRequest,
  type MigratingMember,
  type Protocol,
  type Synced,
  type SyncRequest,
  validateSessionTimeout,
} from "./classic_group.ts";
import { ConsumerGroup, type ConsumerGroupDeps, type SavedConsumer } from "./consumer_group.ts";
import type { GroupTopics } from "./target_assignment.ts";
import { type ConsumerHeartbeat, JOIN_EPOCH } from "./consumer_heartbeat.ts";
import {
  type ClassicDetails,
  CONSUMER,
  groupByTopic,
  type PartitionNamer,
} from "./described_group.ts";
import {
  decodeAssignment,
  decodeSubscription,
  type DecodingBudget,
  type EmbeddedSubscription,
  encodeAssignment,
  encodeSubscription,
  JOIN_ELEMENTS_MAX,
  type TopicPartitions,
} from "./embedded_protocol.ts";
import { type ClassicRequest, generationIn, infoOf, type Reply, withGeneration } from "./group.ts";
import { GroupError, rebalancing, unknownMember } from "./group_error.ts";
import { NAME_CHARS_MAX } from "./group_names.ts";

/**
 * Maximum total length of a member's assignor names. The group's record contains them for each
 * member.
 */
const PROTOCOL_NAMES_CHARS_MAX = 200;

/** Maximum length of an issued member id: a client id, a UUID and an epoch. */
const MEMBER_ID_CHARS_MAX = NAME_CHARS_MAX + 50;

/**
 * Maximum number of topics and partitions that a join, or the upgrade of a group, decodes. Both
 * block the node.
 */
const ELEMENTS_MAX = { join: JOIN_ELEMENTS_MAX, upgrade: 400_000 };

/**
 * The assignor of Kafka Streams. It needs user data, but a group has none before its first
 * assignment.
 */
const STREAMS_ASSIGNOR = "stream";

/**
 * Assignors that need no user data in assignments. librdkafka copies the subscription's user data
 * there.
 */
const STICKY_ASSIGNORS: readonly string[] = ["sticky", "cooperative-sticky"];

/** Dependencies of a group that may change its protocol. */
export type MigrationDeps = ClassicGroupDeps & ConsumerGroupDeps & {
  readonly nameOf: PartitionNamer;
};

/** The requests that only classic members send. */
export type ClassicProtocol = Pick<ClassicGroup, "heartbeat" | "join" | "sync">;

/**
 * Converts a classic group to the consumer protocol (KIP-848), because a new member has sent the
 * heartbeat `joining` in that protocol. Members keep their partitions, and the classic generation
 * becomes their member epoch. The group epoch is higher, so they all rejoin.
 *
 * @throws {GroupError} if the group can't be converted, or has no room for the new member. It is
 * then unchanged.
 */
export function upgradeGroup(
  group: ClassicGroup,
  { deps, joining, nowMs }: { deps: MigrationDeps; joining: ConsumerHeartbeat; nowMs: number },
): ConsumerGroup {
  if (group.memberCount > 0 && group.protocolType !== CONSUMER) {
    throw notConvertible(group, `its protocol type is ${group.protocolType}. Use another group id`);
  }
  const budget = { elementsLeft: ELEMENTS_MAX.upgrade };
  const decoded = group.exportMembers().map((member) => decodeMember(member, { budget, group }));

  // Find the owner of each partition: first in the members' assignments, and then in the owned
  // partitions that their subscriptions list. The second step is for cooperative rebalancing.
  // There, a member keeps consuming a partition that has left its assignment, until it has revoked
  // it.
  const owners = new Map<PartitionId, MigratingMember>();
  for (const { assigned, member } of decoded) {
    for (const partition of idsOf(assigned, deps.topics)) owners.getOrInsert(partition, member);
  }
  for (const { member, owned } of decoded) {
    for (const partition of idsOf(owned, deps.topics)) owners.getOrInsert(partition, member);
  }
  const partitionsByOwner = Map.groupBy(owners.keys(), (partition) => owners.get(partition));

  const members = decoded.map(({ member, topics }): SavedConsumer => ({
    ...infoOf(member),
    classic: detailsOf(member),
    topics,
    pattern: "",
    assignor: "",
    epoch: member.generation,
    partitions: (partitionsByOwner.get(member) ?? []).map((id) => [id, member.generation]),
  }));
  const epoch = group.generation + 1;
  const upgraded = ConsumerGroup.restore(deps, { kind: "consumer", epoch, members }, nowMs);
  upgraded.requireCapacityFor(joining);
  group.close(rebalancing());
  return upgraded;
}

/**
 * Converts a consumer protocol group that has only classic members left into a classic group, and
 * starts a rebalance, which elects a group leader. Nothing is persisted until that rebalance ends.
 * After a failover, the next coordinator repeats the conversion.
 */
export function downgradeGroup(
  group: ConsumerGroup,
  { deps, nowMs }: { deps: MigrationDeps; nowMs: number },
): ClassicGroup {
  const members = group.describe(deps.nameOf).members.map((member): MigratingMember => {
    const { protocols, sessionTimeoutMs } = member.classic!;
    const metadata = encodeSubscription({ topics: member.topics, owned: member.partitions });
    return {
      ...infoOf(member),
      sessionTimeoutMs,
      generation: member.epoch,
      protocols: protocols.map((name) => ({ name, metadata })),
      assignment: encodeAssignment(member.partitions),
    };
  });
  const { generation } = group;
  const downgraded = ClassicGroup.fromMembers(deps, { generation, members, nowMs });
  return downgraded;
}

/**
 * Serves the classic members of a consumer protocol group. It has no state. The coordinator calls
 * it.
 */
export class ClassicAdapter implements ClassicProtocol {
  readonly #group: ConsumerGroup;
  readonly #deps: MigrationDeps;

  constructor(group: ConsumerGroup, deps: MigrationDeps) {
    this.#group = group;
    this.#deps = deps;
  }

  /** Responds as soon as the member's new state is durable. It waits for no other member. */
  join(request: JoinRequest, reply: Reply<Joined>, nowMs: number): void {
    validateSessionTimeout(request);
    if (this.#group.isUnused) throw unknownMember(this.#group.id, request.memberId);
    const { owned, topics } = this.#requireSubscription(request);
    const classic = detailsOf(request);
    const heartbeat: ConsumerHeartbeat = {
      memberId: this.#requireMemberId(request, owned),
      instanceId: request.instanceId,
      clientId: request.clientId,
      clientHost: request.clientHost,
      rebalanceTimeoutMs: request.rebalanceTimeoutMs,
      epoch: JOIN_EPOCH,
      topics,
      isVisible: request.isVisible,
      pattern: "",
      assignor: null,
      owned: idsOf(owned, this.#deps.topics),
      classic,
    };
    this.#group.heartbeat(heartbeat, (result) => {
      if (result instanceof Error) return reply(result);
      reply({
        memberId: result.memberId,
        generation: result.epoch,
        protocolType: CONSUMER,
        protocol: classic.protocols[0]!,
        leader: "",
        members: [],
        skipAssignment: false,
      });
    }, nowMs);
  }

  sync(request: SyncRequest, reply: Reply<Synced>, nowMs: number): void {
    const { protocols } = this.#group.requireClassicDetails(request);
    // A member that joined before the conversion names the protocol that the classic group
    // selected.
    const protocol = request.protocol ?? protocols[0]!;
    if ((request.protocolType ?? CONSUMER) !== CONSUMER || !protocols.includes(protocol)) {
      throw this.#inconsistentProtocol(`the member joined with ${protocols.join(", ")}`);
    }
    this.#group.syncClassic(request, (result) => {
      if (result instanceof Error) return reply(result);
      const assignment = encodeAssignment(groupByTopic(result, this.#deps.nameOf));
      reply({ protocolType: CONSUMER, protocol, assignment });
    }, nowMs);
  }

  heartbeat(request: ClassicRequest, nowMs: number): void {
    this.#group.heartbeatClassic(request, nowMs);
  }

  #requireSubscription({ protocols, protocolType }: JoinRequest): EmbeddedSubscription {
    const budget = { elementsLeft: ELEMENTS_MAX.join };
    const subscription = protocolType === CONSUMER ? subscriptionOf(protocols, budget) : null;
    if (subscription === null) throw this.#inconsistentProtocol("only consumers can join");
    // After a downgrade, the members need a common assignor.
    const members = this.#group.classicMembers;
    if (!protocols.some(({ name }) => members.every((each) => each.protocols.includes(name)))) {
      throw this.#inconsistentProtocol("its classic members must have an assignor in common");
    }
    return subscription;
  }

  /**
   * Returns the id with which a classic member joins a consumer protocol group.
   *
   * A cooperative member keeps its partitions while it rejoins. If it was removed in the meantime,
   * it must get an error. Otherwise it could be assigned the same partition again, and continue at
   * its old position although another member has consumed further. So a member that claims
   * partitions must be in the group, or have an id that was issued in the current group epoch.
   */
  #requireMemberId(request: JoinRequest, owned: TopicPartitions): string {
    const { clientId, instanceId, memberId } = request;
    const { generation } = this.#group;
    if (memberId === "") {
      const id = withGeneration(`${instanceId ?? clientId}-${this.#deps.newId()}`, generation);
      if (instanceId !== null || !request.supportsMemberIdRequired) return id;
      const text = "a member id is required: rejoin with the assigned id";
      throw new GroupError("memberIdRequired", text, { memberId: id });
    }
    const ownsNothing = owned.every(([, indexes]) => indexes.length === 0);
    const mayBeNew = instanceId === null && memberId.length <= MEMBER_ID_CHARS_MAX &&
      (ownsNothing || generationIn(memberId) === generation);
    if (!mayBeNew) this.#group.mustContain(request);
    return memberId;
  }

  #inconsistentProtocol(reason: string): GroupError {
    const text = `group ${this.#group.id} uses the consumer protocol (KIP-848): ${reason}`;
    return new GroupError("inconsistentProtocol", text);
  }
}

/** @throws {GroupError} if the coordinator can't take over the work of the member's assignor. */
function decodeMember(
  member: MigratingMember,
  { budget, group }: { budget: DecodingBudget; group: ClassicGroup },
) {
  const subscription = subscriptionOf(member.protocols, budget);
  const assignment = decodeAssignment(member.assignment, budget);
  if (subscription === null || assignment === null) {
    const reason =
      `member ${member.id} has a malformed subscription or assignment, or all members ` +
      `together list over ${ELEMENTS_MAX.upgrade} topics and partitions. Stop the members first`;
    throw notConvertible(group, reason);
  }
  const assignor = group.protocol || member.protocols[0]!.name;
  const needsUserData = assignment.hasUserData && !STICKY_ASSIGNORS.includes(assignor);
  if (needsUserData || assignor === STREAMS_ASSIGNOR) {
    const reason = `it uses the custom assignor ${assignor}. Change to a default one first`;
    throw notConvertible(group, reason);
  }
  // Drop the subscribed topics that the member's user may not describe, because the group's target
  // assignment would reveal them. Don't filter the partitions that it already has: if its login has
  // expired, `isVisible` matches nothing, and it would lose all of them.
  const topics = subscription.topics.filter((topic) => member.isVisible?.(topic) ?? true);
  return { member, topics, owned: subscription.owned, assigned: assignment.partitions };
}

/**
 * Decodes the first protocol's subscription, as Kafka does. Returns `null` if it is missing,
 * malformed or too large.
 */
function subscriptionOf(
  [first]: readonly Protocol[],
  budget: DecodingBudget,
): EmbeddedSubscription | null {
  if (first === undefined) return null;
  return decodeSubscription(first.metadata, budget);
}

/** @throws {GroupError} if the assignor names are too long to persist. */
function detailsOf(member: Pick<JoinRequest, "protocols" | "sessionTimeoutMs">): ClassicDetails {
  const protocols = member.protocols.map(({ name }) => name);
  if (JSON.stringify(protocols).length > PROTOCOL_NAMES_CHARS_MAX) {
    const text = `a member's assignor names exceed ${PROTOCOL_NAMES_CHARS_MAX} characters: ` +
      "configure fewer assignors before you change group.protocol";
    throw new GroupError("full", text);
  }
  return {
    protocols,
    reservedBytes: classicChargeOf(member.protocols),
    sessionTimeoutMs: member.sessionTimeoutMs,
  };
}

/** Returns the ids of those partitions that exist. */
function idsOf(partitions: TopicPartitions, topics: GroupTopics): PartitionId[] {
  return partitions.flatMap(([name, indexes]) => {
    const topic = topics.find(name);
    if (topic === undefined) return [];
    const existing = new Set(indexes.filter((index) => index >= 0 && index < topic.partitions));
    return Array.from(existing, (index) => partitionId(topic.id, index));
  });
}

/** Kafka responds with GROUP_ID_NOT_FOUND in these cases. */
function notConvertible({ id }: ClassicGroup, reason: string): GroupError {
  const text = `classic group ${id} can't change to group.protocol=consumer: ${reason}`;
  return new GroupError("unknownGroup", text);
}
