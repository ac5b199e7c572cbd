/**
 * A consumer group that uses the consumer protocol (KIP-848), as a pure state machine. The
 * coordinator computes the target assignment. Each member converges to it through its heartbeats,
 * without a group-wide barrier:
 *
 * 1. A join, a leave or a subscription change updates the target assignment and increments the
 *    group epoch.
 * 2. The next heartbeat response tells a member which partitions to revoke. The member stays in its
 *    epoch.
 * 3. Once the member has revoked them, it advances to the group epoch.
 * 4. A member in the group epoch receives its new partitions as soon as their previous owners have
 *    revoked them.
 *
 * A partition has at most one owner, and only the owner commits offsets for it. So a member
 * receives a partition only after the change of ownership is durable, because the next coordinator
 * must enforce it, too.
 *
 * This file handles the members' requests and sessions, and persists the group.
 * `target_assignment.ts` does step 1, and `reconciler.ts` the other steps.
 *
 * Clients that don't use Kafka's wire protocol follow the same steps. So do members that use the
 * classic protocol, whose requests `protocol_migration.ts` translates.
 *
 * @module
 */

import { explicitValueOf, type SettingValues, valueOf } from "../../common/mod.ts";
import { GROUP_SETTINGS } from "../queues/mod.ts";
import type { Assignor, PartitionId } from "./assignor.ts";
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  isFullHeartbeat,
  JOIN_EPOCH,
  LEAVE_EPOCH,
  STATIC_LEAVE_EPOCH,
  validateHeartbeat,
} from "./consumer_heartbeat.ts";
import {
  areSame,
  assignmentOf,
  type Member,
  newMember,
  NO_SUBSCRIPTION,
} from "./consumer_member.ts";
import {
  type ClassicDetails,
  CONSUMER,
  type DescribedConsumers,
  groupByTopic,
  type MemberInfo,
  type PartitionNamer,
} from "./described_group.ts";
import {
  type ClassicRequest,
  type Group,
  type GroupDeps,
  GroupMembers,
  infoOf,
  MEMBER_BYTES,
  type MemberIdentity,
  type MemberOfGeneration,
  MEMBERS_MAX,
  type Reply,
} from "./group.ts";
import { GroupError, rebalancing, toPersistError } from "./group_error.ts";
import { Reconciler } from "./reconciler.ts";
import {
  decodeSubscriptions,
  encodeSubscriptions,
  mustMeasureSubscriptions,
  type SavedSubscription,
  Subscription,
} from "./subscriptions.ts";
import { type GroupTopics, TargetAssignment } from "./target_assignment.ts";

/**
 * Heartbeat interval of a member that waits for other members to revoke partitions, in
 * milliseconds.
 */
const WAITING_HEARTBEAT_MS = 500;
/**
 * The timing of members that use HTTP. A service that restarts after a crash waits for its old
 * session to expire.
 */
const HTTP_MEMBER = { heartbeatMs: 1000, sessionMs: 10_000 } as const;

/**
 * The persisted state of a consumer protocol group. It excludes the target assignment, which the
 * next coordinator recomputes.
 */
export interface SavedConsumers {
  readonly kind: "consumer";
  readonly epoch: number;
  readonly members: readonly SavedConsumer[];
}

/** The persisted state of a member. */
export interface SavedConsumer extends Readonly<MemberInfo>, SavedSubscription {
  readonly assignor: string;
  readonly epoch: number;
  /** The member's partitions, each with the epoch in which it was assigned. */
  readonly partitions: readonly (readonly [id: PartitionId, since: number])[];
  /** Set if the member uses the classic protocol. Since metadata version 3. */
  readonly classic?: ClassicDetails;
  /** See {@link ConsumerHeartbeat}. */
  readonly isHttp?: boolean;
}

/** Dependencies of a {@link ConsumerGroup}. */
export interface ConsumerGroupDeps extends GroupDeps<SavedConsumers> {
  readonly topics: GroupTopics;
  /** Returns the group's explicit settings, if any. */
  readonly settings?: () => SettingValues | undefined;
}

/**
 * Owns the members and the epoch of one group. The coordinator calls it. Rejections throw
 * {@link GroupError}.
 */
export class ConsumerGroup implements Group {
  readonly kind = "consumer";
  readonly protocolType = CONSUMER;
  readonly id: string;
  readonly #deps: ConsumerGroupDeps;
  readonly #members: GroupMembers<Member>;
  readonly #target: TargetAssignment;
  readonly #reconciler: Reconciler;
  #epoch: number;
  #deadlineMs = Infinity;
  #wasUsed: boolean;
  #isUnsaved = false;
  #isSaving = false;
  /** Callbacks to run when all changes so far are durable. */
  #waiting: ((error: Error | null) => void)[] = [];

  /** @param generation The last generation of the classic group that this group replaces. */
  constructor(deps: ConsumerGroupDeps, generation: number = 0) {
    this.id = deps.groupId;
    this.#deps = deps;
    this.#members = new GroupMembers(deps.groupId);
    this.#reconciler = new Reconciler({
      groupEpoch: () => this.#epoch,
      onChange: () => {
        this.#isUnsaved = true;
      },
    });
    this.#target = new TargetAssignment({
      members: this.#members,
      topics: deps.topics,
      reconciler: this.#reconciler,
    });
    this.#epoch = generation + 1;
    this.#wasUsed = generation > 0;
  }

  /** Restores the group from its persisted state. Members continue without rejoining. */
  static restore(deps: ConsumerGroupDeps, record: SavedConsumers, nowMs: number): ConsumerGroup {
    const group = new ConsumerGroup(deps, record.epoch - 1);
    const subscriptions = decodeSubscriptions(record.members);
    for (const [index, saved] of record.members.entries()) {
      const { assignor, classic = null, epoch, partitions, pattern } = saved;
      const member = {
        ...newMember(saved),
        assignor,
        classic,
        epoch,
        heardMs: nowMs,
        isHttp: saved.isHttp ?? false,
        subscription: subscriptions[index]!,
        partitions: new Map(partitions),
        target: new Set(partitions.map(([id]) => id)),
      };
      group.#members.add(member);
      group.#renewSession(member, nowMs);
      group.#target.addPattern(pattern);
    }
    group.#wasUsed = true;
    group.#reconciler.restore(group.#members.values());
    return group;
  }

  get state(): "empty" | "reconciling" | "stable" {
    if (this.#members.size === 0) return "empty";
    return !this.#target.isOutdated &&
        [...this.#members.values()].every((member) => this.#reconciler.isReconciled(member))
      ? "stable"
      : "reconciling";
  }

  get generation(): number {
    return this.#epoch;
  }

  get hasPendingRequests(): boolean {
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

  /**
   * A lower bound for the next timeout. Heartbeats don't update it, so a tick may find nothing to
   * do.
   */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  /** The regular expressions of all members. */
  get patterns(): ReadonlySet<string> {
    return this.#target.patterns;
  }

  get topics(): Set<string> {
    const resolved = new Set(this.#members.values().map(({ topics }) => topics));
    return new Set([
      ...[...new Set(this.#subscriptions())].flatMap(({ topics }) => topics),
      ...[...resolved].flat().map(({ name }) => name),
    ]);
  }

  /** The details of each member that uses the classic protocol. */
  get classicMembers(): ClassicDetails[] {
    return [...this.#members.values()].flatMap(({ classic }) => classic ?? []);
  }

  /** Whether the group has members, and all of them use the classic protocol. */
  get isAllClassic(): boolean {
    return !this.isUnused && this.#members.values().every(({ classic }) => classic !== null);
  }

  /** The assignor that most members prefer. */
  get assignor(): Assignor {
    return this.#target.assignor;
  }

  /** The state to persist. */
  get record(): SavedConsumers {
    const subscriptions = encodeSubscriptions(this.#subscriptions());
    return {
      kind: "consumer",
      epoch: this.#epoch,
      members: [...this.#members.values()].map((member, index) => ({
        ...infoOf(member),
        ...subscriptions[index]!,
        assignor: member.assignor,
        epoch: member.epoch,
        partitions: [...member.partitions],
        ...member.isHttp && { isHttp: true },
        ...member.classic !== null && { classic: member.classic },
      })),
    };
  }

  describe(nameOf: PartitionNamer): DescribedConsumers {
    return {
      kind: "consumer",
      state: this.state,
      protocolType: CONSUMER,
      epoch: this.#epoch,
      assignor: this.assignor,
      members: [...this.#members.values()].map((member) => ({
        ...infoOf(member),
        topics: member.subscription.topics,
        pattern: member.subscription.pattern,
        epoch: member.epoch,
        partitions: groupByTopic(member.partitions.keys(), nameOf),
        target: groupByTopic(member.target, nameOf),
        ...member.classic !== null && { classic: member.classic },
      })),
    };
  }

  /**
   * Handles a heartbeat, which may also join or leave the group. Responds once the resulting state
   * is durable.
   */
  heartbeat(request: ConsumerHeartbeat, reply: Reply<HeartbeatResult>, nowMs: number): void {
    const { classic = null, connection, epoch } = request;
    if (classic === null) validateHeartbeat(request);
    if (epoch < JOIN_EPOCH) {
      const member = this.#members.mustFind(request);
      if (epoch === LEAVE_EPOCH) this.#removeAll((each) => each === member, nowMs);
      else this.#leaveTemporarily(member, nowMs);
      const response = { memberId: member.id, epoch, heartbeatMs: 0, partitions: null };
      return this.whenSaved((error) => reply(error ?? response));
    }
    const member = epoch === JOIN_EPOCH ? this.#join(request) : this.#members.mustFind(request);
    const hasReconnected = member.epoch !== JOIN_EPOCH && connection !== member.connection &&
      (request.negotiatedMs ?? -Infinity) <= member.heardMs;
    member.connection = connection;
    member.heardMs = nowMs;
    // A forwarded join may arrive again much later. It must not revoke what the member has received
    // since.
    const isCurrent = epoch === JOIN_EPOCH ? !member.isHttp : this.#validateEpoch(member, request);
    // Each JoinGroup is persisted, because the next coordinator accepts only a classic member's
    // exact epoch.
    if (classic !== null || member.classic !== null) {
      member.classic = classic;
      if (member.state !== "unrevokedPartitions") member.revokeByMs = Infinity;
      this.#isUnsaved = true;
    }
    member.isHttp = request.isHttp ?? false;
    member.hasLongSession = request.hasLongSession ?? false;
    this.#renewSession(member, nowMs);
    this.#update(member, request);
    this.#maybeUpdateTarget(nowMs);
    const owned = request.owned === null ? null : new Set(request.owned);
    if (isCurrent && !this.#reconciler.isStable(member)) {
      if (hasReconnected) return reply(this.#deferReconciliation(member, { owned, nowMs }));
      const { isRevoking } = this.#reconciler.reconcile(member, owned);
      if (isRevoking) this.#startRebalanceTimeout(member, nowMs);
    }
    if (classic !== null) this.#startRebalanceTimeout(member, nowMs);
    if (isFullHeartbeat(request)) member.lastSent = null;
    const response = this.#responseTo(member, owned);
    this.whenSaved((error) => reply(error ?? response));
  }

  /**
   * Renews a classic member's session.
   * @throws {GroupError} `rebalancing` if it must rejoin to make progress.
   */
  heartbeatClassic(request: ClassicRequest, nowMs: number): void {
    const member = this.#renewClassic(request, nowMs);
    if (member.epoch === this.#epoch && !this.#reconciler.canAdvance(member)) return;
    this.#startRebalanceTimeout(member, nowMs);
    throw rebalancing();
  }

  /** Responds with a classic member's assignment once it is durable. @throws {GroupError} */
  syncClassic(
    request: ClassicRequest,
    reply: Reply<readonly PartitionId[]>,
    nowMs: number,
  ): void {
    const member = this.#renewClassic(request, nowMs);
    if (member.state !== "unrevokedPartitions") member.revokeByMs = Infinity;
    // A cooperative member stays in its epoch, and learns from the assignment which partitions to
    // revoke.
    if (member.epoch < this.#epoch && member.state !== "unrevokedPartitions") {
      this.#startRebalanceTimeout(member, nowMs);
      throw rebalancing();
    }
    const partitions = assignmentOf(member);
    this.whenSaved((error) => reply(error ?? partitions));
  }

  /**
   * @throws {GroupError} unless the sender is a classic member, and its generation is its current
   * epoch.
   */
  requireClassicDetails(request: MemberOfGeneration): ClassicDetails {
    const { classic, epoch, id } = this.#members.mustFind(request);
    const name = `member ${id} of group ${this.id}`;
    if (classic === null) {
      throw new GroupError("unknownMember", `${name} doesn't use the classic protocol`);
    }
    if (request.generation === epoch) return classic;
    const text = `illegal generation ${request.generation}: ${name} is at generation ${epoch}`;
    throw new GroupError("illegalGeneration", text);
  }

  /** @throws {GroupError} if the member is unknown or fenced. */
  mustContain(identity: MemberIdentity): void {
    this.#members.mustFind(identity);
  }

  /** Reserves memory for a new member. @throws {GroupError} if the group would exceed a limit. */
  requireCapacityFor(joining: ConsumerHeartbeat): void {
    this.#requireCapacity(this.#requestedSubscription(joining, NO_SUBSCRIPTION), {
      addedBytes: joining.classic?.reservedBytes ?? 0,
    });
  }

  leave(identity: MemberIdentity, nowMs: number): void {
    const member = this.#members.requireLeavingMember(identity);
    this.#removeAll((each) => each === member, nowMs);
  }

  validateCommit({ generation, ...identity }: MemberOfGeneration, nowMs: number): void {
    if (generation < 0 && this.isUnused) return;
    const member = this.#members.mustFind(identity);
    if (member.classic !== null) this.requireClassicDetails({ generation, ...identity });
    if (generation < 0 || generation > this.#epoch || member.epoch === STATIC_LEAVE_EPOCH) {
      throw this.#stale(member, generation);
    }
    member.expiresMs = Math.max(member.expiresMs, nowMs + this.#sessionMsOf(member));
  }

  /**
   * Checks that the member may commit an offset for the partition. `generation` is the member epoch
   * in the request. With its current epoch, a member may commit for any partition, as in Kafka.
   * With an older epoch, it must have owned the partition continuously since that epoch. Otherwise
   * the partition may have moved to another member and back, and the delayed commit would overwrite
   * newer offsets.
   *
   * @throws {GroupError}
   */
  validateOwnership(
    { generation, isHttp, memberId }: MemberOfGeneration,
    partition: PartitionId,
  ): void {
    const member = this.#members.get(memberId);
    if (member === undefined) return; // the group is empty
    if (member.classic !== null) return; // it can commit only with its current epoch
    const since = member.partitions.get(partition) ?? (isHttp ? Infinity : member.epoch);
    if (generation < since) throw this.#stale(member, generation);
  }

  mustBeMember({ generation, ...identity }: MemberOfGeneration): void {
    const member = this.#members.mustFind(identity);
    if (
      generation < member.epoch || generation > this.#epoch || member.epoch === STATIC_LEAVE_EPOCH
    ) {
      throw this.#stale(member, generation);
    }
  }

  /** Removes members whose session or rebalance timeout has expired. */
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
    const id = request.memberId || this.#deps.newId();
    const info = { ...request, id, rebalanceTimeoutMs: request.rebalanceTimeoutMs ?? 0 };
    const replaced = this.#members.withInstanceId(instanceId);
    if (replaced !== undefined && replaced.id !== id) {
      // In the classic protocol, a static member doesn't leave when it stops. Its next instance
      // fences it (KIP-345).
      const mayFence = replaced.classic !== null || request.classic !== undefined;
      if (mayFence || replaced.epoch === STATIC_LEAVE_EPOCH) return this.#replace(replaced, info);
      const text = `instance id ${instanceId} is in use by another member of group ${this.id}`;
      throw new GroupError("unreleasedInstance", text);
    }
    const existing = this.#members.get(id);
    if (existing !== undefined) return existing;
    this.requireCapacityFor(request);
    const member = newMember(info);
    this.#members.add(member);
    this.#deps.onRebalance("joined", member);
    this.#isUnsaved = true;
    this.#wasUsed = true;
    return member;
  }

  /** Replaces a static member with its new instance. */
  #replace(old: Member, info: MemberInfo): Member {
    const member = { ...newMember(info), target: old.target };
    this.#members.remove(old);
    this.#members.add(member);
    this.#reconciler.transfer(old, member);
    this.#isUnsaved = true;
    return member;
  }

  #leaveTemporarily(member: Member, nowMs: number): void {
    member.epoch = STATIC_LEAVE_EPOCH;
    this.#reconciler.suspend(member);
    member.expiresMs = nowMs + this.#sessionMs;
    member.revokeByMs = Infinity;
    this.#isUnsaved = true;
  }

  /**
   * Validates the epoch of a heartbeat, and returns whether the member has received the
   * coordinator's last response.
   *
   * A heartbeat with an older epoch is a retry after a lost response, or it was delayed. It doesn't
   * list the partitions that the newer epoch assigned, but the member may be consuming them, so the
   * caller must not conclude that it has revoked them. The caller only repeats the lost response,
   * even if the target assignment has changed since. The member then applies and confirms that
   * assignment, and its reconciliation continues from there.
   *
   * If such a heartbeat lists a partition that the member no longer owns, or has no list, the
   * member is fenced.
   */
  #validateEpoch(member: Member, { epoch, owned }: ConsumerHeartbeat): boolean {
    if (epoch > this.#epoch || member.epoch === STATIC_LEAVE_EPOCH) {
      throw this.#fencedEpochError(member, epoch);
    }
    if (epoch < member.epoch) {
      const isRetry = owned?.every((partition) => member.partitions.has(partition)) ?? false;
      if (!isRetry) throw this.#fencedEpochError(member, epoch);
      return false;
    }
    // Accept a newer epoch from the previous coordinator, which persisted epochs only when
    // partition ownership changed. Only a delayed heartbeat can have started a timeout before.
    if (epoch > member.epoch) member.revokeByMs = Infinity;
    member.epoch = epoch;
    return true;
  }

  /** Updates the member's client details and subscription from the request. */
  #update(member: Member, request: ConsumerHeartbeat): void {
    member.clientId = request.clientId;
    member.clientHost = request.clientHost;
    member.rebalanceTimeoutMs = request.rebalanceTimeoutMs ?? member.rebalanceTimeoutMs;
    const { assignor } = member;
    const subscription = this.#requestedSubscription(request, member.subscription);
    const { pattern } = subscription;
    const isNewSubscription = subscription !== member.subscription;
    if (isNewSubscription) this.#requireCapacity(subscription, { member });
    member.assignor = request.assignor ?? assignor;
    const isChanged = isNewSubscription || member.assignor !== assignor;
    if (isChanged) {
      if (member.epoch !== JOIN_EPOCH) this.#deps.onRebalance("subscriptionChanged", member);
      member.subscription = subscription;
      this.#target.addPattern(pattern);
      this.#isUnsaved = true;
    }
    if (isChanged || member.epoch === JOIN_EPOCH) this.#target.markOutdated();
    this.#target.checkTopics(member, request.isVisible);
  }

  /**
   * Applies the request to `current`. If a member has an equal subscription, returns that object.
   */
  #requestedSubscription(
    { pattern, topics }: ConsumerHeartbeat,
    current: Subscription,
  ): Subscription {
    if (topics === null && (pattern === null || pattern === current.pattern)) return current;
    const requested = new Subscription(topics ?? current.topics, pattern ?? current.pattern);
    if (requested.equals(current)) return current;
    return new Set(this.#subscriptions()).values().find((each) => each.equals(requested)) ??
      requested;
  }

  /** Returns each member's subscription, in join order. */
  #subscriptions(except?: Member): Subscription[] {
    const members = [...this.#members.values()].filter((member) => member !== except);
    return members.map(({ subscription }) => subscription);
  }

  /** Recomputes an outdated target assignment, and increments the group epoch if it has changed. */
  #maybeUpdateTarget(nowMs: number): void {
    const update = this.#target.maybeUpdate(nowMs);
    if (update === null) return;
    // A change of the members is still unsaved, and has its own event.
    if (update.topicsChanged && !this.#isUnsaved) this.#deps.onRebalance("topicsChanged");
    this.#epoch++;
    this.#isUnsaved = true;
  }

  /**
   * Handles a heartbeat that would advance a reconciliation, but is on another connection than the
   * member's previous one. It may have been delayed:
   *
   * 1. A heartbeat that lists only A times out. The member reconnects, and repeats it.
   * 2. The member receives B, in the same epoch. Later, it is told to revoke B.
   * 3. The first heartbeat arrives, and looks like the confirmation.
   *
   * A member has one heartbeat in flight, so one that follows another on the same connection is
   * current. So is one on a connection that was opened after the previous heartbeat had arrived,
   * which is the usual reconnect. The coordinator waits for such a heartbeat. If this heartbeat has
   * a list of partitions, a retriable error makes the member repeat it. Nobody repeats a delayed
   * one.
   *
   * ⛔ A heartbeat without a list gets no error. Java's consumer would then list its last completed
   * assignment. That omits the partitions which it is just taking over, so they would look revoked.
   * It gets no assignment either, which after a failover could withdraw a revocation.
   */
  #deferReconciliation(
    member: Member,
    { owned, nowMs }: { owned: ReadonlySet<PartitionId> | null; nowMs: number },
  ): HeartbeatResult {
    // The timeout removes a member that sends each heartbeat on a new connection. It starts only
    // after a session timeout, because the member hasn't been asked to revoke anything yet.
    this.#startRebalanceTimeout(member, nowMs + this.#sessionMs);
    const { id: memberId, epoch } = member;
    if (owned === null) {
      return { memberId, epoch, heartbeatMs: WAITING_HEARTBEAT_MS, partitions: null };
    }
    const text = `member ${memberId} of group ${this.id} has reconnected during a rebalance: ` +
      "repeat the heartbeat on this connection";
    throw new GroupError("possiblyDelayed", text);
  }

  /** Has no effect if the timeout is already running. */
  #startRebalanceTimeout(member: Member, nowMs: number): void {
    member.revokeByMs = Math.min(member.revokeByMs, nowMs + member.rebalanceTimeoutMs);
    this.#deadlineMs = Math.min(this.#deadlineMs, member.revokeByMs);
  }

  #renewSession(member: Member, nowMs: number): void {
    member.expiresMs = nowMs + this.#sessionMsOf(member);
    this.#deadlineMs = Math.min(this.#deadlineMs, member.expiresMs);
  }

  /**
   * Validates a classic member's request, renews its session, and brings the target assignment up
   * to date.
   */
  #renewClassic(request: ClassicRequest, nowMs: number): Member {
    this.requireClassicDetails(request);
    const member = this.#members.mustFind(request);
    this.#renewSession(member, nowMs);
    this.#target.checkTopics(member, request.isVisible);
    this.#maybeUpdateTarget(nowMs);
    return member;
  }

  #sessionMsOf({ classic, hasLongSession, isHttp }: Member): number {
    if (!isHttp || hasLongSession) return classic?.sessionTimeoutMs ?? this.#sessionMs;
    return explicitValueOf(GROUP_SETTINGS.consumerSessionMs, this.#deps.settings?.() ?? {}) ??
      HTTP_MEMBER.sessionMs;
  }

  /** The session timeout. A member that sends no heartbeat within it is removed. */
  get #sessionMs(): number {
    return valueOf(GROUP_SETTINGS.consumerSessionMs, this.#deps.settings?.() ?? {});
  }

  #responseTo(member: Member, owned: ReadonlySet<PartitionId> | null): HeartbeatResult {
    const { id: memberId, epoch, isHttp, state } = member;
    const heartbeatMs = Math.min(
      state === "unreleasedPartitions" || this.#target.isOutdated ? WAITING_HEARTBEAT_MS : Infinity,
      valueOf(GROUP_SETTINGS.consumerHeartbeatMs, this.#deps.settings?.() ?? {}),
      isHttp ? HTTP_MEMBER.heartbeatMs : Infinity,
      Math.floor(this.#sessionMs / 2),
    );
    const partitions = new Set(assignmentOf(member));
    if (isHttp) {
      return {
        memberId,
        epoch,
        heartbeatMs,
        partitions: [...partitions],
        sessionMs: this.#sessionMsOf(member),
      };
    }
    // A member that reports different partitions has missed a response.
    const hasMissed = owned !== null && !areSame(partitions, owned);
    const mustSend = hasMissed || member.lastSent === null || !areSame(partitions, member.lastSent);
    member.lastSent = partitions;
    return { memberId, epoch, heartbeatMs, partitions: mustSend ? [...partitions] : null };
  }

  #removeAll(predicate: (member: Member) => boolean, nowMs: number): void {
    const removed = [...this.#members.values()].filter(predicate);
    if (removed.length === 0) return;
    for (const member of removed) {
      const reason = member.expiresMs <= nowMs
        ? "sessionTimeout"
        : member.revokeByMs <= nowMs
        ? "rebalanceTimeout"
        : "left";
      this.#deps.onRebalance(reason, member);
      this.#reconciler.releaseAll(member);
      this.#members.remove(member);
    }
    this.#isUnsaved = true;
    this.#target.markOutdated();
    this.#maybeUpdateTarget(nowMs);
  }

  /** Checks the group's size limits. `member` is the subscriber, if it is already in the group. */
  #requireCapacity(
    requested: Subscription,
    { addedBytes = 0, member }: { addedBytes?: number; member?: Member },
  ): void {
    const all = [...this.#subscriptions(member), requested];
    if (all.length > MEMBERS_MAX) {
      const text = `group ${this.id} has reached its limit of ${MEMBERS_MAX} members`;
      throw new GroupError("full", text);
    }
    const bytes = mustMeasureSubscriptions(all, this.id);
    const reservedBytes = this.classicMembers.reduce(
      (sum, each) => sum + each.reservedBytes,
      addedBytes,
    );
    this.#deps.onResize(bytes + reservedBytes + all.length * MEMBER_BYTES);
  }

  #fencedEpochError({ epoch, id }: Member, requestEpoch: number): GroupError {
    const text = `member ${id} of group ${this.id} has epoch ${epoch}, not ${requestEpoch}: ` +
      "rejoin the group";
    return new GroupError("fencedEpoch", text);
  }

  #stale({ epoch, id }: Member, requestEpoch: number): GroupError {
    const reason = requestEpoch === epoch
      ? "the partition was reassigned"
      : `the current member epoch is ${epoch}`;
    const text = `stale epoch ${requestEpoch} for member ${id} of group ${this.id}: ${reason}`;
    return new GroupError("staleEpoch", text);
  }

  /** Calls `done` when all changes so far are durable, or their write has failed. */
  whenSaved(done: (error: Error | null) => void): void {
    if (!this.#isUnsaved && !this.#isSaving) return done(null);
    this.#waiting.push(done);
    this.#save();
  }

  /**
   * Persists the group. At most one write is in flight, and it covers all changes since the
   * previous one.
   */
  #save(): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#isUnsaved = false;
    const callbacks = this.#waiting.splice(0);
    this.#deps.save(this.record, (_, error) => {
      this.#isSaving = false;
      if (error !== null) this.#isUnsaved = true;
      const rejection = error === null ? null : toPersistError(error);
      for (const done of callbacks) done(rejection);
      if (this.#waiting.length === 0) return;
      if (this.#isUnsaved) this.#save();
      else for (const done of this.#waiting.splice(0)) done(null);
    });
  }
}
