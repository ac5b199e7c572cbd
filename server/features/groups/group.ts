/**
 * What the coordinator asks of any group, whatever protocol its members use, and what all groups have in common.
 *
 * @module
 */

import { highestUse, type Limit } from "../../metrics/mod.ts";
import type { PartitionId } from "./assignor.ts";
import type { DescribedGroup, GroupKind, GroupState, MemberInfo } from "./described_group.ts";
import { GroupError } from "./group_error.ts";

/** Members of a group. */
export const MEMBERS_MAX = 10_000;
/** Bytes of all subscriptions and assignments of a group. They are written as one entry. */
export const GROUP_BYTES_MAX = 4 * 1024 * 1024;
/** What a member takes in the coordinator's memory, beside what it says, bytes. */
export const MEMBER_BYTES = 500;

/** Who asks. */
export interface MemberIdentity {
  /** "": it has none yet. */
  readonly memberId: string;
  /** A static member keeps its place while it restarts (KIP-345). */
  readonly instanceId: string | null;
}

/** Who asks, and in which generation. -1: it uses no generations. */
export interface MemberOfGeneration extends MemberIdentity {
  readonly generation: number;
}

/** Returns only that. */
export function infoOf(
  { clientHost, clientId, id, instanceId, rebalanceTimeoutMs }: MemberInfo,
): MemberInfo {
  return { id, instanceId, clientId, clientHost, rebalanceTimeoutMs };
}

/** Called once, maybe much later. */
export type Reply<T> = (result: T | Error) => void;

/** What every group is made from. `Saved`: its state, for the next coordinator. */
export interface GroupParts<Saved> {
  readonly groupId: string;
  readonly newId: () => string;
  /** What all members say is about to have so many bytes. @throws {GroupError} if there is no room for that. */
  readonly onResize: (bytes: number) => void;
  /** Makes the state durable, and then calls `done` with the time, and with an error if that failed. */
  readonly save: (state: Saved, done: (nowMs: number, error: unknown) => void) => void;
}

/** One group. Its members use a protocol, whose requests only groups of that kind have. */
export interface Group {
  readonly id: string;
  readonly kind: GroupKind;
  readonly state: GroupState;
  /** What the members call their protocol. "": there was never one. */
  readonly protocolType: string;
  readonly generation: number;
  /** The names of the topics that members subscribe to. */
  readonly topics: ReadonlySet<string>;
  /** Whether a member waits for an answer. */
  readonly hasWaiting: boolean;
  /** Nobody is in it, or about to join. */
  readonly isUnused: boolean;
  readonly memberCount: number;
  /** Nobody has ever been in it. */
  readonly isNew: boolean;
  /** When {@link tick} is to be called next. */
  readonly deadlineMs: number;
  /** Removes a member. A static one can be named by its instance id alone. */
  leave(member: MemberIdentity, nowMs: number): void;
  /**
   * ⛔ Allows a commit of offsets only to members of the present generation, or to anybody while there are no members.
   *
   * @throws {GroupError}
   */
  mustAllowCommit(member: MemberOfGeneration, nowMs: number): void;
  /** Checks that the member may commit for this partition, if the coordinator knows who consumes it. @throws {GroupError} */
  mustOwn(member: MemberOfGeneration, partition: PartitionId): void;
  /** Checks that somebody who asks for offsets is a member, and not an old one, if the protocol wants that. */
  mustBeMember(member: MemberOfGeneration): void;
  /** Does what is due. */
  tick(nowMs: number): void;
  /** Answers everyone who waits: another coordinator goes on with the group. */
  close(reason: Error): void;
  /** Describes it with its members. `nameOf`: the partition's name; `null`: its topic was deleted. */
  describe(nameOf: (partition: PartitionId) => string | null): DescribedGroup;
}

/** Declares {@link MEMBERS_MAX} as a limit, for the largest of the groups. */
export function memberLimit(
  groups: () => IteratorObject<{ readonly group: Pick<Group, "id" | "memberCount"> }>,
): Limit {
  return {
    limit: "group_members",
    what: "members of one group",
    advice: "At the limit no consumer can join. Use fewer consumers, or divide them among groups",
    max: MEMBERS_MAX,
    use: () =>
      highestUse(
        groups().map(({ group }) => ({ used: group.memberCount, by: { group: group.id } })),
      ),
  };
}

/** Members by their ids, in the order in which they joined. Change it by {@link add} and {@link remove} only. */
export class GroupMembers<
  Member extends { readonly id: string; readonly instanceId: string | null },
> extends Map<string, Member> {
  readonly #groupId: string;
  /** Static members by their instance ids. */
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

  /** @throws {GroupError} `unknownMember`, or `fencedInstance` if another member has the instance id. */
  mustFind({ instanceId, memberId }: MemberIdentity): Member {
    const known = this.withInstanceId(instanceId);
    if (known !== undefined && known.id !== memberId) {
      const text = `another member has the instance id ${instanceId} now`;
      throw new GroupError("fencedInstance", text);
    }
    const member = this.get(memberId);
    if (member !== undefined && (instanceId === null || known !== undefined)) return member;
    throw new GroupError("unknownMember", `${this.#groupId} has no member ${memberId}`);
  }

  /** The same for who leaves: a static member may name its instance id alone. */
  mustFindLeaving({ instanceId, memberId }: MemberIdentity): Member {
    const id = memberId === "" ? this.withInstanceId(instanceId)?.id ?? "" : memberId;
    return this.mustFind({ memberId: id, instanceId });
  }
}

/** What was named most often; of several, the first one. `undefined`: nothing was named. */
export function mostNamed(names: Iterable<string>): string | undefined {
  const votes = Map.groupBy(names, String);
  return [...votes].sort(([, a], [, b]) => b.length - a.length)[0]?.[0];
}
