/**
 * A consumer group that uses Kafka's classic protocol (KIP-62, 345, 394), as a pure state machine.
 * The members agree on an assignment in a rebalance, which has a join phase and a sync phase:
 *
 * | state | meaning | ends when |
 * | ----- | ------- | --------- |
 * | `empty` | the group has no members | a member joins |
 * | `joining` | all members rejoin | all have rejoined, or the rebalance times out and the others are removed |
 * | `syncing` | a new generation has started, and the group leader assigns partitions | the assignment is durable |
 * | `stable` | members send heartbeats and commit offsets | a member joins or leaves, or its session expires |
 *
 * Cooperative rebalancing (KIP-429) needs no coordinator support: clients implement it in their
 * member metadata.
 *
 * @module
 */

import {
  type ClassicState,
  CONSUMER,
  describeClassic,
  type DescribedClassic,
  type MemberInfo,
  type RebalanceResult,
  type SavedClassic,
} from "./described_group.ts";
import { revokesPartitions, subscribedTopics } from "./embedded_protocol.ts";
import {
  type ClassicRequest,
  type Group,
  GROUP_BYTES_MAX,
  type GroupDeps,
  GroupMembers,
  infoOf,
  MEMBER_BYTES,
  type MemberIdentity,
  type MemberOfGeneration,
  MEMBERS_MAX,
  mostFrequent,
  type Reply,
  withGeneration,
} from "./group.ts";
import { GroupError, rebalancing, toPersistError } from "./group_error.ts";
import type { RebalanceReason } from "./rebalance_log.ts";

/** Maximum number of assignment protocols per member. Real clients list only a few. */
const PROTOCOLS_MAX = 100;
/**
 * Maximum size of the metadata of all members, in bytes. The group leader receives it in one
 * response.
 */
export const METADATA_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Memory that joins reserve for the assignments, relative to the members' own. A full group can
 * then still sync.
 */
const ASSIGNMENT_FRACTION = 1 / 8;
/** Memory per decoded protocol or assignment, excluding its content, in bytes. */
export const ELEMENT_BYTES = 200;
/** Allowed range of a member's session timeout, in milliseconds. These are Kafka's defaults. */
const SESSION_TIMEOUT_MS = { min: 6000, max: 1_800_000 };

/** An assignment protocol that a member supports, with the member metadata for the group leader. */
export interface Protocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/**
 * The memory of a request that waits for other members. The group copies any bytes that it retains
 * at once.
 */
export interface HeldRequest {
  /** Size of the decoded request, excluding its binary fields. */
  readonly bytes: number;
  /**
   * Releases the session's reservations and frees the request's buffer. Its binary fields are empty
   * afterwards.
   */
  readonly onCharged: () => void;
}

/** A JoinGroup request. */
export interface JoinRequest extends Omit<ClassicRequest, "generation"> {
  readonly held?: HeldRequest;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  /** Maximum time that the group waits for this member to rejoin in a rebalance. */
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  /** The supported protocols, in order of preference. */
  readonly protocols: readonly Protocol[];
  /**
   * Whether the client handles `MEMBER_ID_REQUIRED` by rejoining with the assigned id (KIP-394).
   */
  readonly supportsMemberIdRequired: boolean;
  /** Whether the client supports {@link Joined.skipAssignment}. */
  readonly canSkipAssignment: boolean;
}

/** A JoinGroup response, sent when the join phase ends. */
export interface Joined extends Readonly<RebalanceResult> {
  readonly memberId: string;
  /** All members with their metadata. Empty except in the response to the group leader. */
  readonly members: readonly {
    readonly memberId: string;
    readonly instanceId: string | null;
    readonly metadata: Uint8Array;
  }[];
  /** Whether the leader must skip the assignment because the current one is still valid. */
  readonly skipAssignment: boolean;
}

/** A SyncGroup request, in which a member requests its assignment. */
export interface SyncRequest extends ClassicRequest {
  readonly held?: HeldRequest;
  /** `null` if the request version lacks this field. */
  readonly protocolType: string | null;
  readonly protocol: string | null;
  /** The assignment of each member. Only the group leader sends it. */
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

/** A SyncGroup response. */
export interface Synced extends Readonly<Pick<RebalanceResult, "protocol" | "protocolType">> {
  readonly assignment: Uint8Array;
}

/** Dependencies of a {@link ClassicGroup}. */
export interface ClassicGroupDeps extends GroupDeps<SavedClassic> {
  /** Time that the first rebalance of an empty group waits for more members, in milliseconds. */
  readonly initialDelayMs: () => number;
}

/** A member that moves to or from a consumer protocol group. */
export interface MigratingMember extends Readonly<MemberInfo>, Pick<ClassicRequest, "isVisible"> {
  readonly sessionTimeoutMs: number;
  readonly generation: number;
  readonly protocols: readonly Protocol[];
  readonly assignment: Uint8Array;
}

interface Member extends MemberInfo {
  /**
   * The member's epoch before a downgrade. It counts as the member's generation until the join
   * phase ends.
   */
  formerEpoch: number | null;
  /** The filter of the last JoinGroup or Heartbeat, for an upgrade. */
  isVisible: ClassicRequest["isVisible"];
  sessionTimeoutMs: number;
  protocols: readonly Protocol[];
  /** Whether the member was restored without its metadata, and has not rejoined since. */
  lacksMetadata: boolean;
  assignment: Uint8Array;
  /** Callback of the member's pending JoinGroup request. */
  joining: Reply<Joined> | null;
  /** Callback of the member's pending SyncGroup request. */
  syncing: Reply<Synced> | null;
  /** Whether the member has joined this generation but has not sent SyncGroup yet. */
  isSyncPending: boolean;
  /** Time at which the member's session expires. Ignored while the member has a pending request. */
  expiresMs: number;
}

const EMPTY = new Uint8Array(0);

/**
 * Owns the membership of one classic group. The coordinator calls it. Rejected requests throw
 * {@link GroupError}.
 */
export class ClassicGroup implements Group {
  readonly kind = "classic";
  readonly id: string;
  readonly #deps: ClassicGroupDeps;
  readonly #members: GroupMembers<Member>;
  /** Member ids that were issued but not used to join yet, with their expiry times. */
  readonly #issuedMemberIds: Map<string, number> = new Map();
  #state: ClassicState = "empty";
  readonly #current: RebalanceResult;
  /** Deadline of the current rebalance phase. */
  #phaseEndsMs = Infinity;
  /**
   * State of the initial rebalance delay, if any: the time left, and whether a member joined since
   * the last check.
   */
  #initial: { leftMs: number; hasNew: boolean } | null = null;
  /** The generation whose assignment is being persisted, or -1. */
  #savingGeneration = -1;

  /**
   * @param generation The last generation of the consumer protocol group that this group replaces.
   */
  constructor(deps: ClassicGroupDeps, generation: number = 0) {
    this.id = deps.groupId;
    this.#deps = deps;
    this.#members = new GroupMembers(deps.groupId);
    this.#current = { generation, protocolType: "", protocol: "", leader: "" };
  }

  /**
   * Restores the group from its persisted state. Members continue without a rebalance if it has
   * their metadata.
   */
  static restore(deps: ClassicGroupDeps, record: SavedClassic, nowMs: number): ClassicGroup {
    const group = new ClassicGroup(deps);
    const { generation, leader, members, protocol: name, protocolType } = record;
    Object.assign(group.#current, { generation, protocolType, protocol: name, leader });
    group.#state = members.length === 0 ? "empty" : "stable";
    for (const { assignment, metadata, ...member } of members) {
      const protocols = [{ name, metadata: Uint8Array.fromBase64(metadata) }];
      const restored = memberFrom({ ...member, protocols }, { id: member.id, nowMs });
      restored.lacksMetadata = record.isMetadataOmitted ?? false;
      group.#members.add({ ...restored, assignment: Uint8Array.fromBase64(assignment) });
    }
    if (record.isMetadataOmitted) {
      deps.onRebalance("coordinatorChanged");
      group.#rebalance(nowMs);
    }
    return group;
  }

  /** Creates a group from the members of a consumer protocol group, and starts a rebalance. */
  static fromMembers(
    deps: ClassicGroupDeps,
    { generation, members, nowMs }: {
      generation: number;
      members: readonly MigratingMember[];
      nowMs: number;
    },
  ): ClassicGroup {
    const group = new ClassicGroup(deps, generation);
    for (const member of members) {
      group.#members.add({
        ...memberFrom(member, { id: member.id, nowMs }),
        assignment: member.assignment,
        formerEpoch: member.generation,
      });
    }
    group.#current.protocolType = CONSUMER;
    group.#current.protocol = group.#selectProtocol();
    group.#state = "stable";
    group.#rebalance(nowMs);
    return group;
  }

  /**
   * Returns the members for an upgrade.
   * @throws {GroupError} until all have sent their metadata to this coordinator.
   */
  exportMembers(): MigratingMember[] {
    const members = [...this.#members.values()];
    if (members.some(({ lacksMetadata }) => lacksMetadata)) {
      throw new GroupError("unavailable", `the members of group ${this.id} are rejoining: retry`);
    }
    return members.map((member) => ({ ...member, generation: this.#generationOf(member) }));
  }

  get state(): ClassicState {
    return this.#state;
  }

  get generation(): number {
    return this.#current.generation;
  }

  /** The member id of the group leader. */
  get leader(): string {
    return this.#current.leader;
  }

  /** The selected assignment protocol. */
  get protocol(): string {
    return this.#current.protocol;
  }

  get protocolType(): string {
    return this.#current.protocolType;
  }

  get topics(): Set<string> {
    const members = this.#current.protocolType === CONSUMER ? [...this.#members.values()] : [];
    return new Set(members.flatMap((member) => subscribedTopics(this.#metadataOf(member))));
  }

  get hasPendingRequests(): boolean {
    return [...this.#members.values()].some(isWaiting);
  }

  get memberCount(): number {
    return this.#members.size;
  }

  get isUnused(): boolean {
    return this.#state === "empty" && this.#issuedMemberIds.size === 0;
  }

  get isNew(): boolean {
    return this.isUnused && this.#current.generation === 0;
  }

  get deadlineMs(): number {
    let deadlineMs = this.#phaseEndsMs;
    for (const ms of this.#issuedMemberIds.values()) deadlineMs = Math.min(deadlineMs, ms);
    for (const member of this.#members.values()) {
      if (!isWaiting(member)) deadlineMs = Math.min(deadlineMs, member.expiresMs);
    }
    return deadlineMs;
  }

  /** The state to persist. */
  get record(): SavedClassic {
    const isMetadataOmitted =
      this.#sum((member) => this.#metadataOf(member).length + member.assignment.length) >
      GROUP_BYTES_MAX;
    return {
      kind: "classic",
      ...isMetadataOmitted && { isMetadataOmitted },
      ...this.#current,
      members: [...this.#members.values()].map((member) => ({
        ...infoOf(member),
        sessionTimeoutMs: member.sessionTimeoutMs,
        metadata: isMetadataOmitted ? "" : this.#metadataOf(member).toBase64(),
        assignment: member.assignment.toBase64(),
      })),
    };
  }

  describe(): DescribedClassic {
    return describeClassic(this.record, this.#state);
  }

  /** Handles JoinGroup from a new or an existing member. Responds when the join phase ends. */
  join(request: JoinRequest, reply: Reply<Joined>, nowMs: number): void {
    const { memberId, instanceId, sessionTimeoutMs } = request;
    validateSessionTimeout(request);
    this.#validateProtocols(request);
    request = { ...request, protocols: shareMetadata(request.protocols) };
    const replaced = this.#members.withInstanceId(instanceId);
    if (memberId === "" && replaced !== undefined) {
      this.#replace(replaced, request, { reply, nowMs });
    } else if (memberId === "" && instanceId === null && request.supportsMemberIdRequired) {
      this.#requireCapacity(request);
      const id = this.#newId(request);
      this.#issuedMemberIds.set(id, nowMs + sessionTimeoutMs);
      const text = "a member id is required: rejoin with the assigned id";
      throw new GroupError("memberIdRequired", text, { memberId: id });
    } else if (memberId === "" || this.#issuedMemberIds.has(memberId)) {
      // Delete the id first, so that the rebalance doesn't wait for a rejected member.
      this.#issuedMemberIds.delete(memberId);
      this.#requireCapacity(request);
      const id = memberId === "" ? this.#newId(request) : memberId;
      this.#current.protocolType = request.protocolType;
      this.#addMember(memberFrom(request, { id, nowMs }), reply, nowMs);
    } else {
      this.#rejoin(this.#members.mustFind(request), request, { reply, nowMs });
    }
  }

  /** Handles SyncGroup. The leader's request contains the assignments of all members. */
  sync(request: SyncRequest, reply: Reply<Synced>, nowMs: number): void {
    const member = this.#requireMember(request);
    const { protocol, protocolType } = request;
    if (
      (protocolType !== null && protocolType !== this.#current.protocolType) ||
      (protocol !== null && protocol !== this.#current.protocol)
    ) {
      const text = `inconsistent protocol ${protocol} of type ${protocolType}: group ${this.id} ` +
        `uses protocol ${this.#current.protocol} of type ${this.#current.protocolType}`;
      throw new GroupError("inconsistentProtocol", text);
    }
    if (this.#state === "joining") throw rebalancing();
    member.isSyncPending = false;
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "stable") return reply(this.#syncResponse(member));
    member.syncing?.(rebalancing());
    member.syncing = reply;
    if (member.id === this.#current.leader && this.#savingGeneration !== this.#current.generation) {
      this.#assign(request.assignments);
    }
  }

  /** Renews the member's session. @throws {GroupError} if the member is unknown or must rejoin. */
  heartbeat(request: ClassicRequest, nowMs: number): void {
    const member = this.#requireMember(request);
    member.isVisible = request.isVisible;
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "joining") throw rebalancing();
  }

  /** @throws {GroupError} if the member is unknown or fenced. */
  mustContain(identity: MemberIdentity): void {
    this.#members.mustFind(identity);
  }

  leave(identity: MemberIdentity, nowMs: number): void {
    if (this.#issuedMemberIds.delete(identity.memberId)) return this.#maybeEndJoining(nowMs);
    const member = this.#members.requireLeavingMember(identity);
    this.#removeAll((each) => each === member, "left", nowMs);
  }

  validateCommit(request: MemberOfGeneration, nowMs: number): void {
    if (request.generation < 0 && this.#state === "empty") return;
    const member = this.#requireMember(request);
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    if (this.#state === "syncing") throw rebalancing();
  }

  /** Checks nothing: in the classic protocol, the assignment is opaque to the coordinator. */
  validateOwnership(): void {}

  /** Checks nothing: the classic protocol doesn't validate membership when offsets are fetched. */
  mustBeMember(): void {}

  /** Removes members whose sessions have expired, and ends a phase that has timed out. */
  tick(nowMs: number): void {
    for (const [id, ms] of this.#issuedMemberIds) if (ms <= nowMs) this.#issuedMemberIds.delete(id);
    this.#removeAll(
      (member) => !isWaiting(member) && member.expiresMs <= nowMs,
      "sessionTimeout",
      nowMs,
    );
    if (this.#phaseEndsMs <= nowMs) this.#endPhase(nowMs);
    this.#maybeEndJoining(nowMs);
  }

  close(reason: Error): void {
    for (const member of this.#members.values()) rejectPending(member, reason);
  }

  #endPhase(nowMs: number): void {
    if (this.#state === "joining") {
      if (this.#initial?.hasNew && this.#initial.leftMs > 0) this.#startInitialDelay(nowMs);
      else this.#endJoining(nowMs);
      return;
    }
    this.#phaseEndsMs = Infinity;
    this.#removeAll(({ isSyncPending }) => isSyncPending, "rebalanceTimeout", nowMs);
  }

  /**
   * Delays the first rebalance, so that members that start at about the same time join in a single
   * rebalance.
   */
  #startInitialDelay(nowMs: number): void {
    const initial = this.#initial!;
    const delayMs = Math.min(this.#deps.initialDelayMs(), initial.leftMs);
    this.#initial = { leftMs: initial.leftMs - delayMs, hasNew: false };
    this.#phaseEndsMs = nowMs + delayMs;
  }

  #addMember(member: Member, reply: Reply<Joined>, nowMs: number): void {
    this.#members.add(member);
    if (this.#initial !== null) this.#initial.hasNew = true;
    if (this.#members.size === 1) this.#current.leader = member.id;
    this.#deps.onRebalance("joined", member);
    this.#joinNow(member, reply, nowMs);
  }

  #joinNow(member: Member, reply: Reply<Joined>, nowMs: number): void {
    member.joining?.(rebalancing());
    member.joining = reply;
    this.#rebalance(nowMs);
  }

  /** Replaces a static member with its new instance. Avoids a rebalance if possible. */
  #replace(
    old: Member,
    request: JoinRequest,
    { reply, nowMs }: { reply: Reply<Joined>; nowMs: number },
  ): void {
    this.#requireCapacity(request, old);
    const text = `member ${old.id} was fenced by a newer member with instance id ${old.instanceId}`;
    rejectPending(old, new GroupError("fencedInstance", text));
    const member = memberFrom(request, { id: this.#newId(request), nowMs });
    member.assignment = old.assignment;
    this.#members.remove(old);
    this.#members.add(member);
    const formerLeader = this.#current.leader;
    if (this.#current.leader === old.id) this.#current.leader = member.id;
    // The old instance would have rejoined after its revocation. Without that, those partitions get
    // no owner (KIP-429).
    const wasRevoking = this.#current.protocolType === CONSUMER &&
      revokesPartitions(old.assignment, this.#metadataOf(old));
    if (
      this.#state !== "stable" || wasRevoking || this.#selectProtocol() !== this.#current.protocol
    ) {
      this.#deps.onRebalance("joined", member);
      return this.#joinNow(member, reply, nowMs);
    }
    this.#deps.save(this.record, (_, error) => {
      if (error !== null) return reply(toPersistError(error));
      const joined = this.#joinResponse(member);
      // This static member has restarted in a stable group, so the assignment stays valid. If it is
      // the leader, it must not compute a new one, which the group would ignore. A newer client is
      // told so by `skipAssignment`. An older client is told that its previous member id is the
      // leader, so that it acts as a follower.
      reply(
        request.canSkipAssignment
          ? { ...joined, skipAssignment: this.#current.leader === member.id }
          : { ...joined, leader: formerLeader, members: [] },
      );
    });
  }

  #rejoin(
    member: Member,
    request: JoinRequest,
    { reply, nowMs }: { reply: Reply<Joined>; nowMs: number },
  ): void {
    this.#requireCapacity(request, member);
    const isSame = haveSameProtocols(member.protocols, request.protocols);
    member.protocols = copyProtocols(request.protocols);
    member.lacksMetadata = false;
    member.isVisible = request.isVisible;
    member.sessionTimeoutMs = request.sessionTimeoutMs;
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs;
    member.expiresMs = nowMs + member.sessionTimeoutMs;
    // An unchanged request is a retry after a lost response. But a leader that rejoins triggers a
    // rebalance.
    const isRetry = isSame &&
      (this.#state === "syncing" ||
        (this.#state === "stable" && member.id !== this.#current.leader));
    // During a rebalance, all members rejoin.
    if (!isRetry && this.#state !== "joining") this.#deps.onRebalance("rejoined", member);
    if (isRetry) reply(this.#joinResponse(member));
    else this.#joinNow(member, reply, nowMs);
  }

  #rebalance(nowMs: number): void {
    if (this.#state !== "joining") {
      for (const member of this.#members.values()) member.isSyncPending = false;
      this.#respondToSyncs(rebalancing, nowMs);
      const limitMs = this.#rebalanceTimeoutMs;
      const isFirst = this.#state === "empty";
      this.#state = "joining";
      this.#phaseEndsMs = nowMs + limitMs;
      // As in Kafka, the first rebalance doesn't wait for clients that only have a member id.
      if (isFirst && this.#deps.initialDelayMs() === 0) return this.#endJoining(nowMs);
      if (isFirst) {
        this.#initial = { leftMs: limitMs, hasNew: false };
        this.#startInitialDelay(nowMs);
      }
    }
    this.#maybeEndJoining(nowMs);
  }

  #maybeEndJoining(nowMs: number): void {
    if (this.#state !== "joining") return;
    const members = [...this.#members.values()];
    const haveAllJoined = this.#initial === null && this.#issuedMemberIds.size === 0 &&
      members.every(({ joining }) => joining !== null);
    if (haveAllJoined || members.length === 0) this.#endJoining(nowMs);
  }

  #endJoining(nowMs: number): void {
    this.#initial = null;
    for (const member of [...this.#members.values()]) {
      // Members that haven't rejoined are removed. A static member may be restarting, so it stays
      // until its session expires. But it is removed too if it was restored from the log without
      // its protocol metadata (its subscription). The group leader needs that to assign partitions
      // to it.
      const mayBeAbsent = member.instanceId !== null && !member.lacksMetadata;
      if (member.joining === null && !mayBeAbsent) this.#removeMember(member, "rebalanceTimeout");
    }
    const joined = [...this.#members.values()].filter(({ joining }) => joining !== null);
    if (this.#members.size > 0 && joined.length === 0) {
      this.#phaseEndsMs = nowMs + this.#rebalanceTimeoutMs;
      return;
    }
    this.#current.generation++;
    for (const member of this.#members.values()) member.formerEpoch = null;
    if (joined.length === 0) return this.#becomeEmpty();
    if (!joined.some(({ id }) => id === this.#current.leader)) this.#current.leader = joined[0]!.id;
    this.#current.protocol = this.#selectProtocol();
    this.#state = "syncing";
    this.#phaseEndsMs = nowMs + this.#rebalanceTimeoutMs;
    for (const member of joined) {
      const reply = member.joining!;
      member.joining = null;
      member.isSyncPending = true;
      member.expiresMs = nowMs + member.sessionTimeoutMs;
      reply(this.#joinResponse(member));
    }
  }

  #becomeEmpty(): void {
    this.#state = "empty";
    this.#phaseEndsMs = Infinity;
    this.#current.protocol = "";
    this.#current.leader = "";
    this.#deps.save(this.record, () => {});
  }

  /**
   * Members receive the assignment only after it is durable, because the next coordinator needs it.
   */
  #assign(assignments: SyncRequest["assignments"]): void {
    const byId = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    const lengthBytes = assignments.reduce((sum, { assignment }) => sum + assignment.length, 0);
    try {
      if (lengthBytes > GROUP_BYTES_MAX) {
        const text = `the assignments (${lengthBytes} bytes) of group ` +
          `${this.id} exceed the limit of ${GROUP_BYTES_MAX} bytes`;
        throw new GroupError("tooLarge", text);
      }
      this.#resize(this.#lengthBytes + this.#members.size * MEMBER_BYTES, lengthBytes);
    } catch (error) {
      this.#members.get(this.#current.leader)!.syncing = null;
      throw error;
    }
    for (const member of this.#members.values()) {
      member.assignment = byId.get(member.id)?.slice() ?? EMPTY;
    }
    const generation = this.#current.generation;
    this.#savingGeneration = generation;
    this.#deps.save(this.record, (nowMs, error) => {
      if (this.#state !== "syncing" || this.#current.generation !== generation) return;
      this.#savingGeneration = -1;
      if (error === null) {
        this.#state = "stable";
        return this.#respondToSyncs((member) => this.#syncResponse(member), nowMs);
      }
      this.#respondToSyncs(() => toPersistError(error), nowMs);
      this.#deps.onRebalance("writeFailed");
      this.#rebalance(nowMs);
    });
  }

  /** Responds to all pending SyncGroup requests, and restarts the sessions of their members. */
  #respondToSyncs(responseTo: (member: Member) => Synced | Error, nowMs: number): void {
    for (const member of this.#members.values()) {
      const reply = member.syncing;
      if (reply === null) continue;
      member.syncing = null;
      member.expiresMs = nowMs + member.sessionTimeoutMs;
      reply(responseTo(member));
    }
  }

  #removeAll(predicate: (member: Member) => boolean, reason: RebalanceReason, nowMs: number): void {
    const removed = [...this.#members.values()].filter(predicate);
    if (removed.length === 0) return;
    for (const member of removed) this.#removeMember(member, reason);
    this.#rebalance(nowMs);
  }

  #removeMember(member: Member, reason: RebalanceReason): void {
    this.#deps.onRebalance(reason, member);
    const text = `member ${member.id} was removed from group ${this.id}`;
    rejectPending(member, new GroupError("unknownMember", text));
    this.#members.remove(member);
  }

  #generationOf({ formerEpoch }: Member): number {
    return formerEpoch ?? this.#current.generation;
  }

  #requireMember(request: MemberOfGeneration): Member {
    const member = this.#members.mustFind(request);
    if (request.generation === this.#generationOf(member)) return member;
    const text =
      `illegal generation ${request.generation}: group ${this.id} is at generation ${this.#current.generation}`;
    throw new GroupError("illegalGeneration", text);
  }

  /**
   * Checks the group's size limits. `member` is the existing member, if any: its metadata may grow
   * on a rejoin.
   */
  #requireCapacity({ protocols }: JoinRequest, member?: Member): void {
    const members = member === undefined ? this.#members.size + this.#issuedMemberIds.size : 0;
    const otherBytes = this.#lengthBytes - (member === undefined ? 0 : lengthOf(member.protocols));
    const limit = members >= MEMBERS_MAX
      ? `${MEMBERS_MAX} members`
      : protocols.length > PROTOCOLS_MAX
      ? `${PROTOCOLS_MAX} assignment protocols per member`
      : otherBytes + lengthOf(protocols) > METADATA_BYTES_MAX
      ? `${METADATA_BYTES_MAX} bytes of member metadata`
      : null;
    if (limit !== null) {
      throw new GroupError("full", `group ${this.id} would exceed its limit of ${limit}`);
    }
    const count = this.#members.size + this.#issuedMemberIds.size + Number(member === undefined);
    const assignmentBytes = this.#sum(({ assignment }) => assignment.length);
    this.#resize(otherBytes + lengthOf(protocols) + count * MEMBER_BYTES, assignmentBytes);
  }

  #resize(memberBytes: number, assignmentBytes: number): void {
    const reservedBytes = Math.ceil(ASSIGNMENT_FRACTION * memberBytes);
    this.#deps.onResize(memberBytes + Math.max(assignmentBytes, reservedBytes));
  }

  get #lengthBytes(): number {
    return this.#sum(({ protocols }) => lengthOf(protocols));
  }

  #sum(bytesOf: (member: Member) => number): number {
    return this.#members.values().reduce((sum, member) => sum + bytesOf(member), 0);
  }

  /**
   * Checks that the joining member has the group's protocol type and a protocol that all members
   * support.
   */
  #validateProtocols({ protocolType, protocols }: JoinRequest): void {
    const hasMembers = this.#members.size > 0;
    const hasValidType = protocolType !== "" &&
      (!hasMembers || protocolType === this.#current.protocolType);
    const common = this.#commonProtocols();
    if (hasValidType && protocols.some(({ name }) => !hasMembers || common.has(name))) return;
    const text = hasMembers
      ? `group ${this.id} requires protocol type ${this.#current.protocolType} ` +
        `and one of these protocols: ${[...common].join(", ")}`
      : "a protocol type and at least one protocol are required";
    throw new GroupError("inconsistentProtocol", text);
  }

  #commonProtocols(): Set<string> {
    const counts = new Map<string, number>();
    for (const { protocols } of this.#members.values()) {
      // A member may list a protocol twice.
      for (const name of new Set(protocols.map(({ name }) => name))) {
        counts.set(name, (counts.get(name) ?? 0) + 1);
      }
    }
    return new Set([...counts.keys()].filter((name) => counts.get(name) === this.#members.size));
  }

  /** Selects a protocol by majority vote among those that all members support. */
  #selectProtocol(): string {
    const common = this.#commonProtocols();
    return mostFrequent(
      this.#members.values().map(({ protocols }) =>
        (protocols.find(({ name }) => common.has(name)) ?? protocols[0]!).name
      ),
    )!;
  }

  #metadataOf({ protocols }: Member): Uint8Array {
    return protocols.find(({ name }) => name === this.#current.protocol)?.metadata ?? EMPTY;
  }

  #joinResponse(member: Member): Joined {
    const isLeader = member.id === this.#current.leader;
    return {
      memberId: member.id,
      ...this.#current,
      members: !isLeader ? [] : [...this.#members.values()].map((each) => ({
        memberId: each.id,
        instanceId: each.instanceId,
        metadata: this.#metadataOf(each),
      })),
      skipAssignment: false,
    };
  }

  #syncResponse({ assignment }: Member): Synced {
    return {
      protocolType: this.#current.protocolType,
      protocol: this.#current.protocol,
      assignment,
    };
  }

  get #rebalanceTimeoutMs(): number {
    return Math.max(...[...this.#members.values()].map((member) => member.rebalanceTimeoutMs), 0);
  }

  #newId({ clientId, instanceId }: JoinRequest): string {
    const id = `${instanceId ?? clientId}-${this.#deps.newId()}`;
    if (instanceId === null) return id;
    const keepsGeneration = this.#state === "stable" &&
      this.#members.withInstanceId(instanceId) !== undefined;
    return withGeneration(id, this.#current.generation + (keepsGeneration ? 0 : 1));
  }
}

function memberFrom(
  request:
    & Omit<MemberInfo, "id">
    & Pick<JoinRequest, "isVisible" | "protocols" | "sessionTimeoutMs">,
  { id, nowMs }: { id: string; nowMs: number },
): Member {
  const { sessionTimeoutMs } = request;
  return {
    ...infoOf({ ...request, id }),
    sessionTimeoutMs,
    protocols: copyProtocols(request.protocols),
    formerEpoch: null,
    isVisible: request.isVisible,
    lacksMetadata: false,
    assignment: EMPTY,
    joining: null,
    syncing: null,
    isSyncPending: false,
    expiresMs: nowMs + sessionTimeoutMs,
  };
}

/**
 * Whether the member has a pending request. A waiting member can't send heartbeats, so its session
 * doesn't expire.
 */
function isWaiting({ joining, syncing }: Member): boolean {
  return joining !== null || syncing !== null;
}

function rejectPending(member: Member, reason: Error): void {
  member.joining?.(reason);
  member.syncing?.(reason);
  member.joining = null;
  member.syncing = null;
}

/** @throws {GroupError} if the session timeout is out of range. */
export function validateSessionTimeout({ sessionTimeoutMs }: JoinRequest): void {
  const { min, max } = SESSION_TIMEOUT_MS;
  if (sessionTimeoutMs >= min && sessionTimeoutMs <= max) return;
  const text = `invalid session timeout ${sessionTimeoutMs} ms: expected ${min} to ${max} ms`;
  throw new GroupError("invalidSessionTimeout", text);
}

/**
 * Makes consecutive protocols with equal metadata share it. Clients send the same subscription for
 * each assignor.
 */
function shareMetadata(protocols: readonly Protocol[]): Protocol[] {
  let shared: Uint8Array = EMPTY;
  return protocols.map(({ metadata, name }) => {
    if (!areEqual(metadata, shared)) shared = metadata;
    return { name, metadata: shared };
  });
}

/** Copies protocols out of the request's buffer. Shared metadata is copied once. */
function copyProtocols(protocols: readonly Protocol[]): Protocol[] {
  const copies = new Map<Uint8Array, Uint8Array>();
  return protocols.map(({ metadata, name }) => ({
    name,
    metadata: copies.getOrInsertComputed(metadata, () => metadata.slice()),
  }));
}

/**
 * Returns the memory that a classic group charges for a member's protocols and its assignment, in
 * bytes.
 */
export function classicChargeOf(protocols: readonly Protocol[]): number {
  const bytes = lengthOf(shareMetadata(protocols));
  return bytes + Math.ceil(ASSIGNMENT_FRACTION * (bytes + MEMBER_BYTES));
}

/** Returns the memory that a result of {@link shareMetadata} uses, in bytes. */
function lengthOf(protocols: readonly Protocol[]): number {
  return protocols.reduce((sum, { metadata, name }, i) => {
    const isShared = i > 0 && metadata === protocols[i - 1]!.metadata;
    return sum + ELEMENT_BYTES + name.length + (isShared ? 0 : metadata.length);
  }, 0);
}

function haveSameProtocols(a: readonly Protocol[], b: readonly Protocol[]): boolean {
  return a.length === b.length &&
    a.every(({ name, metadata }, i) => name === b[i]!.name && areEqual(metadata, b[i]!.metadata));
}

function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
