/**
 * Group descriptions, which all client protocols share.
 *
 * @module
 */

import type { Assignor } from "./assignor.ts";

/** The group type: classic protocol, consumer protocol (KIP-848), or share group (KIP-932). */
export type GroupKind = "classic" | "consumer" | "share";

/** A group's state. `reconciling` means that members of a `consumer` group are converging to the target assignment. */
export type GroupState = ClassicState | "reconciling";

/** Partition indexes grouped by topic. Full partition names would make an RPC ten times as large. */
export type TopicPartitions = readonly (readonly [topic: string, partitions: readonly number[]])[];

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
  readonly members: readonly Omit<ConsumerMember, "pattern" | "target">[];
}

/** The description of a group of any kind, including its members. */
export type DescribedGroup = DescribedClassic | DescribedConsumers | DescribedShare;

/** The protocol type of classic consumer groups. Groups of other types assign resources other than partitions. */
export const CONSUMER = "consumer";
const DECODER = new TextDecoder();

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

/**
 * Decodes an assignment in Kafka's `ConsumerProtocolAssignment` format, whose layout is the same in all versions.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 2 | version |
 * | 4 | number of topics. For each: |
 * | 2, n | name |
 * | 4, 4n | number of partitions, and each index |
 * | remainder | user data |
 *
 * Returns no partitions for malformed input, because the coordinator relays assignments without validating them.
 */
export function assignedPartitions(assignment: Uint8Array): TopicPartitions {
  return readTopics(assignment, (topic, int32) => {
    const partitions: number[] = [];
    for (let left = int32(); left > 0; left--) partitions.push(int32());
    return [topic, partitions] as const;
  });
}

/** Decodes the topics of a subscription. The format is that of an assignment, without the partitions. */
export function subscribedTopics(subscription: Uint8Array): string[] {
  return readTopics(subscription, (topic) => topic);
}

function readTopics<T>(
  bytes: Uint8Array,
  read: (topic: string, int32: () => number) => T,
): T[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const found: T[] = [];
  let at = 2;
  const int32 = () => view.getInt32((at += 4) - 4);
  try {
    for (let topics = int32(); topics > 0; topics--) {
      const nameBytes = view.getInt16(at);
      // The input is untrusted. A negative length would move the position backwards and block the node for hours.
      if (nameBytes <= 0) return [];
      const end = at + 2 + nameBytes;
      const topic = DECODER.decode(bytes.subarray(at + 2, end));
      at = end;
      found.push(read(topic, int32));
    }
    return found;
  } catch (error) {
    if (error instanceof RangeError) return [];
    throw error;
  }
}
