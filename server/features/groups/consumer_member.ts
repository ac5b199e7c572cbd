/**
 * The coordinator's state of one member of a consumer protocol group (KIP-848).
 * `consumer_group.ts`, `target_assignment.ts` and `reconciler.ts` change it.
 *
 * A member has one of Kafka's reconciliation states:
 *
 * | State                  | The member                                | Next                       |
 * | ---------------------- | ----------------------------------------- | -------------------------- |
 * | `stable`               | owns the target assignment of its epoch   | any, in a new group epoch  |
 * | `unrevokedPartitions`  | must confirm that it has revoked some     | the others, once it has    |
 * | `unreleasedPartitions` | waits for other members to revoke some    | any                        |
 *
 * @module
 */

import type { PartitionId, SubscribedTopic } from "./assignor.ts";
import { type ConsumerHeartbeat, JOIN_EPOCH } from "./consumer_heartbeat.ts";
import type { ClassicDetails, MemberInfo } from "./described_group.ts";
import { infoOf, type TopicFilter } from "./group.ts";
import { Subscription } from "./subscriptions.ts";

/** The subscription of a member that is still joining. */
export const NO_SUBSCRIPTION: Readonly<Subscription> = new Subscription([], "");

type MemberState = "stable" | "unrevokedPartitions" | "unreleasedPartitions";

/** A member of a consumer protocol group. */
export interface Member extends MemberInfo {
  /** `null` if the member uses the consumer protocol. */
  classic: ClassicDetails | null;
  isHttp: boolean;
  /** Not persisted, because each heartbeat repeats it. */
  hasLongSession?: boolean;
  /** Members with equal subscriptions share the object. */
  subscription: Subscription;
  /**
   * See {@link ConsumerHeartbeat}. `null` until the member sends a heartbeat to this coordinator.
   */
  isVisible: TopicFilter | null;
  /** The existing topics that match the subscription. */
  topics: readonly SubscribedTopic[];
  assignor: string;
  /**
   * The member epoch. It is `STATIC_LEAVE_EPOCH` while a static member has left temporarily.
   */
  epoch: number;
  /** The partitions that the member owns, each with the epoch in which it was assigned. */
  readonly partitions: Map<PartitionId, number>;
  /** The member's target assignment. */
  target: ReadonlySet<PartitionId>;
  state: MemberState;
  /**
   * The partitions that the member was told to revoke. They stay in `partitions` until it confirms.
   * The set is empty unless the state is `unrevokedPartitions`.
   */
  pendingRevocation: ReadonlySet<PartitionId>;
  /** The length of the member's shortest list of partitions in that state. */
  listedCountMin: number;
  /** The connection of the member's last heartbeat to this coordinator. */
  connection: ConsumerHeartbeat["connection"];
  /** The time of that heartbeat, or at which this coordinator has loaded the group. */
  heardMs: number;
  /** The assignment in the last response, or `null` if unknown. */
  lastSent: ReadonlySet<PartitionId> | null;
  expiresMs: number;
  /**
   * Deadline for revoking partitions, or for a classic member to rejoin or sync. A member that
   * misses it is removed.
   */
  revokeByMs: number;
}

/**
 * Returns the partitions that the member owns and may keep. It doesn't depend on the target
 * assignment, so only a reconciliation changes it.
 */
export function assignmentOf({ partitions, pendingRevocation }: Member): PartitionId[] {
  return [...partitions.keys()].filter((partition) => !pendingRevocation.has(partition));
}

/** Returns a member that is joining, and has no partitions. */
export function newMember(info: MemberInfo): Member {
  return {
    ...infoOf(info),
    classic: null,
    isHttp: false,
    subscription: NO_SUBSCRIPTION,
    isVisible: null,
    topics: [],
    assignor: "",
    epoch: JOIN_EPOCH,
    partitions: new Map(),
    target: new Set(),
    state: "stable",
    pendingRevocation: new Set(),
    listedCountMin: 0,
    connection: undefined,
    heardMs: Infinity,
    lastSent: null,
    expiresMs: Infinity,
    revokeByMs: Infinity,
  };
}

/** Whether both sets have the same partitions. */
export function areSame<T>(a: ReadonlySet<T>, b: ReadonlySet<T>): boolean {
  return a.size === b.size && a.isSubsetOf(b);
}
