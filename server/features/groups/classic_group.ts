/**
 * A consumer group by Kafka's classic protocol (KIP-62, 345, 394): a pure state machine. The members agree on who
 * consumes what in rounds, called rebalances. Each has two phases:
 *
 * | state | what happens | ends when |
 * | ----- | ------------ | --------- |
 * | `empty` | there are no members | somebody joins |
 * | `joining` | all members join again | all have, or the time is up: then those that are missing are removed |
 * | `syncing` | a new generation has begun. One member, the leader, assigns partitions to all | its assignments are durable |
 * | `stable` | members send heartbeats and commit offsets | a member joins, leaves or is silent for too long |
 *
 * Cooperative rebalancing (KIP-429) needs nothing more: it is in what members tell each other.
 *
 * @module
 */

import {
  type Agreement,
  type ClassicState,
  CONSUMER,
  describeClassic,
  type DescribedClassic,
  type MemberInfo,
  namedTopics,
  type SavedClassic,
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

/** Ways to assign partitions that a member may name. Clients know a few. */
const PROTOCOLS_MAX = 100;
/** Limits for the time without a heartbeat after which a member is removed, milliseconds. As in Kafka. */
const SESSION_TIMEOUT_MS = { min: 6000, max: 1_800_000 };

/** A way to assign partitions that a member knows, and what it tells the leader for it. */
export interface Protocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** The memory in which a request lies until it is answered. The group copies what it keeps of it. */
export interface HeldRequest {
  readonly bytes: number;
  /** Called when the bytes count in the share of the group's owner. */
  readonly onCounted: () => void;
}

/** A request to join. */
export interface JoinRequest extends MemberIdentity {
  readonly held?: HeldRequest;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  /** How long the others wait for it in a rebalance. */
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  /** The preferred ones first. */
  readonly protocols: readonly Protocol[];
  /** Whether it can join again with an id that it is given first. */
  readonly canRepeat: boolean;
  /** Whether it understands {@link Joined.skipAssignment}. */
  readonly canSkipAssignment: boolean;
}

/** What a member is told when the first phase has ended. */
export interface Joined extends Readonly<Agreement> {
  readonly memberId: string;
  /** For the leader: all members with what they say. */
  readonly members: readonly {
    readonly memberId: string;
    readonly instanceId: string | null;
    readonly metadata: Uint8Array;
  }[];
  /** The leader needn't assign anything: the assignment holds. */
  readonly skipAssignment: boolean;
}

/** A member's request for its assignment. */
export interface SyncRequest extends MemberOfGeneration {
  readonly held?: HeldRequest;
  /** `null`: the client's version doesn't say it. */
  readonly protocolType: string | null;
  readonly protocol: string | null;
  /** From the leader: what each member gets. */
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

/** What a member gets in the second phase. */
export interface Synced extends Readonly<Pick<Agreement, "protocol" | "protocolType">> {
  readonly assignment: Uint8Array;
}

/** What the machine is made from. */
export interface ClassicGroupParts extends GroupParts<SavedClassic> {
  /** How long the first members wait for others, milliseconds. */
  readonly initialDelayMs: () => number;
}

interface Member extends MemberInfo {
  sessionTimeoutMs: number;
  protocols: readonly Protocol[];
  assignment: Uint8Array;
  /** It waits for the end of the first phase. */
  joining: Reply<Joined> | null;
  /** It waits for its assignment. */
  syncing: Reply<Synced> | null;
  /** It has joined this generation, and hasn't asked for its assignment yet. */
  isAwaited: boolean;
  /** When it is removed, unless it sends something before. Doesn't count while it waits for an answer. */
  expiresMs: number;
}

const NOTHING = new Uint8Array(0);

/** One group. Requests that can't be done throw a {@link GroupError}. */
export class ClassicGroup implements Group {
  readonly kind = "classic";
  readonly id: string;
  readonly #parts: ClassicGroupParts;
  readonly #members: GroupMembers<Member>;
  /** Ids that were given out, with the time until which their members are awaited. */
  readonly #issuedMemberIds: Map<string, number> = new Map();
  #state: ClassicState = "empty";
  readonly #agreed: Agreement;
  /** When the phase ends at the latest. */
  #phaseEndsMs = Infinity;
  /** While the first members of an empty group wait for others: how much longer they may. */
  #initial: { leftMs: number; hasNew: boolean } | null = null;
  /** The generation whose assignments are being saved. */
  #savingGeneration = -1;

  /** `generation`: that of the group of the other kind that was here before. */
  constructor(parts: ClassicGroupParts, generation: number = 0) {
    this.id = parts.groupId;
    this.#parts = parts;
    this.#members = new GroupMembers(parts.groupId);
    this.#agreed = { generation, protocolType: "", protocol: "", leader: "" };
  }

  /** Continues where the last coordinator has saved the group. Its members go on as if nothing had happened. */
  static restore(parts: ClassicGroupParts, record: SavedClassic, nowMs: number): ClassicGroup {
    const group = new ClassicGroup(parts);
    const { generation, leader, members, protocol: name, protocolType } = record;
    Object.assign(group.#agreed, { generation, protocolType, protocol: name, leader });
    group.#state = members.length === 0 ? "empty" : "stable";
    for (const { assignment, metadata, ...member } of members) {
      const protocol = { name, metadata: Uint8Array.fromBase64(metadata) };
      group.#members.add({
        ...member,
        protocols: [protocol],
        assignment: Uint8Array.fromBase64(assignment),
        joining: null,
        syncing: null,
        isAwaited: false,
        expiresMs: nowMs + member.sessionTimeoutMs,
      });
    }
    return group;
  }

  get state(): ClassicState {
    return this.#state;
  }

  get generation(): number {
    return this.#agreed.generation;
  }

  get protocolType(): string {
    return this.#agreed.protocolType;
  }

  get topics(): Set<string> {
    const members = this.#agreed.protocolType === CONSUMER ? [...this.#members.values()] : [];
    return new Set(members.flatMap((member) => namedTopics(this.#metadataOf(member))));
  }

  get hasWaiting(): boolean {
    return [...this.#members.values()].some(isWaiting);
  }

  get memberCount(): number {
    return this.#members.size;
  }

  get isUnused(): boolean {
    return this.#state === "empty" && this.#issuedMemberIds.size === 0;
  }

  get isNew(): boolean {
    return this.isUnused && this.#agreed.generation === 0;
  }

  get deadlineMs(): number {
    let deadlineMs = this.#phaseEndsMs;
    for (const ms of this.#issuedMemberIds.values()) deadlineMs = Math.min(deadlineMs, ms);
    for (const member of this.#members.values()) {
      if (!isWaiting(member)) deadlineMs = Math.min(deadlineMs, member.expiresMs);
    }
    return deadlineMs;
  }

  /** What is saved. */
  get record(): SavedClassic {
    return {
      kind: "classic",
      ...this.#agreed,
      members: [...this.#members.values()].map((member) => ({
        ...infoOf(member),
        sessionTimeoutMs: member.sessionTimeoutMs,
        metadata: this.#metadataOf(member).toBase64(),
        assignment: member.assignment.toBase64(),
      })),
    };
  }

  describe(): DescribedClassic {
    return describeClassic(this.record, this.#state);
  }

  /** A member joins, for the first time or again. It is answered when the first phase ends. */
  join(request: JoinRequest, reply: Reply<Joined>, nowMs: number): void {
    const { memberId, instanceId, sessionTimeoutMs } = request;
    const { min, max } = SESSION_TIMEOUT_MS;
    if (!(sessionTimeoutMs >= min && sessionTimeoutMs <= max)) {
      const text = `the session timeout must be ${min} to ${max} ms, not ${sessionTimeoutMs}`;
      throw new GroupError("invalidSessionTimeout", text);
    }
    this.#mustFit(request);
    const replaced = this.#members.withInstanceId(instanceId);
    if (memberId === "" && replaced !== undefined) {
      this.#replace(replaced, request, { reply, nowMs });
    } else if (memberId === "" && instanceId === null && request.canRepeat) {
      this.#mustHaveCapacity(request);
      const id = this.#newId(request);
      this.#issuedMemberIds.set(id, nowMs + sessionTimeoutMs);
      throw new GroupError("memberIdRequired", "join again with this id", { memberId: id });
    } else if (memberId === "" || this.#issuedMemberIds.has(memberId)) {
      this.#mustHaveCapacity(request);
      this.#issuedMemberIds.delete(memberId);
      const id = memberId === "" ? this.#newId(request) : memberId;
      this.#add(memberFrom(request, { id, nowMs }), reply, nowMs);
    } else {
      this.#rejoin(this.#members.mustFind(request), request, { reply, nowMs });
    }
  }

  /** A member asks for its assignment. The leader brings those of all members. */
  sync(request: SyncRequest, reply: Reply<Synced>, nowMs: number): void {
    const member = this.#mustFindIn(request);
    const { protocol, protocolType } = request;
    if (
      (protocolType !== null && protocolType !== this.#agreed.protocolType) ||
      (protocol !== null && protocol !== this.#agreed.protocol)
    ) {
      const text = `the group uses ${this.#agreed.protocol} of ${this.#agreed.protocolType}`;
      throw new GroupError("inconsistentProtocol", text);
    }
    if (this.#state === "joining") throw rebalancing();
    member.isAwaited = false;
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "stable") return reply(this.#assignmentOf(member));
    member.syncing?.(rebalancing());
    member.syncing = reply;
    if (member.id === this.#agreed.leader && this.#savingGeneration !== this.#agreed.generation) {
      this.#assign(request.assignments);
    }
  }

  /** @throws {GroupError} also if the member must join again. */
  heartbeat(request: MemberOfGeneration, nowMs: number): void {
    const member = this.#mustFindIn(request);
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "joining") throw rebalancing();
  }

  leave(identity: MemberIdentity, nowMs: number): void {
    if (this.#issuedMemberIds.delete(identity.memberId)) return this.#maybeEndJoining(nowMs);
    const member = this.#members.mustFindLeaving(identity);
    this.#removeAll((each) => each === member, nowMs);
  }

  mustAllowCommit(request: MemberOfGeneration, nowMs: number): void {
    if (request.generation < 0 && this.#state === "empty") return;
    const member = this.#mustFindIn(request);
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "syncing") throw rebalancing();
  }

  /** Only the members know who consumes what. */
  mustOwn(): void {}

  /** Who reads offsets isn't asked who it is. */
  mustBeMember(): void {}

  /** Does what is due: removes silent members, and ends phases. */
  tick(nowMs: number): void {
    for (const [id, ms] of this.#issuedMemberIds) if (ms <= nowMs) this.#issuedMemberIds.delete(id);
    this.#removeAll((member) => !isWaiting(member) && member.expiresMs <= nowMs, nowMs);
    if (this.#phaseEndsMs <= nowMs) this.#endPhase(nowMs);
    this.#maybeEndJoining(nowMs);
  }

  close(reason: Error): void {
    for (const member of this.#members.values()) refuse(member, reason);
  }

  #endPhase(nowMs: number): void {
    if (this.#state === "joining") {
      if (this.#initial?.hasNew && this.#initial.leftMs > 0) this.#waitForOthers(nowMs);
      else this.#endJoining(nowMs);
      return;
    }
    this.#phaseEndsMs = Infinity;
    this.#removeAll(({ isAwaited }) => isAwaited, nowMs);
  }

  /** Members that start together should get their partitions in one rebalance. */
  #waitForOthers(nowMs: number): void {
    const initial = this.#initial!;
    const delayMs = Math.min(this.#parts.initialDelayMs(), initial.leftMs);
    this.#initial = { leftMs: initial.leftMs - delayMs, hasNew: false };
    this.#phaseEndsMs = nowMs + delayMs;
  }

  #add(member: Member, reply: Reply<Joined>, nowMs: number): void {
    this.#members.add(member);
    if (this.#initial !== null) this.#initial.hasNew = true;
    if (this.#members.size === 1) this.#agreed.leader = member.id;
    this.#joinNow(member, reply, nowMs);
  }

  #joinNow(member: Member, reply: Reply<Joined>, nowMs: number): void {
    member.joining?.(rebalancing());
    member.joining = reply;
    this.#rebalance(nowMs);
  }

  /** A new process takes the place of a static member. Where possible, the others don't notice. */
  #replace(
    old: Member,
    request: JoinRequest,
    { reply, nowMs }: { reply: Reply<Joined>; nowMs: number },
  ): void {
    this.#mustHaveCapacity(request, old);
    const text = `another member with the instance id ${old.instanceId} has joined`;
    refuse(old, new GroupError("fencedInstance", text));
    const member = memberFrom(request, { id: this.#newId(request), nowMs });
    member.assignment = old.assignment;
    this.#members.remove(old);
    this.#members.add(member);
    const formerLeader = this.#agreed.leader;
    if (this.#agreed.leader === old.id) this.#agreed.leader = member.id;
    if (this.#state !== "stable" || this.#chosenProtocol() !== this.#agreed.protocol) {
      return this.#joinNow(member, reply, nowMs);
    }
    this.#parts.save(this.record, (_, error) => {
      if (error !== null) return reply(unsaved(error));
      const joined = this.#joinedOf(member);
      // Clients of older versions would assign partitions to a group that takes no assignment now. So they are told
      // that somebody else leads.
      reply(
        request.canSkipAssignment
          ? { ...joined, skipAssignment: this.#agreed.leader === member.id }
          : { ...joined, leader: formerLeader, members: [] },
      );
    });
  }

  #rejoin(
    member: Member,
    request: JoinRequest,
    { reply, nowMs }: { reply: Reply<Joined>; nowMs: number },
  ): void {
    this.#mustHaveCapacity(request, member);
    const isSame = haveSameProtocols(member.protocols, request.protocols);
    member.protocols = copied(request.protocols);
    member.sessionTimeoutMs = request.sessionTimeoutMs;
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs;
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    // It has missed the answer to its last request. A leader that joins again wants a rebalance.
    const isRepetition = isSame &&
      (this.#state === "syncing" ||
        (this.#state === "stable" && member.id !== this.#agreed.leader));
    if (isRepetition) reply(this.#joinedOf(member));
    else this.#joinNow(member, reply, nowMs);
  }

  #rebalance(nowMs: number): void {
    if (this.#state !== "joining") {
      for (const member of this.#members.values()) {
        member.isAwaited = false;
        if (member.syncing === null) continue;
        member.syncing(rebalancing());
        member.syncing = null;
        member.expiresMs = nowMs + member.sessionTimeoutMs;
      }
      const limitMs = this.#rebalanceTimeoutMs;
      const isFirst = this.#state === "empty" && this.#parts.initialDelayMs() > 0;
      this.#state = "joining";
      this.#phaseEndsMs = nowMs + limitMs;
      if (isFirst) {
        this.#initial = { leftMs: limitMs, hasNew: false };
        this.#waitForOthers(nowMs);
      }
    }
    this.#maybeEndJoining(nowMs);
  }

  #maybeEndJoining(nowMs: number): void {
    if (this.#state !== "joining") return;
    const members = [...this.#members.values()];
    const areAllHere = this.#initial === null && this.#issuedMemberIds.size === 0 &&
      members.every(({ joining }) => joining !== null);
    if (areAllHere || members.length === 0) this.#endJoining(nowMs);
  }

  #endJoining(nowMs: number): void {
    this.#initial = null;
    for (const member of [...this.#members.values()]) {
      // Static members may be restarting: they keep their place until their session ends.
      if (member.joining === null && member.instanceId === null) this.#drop(member);
    }
    const joined = [...this.#members.values()].filter(({ joining }) => joining !== null);
    if (this.#members.size > 0 && joined.length === 0) {
      this.#phaseEndsMs = nowMs + this.#rebalanceTimeoutMs;
      return;
    }
    this.#agreed.generation++;
    if (joined.length === 0) return this.#becomeEmpty();
    if (!joined.some(({ id }) => id === this.#agreed.leader)) this.#agreed.leader = joined[0]!.id;
    this.#agreed.protocol = this.#chosenProtocol();
    this.#state = "syncing";
    this.#phaseEndsMs = nowMs + this.#rebalanceTimeoutMs;
    for (const member of joined) {
      const reply = member.joining!;
      member.joining = null;
      member.isAwaited = true;
      member.expiresMs = nowMs + member.sessionTimeoutMs;
      reply(this.#joinedOf(member));
    }
  }

  #becomeEmpty(): void {
    this.#state = "empty";
    this.#phaseEndsMs = Infinity;
    this.#agreed.protocol = this.#agreed.leader = "";
    this.#parts.save(this.record, () => {});
  }

  /** ⛔ Members get their assignments only when they are durable: the next coordinator must know them. */
  #assign(assignments: SyncRequest["assignments"]): void {
    const byId = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    const lengthBytes = assignments.reduce((sum, { assignment }) => sum + assignment.length, 0);
    try {
      if (lengthBytes + this.#lengthBytes > GROUP_BYTES_MAX) {
        throw new GroupError("tooLarge", `the group's assignments have ${lengthBytes} bytes`);
      }
      this.#parts.onResize(lengthBytes + this.#lengthBytes + this.#members.size * MEMBER_BYTES);
    } catch (error) {
      this.#members.get(this.#agreed.leader)!.syncing = null;
      throw error;
    }
    for (const member of this.#members.values()) {
      member.assignment = byId.get(member.id)?.slice() ?? NOTHING;
    }
    const generation = this.#savingGeneration = this.#agreed.generation;
    this.#parts.save(this.record, (nowMs, error) => {
      if (this.#state !== "syncing" || this.#agreed.generation !== generation) return;
      this.#savingGeneration = -1;
      if (error !== null) return this.#assignmentLost(error, nowMs);
      this.#state = "stable";
      for (const member of this.#members.values()) {
        const reply = member.syncing;
        if (reply === null) continue;
        member.syncing = null;
        member.expiresMs = nowMs + member.sessionTimeoutMs;
        reply(this.#assignmentOf(member));
      }
    });
  }

  #assignmentLost(error: unknown, nowMs: number): void {
    for (const member of this.#members.values()) {
      member.syncing?.(unsaved(error));
      member.syncing = null;
      member.expiresMs = nowMs + member.sessionTimeoutMs;
    }
    this.#rebalance(nowMs);
  }

  #removeAll(isMeant: (member: Member) => boolean, nowMs: number): void {
    const removed = [...this.#members.values()].filter(isMeant);
    if (removed.length === 0) return;
    for (const member of removed) this.#drop(member);
    if (this.#state === "joining") this.#maybeEndJoining(nowMs);
    else this.#rebalance(nowMs);
  }

  #drop(member: Member): void {
    refuse(member, new GroupError("unknownMember", `${member.id} was removed from ${this.id}`));
    this.#members.remove(member);
  }

  #mustFindIn(request: MemberOfGeneration): Member {
    const member = this.#members.mustFind(request);
    if (request.generation === this.#agreed.generation) return member;
    const text =
      `the generation of ${this.id} is ${this.#agreed.generation}, not ${request.generation}`;
    throw new GroupError("illegalGeneration", text);
  }

  /** `member`: whose place the request is for, if it has one. What members say may grow when they join again. */
  #mustHaveCapacity({ protocols }: JoinRequest, member?: Member): void {
    const members = member === undefined ? this.#members.size + this.#issuedMemberIds.size : 0;
    const others = this.#lengthBytes - (member === undefined ? 0 : lengthOf(member.protocols));
    const isShort = protocols.length <= PROTOCOLS_MAX &&
      others + lengthOf(protocols) <= GROUP_BYTES_MAX;
    if (!isShort || members >= MEMBERS_MAX) {
      throw new GroupError("full", `${this.id} has no room for another member, or a longer one`);
    }
    const count = this.#members.size + this.#issuedMemberIds.size + 1;
    this.#parts.onResize(others + lengthOf(protocols) + count * MEMBER_BYTES);
  }

  get #lengthBytes(): number {
    let lengthBytes = 0;
    for (const { protocols } of this.#members.values()) lengthBytes += lengthOf(protocols);
    return lengthBytes;
  }

  /** All members need a protocol in common. */
  #mustFit({ protocolType, protocols }: JoinRequest): void {
    const hasMembers = this.#members.size > 0;
    const isOfType = protocolType !== "" &&
      (!hasMembers || protocolType === this.#agreed.protocolType);
    const common = this.#commonProtocols();
    if (isOfType && protocols.some(({ name }) => !hasMembers || common.has(name))) {
      this.#agreed.protocolType = protocolType;
      return;
    }
    const text = hasMembers
      ? `members of ${this.id} use ${this.#agreed.protocolType}: ${[...common].join(", ")}`
      : "a member must name a protocol";
    throw new GroupError("inconsistentProtocol", text);
  }

  #commonProtocols(): Set<string> {
    const counts = new Map<string, number>();
    for (const { protocols } of this.#members.values()) {
      for (const { name } of protocols) counts.set(name, (counts.get(name) ?? 0) + 1);
    }
    return new Set([...counts.keys()].filter((name) => counts.get(name) === this.#members.size));
  }

  /** Of the protocols that all members know, the one that most of them prefer. */
  #chosenProtocol(): string {
    const common = this.#commonProtocols();
    return mostNamed(
      this.#members.values().map(({ protocols }) =>
        (protocols.find(({ name }) => common.has(name)) ?? protocols[0]!).name
      ),
    )!;
  }

  #metadataOf({ protocols }: Member): Uint8Array {
    return protocols.find(({ name }) => name === this.#agreed.protocol)?.metadata ?? NOTHING;
  }

  #joinedOf(member: Member): Joined {
    const isLeader = member.id === this.#agreed.leader;
    return {
      memberId: member.id,
      ...this.#agreed,
      members: !isLeader ? [] : [...this.#members.values()].map((each) => ({
        memberId: each.id,
        instanceId: each.instanceId,
        metadata: this.#metadataOf(each),
      })),
      skipAssignment: false,
    };
  }

  #assignmentOf({ assignment }: Member): Synced {
    return { protocolType: this.#agreed.protocolType, protocol: this.#agreed.protocol, assignment };
  }

  get #rebalanceTimeoutMs(): number {
    return Math.max(...[...this.#members.values()].map((member) => member.rebalanceTimeoutMs), 0);
  }

  #newId({ clientId, instanceId }: JoinRequest): string {
    return `${instanceId ?? clientId}-${this.#parts.newId()}`;
  }
}

function memberFrom(
  request: JoinRequest,
  { id, nowMs }: { id: string; nowMs: number },
): Member {
  const { clientHost, clientId, instanceId, rebalanceTimeoutMs, sessionTimeoutMs } = request;
  return {
    id,
    instanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    protocols: copied(request.protocols),
    assignment: NOTHING,
    joining: null,
    syncing: null,
    isAwaited: false,
    expiresMs: nowMs + sessionTimeoutMs,
  };
}

/** A member that waits for others is not to blame for its silence. */
function isWaiting({ joining, syncing }: Member): boolean {
  return joining !== null || syncing !== null;
}

function refuse(member: Member, reason: Error): void {
  member.joining?.(reason);
  member.syncing?.(reason);
  member.joining = member.syncing = null;
}

function rebalancing(): GroupError {
  return new GroupError("rebalancing", "the group rebalances: join it again");
}

function copied(protocols: readonly Protocol[]): Protocol[] {
  return protocols.map(({ metadata, name }) => ({ name, metadata: metadata.slice() }));
}

function lengthOf(protocols: readonly Protocol[]): number {
  return protocols.reduce((sum, { metadata, name }) => sum + name.length + metadata.length, 0);
}

function haveSameProtocols(a: readonly Protocol[], b: readonly Protocol[]): boolean {
  return a.length === b.length &&
    a.every(({ name, metadata }, i) =>
      name === b[i]!.name && metadata.length === b[i]!.metadata.length &&
      metadata.every((byte, at) => byte === b[i]!.metadata[at])
    );
}
