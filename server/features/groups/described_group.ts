/**
 * Group descriptions, which all client protocols share.
 *
 * @module
 */

import { parsePartitionName } from "../../metadata/mod.ts";
import type { Assignor, PartitionId } from "./assignor.ts";
import { assignedPartitions, type TopicPartitions } from "./embedded_protocol.ts";

/** The group type: classic protocol, consumer protocol (KIP-848), or share group (KIP-932). */
export type GroupKind = "classic" | "consumer" | "share";

/**
 * A group's state. `reconciling` means that members of a `consumer` group are converging to the
 * target assignment.
 */
export type GroupState = ClassicState | "reconciling";

/** A member with its assignment. */
export interface GroupMember extends Readonly<MemberInfo> {
  readonly partitions: TopicPartitions;
}

/** A classic group, or a group that has only committed offsets. */
export interface DescribedClassic extends SavedClassic {
  readonly state: ClassicState;
  readonly members: readonly (GroupMember & SavedMember)[];
}

/** A member of a {@link DescribedConsumers}. */
export interface ConsumerMember extends GroupMember {
  readonly epoch: number;
  readonly topics: readonly string[];
  /** A regular expression for additional topics, or "" for none. */
  readonly pattern: string;
  /** The member's target assignment. */
  readonly target: TopicPartitions;
  /** Set if the member uses the classic protocol. */
  readonly classic?: ClassicDetails;
}

/** The additional attributes of a classic member in a consumer protocol group. */
export interface ClassicDetails {
  /** The names of the member's assignors, in order of preference. */
  readonly protocols: readonly string[];
  /** The memory that the member needs after a downgrade. It is charged in advance. */
  readonly reservedBytes: number;
  readonly sessionTimeoutMs: number;
}

/** A consumer protocol group (KIP-848). */
export interface DescribedConsumers {
  readonly kind: "consumer";
  readonly state: GroupState;
  readonly protocolType: string;
  readonly epoch: number;
  readonly assignor: Assignor;
  readonly members: readonly ConsumerMember[];
}

/** A share group. */
export interface DescribedShare {
  readonly kind: "share";
  readonly state: "empty" | "stable";
  readonly epoch: number;
  readonly members: readonly Omit<ConsumerMember, "classic" | "pattern" | "target">[];
}

/** The description of a group of any kind, including its members. */
export type DescribedGroup = DescribedClassic | DescribedConsumers | DescribedShare;

/**
 * The protocol type of classic consumer groups. Groups of other types assign resources other than
 * partitions.
 */
export const CONSUMER = "consumer";

/** The member attributes that all group protocols share. */
export interface MemberInfo {
  readonly id: string;
  /** The `group.instance.id` of a static member (KIP-345). */
  readonly instanceId: string | null;
  clientId: string;
  clientHost: string;
  rebalanceTimeoutMs: number;
}

/** The state of a classic group. `classic_group.ts` describes the transitions. */
export type ClassicState = "empty" | "joining" | "syncing" | "stable";

/** The outcome of a classic group's last rebalance. */
export interface RebalanceResult {
  generation: number;
  protocolType: string;
  protocol: string;
  /** The member id of the group leader. */
  leader: string;
}

/** The persisted state of a classic group's member. */
export interface SavedMember extends Readonly<MemberInfo> {
  readonly sessionTimeoutMs: number;
  /** Member metadata for the selected protocol, in Base64. */
  readonly metadata: string;
  /** The member's assignment, in Base64. */
  readonly assignment: string;
}

/** The state of a classic group, which the coordinator persists after each rebalance. */
export interface SavedClassic extends Readonly<RebalanceResult> {
  readonly kind: "classic";
  /** Set if the member metadata is too large for the record. It is then empty for all members. */
  readonly isMetadataOmitted?: boolean;
  readonly members: readonly SavedMember[];
}

/** Describes a classic group. Assignments are reported only while the group is stable. */
export function describeClassic(record: SavedClassic, state: ClassicState): DescribedClassic {
  const isConsuming = state === "stable" && record.protocolType === CONSUMER;
  const members = record.members.map((member) => ({
    ...member,
    partitions: isConsuming ? assignedPartitions(Uint8Array.fromBase64(member.assignment)) : [],
  }));
  return { ...record, state, members };
}

/** Returns a partition's name, or `null` if its topic was deleted. */
export type PartitionNamer = (partition: PartitionId) => string | null;

/** Groups partitions by topic name, and omits those of deleted topics. */
export function groupByTopic(
  partitions: Iterable<PartitionId>,
  nameOf: PartitionNamer,
): TopicPartitions {
  const names = Array.from(partitions, nameOf).filter((name) => name !== null);
  const topics = Map.groupBy(names.map(parsePartitionName), ({ topic }) => topic);
  return Array.from(topics, ([topic, each]) => [topic, each.map(({ index }) => index)]);
}
