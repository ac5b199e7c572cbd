/**
 * The members of a share group (KIP-932). They work on the queues of the group's name (`queues/`). Assignments only spread
 * them over the partitions: nobody owns one, and nobody waits for another member. So nothing is saved. After a change of the
 * coordinator, members join again.
 *
 * @module
 */

import type { SubscribedTopic } from "./assignor.ts";
import type { GroupTopics } from "./consumer_group.ts";
import type { DescribedShare, MemberInfo } from "./described_group.ts";
import {
  type Group,
  GROUP_BYTES_MAX,
  GroupMembers,
  type GroupParts,
  MEMBER_BYTES,
  type MemberIdentity,
  MEMBERS_MAX,
} from "./group.ts";
import { GroupError } from "./group_error.ts";

/** A member joins with epoch 0, leaves with −1, and otherwise names the last one that it was told. */
export interface ShareHeartbeat extends Pick<MemberInfo, "clientHost" | "clientId"> {
  readonly memberId: string;
  readonly epoch: number;
  /** `null`: as before. */
  readonly topics: readonly string[] | null;
  /** It is removed after so long without a heartbeat, milliseconds. */
  readonly sessionMs: number;
}

/** The partitions of one topic that a member takes messages from. */
export interface SharedTopic extends Pick<SubscribedTopic, "id" | "name"> {
  readonly partitions: readonly number[];
}

/** What a member is told. */
export interface ShareHeartbeatResult {
  readonly epoch: number;
  /** `null`: as before. */
  readonly assignment: readonly SharedTopic[] | null;
}

interface Member extends MemberInfo {
  topics: readonly string[];
  epoch: number;
  /** It may name this one, too: the answer with the next one may be lost. */
  previousEpoch: number;
  /** What it was told: a text that differs if the assignment does. */
  told: string | null;
  deadlineMs: number;
}

/** See the top of this file. */
export class ShareGroup implements Group {
  readonly id: string;
  readonly kind = "share";
  readonly protocolType = "share";
  readonly hasWaiting = false;
  generation = 0;
  readonly #parts: Pick<GroupParts<never>, "groupId" | "onResize"> & { topics: GroupTopics };
  readonly #members: GroupMembers<Member>;
  /** By topic: the place of each member that subscribes to it. `null`: to be computed. */
  #places: Map<string, Map<Member, number>> | null = null;
  #bytes = 0;

  constructor(parts: Pick<GroupParts<never>, "groupId" | "onResize"> & { topics: GroupTopics }) {
    this.id = parts.groupId;
    this.#parts = parts;
    this.#members = new GroupMembers(parts.groupId);
  }

  get state(): "empty" | "stable" {
    return this.isUnused ? "empty" : "stable";
  }

  get topics(): ReadonlySet<string> {
    return new Set(this.#allPlaces.keys());
  }

  get memberCount(): number {
    return this.#members.size;
  }

  get isUnused(): boolean {
    return this.#members.size === 0;
  }

  /** Without members there is nothing to remember. */
  get isNew(): boolean {
    return this.isUnused;
  }

  get deadlineMs(): number {
    return this.#members.values().reduce(
      (ms, { deadlineMs }) => Math.min(ms, deadlineMs),
      Infinity,
    );
  }

  /** @throws {GroupError} */
  heartbeat(beat: ShareHeartbeat, nowMs: number): ShareHeartbeatResult {
    const identity = { memberId: beat.memberId, instanceId: null };
    if (beat.epoch < 0) {
      this.leave(identity);
      return { epoch: beat.epoch, assignment: null };
    }
    const member = beat.epoch === 0 ? this.#join(beat) : this.#members.mustFind(identity);
    if (beat.epoch !== member.epoch && beat.epoch !== member.previousEpoch) {
      throw new GroupError(
        "fencedEpoch",
        `the member's epoch is ${member.epoch}, not ${beat.epoch}`,
      );
    }
    if (beat.topics !== null) this.#subscribe(member, beat.topics);
    member.deadlineMs = nowMs + beat.sessionMs;
    const shares = this.#sharesOf(member);
    const told = shares.map(({ topic, place, of }) =>
      `${topic.id} ${topic.partitions} ${place} ${of}`
    ).join();
    if (told !== member.told) {
      Object.assign(member, { told, previousEpoch: beat.epoch, epoch: ++this.generation });
    }
    const isKnown = beat.epoch === member.epoch && beat.topics === null;
    return { epoch: member.epoch, assignment: isKnown ? null : this.#assignmentOf(member) };
  }

  #join({ clientHost, clientId, memberId: id, topics }: ShareHeartbeat): Member {
    if (id === "" || topics === null) {
      throw new GroupError("invalidRequest", "a member joins with its id and its topics");
    }
    if (this.#members.has(id)) this.leave({ memberId: id, instanceId: null });
    if (this.#members.size >= MEMBERS_MAX) {
      throw new GroupError("full", `${this.id} has ${MEMBERS_MAX} members, which is the limit`);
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
      told: null,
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
    if (moreBytes > 0 && this.#bytes + moreBytes > GROUP_BYTES_MAX + MEMBERS_MAX * MEMBER_BYTES) {
      throw new GroupError("full", `the members of ${this.id} subscribe to too many topics`);
    }
    this.#parts.onResize(this.#bytes + moreBytes);
    this.#bytes += moreBytes;
    this.#places = null;
  }

  get #allPlaces(): Map<string, Map<Member, number>> {
    if (this.#places !== null) return this.#places;
    const all = this.#places = new Map<string, Map<Member, number>>();
    for (const member of this.#members.values()) {
      for (const topic of new Set(member.topics)) {
        const places = all.get(topic) ?? new Map<Member, number>();
        all.set(topic, places.set(member, places.size));
      }
    }
    return all;
  }

  /** Of each topic the member has every `of`th partition, from `place` on. More members than partitions share them. */
  #sharesOf(member: Member): { topic: SubscribedTopic; place: number; of: number }[] {
    return [...new Set(member.topics)].flatMap((name) => {
      const topic = this.#parts.topics.find(name), places = this.#allPlaces.get(name)!;
      if (topic === undefined) return [];
      const of = Math.min(places.size, topic.partitions);
      return [{ topic, place: places.get(member)! % of, of }];
    });
  }

  #assignmentOf(member: Member): SharedTopic[] {
    return this.#sharesOf(member).map(({ of, place, topic: { id, name, partitions } }) => {
      const length = Math.ceil((partitions - place) / of);
      return { id, name, partitions: Array.from({ length }, (_, at) => place + at * of) };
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

  mustAllowCommit(): void {
    throw new GroupError("unknownGroup", `${this.id} is a share group, which has no offsets`);
  }

  mustOwn(): void {}

  mustBeMember(): void {
    this.mustAllowCommit();
  }

  close(): void {}

  describe(): DescribedShare {
    const members = [...this.#members.values()].map((member) => {
      const { clientHost, clientId, epoch, id, instanceId, rebalanceTimeoutMs, topics } = member;
      const partitions = this.#assignmentOf(member)
        .map(({ name, partitions }) => [name, partitions] as const);
      return {
        id,
        instanceId,
        clientId,
        clientHost,
        rebalanceTimeoutMs,
        epoch,
        topics,
        partitions,
      };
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
