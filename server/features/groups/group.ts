/**
 * The interface between the coordinator and a group of any kind, and the code that all kinds share.
 *
 * @module
 */

import { highestUse, type Limit } from "../../metrics/mod.ts";
import type { PartitionId } from "./assignor.ts";
import type {
  DescribedGroup,
  GroupKind,
  GroupState,
  MemberInfo,
  PartitionNamer,
} from "./described_group.ts";
import { GroupError, unknownMember } from "./group_error.ts";
import type { RebalanceListener } from "./rebalance_log.ts";

/** Maximum number of members in a group. */
export const MEMBERS_MAX = 10_000;
/** Maximum size of the subscriptions and assignments in a group's record, in bytes. */
export const GROUP_BYTES_MAX = 4 * 1024 * 1024;
/** Coordinator memory per member, excluding member metadata, in bytes. */
export const MEMBER_BYTES = 500;

/** Identifies the member that sends a request. */
export interface MemberIdentity {
  /** Empty if the member has no id yet. */
  readonly memberId: string;
  /** The id of a static member, which keeps its membership across restarts (KIP-345). */
  readonly instanceId: string | null;
}

/**
 * A member's identity and generation. The generation is -1 for a client without group management.
 */
export interface MemberOfGeneration extends MemberIdentity {
  readonly generation: number;
  /**
   * Whether the member uses HTTP. Its commits may be forwarded by different nodes, and so arrive
   * out of order. To keep a late commit from rewinding an offset, the coordinator applies them only
   * if they increase the offset, and only in partitions that the member owns.
   */
  readonly isHttp?: boolean;
}

/** Returns a copy with only the fields of {@link MemberInfo}. */
export function infoOf(
  { clientHost, clientId, id, instanceId, rebalanceTimeoutMs }: MemberInfo,
): MemberInfo {
  return { id, instanceId, clientId, clientHost, rebalanceTimeoutMs };
}

/**
 * Returns whether a user may describe a topic. Filters are compared by identity: changed ACLs need
 * a new filter.
 */
export type TopicFilter = (topic: string) => boolean;

/** A request of a classic member. */
export interface ClassicRequest extends MemberOfGeneration {
  /**
   * Restricts the topics that the coordinator assigns in a consumer protocol group. Default: all
   * topics.
   */
  readonly isVisible?: TopicFilter | undefined;
}

/** A response callback. It is called once, possibly after a long delay. */
export type Reply<T> = (result: T | Error) => void;

/** Called when a write of the group has ended. `error` is `null` if the state is durable. */
export type SaveCallback = (nowMs: number, error: unknown) => void;

/** Dependencies of any group. `Saved` is the type of its persisted state. */
export interface GroupDeps<Saved> {
  readonly groupId: string;
  readonly newId: () => string;
  /**
   * Called before the members' memory use changes to `bytes`.
   * @throws {GroupError} if that exceeds the quota.
   */
  readonly onResize: (bytes: number) => void;
  readonly onRebalance: RebalanceListener;
  /** Persists the state, then calls `done`. */
  readonly save: (state: Saved, done: SaveCallback) => void;
}

/**
 * The operations that all groups support. Each kind of group adds the requests of its own protocol.
 */
export interface Group {
  readonly id: string;
  readonly kind: GroupKind;
  readonly state: GroupState;
  /** The members' protocol type. Empty if the group never had a member. */
  readonly protocolType: string;
  readonly generation: number;
  /** The names of the topics that members subscribe to. */
  readonly topics: ReadonlySet<string>;
  /** Whether any member has a pending request. */
  readonly hasPendingRequests: boolean;
  /** Whether the group has no members and no pending members. */
  readonly isUnused: boolean;
  readonly memberCount: number;
  /** Whether the group has never had a member. */
  readonly isNew: boolean;
  /** Time at which {@link tick} must be called next. */
  readonly deadlineMs: number;
  /** Removes a member. The instance id is sufficient to identify a static member. */
  leave(member: MemberIdentity, nowMs: number): void;
  /**
   * Allows offset commits only from members of the current generation, or from any client while the
   * group is empty.
   *
   * @throws {GroupError}
   */
  validateCommit(member: MemberOfGeneration, nowMs: number): void;
  /**
   * Checks that the member may commit for the partition, if the coordinator tracks ownership.
   * @throws {GroupError}
   */
  validateOwnership(member: MemberOfGeneration, partition: PartitionId): void;
  /**
   * Checks that an offset fetch comes from a member with a current epoch, if the protocol requires
   * it.
   */
  mustBeMember(member: MemberOfGeneration): void;
  /** Handles expired timeouts. */
  tick(nowMs: number): void;
  /** Fails all pending requests, because the group moves to another coordinator. */
  close(reason: Error): void;
  /** Describes the group and its members. */
  describe(nameOf: PartitionNamer): DescribedGroup;
}

/** Declares the limit {@link MEMBERS_MAX}. Its usage is the size of the largest group. */
export function memberLimit(
  groups: () => IteratorObject<{ readonly group: Pick<Group, "id" | "memberCount"> }>,
): Limit {
  return {
    limit: "group_members",
    what: "members per group",
    advice: "At the limit, new consumers can't join. Use fewer consumers, or split the group",
    max: MEMBERS_MAX,
    use: () =>
      highestUse(
        groups().map(({ group }) => ({ used: group.memberCount, by: { group: group.id } })),
      ),
  };
}

/**
 * A group's members by id, in join order. Modify it only through {@link add} and {@link remove}.
 */
export class GroupMembers<
  Member extends { readonly id: string; readonly instanceId: string | null },
> extends Map<string, Member> {
  readonly #groupId: string;
  /** Static members by instance id. */
  readonly #instances: Map<string, Member> = new Map();

  constructor(groupId: string) {
    super();
    this.#groupId = groupId;
  }

  add(member: Member): void {
    this.set(member.id, member);
    if (member.instanceId !== null) this.#instances.set(member.instanceId, member);
  }

  remove(member: Member): void {
    this.delete(member.id);
    if (member.instanceId !== null) this.#instances.delete(member.instanceId);
  }

  /** Returns the static member with this instance id. */
  withInstanceId(instanceId: string | null): Member | undefined {
    return instanceId === null ? undefined : this.#instances.get(instanceId);
  }

  /**
   * @throws {GroupError} `unknownMember`, or `fencedInstance` if another member has the instance
   * id.
   */
  mustFind({ instanceId, memberId }: MemberIdentity): Member {
    const instance = this.withInstanceId(instanceId);
    if (instance !== undefined && instance.id !== memberId) {
      // The instance id belongs to another member id. Normally the sender is an old instance, and
      // is fenced, which is fatal for a client. But if the sender's id is from a later generation,
      // it gets `unknownMember`, so that it rejoins. That happens as follows:
      // 1. A static member restarts during a classic rebalance, and gets a new member id.
      // 2. The coordinator fails before the rebalance is persisted.
      // 3. The next coordinator restores the old member id.
      const isNewer = (generationIn(memberId) ?? 0) > (generationIn(instance.id) ?? Infinity);
      if (isNewer) throw unknownMember(this.#groupId, memberId);
      const text = `member ${memberId} of group ${this.#groupId} was fenced: ` +
        `instance id ${instanceId} now belongs to another member`;
      throw new GroupError("fencedInstance", text);
    }
    const member = this.get(memberId);
    if (member !== undefined && (instanceId === null || instance !== undefined)) return member;
    throw unknownMember(this.#groupId, memberId);
  }

  /**
   * Like {@link mustFind}, for LeaveGroup, in which a static member may send only its instance id.
   */
  requireLeavingMember({ instanceId, memberId }: MemberIdentity): Member {
    const id = memberId === "" ? this.withInstanceId(instanceId)?.id ?? "" : memberId;
    return this.mustFind({ memberId: id, instanceId });
  }
}

/** Adds the first generation in which a new member id is valid. */
export function withGeneration(memberId: string, generation: number): string {
  return `${memberId}.${generation}`;
}

/** The inverse of {@link withGeneration}. Returns `null` for other ids. */
export function generationIn(memberId: string): number | null {
  const digits = /\.(\d{1,10})$/.exec(memberId)?.[1];
  return digits === undefined ? null : Number(digits);
}

/** Returns the most frequent name, or `undefined` if there are none. The first name wins a tie. */
export function mostFrequent(names: Iterable<string>): string | undefined {
  const votes = Map.groupBy(names, String);
  return [...votes].sort(([, a], [, b]) => b.length - a.length)[0]?.[0];
}

/**
 * The identity of a client outside the group, such as an admin tool or a consumer with manual
 * assignment.
 */
export const NON_MEMBER: MemberOfGeneration = { generation: -1, memberId: "", instanceId: null };

/** Whether the identity is {@link NON_MEMBER}. Any negative generation qualifies. */
export function isNonMember({ generation, instanceId, memberId }: MemberOfGeneration): boolean {
  return generation < 0 && memberId === "" && instanceId === null;
}
