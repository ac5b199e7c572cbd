/**
 * The membership of a share group (KIP-932). Its members consume the queues that have the group's
 * name (`../queues/`). The assignment only spreads members over partitions. It isn't exclusive, and
 * no member waits for another, so nothing is persisted. Members rejoin after a coordinator
 * failover.
 *
 * @module
 */

import type { SubscribedTopic } from "./assignor.ts";
import type { GroupTopics } from "./target_assignment.ts";
import type { DescribedShare, MemberInfo } from "./described_group.ts";
import {
  type Group,
  GROUP_BYTES_MAX,
  type GroupDeps,
  GroupMembers,
  infoOf,
  MEMBER_BYTES,
  type MemberIdentity,
  MEMBERS_MAX,
} from "./group.ts";
import { GroupError } from "./group_error.ts";

/**
 * A ShareGroupHeartbeat request. The epoch is 0 to join, -1 to leave, and otherwise the last one
 * received.
 */
export interface ShareHeartbeat extends Pick<MemberInfo, "clientHost" | "clientId"> {
  readonly memberId: string;
  readonly epoch: number;
  /** `null` if unchanged. */
  readonly topics: readonly string[] | null;
  /** The session timeout, in milliseconds. */
  readonly sessionMs: number;
}

/** The partitions of one topic that are assigned to a member. */
export interface SharedTopic extends Pick<SubscribedTopic, "id" | "name"> {
  readonly partitions: readonly number[];
}

/** A ShareGroupHeartbeat response. */
export interface ShareHeartbeatResult {
  readonly epoch: number;
  /** `null` if unchanged. */
  readonly assignment: readonly SharedTopic[] | null;
}

interface Member extends MemberInfo {
  topics: readonly string[];
  epoch: number;
  /**
   * The previous epoch is also accepted, because the response with the current one may have been
   * lost.
   */
  previousEpoch: number;
  /** A fingerprint of the last assignment that was sent to the member. */
  fingerprint: string | null;
  deadlineMs: number;
}

/** Owns the members of one share group and computes their assignments. The coordinator calls it. */
export class ShareGroup implements Group {
  readonly id: string;
  readonly kind = "share";
  readonly protocolType = "share";
  readonly hasPendingRequests = false;
  generation = 0;
  readonly #deps: Pick<GroupDeps<never>, "groupId" | "onResize"> & { topics: GroupTopics };
  readonly #members: GroupMembers<Member>;
  /**
   * For each topic, the index of each member among its subscribers. `null` if it must be
   * recomputed.
   */
  #indexes: Map<string, Map<Member, number>> | null = null;
  #bytes = 0;

  constructor(deps: Pick<GroupDeps<never>, "groupId" | "onResize"> & { topics: GroupTopics }) {
    this.id = deps.groupId;
    this.#deps = deps;
    this.#members = new GroupMembers(deps.groupId);
  }

  get state(): "empty" | "stable" {
    return this.isUnused ? "empty" : "stable";
  }

  get topics(): ReadonlySet<string> {
    return new Set(this.#memberIndexes.keys());
  }

  get memberCount(): number {
    return this.#members.size;
  }

  get isUnused(): boolean {
    return this.#members.size === 0;
  }

  /** An empty share group has no state to retain. */
  get isNew(): boolean {
    return this.isUnused;
  }

  get deadlineMs(): number {
    return this.#members.values().reduce(
      (ms, { deadlineMs }) => Math.min(ms, deadlineMs),
      Infinity,
    );
  }

  /** Handles a heartbeat, which may also join or leave the group. @throws {GroupError} */
  heartbeat(request: ShareHeartbeat, nowMs: number): ShareHeartbeatResult {
    const identity = { memberId: request.memberId, instanceId: null };
    if (request.epoch < 0) {
      this.leave(identity);
      return { epoch: request.epoch, assignment: null };
    }
    const member = request.epoch === 0 ? this.#join(request) : this.#members.mustFind(identity);
    if (request.epoch !== member.epoch && request.epoch !== member.previousEpoch) {
      throw new GroupError(
        "fencedEpoch",
        `member ${member.id} of group ${this.id} has epoch ${member.epoch}, ` +
          `not ${request.epoch}: rejoin the group`,
      );
    }
    if (request.topics !== null) this.#subscribe(member, request.topics);
    member.deadlineMs = nowMs + request.sessionMs;
    const slices = this.#slicesOf(member);
    const fingerprint = slices.map(({ topic, first, stride }) =>
      `${topic.id} ${topic.partitions} ${first} ${stride}`
    ).join();
    if (fingerprint !== member.fingerprint) {
      member.fingerprint = fingerprint;
      member.previousEpoch = request.epoch;
      member.epoch = ++this.generation;
    }
    const isKnown = request.epoch === member.epoch && request.topics === null;
    return { epoch: member.epoch, assignment: isKnown ? null : this.#assignmentOf(member) };
  }

  #join({ clientHost, clientId, memberId: id, topics }: ShareHeartbeat): Member {
    if (id === "" || topics === null) {
      const missing = id === "" ? "a member id" : "a topic subscription";
      throw new GroupError("invalidRequest", `${missing} is required to join group ${this.id}`);
    }
    if (this.#members.has(id)) this.leave({ memberId: id, instanceId: null });
    if (this.#members.size >= MEMBERS_MAX) {
      const text = `group ${this.id} has reached its limit of ${MEMBERS_MAX} members`;
      throw new GroupError("full", text);
    }
    const member: Member = {
      id,
      instanceId: null,
      clientId,
      clientHost,
      rebalanceTimeoutMs: 0,
      topics,
      epoch: 0,
      previousEpoch: 0,
      fingerprint: null,
      deadlineMs: Infinity,
    };
    this.#resize(bytesOf(member));
    this.#members.add(member);
    return member;
  }

  #subscribe(member: Member, topics: readonly string[]): void {
    if (topics.join() === member.topics.join()) return;
    this.#resize(bytesOf({ ...member, topics }) - bytesOf(member));
    member.topics = topics;
  }

  #resize(moreBytes: number): void {
    const bytesMax = GROUP_BYTES_MAX + MEMBERS_MAX * MEMBER_BYTES;
    if (moreBytes > 0 && this.#bytes + moreBytes > bytesMax) {
      const text =
        `the subscriptions of group ${this.id} exceed ${bytesMax} bytes: use fewer members or topics`;
      throw new GroupError("full", text);
    }
    this.#deps.onResize(this.#bytes + moreBytes);
    this.#bytes += moreBytes;
    this.#indexes = null;
  }

  get #memberIndexes(): Map<string, Map<Member, number>> {
    if (this.#indexes !== null) return this.#indexes;
    const all = new Map<string, Map<Member, number>>();
    this.#indexes = all;
    for (const member of this.#members.values()) {
      for (const topic of new Set(member.topics)) {
        const indexes = all.getOrInsert(topic, new Map());
        indexes.set(member, indexes.size);
      }
    }
    return all;
  }

  /**
   * Assigns every `stride`-th partition, starting at `first`. If members outnumber partitions, they
   * share them.
   */
  #slicesOf(member: Member): { topic: SubscribedTopic; first: number; stride: number }[] {
    return [...new Set(member.topics)].flatMap((name) => {
      const topic = this.#deps.topics.find(name);
      const indexes = this.#memberIndexes.get(name)!;
      if (topic === undefined) return [];
      const stride = Math.min(indexes.size, topic.partitions);
      return [{ topic, first: indexes.get(member)! % stride, stride }];
    });
  }

  #assignmentOf(member: Member): SharedTopic[] {
    return this.#slicesOf(member).map(({ first, stride, topic: { id, name, partitions } }) => {
      const length = Math.ceil((partitions - first) / stride);
      return { id, name, partitions: Array.from({ length }, (_, at) => first + at * stride) };
    });
  }

  leave(identity: MemberIdentity): void {
    const member = this.#members.mustFind(identity);
    this.#members.remove(member);
    this.#resize(-bytesOf(member));
    this.generation++;
  }

  tick(nowMs: number): void {
    for (const { deadlineMs, id } of this.#members.values()) {
      if (deadlineMs <= nowMs) this.leave({ memberId: id, instanceId: null });
    }
  }

  validateCommit(): void {
    throw new GroupError(
      "unknownGroup",
      `${this.id} is a share group: it has no committed offsets`,
    );
  }

  validateOwnership(): void {}

  mustBeMember(): void {
    this.validateCommit();
  }

  close(): void {}

  describe(): DescribedShare {
    const members = [...this.#members.values()].map((member) => {
      const partitions = this.#assignmentOf(member)
        .map(({ name, partitions }) => [name, partitions] as const);
      return { ...infoOf(member), epoch: member.epoch, topics: member.topics, partitions };
    });
    return { kind: "share", state: this.state, epoch: this.generation, members };
  }
}

function bytesOf({ clientId, id, topics }: Member): number {
  return topics.reduce(
    (sum, { length }) => sum + length + 100,
    MEMBER_BYTES + id.length + clientId.length,
  );
}
