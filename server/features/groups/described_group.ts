/**
 * Groups as their coordinator describes them: one answer for all kinds, whoever asks.
 *
 * @module
 */

import type { Assignor } from "./assignor.ts";

/** The protocol that a group's members use: the classic one, that of KIP-848, or that of queues (KIP-932). */
export type GroupKind = "classic" | "consumer" | "share";

/** `reconciling`: members of a `consumer` group are on their way to their target assignment. */
export type GroupState = ClassicState | "reconciling";

/** Partitions by their topics. Their names would be ten times as long in a message between nodes. */
export type TopicPartitions = readonly (readonly [topic: string, partitions: readonly number[]])[];

/** A member with what it consumes. */
export interface GroupMember extends Readonly<MemberInfo> {
  readonly partitions: TopicPartitions;
}

/** A group of the classic protocol, or one that only has committed offsets. */
export interface DescribedClassic extends SavedClassic {
  readonly state: ClassicState;
  readonly members: readonly (GroupMember & SavedMember)[];
}

/** A member of a {@link DescribedConsumers}. */
export interface ConsumerMember extends GroupMember {
  readonly epoch: number;
  readonly topics: readonly string[];
  /** A regular expression for more topics; "": none. */
  readonly pattern: string;
  /** What it shall consume when the group is stable. */
  readonly target: TopicPartitions;
}

/** A group of the protocol of KIP-848. */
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

/** One group with its members. */
export type DescribedGroup = DescribedClassic | DescribedConsumers | DescribedShare;

/** What classic groups that consume topics call their protocol. Others assign something else than partitions. */
export const CONSUMER = "consumer";
const DECODER = new TextDecoder();

/** What a member says about itself, whatever its protocol. */
export interface MemberInfo {
  readonly id: string;
  /** A static member's own name (KIP-345). */
  readonly instanceId: string | null;
  clientId: string;
  clientHost: string;
  rebalanceTimeoutMs: number;
}

/** See the table above. */
export type ClassicState = "empty" | "joining" | "syncing" | "stable";

/** What the members have agreed on in the last rebalance. */
export interface Agreement {
  generation: number;
  protocolType: string;
  protocol: string;
  /** A member's id. */
  leader: string;
}

/** One member. */
export interface SavedMember extends Readonly<MemberInfo> {
  readonly sessionTimeoutMs: number;
  /** What it said in the chosen protocol, as Base64. */
  readonly metadata: string;
  /** As Base64. */
  readonly assignment: string;
}

/** The state of the group, as its coordinator saves it after each rebalance for the next one. */
export interface SavedClassic extends Readonly<Agreement> {
  readonly kind: "classic";
  readonly members: readonly SavedMember[];
}

/** Describes a classic group. Its members' assignments are valid while it is stable. */
export function describeClassic(record: SavedClassic, state: ClassicState): DescribedClassic {
  const isConsuming = state === "stable" && record.protocolType === CONSUMER;
  const members = record.members.map((member) => ({
    ...member,
    partitions: isConsuming ? assignedPartitions(Uint8Array.fromBase64(member.assignment)) : [],
  }));
  return { ...record, state, members };
}

/**
 * Reads the assignment that a group's leader has sent: the client's own format, which no version of Kafka has changed.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 2 | version |
 * | 4 | number of topics. For each: |
 * | 2, n | name |
 * | 4, 4n | number of partitions, and each index |
 * | rest | the client's own |
 *
 * What isn't in this format counts as no partitions: the coordinator passes anything on.
 */
export function assignedPartitions(assignment: Uint8Array): TopicPartitions {
  return readTopics(assignment, (topic, int32) => {
    const partitions: number[] = [];
    for (let left = int32(); left > 0; left--) partitions.push(int32());
    return [topic, partitions] as const;
  });
}

/** Reads what a member subscribes to. The format is the same, without partitions. */
export function namedTopics(subscription: Uint8Array): string[] {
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
      // ⛔ A member can send anything. A name that leads back would be read for hours, in which the node does nothing else.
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
