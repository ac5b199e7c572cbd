/**
 * A consumer group by the protocol of KIP-848: a pure state machine. The coordinator decides who consumes what, and each
 * member follows with its heartbeats, without waiting for the others:
 *
 * 1. Who joins, leaves or subscribes to something else changes the target assignment. That begins a new epoch.
 * 2. A member that has partitions which others shall have is told so by its next heartbeat. It stays in its epoch.
 * 3. When it no longer owns them, it enters the new epoch.
 * 4. A member in the new epoch gets its partitions as soon as nobody else has them.
 *
 * ⛔ A partition has at most one owner, and only that one commits offsets for it. So nobody is told of a partition
 * before the change of owner is durable: the next coordinator must know it, too.
 *
 * Text clients use the same protocol.
 *
 * @module
 */

import { type SettingValues, valueOf } from "../../common/mod.ts";
import { parsePartitionName } from "../../metadata/mod.ts";
import { GROUP_SETTINGS } from "../queues/mod.ts";
import {
  type Assignor,
  ASSIGNORS,
  assignPartitions,
  parsePartitionId,
  type PartitionId,
  type SubscribedTopic,
} from "./assignor.ts";
import {
  CONSUMER,
  type DescribedConsumers,
  type MemberInfo,
  type TopicPartitions,
} from "./described_group.ts";
import {
  type Group,
  GROUP_BYTES_MAX,
  GroupMembers,
  type GroupParts,
  infoOf,
  MEMBER_BYTES,
  type MemberIdentity,
  type MemberOfGeneration,
  MEMBERS_MAX,
  mostNamed,
  type Reply,
} from "./group.ts";
import { GroupError, unsaved } from "./group_error.ts";

/** The time between two heartbeats of a member that waits for partitions which others give up, milliseconds. */
const WAITING_HEARTBEAT_MS = 500;

/**
 * Sharing the partitions of a large group takes long, so it isn't done anew for each of many members that come together:
 * there is a pause for each member beyond so many, milliseconds.
 */
const PAUSE = { fromMembers: 100, msPerMember: 0.5 };

const ALL: TopicFilter = () => true;

/** Instead of an epoch: the member joins. */
export const JOINS = 0;
/** Instead of an epoch: the member leaves. */
export const LEAVES = -1;
/** Instead of an epoch: a static member leaves, and will come back soon. It keeps its partitions. */
export const RESTARTS = -2;

/** A heartbeat. `null`: the same as before. */
export interface ConsumerHeartbeat extends MemberIdentity {
  readonly clientId: string;
  readonly clientHost: string;
  readonly epoch: number;
  /** How long it may take to give up partitions. */
  readonly rebalanceTimeoutMs: number | null;
  readonly topics: readonly string[] | null;
  /** A regular expression for names of topics; "": none. */
  readonly pattern: string | null;
  readonly assignor: string | null;
  /** The partitions that it has now. */
  readonly owned: readonly PartitionId[] | null;
  /** Which topics the regular expression can find for the member's user. Without this: all. */
  readonly isVisible?: TopicFilter;
}

/** Says whether a user may see a topic. Another function stands for other rights. */
export type TopicFilter = (topic: string) => boolean;

/** What a member is told. */
export interface HeartbeatResult {
  readonly memberId: string;
  readonly epoch: number;
  /** When the next heartbeat should come. */
  readonly heartbeatMs: number;
  /** The partitions that it may consume; `null`: the same as before. */
  readonly partitions: readonly PartitionId[] | null;
}

/** The topics of the cluster, as the group sees them. */
export interface GroupTopics {
  /** Grows whenever the answers of the other methods may have changed. */
  readonly version: number;
  find(name: string): SubscribedTopic | undefined;
  /** The names of the topics that match a regular expression; `null`: they aren't known yet. */
  matching(pattern: string): readonly string[] | null;
}

/**
 * The state of the group, as its coordinator saves it for the next one. Who shall own what isn't in it: the next coordinator
 * computes it again.
 */
export interface SavedConsumers {
  readonly kind: "consumer";
  readonly epoch: number;
  readonly members: readonly SavedConsumer[];
}

/** One member. */
export interface SavedConsumer extends Readonly<MemberInfo> {
  readonly topics: readonly string[];
  readonly pattern: string;
  readonly assignor: string;
  readonly epoch: number;
  /** Its partitions, with the epochs since which it owns them. */
  readonly partitions: readonly (readonly [id: PartitionId, since: number])[];
}

/** What the machine is made from. */
export interface ConsumerGroupParts extends GroupParts<SavedConsumers> {
  readonly topics: GroupTopics;
  /** The settings that the group was given, if any. */
  readonly settings?: () => SettingValues | undefined;
}

/** What a member subscribes to. */
interface Subscription {
  readonly topics: readonly string[];
  readonly pattern: string;
}

interface Member extends MemberInfo {
  subscription: Subscription;
  /** See {@link ConsumerHeartbeat}. `null`: it has sent no heartbeat to this coordinator. */
  isVisible: TopicFilter | null;
  /** What it subscribes to, as far as it exists. */
  topics: readonly SubscribedTopic[];
  assignor: string;
  /** {@link RESTARTS} while it does. */
  epoch: number;
  /** The partitions that it owns, with the epochs since which it does. */
  readonly partitions: Map<PartitionId, number>;
  /** What it shall own. */
  target: ReadonlySet<PartitionId>;
  /** Some of that belongs to others yet. */
  isWaiting: boolean;
  /** What it was told last; `null`: unknown. */
  told: ReadonlySet<PartitionId> | null;
  expiresMs: number;
  /** When it is removed unless it has given up what isn't its own anymore. */
  revokeByMs: number;
}

/** One group. Requests that can't be done throw a {@link GroupError}. */
export class ConsumerGroup implements Group {
  readonly kind = "consumer";
  readonly protocolType = CONSUMER;
  readonly id: string;
  readonly #parts: ConsumerGroupParts;
  readonly #members: GroupMembers<Member>;
  readonly #owners: Map<PartitionId, Member> = new Map();
  #epoch: number;
  /** As of when the members' topics were looked up. */
  #topicsVersion = -1;
  #patterns: Set<string> = new Set();
  /** Something has changed since the targets were computed. */
  #isOutdated = false;
  /** When they may be computed again. */
  #targetableMs = -Infinity;
  #deadlineMs = Infinity;
  #wasUsed: boolean;
  #isUnsaved = false;
  #isSaving = false;
  /** Called when all that has changed is durable. */
  #waiting: ((error: Error | null) => void)[] = [];

  /** `generation`: that of the group of the other kind that was here before. */
  constructor(parts: ConsumerGroupParts, generation: number = 0) {
    this.id = parts.groupId;
    this.#parts = parts;
    this.#members = new GroupMembers(parts.groupId);
    this.#epoch = generation + 1;
    this.#wasUsed = generation > 0;
  }

  /** Continues where the last coordinator has saved the group. Its members go on as if nothing had happened. */
  static restore(parts: ConsumerGroupParts, record: SavedConsumers, nowMs: number): ConsumerGroup {
    const group = new ConsumerGroup(parts, record.epoch - 1);
    for (const { partitions, topics, pattern, ...saved } of record.members) {
      group.#put({
        ...saved,
        subscription: { topics, pattern },
        isVisible: null,
        topics: [],
        partitions: new Map(partitions),
        target: new Set(partitions.map(([id]) => id)),
        isWaiting: false,
        told: null,
        expiresMs: nowMs + group.#sessionMs,
        revokeByMs: Infinity,
      });
      if (pattern !== "") group.#patterns.add(pattern);
    }
    group.#wasUsed = true;
    group.#deadlineMs = nowMs + group.#sessionMs;
    return group;
  }

  get state(): "empty" | "reconciling" | "stable" {
    if (this.#members.size === 0) return "empty";
    return !this.#isOutdated &&
        [...this.#members.values()].every((member) => this.#isSettled(member))
      ? "stable"
      : "reconciling";
  }

  get generation(): number {
    return this.#epoch;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  get memberCount(): number {
    return this.#members.size;
  }

  get isUnused(): boolean {
    return this.#members.size === 0;
  }

  get isNew(): boolean {
    return this.isUnused && !this.#wasUsed;
  }

  /** Maybe nothing is due then: heartbeats don't move it. */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  /** The regular expressions of all members. */
  get patterns(): ReadonlySet<string> {
    return this.#patterns;
  }

  get topics(): Set<string> {
    const members = [...this.#members.values()];
    return new Set(members.flatMap(({ subscription, topics }) => [
      ...subscription.topics,
      ...topics.map(({ name }) => name),
    ]));
  }

  /** How most members want partitions to be shared. */
  get assignor(): Assignor {
    const names = this.#members.values().map(({ assignor }) => assignor);
    const name = mostNamed(names.filter((assignor) => assignor !== ""));
    return ASSIGNORS.find((assignor) => assignor === name) ?? ASSIGNORS[0]!;
  }

  /** What is saved. */
  get record(): SavedConsumers {
    return {
      kind: "consumer",
      epoch: this.#epoch,
      members: [...this.#members.values()].map((member) => ({
        ...infoOf(member),
        ...member.subscription,
        assignor: member.assignor,
        epoch: member.epoch,
        partitions: [...member.partitions],
      })),
    };
  }

  describe(nameOf: (partition: PartitionId) => string | null): DescribedConsumers {
    return describeConsumers(this, nameOf);
  }

  /** What a member shall own when the group is stable. */
  targetOf(memberId: string): Iterable<PartitionId> {
    return this.#members.get(memberId)?.target ?? [];
  }

  /** A member joins, leaves, or says that it is there. It is answered when what it is told is durable. */
  heartbeat(request: ConsumerHeartbeat, reply: Reply<HeartbeatResult>, nowMs: number): void {
    mustBeValid(request);
    const { epoch } = request;
    if (epoch < JOINS) {
      const member = this.#members.mustFind(request);
      if (epoch === LEAVES) this.#removeAll((each) => each === member, nowMs);
      else this.#pause(member, nowMs);
      const answer = { memberId: member.id, epoch, heartbeatMs: 0, partitions: null };
      return this.#whenSaved((error) => reply(error ?? answer));
    }
    const member = epoch === JOINS ? this.#join(request) : this.#members.mustFind(request);
    const isCurrent = epoch === JOINS || this.#takeEpoch(member, request);
    member.expiresMs = nowMs + this.#sessionMs;
    this.#deadlineMs = Math.min(this.#deadlineMs, member.expiresMs);
    this.#update(member, request);
    if (this.#isOutdated) this.#maybeRetarget(nowMs);
    const owned = request.owned === null ? null : new Set(request.owned);
    if (isCurrent) this.#reconcile(member, { owned, nowMs });
    const answer = this.#responseTo(member, owned);
    this.#whenSaved((error) => reply(error ?? answer));
  }

  leave(identity: MemberIdentity, nowMs: number): void {
    const member = this.#members.mustFindLeaving(identity);
    this.#removeAll((each) => each === member, nowMs);
  }

  mustAllowCommit({ generation, ...identity }: MemberOfGeneration, nowMs: number): void {
    if (generation < 0 && this.isUnused) return;
    const member = this.#members.mustFind(identity);
    if (generation < 0 || generation > this.#epoch) throw this.#stale(member, generation);
    member.expiresMs = Math.max(member.expiresMs, nowMs + this.#sessionMs);
  }

  /**
   * ⛔ A member commits what it owns, and has owned since the epoch that it names: a partition may have been given to
   * others meanwhile, and back. In its present epoch it may also commit what nobody owns.
   *
   * @throws {GroupError}
   */
  mustOwn({ generation, memberId }: MemberOfGeneration, partition: PartitionId): void {
    const member = this.#members.get(memberId);
    if (member === undefined) return; // nobody is in the group
    const since = member.partitions.get(partition);
    const isAllowed = since === undefined
      ? !this.#owners.has(partition) && generation >= member.epoch
      : generation >= since;
    if (!isAllowed) throw this.#stale(member, generation);
  }

  mustBeMember({ generation, ...identity }: MemberOfGeneration): void {
    const member = this.#members.mustFind(identity);
    if (generation < member.epoch || generation > this.#epoch) {
      throw this.#stale(member, generation);
    }
  }

  /** Removes members that are silent, or don't give up what others shall have. */
  tick(nowMs: number): void {
    const isDue = ({ expiresMs, revokeByMs }: Member) => Math.min(expiresMs, revokeByMs) <= nowMs;
    this.#removeAll(isDue, nowMs);
    this.#deadlineMs = Infinity;
    for (const { expiresMs, revokeByMs } of this.#members.values()) {
      this.#deadlineMs = Math.min(this.#deadlineMs, expiresMs, revokeByMs);
    }
    if (this.#isUnsaved) this.#save();
  }

  close(reason: Error): void {
    for (const done of this.#waiting.splice(0)) done(reason);
  }

  #join(request: ConsumerHeartbeat): Member {
    const { instanceId } = request;
    const id = request.memberId || this.#parts.newId();
    const replaced = this.#members.withInstanceId(instanceId);
    if (replaced !== undefined && replaced.id !== id) {
      return this.#replace(replaced, { ...request, memberId: id });
    }
    const known = this.#members.get(id);
    if (known !== undefined) {
      known.told = null;
      return known;
    }
    this.#mustHaveCapacity({ topics: request.topics ?? [], pattern: request.pattern ?? "" });
    const member = memberFrom({ ...request, memberId: id });
    this.#put(member);
    this.#isUnsaved = this.#wasUsed = true;
    return member;
  }

  /** A new process takes the place of a static member that has left for a moment. */
  #replace(old: Member, request: ConsumerHeartbeat): Member {
    if (old.epoch !== RESTARTS) {
      const text = `the instance id ${old.instanceId} is in use by another member of ${this.id}`;
      throw new GroupError("unreleasedInstance", text);
    }
    const member = { ...memberFrom(request), target: old.target };
    this.#members.remove(old);
    this.#put(member);
    for (const partition of old.partitions.keys()) this.#own(member, partition);
    this.#isUnsaved = true;
    return member;
  }

  #pause(member: Member, nowMs: number): void {
    member.epoch = RESTARTS;
    member.expiresMs = nowMs + this.#sessionMs;
    member.revokeByMs = Infinity;
    this.#isUnsaved = true;
  }

  /**
   * Returns whether the member has heard what it was told last. Otherwise the answer was lost, and it is told again.
   * ⛔ Then it may not have heard of partitions that it doesn't name: they aren't given up.
   */
  #takeEpoch(member: Member, { epoch, owned }: ConsumerHeartbeat): boolean {
    if (epoch > this.#epoch || member.epoch === RESTARTS) throw this.#fenced(member, epoch);
    if (epoch < member.epoch) {
      const isLost = owned?.every((partition) => member.partitions.has(partition)) ?? false;
      if (!isLost) throw this.#fenced(member, epoch);
      return false;
    }
    // The last coordinator has told it a newer epoch, which it saved only where partitions changed hands.
    member.epoch = epoch;
    return true;
  }

  /** Takes over what the member says about itself. */
  #update(member: Member, request: ConsumerHeartbeat): void {
    member.clientId = request.clientId;
    member.clientHost = request.clientHost;
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs ?? member.rebalanceTimeoutMs;
    const { assignor, subscription } = member;
    const topics = request.topics ?? subscription.topics;
    const pattern = request.pattern ?? subscription.pattern;
    const isOther = pattern !== subscription.pattern || !haveSameItems(topics, subscription.topics);
    if (isOther) this.#mustHaveCapacity({ topics, pattern }, member);
    member.assignor = request.assignor ?? assignor;
    const isChanged = isOther || member.assignor !== assignor;
    if (isChanged) {
      member.subscription = { topics: [...new Set(topics)].sort(), pattern };
      if (pattern !== "") this.#patterns.add(pattern);
      this.#isUnsaved = true;
    }
    const { isVisible = ALL } = request;
    const canDescribeOthers = pattern !== "" && isVisible !== member.isVisible;
    member.isVisible = isVisible;
    const isOld = this.#topicsVersion !== this.#parts.topics.version;
    if (isChanged || canDescribeOthers || member.epoch === JOINS || isOld) this.#isOutdated = true;
  }

  #lookUpTopics(): void {
    const { topics: source } = this.#parts;
    this.#topicsVersion = source.version;
    this.#patterns = new Set();
    // Members with the same subscription and rights share the result.
    const found = new Map<TopicFilter, Map<string, readonly SubscribedTopic[]>>();
    for (const member of this.#members.values()) {
      const { pattern, topics } = member.subscription;
      if (pattern !== "") this.#patterns.add(pattern);
      const isVisible = pattern === "" ? ALL : member.isVisible ?? this.#ownedBy(member);
      const known = found.get(isVisible) ?? new Map<string, readonly SubscribedTopic[]>();
      found.set(isVisible, known);
      const key = JSON.stringify(member.subscription);
      let topicsOfKey = known.get(key);
      if (topicsOfKey === undefined) {
        const matching = pattern === "" ? [] : source.matching(pattern) ?? [];
        const names = new Set([...topics, ...matching.filter(isVisible)]);
        topicsOfKey = [...names].flatMap((name) => source.find(name) ?? []);
        known.set(key, topicsOfKey);
      }
      member.topics = topicsOfKey;
    }
  }

  /** ⛔ Until a member says who it is, it keeps the topics that it has, and gets no others: they may be secret. */
  #ownedBy({ partitions }: Member): TopicFilter {
    const ids = new Set([...partitions.keys()].map((id) => parsePartitionId(id).topicId));
    return (name) => ids.has(this.#parts.topics.find(name)?.id ?? "");
  }

  /** Computes who shall own what. If that changes, a new epoch begins. */
  #maybeRetarget(nowMs: number): void {
    if (nowMs < this.#targetableMs) return;
    // ⛔ Otherwise members would have to give up topics only because a new coordinator doesn't know them yet.
    if ([...this.#patterns].some((pattern) => this.#parts.topics.matching(pattern) === null)) {
      return;
    }
    const more = Math.max(0, this.#members.size - PAUSE.fromMembers);
    this.#targetableMs = nowMs + more * PAUSE.msPerMember;
    this.#isOutdated = false;
    this.#lookUpTopics();
    const members = [...this.#members.values()];
    const subscribers = members.map(({ id, target, topics }) => ({
      id,
      topics,
      partitions: target,
    }));
    const assignment = assignPartitions(subscribers, this.assignor);
    const isSame = members.every(({ id, target }) => areSame(assignment.get(id)!, target));
    if (isSame) return;
    for (const member of members) member.target = assignment.get(member.id)!;
    this.#epoch++;
    this.#isUnsaved = true;
  }

  #reconcile(
    member: Member,
    { owned, nowMs }: { owned: ReadonlySet<PartitionId> | null; nowMs: number },
  ): void {
    if (member.epoch === this.#epoch && !member.isWaiting) return;
    const surplus = [...member.partitions.keys()].filter((each) => !member.target.has(each));
    const isKept = surplus.some((partition) => owned === null || owned.has(partition));
    if (isKept) {
      member.revokeByMs = Math.min(member.revokeByMs, nowMs + member.rebalanceTimeoutMs);
      this.#deadlineMs = Math.min(this.#deadlineMs, member.revokeByMs);
      return;
    }
    member.revokeByMs = Infinity;
    for (const partition of surplus) this.#release(member, partition);
    member.epoch = this.#epoch;
    member.isWaiting = false;
    for (const partition of member.target) {
      const owner = this.#owners.get(partition);
      if (owner === undefined) this.#own(member, partition);
      else if (owner !== member) member.isWaiting = true;
    }
  }

  /** A member without a heartbeat for so long is removed. */
  get #sessionMs(): number {
    return valueOf(GROUP_SETTINGS.consumerSessionMs, this.#parts.settings?.() ?? {});
  }

  #responseTo(member: Member, owned: ReadonlySet<PartitionId> | null): HeartbeatResult {
    const { id: memberId, epoch, isWaiting } = member;
    const heartbeatMs = Math.min(
      isWaiting || this.#isOutdated ? WAITING_HEARTBEAT_MS : Infinity,
      valueOf(GROUP_SETTINGS.consumerHeartbeatMs, this.#parts.settings?.() ?? {}),
      Math.floor(this.#sessionMs / 2),
    );
    const partitions = new Set(
      [...member.partitions.keys()].filter((partition) => member.target.has(partition)),
    );
    // If it has something else, it has missed an answer.
    const hasMissed = owned !== null && !areSame(partitions, owned);
    const isNews = hasMissed || member.told === null || !areSame(partitions, member.told);
    member.told = partitions;
    return { memberId, epoch, heartbeatMs, partitions: isNews ? [...partitions] : null };
  }

  #isSettled(member: Member): boolean {
    return member.epoch === this.#epoch && !member.isWaiting &&
      member.partitions.size === member.target.size;
  }

  #own(member: Member, partition: PartitionId): void {
    member.partitions.set(partition, this.#epoch);
    this.#owners.set(partition, member);
    this.#isUnsaved = true;
  }

  #release(member: Member, partition: PartitionId): void {
    member.partitions.delete(partition);
    if (this.#owners.get(partition) === member) this.#owners.delete(partition);
    this.#isUnsaved = true;
  }

  #put(member: Member): void {
    this.#members.add(member);
    for (const partition of member.partitions.keys()) this.#owners.set(partition, member);
  }

  #removeAll(isMeant: (member: Member) => boolean, nowMs: number): void {
    const removed = [...this.#members.values()].filter(isMeant);
    if (removed.length === 0) return;
    for (const member of removed) {
      for (const partition of [...member.partitions.keys()]) this.#release(member, partition);
      this.#members.remove(member);
    }
    this.#isUnsaved = this.#isOutdated = true;
    this.#maybeRetarget(nowMs);
  }

  /**
   * ⛔ All subscriptions are written as one record. One that is too long for a message between nodes would block the topic
   * of all groups. `member`: who subscribes, if it is in the group already.
   */
  #mustHaveCapacity(wanted: Subscription, member?: Member): void {
    let lengthChars = lengthOf(wanted);
    let members = 1;
    for (const other of this.#members.values()) {
      if (other === member) continue;
      lengthChars += lengthOf(other.subscription);
      members++;
    }
    if (members > MEMBERS_MAX || lengthChars > GROUP_BYTES_MAX / 4) {
      throw new GroupError("full", `${this.id} has no room for another member or more topics`);
    }
    this.#parts.onResize(lengthChars + members * MEMBER_BYTES);
  }

  #fenced({ epoch, id }: Member, named: number): GroupError {
    const text = `${id} is in epoch ${epoch} of ${this.id}, not in ${named}: join again`;
    return new GroupError("fencedEpoch", text);
  }

  #stale({ epoch, id }: Member, named: number): GroupError {
    const text = `${id} is in epoch ${epoch} of ${this.id}, and doesn't own this since ${named}`;
    return new GroupError("staleEpoch", text);
  }

  /** Calls `done` when all that has changed up to now is durable. */
  #whenSaved(done: (error: Error | null) => void): void {
    if (!this.#isUnsaved && !this.#isSaving) return done(null);
    this.#waiting.push(done);
    this.#save();
  }

  /** There is one write at a time, with everything that has changed since the one before. */
  #save(): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#isUnsaved = false;
    const answered = this.#waiting.splice(0);
    this.#parts.save(this.record, (_, error) => {
      this.#isSaving = false;
      if (error !== null) this.#isUnsaved = true;
      const refusal = error === null ? null : unsaved(error);
      for (const done of answered) done(refusal);
      if (this.#waiting.length === 0) return;
      if (this.#isUnsaved) this.#save();
      else for (const done of this.#waiting.splice(0)) done(null);
    });
  }
}

function memberFrom(request: ConsumerHeartbeat): Member {
  const { clientHost, clientId, instanceId, memberId: id, rebalanceTimeoutMs } = request;
  return {
    id,
    instanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs: rebalanceTimeoutMs ?? 0,
    subscription: { topics: [], pattern: "" },
    isVisible: null,
    topics: [],
    assignor: "",
    epoch: JOINS,
    partitions: new Map(),
    target: new Set(),
    isWaiting: false,
    told: null,
    expiresMs: Infinity,
    revokeByMs: Infinity,
  };
}

/** The rules are those of Kafka, whose clients keep them. @throws {GroupError} */
function mustBeValid(request: ConsumerHeartbeat): void {
  const { assignor, epoch, instanceId, memberId, owned, pattern, rebalanceTimeoutMs, topics } =
    request;
  const problem = epoch < RESTARTS
    ? `there is no epoch ${epoch}`
    : epoch !== JOINS && memberId === ""
    ? "a member has an id"
    : epoch === RESTARTS && instanceId === null
    ? "only a member with an instance id can come back"
    : epoch === JOINS && rebalanceTimeoutMs === null
    ? "who joins says how long it may take to give up partitions"
    : epoch === JOINS && (owned === null || owned.length > 0)
    ? "who joins has no partitions"
    : epoch === JOINS && topics === null && pattern === null
    ? "who joins names topics"
    : null;
  if (problem !== null) throw new GroupError("invalidRequest", problem);
  if (assignor === null || ASSIGNORS.some((known) => known === assignor)) return;
  const text = `there is no assignor ${assignor}: choose one of ${ASSIGNORS.join(", ")}`;
  throw new GroupError("unsupportedAssignor", text);
}

function lengthOf({ pattern, topics }: Subscription): number {
  return topics.reduce((sum, { length }) => sum + length, pattern.length);
}

function areSame<T>(a: ReadonlySet<T>, b: ReadonlySet<T>): boolean {
  return a.size === b.size && a.isSubsetOf(b);
}

/** `sorted` has each item once. */
function haveSameItems(items: readonly string[], sorted: readonly string[]): boolean {
  if (items === sorted) return true;
  return areSame(new Set(items), new Set(sorted));
}

/** Describes a group of the other protocol. `nameOf`: the partition's name; `null`: its topic was deleted. */
export function describeConsumers(
  group: ConsumerGroup,
  nameOf: (partition: PartitionId) => string | null,
): DescribedConsumers {
  const byTopic = (partitions: Iterable<PartitionId>): TopicPartitions => {
    const names = Array.from(partitions, nameOf).filter((name) => name !== null);
    const topics = Map.groupBy(names.map(parsePartitionName), ({ topic }) => topic);
    return Array.from(topics, ([topic, each]) => [topic, each.map(({ index }) => index)]);
  };
  return {
    kind: "consumer",
    state: group.state,
    protocolType: CONSUMER,
    epoch: group.generation,
    assignor: group.assignor,
    members: group.record.members.map(({ partitions, ...member }) => ({
      ...member,
      partitions: byTopic(partitions.map(([id]) => id)),
      target: byTopic(group.targetOf(member.id)),
    })),
  };
}
