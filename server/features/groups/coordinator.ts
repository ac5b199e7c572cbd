/**
 * The group coordinator. It runs on the node that owns the offsets topic
 * (coordination/segment_owner.ts), and appends offset commits and group state to that topic.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { SegmentOwner } from "./coordination/mod.ts";
import {
  APPEND_BATCH_MESSAGES,
  type CommittedGroupOffset,
  type CommittedOffsets,
  GROUP_STATE,
  INTERNAL_OFFSETS_TOPIC,
  type OffsetCommit,
  OffsetWriter,
  PREPAID,
  type StoredGroups,
} from "./offsets/mod.ts";
import {
  hasTopicEpoch,
  type MetadataState,
  openSegmentOf,
  topicOfPartition,
} from "../../metadata/mod.ts";
import type { Metrics } from "../../metrics/mod.ts";
import type { PartitionId } from "./assignor.ts";
import {
  ClassicGroup,
  ELEMENT_BYTES,
  type HeldRequest,
  type Joined,
  type JoinRequest,
  type Synced,
  type SyncRequest,
} from "./classic_group.ts";
import { ConsumerGroup, type SavedConsumers } from "./consumer_group.ts";
import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  JOIN_EPOCH,
  validateHeartbeat,
} from "./consumer_heartbeat.ts";
import {
  describeClassic,
  type DescribedGroup,
  type GroupKind,
  type SavedClassic,
} from "./described_group.ts";
import {
  type ClassicRequest,
  type Group,
  type MemberIdentity,
  memberLimit,
  type MemberOfGeneration,
  type Reply,
  type SaveCallback,
} from "./group.ts";
import { errorOf, GroupError, groupNotFound, unknownMember } from "./group_error.ts";
import { validateNames } from "./group_names.ts";
import { GroupQuotas } from "./group_quotas.ts";
import {
  type AnyGroup,
  convertedEntryOf,
  entryOf,
  type LoadedGroup,
  requireKind,
} from "./loaded_group.ts";
import {
  type MembersReport,
  membersReport,
  notEmptyMessage,
  truncateReport,
} from "./member_report.ts";
import { DELETED } from "./offset_commits.ts";
import {
  ClassicAdapter,
  type ClassicProtocol,
  downgradeGroup,
  upgradeGroup,
} from "./protocol_migration.ts";
import { RebalanceLog } from "./rebalance_log.ts";
import { ShareGroup, type ShareHeartbeat, type ShareHeartbeatResult } from "./share_group.ts";
import { SkippedRecords } from "./skipped_records.ts";
import { TopicCatalog, type TopicSource } from "./topic_catalog.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { GroupApi, ListedGroup } from "./group_api.ts";
import { GroupExpiry } from "./group_expiry.ts";
import type { LagProbe } from "./offsets/lag_probe.ts";
import type { GroupCondition } from "./group_condition.ts";
import { type Forwarding, OffsetCommitter } from "./offset_committer.ts";

/**
 * Target size of a `reportMembers` response, in JSON characters. No more groups are added once it
 * is reached.
 */
const REPORTED_CHARS = 256 * 1024;
/**
 * Interval at which the coordinator checks its ownership while members have pending requests, in
 * milliseconds.
 */
const CHECK_MS = 1000;

/** Quota accounting for the tombstones that the coordinator writes. */
const TOMBSTONES = { owner: "", quotaOwner: PREPAID } as const;
/** How {@link GroupCoordinator.list} reports a queue without members: as an empty share group. */
const UNUSED_QUEUE = { kind: "share", protocolType: "share", state: "empty" } as const;

/** Dependencies of a {@link GroupCoordinator}. */
export interface GroupCoordinatorDeps
  extends
    Pick<NodeContext, "isolation" | "isUsable" | "logger" | "random" | "routes" | "storageQuotas"> {
  readonly committedOffsets: CommittedOffsets;
  readonly clock: Clock;
  readonly lagProbe: Pick<LagProbe, "hasLag">;
  readonly initialDelayMs: () => number;
  /** Returns `offsets.retention.minutes`, in milliseconds. */
  readonly retentionMs: () => number;
  readonly takeovers: Pick<NodeContext["takeovers"], "awaitNewLeader">;
  /** Provides the topics for subscriptions, and the users for memory quotas. */
  readonly metadata: TopicSource & {
    readonly state: Pick<MetadataState, "queues" | "users">;
  };
  /** Creates the offsets topic if it doesn't exist. */
  readonly ensureOffsetsTopic: () => Promise<void>;
  readonly forward: () => Forwarding;
}

/**
 * Owns all groups while this node is the coordinator. The broker and `GroupCalls` call it. Calls
 * fail with {@link NotLeaderError} on other nodes. A `segment` parameter restricts a call to that
 * segment of the offsets topic; `null` accepts any.
 */
export class GroupCoordinator implements GroupApi {
  readonly #deps: GroupCoordinatorDeps;
  /**
   * The groups with members. An empty group is only in the offset table, once its state is
   * persisted.
   */
  readonly #groups: Map<string, LoadedGroup> = new Map();
  readonly #topics: TopicCatalog;
  readonly quotas: GroupQuotas;
  /** The transaction coordinator shares `log` and `writer`. */
  readonly log: SegmentOwner;
  readonly writer: OffsetWriter;
  readonly skipped: SkippedRecords;
  readonly committer: OffsetCommitter;
  readonly rebalances: RebalanceLog = new RebalanceLog(() => this.#wallMs);
  readonly #expiry: GroupExpiry;

  constructor(deps: GroupCoordinatorDeps) {
    this.#deps = deps;
    const { clock, committedOffsets: { table }, metadata: source, routes } = deps;
    this.#topics = new TopicCatalog({ source, clock, idOf: (topic) => routes.topicIds.of(topic) });
    this.skipped = new SkippedRecords(deps);
    this.log = new SegmentOwner({
      topic: INTERNAL_OFFSETS_TOPIC,
      clock,
      routes,
      isUsable: deps.isUsable,
      contentVersion: () => table.version,
    });
    this.log.addState({ load: () => this.#load(), release: () => this.#release() });
    this.writer = new OffsetWriter(this.log, { ...deps, table });
    this.#expiry = new GroupExpiry({
      ...deps,
      table,
      writer: this.writer,
      emptySinceMs: (name) => {
        const loaded = this.#groups.get(name);
        if (loaded === undefined) return 0;
        return loaded.group.isUnused && loaded.saveCount === 0 ? loaded.savedMs : Infinity;
      },
      onExpired: (name) => this.#removeGroup(name),
      usedFraction: (owner) => this.quotas.usedFraction(owner),
    });
    this.quotas = new GroupQuotas({
      ...deps,
      liveOwnerOf: (name) => this.#groups.get(name)?.owner,
    });
    this.committer = new OffsetCommitter({
      ...deps,
      log: this.log,
      quotas: this.quotas,
      skipped: this.skipped,
      topics: this.#topics,
      writer: this.writer,
      groups: this.#groups,
      find: (groupId) => this.#find(groupId),
      membersOf: (group) => this.#membersOf(group),
      wallMs: () => this.#wallMs,
      serveGroup: (...args) => this.#serveGroup(...args),
    });
  }

  get metrics(): Metrics {
    return [
      ...this.#topics.metrics,
      ...this.quotas.metrics,
      memberLimit(() => this.#groups.values()),
    ];
  }

  async coordinator(): Promise<number> {
    const { ensureOffsetsTopic, isolation, isUsable, routes, takeovers } = this.#deps;
    const assumed = isolation.fallbackCoordinator;
    if (assumed !== null) return assumed;
    await ensureOffsetsTopic();
    await takeovers.awaitNewLeader(INTERNAL_OFFSETS_TOPIC);
    const { isSealing, leader } = openSegmentOf(
      await routes.mustFindPartition(INTERNAL_OFFSETS_TOPIC),
    );
    if (!isSealing && isUsable(leader)) return leader;
    throw new GroupError("unavailable", `the group coordinator, node ${leader}, is not available`);
  }

  join(groupId: string, request: JoinRequest, caller: string = ""): Promise<Joined> {
    const { clientId, instanceId, memberId, protocols, protocolType } = request;
    const names = protocols.map(({ name }) => name);
    validateNames(groupId, [clientId, instanceId ?? "", protocolType, ...names]);
    return this.#dispatch<Joined>(
      { groupId, kind: "classic", caller, mayCreate: memberId === "", held: request.held },
      (group, reply, nowMs) => this.#classicProtocolOf(group).join(request, reply, nowMs),
    );
  }

  consumerHeartbeat(
    groupId: string,
    request: ConsumerHeartbeat,
    caller: string = "",
  ): Promise<HeartbeatResult> {
    return request.isHttp
      ? this.#deps.forward().heartbeat(groupId, request, caller)
      : this.serveHeartbeat(groupId, request, caller);
  }

  /** {@link consumerHeartbeat} without forwarding. */
  async serveHeartbeat(
    groupId: string,
    request: ConsumerHeartbeat,
    caller: string,
  ): Promise<HeartbeatResult> {
    const { clientId, epoch, instanceId, memberId, pattern } = request;
    validateNames(groupId, [memberId, clientId, instanceId ?? "", ...request.topics ?? []]);
    validateHeartbeat(request);
    const loaded = this.#groups.get(groupId)?.group;
    const patterns = loaded?.kind === "consumer" ? loaded.patterns : [];
    await this.#topics.prepare(pattern ? [...patterns, pattern] : patterns, caller);
    return await this.#dispatch<HeartbeatResult>(
      { groupId, kind: "consumer", caller, mayCreate: epoch === JOIN_EPOCH },
      (group, reply, nowMs) => {
        if (group.kind === "classic") group = this.#upgrade(group, request);
        requireKind("consumer", group).heartbeat(request, reply, nowMs);
      },
    );
  }

  shareHeartbeat(
    groupId: string,
    beat: ShareHeartbeat,
    caller: string = "",
  ): Promise<ShareHeartbeatResult> {
    validateNames(groupId, [beat.memberId, beat.clientId, ...beat.topics ?? []]);
    const { queues } = this.#deps.metadata.state;
    const hasQueue = beat.topics?.some((topic) => queues.of(topic).has(groupId)) ?? false;
    return this.#dispatch<ShareHeartbeatResult>(
      { groupId, kind: "share", caller, hasQueue, mayCreate: beat.epoch === JOIN_EPOCH },
      (group, reply, nowMs) => reply(requireKind("share", group).heartbeat(beat, nowMs)),
    );
  }

  sync(groupId: string, request: SyncRequest): Promise<Synced> {
    const loaded = this.#groups.get(groupId)?.group;
    // A follower's SyncGroup waits for the group leader's. Meanwhile, the request's memory (`held`)
    // counts toward the quota of the user who owns the group. The leader's request waits for
    // nobody, so its memory stays reserved by its connection, and a full quota can't reject it.
    const isLeader = loaded?.kind === "classic" && loaded.leader === request.memberId;
    const held = isLeader ? undefined : request.held &&
      { ...request.held, bytes: request.held.bytes + request.assignments.length * ELEMENT_BYTES };
    return this.#dispatch<Synced>(
      { groupId, kind: "classic", held },
      (group, reply, nowMs) => this.#classicProtocolOf(group).sync(request, reply, nowMs),
    );
  }

  heartbeat(groupId: string, request: ClassicRequest): Promise<void> {
    return this.log.serve((nowMs) => {
      const entry = this.#mustFind(groupId);
      try {
        this.#classicProtocolOf(entry.group).heartbeat(request, nowMs);
      } finally {
        // In a consumer protocol group, the heartbeat may start a rebalance timeout.
        if (entry.group.kind === "consumer") this.#afterChange(entry);
      }
    });
  }

  #classicProtocolOf(group: AnyGroup): ClassicProtocol {
    if (group.kind === "consumer") return new ClassicAdapter(group, this.#groupDepsOf(group.id));
    return requireKind("classic", group);
  }

  /**
   * Converts a classic group for a joining member of the consumer protocol.
   * @throws {GroupError}
   */
  #upgrade(group: ClassicGroup, joining: ConsumerHeartbeat): ConsumerGroup {
    if (joining.epoch !== JOIN_EPOCH) {
      // The group was downgraded without this member. It may rejoin, unless another instance has
      // fenced it.
      group.mustContain(joining);
      throw unknownMember(group.id, joining.memberId);
    }
    const deps = this.#groupDepsOf(group.id);
    const upgraded = upgradeGroup(group, { deps, joining, nowMs: this.#deps.clock.nowMs() });
    this.#addGroup(convertedEntryOf(upgraded, this.#mustFind(group.id)));
    return upgraded;
  }

  leave(groupId: string, members: readonly MemberIdentity[]): Promise<(unknown | null)[]> {
    return this.log.serve(async (nowMs) => {
      validateNames(groupId);
      const entry = this.#find(groupId);
      if (entry === undefined) {
        return Array(members.length).fill(errorOf(() => this.#mustFind(groupId)));
      }
      const { group } = entry;
      const results = members.map((member) => errorOf(() => group.leave(member, nowMs)));
      // Otherwise the next coordinator would restore these members, and wait for their sessions.
      const saved = group.kind === "consumer"
        ? new Promise<Error | null>((resolve) => group.whenSaved(resolve))
        : null;
      this.#afterChange(entry);
      const error = await saved;
      if (error !== null) throw error;
      return results;
    });
  }

  commit(...args: Parameters<OffsetCommitter["commit"]>): Promise<(unknown | null)[]> {
    return this.committer.commit(...args);
  }

  mustBeMember(groupId: string, member: MemberOfGeneration): Promise<void> {
    return this.log.serve(() => this.#find(groupId)?.group.mustBeMember(member));
  }

  /**
   * Like `SegmentOwner.serve()`, but passes the group's owner to `task`, and reports rejections at
   * a limit.
   */
  #serveGroup<T>(
    groupId: string,
    caller: string,
    task: (nowMs: number, owner: string) => T | Promise<T>,
    segment: number | null = null,
  ): Promise<T> {
    return this.log.serve((nowMs) => task(nowMs, this.quotas.ownerOf(groupId, caller)), segment)
      .catch((error) => {
        this.quotas.onFailed(error, { caller, groupId });
        throw error;
      });
  }

  /**
   * Reports the members of one group. If `groupId` is `null`, it reports one page of the groups in
   * memory, sorted by name and starting after the name `after`. Groups that never had members are
   * omitted.
   */
  reportMembers(
    segment: number | null,
    groupId: string | null,
    after: string,
  ): Promise<MembersReport[]> {
    return this.log.serve(() => {
      const names = groupId === null
        ? [...this.#groups.keys()].filter((name) => name > after).sort()
        : [groupId];
      const reports: MembersReport[] = [];
      for (let i = 0, length = 0; i < names.length && length < REPORTED_CHARS; i++) {
        const loaded = this.#find(names[i]!);
        // Share groups appear in the queue reports instead.
        if (loaded === undefined || loaded.group.kind === "share") continue;
        const { chars, report } = truncateReport(this.#membersOf(loaded.group));
        reports.push(report);
        length += chars;
      }
      return reports;
    }, segment);
  }

  #membersOf(group: Group): MembersReport {
    return membersReport(group.id, group.describe(this.#nameOf));
  }

  readonly #nameOf = (partition: PartitionId): string | null => this.#topics.nameOf(partition);

  fetchOffsets(
    groupId: string,
    partitions: readonly string[] | null,
  ): Promise<Map<string, CommittedGroupOffset>> {
    return this.#deps.committedOffsets.fetchOffsets(groupId, partitions);
  }

  list(visit: (group: ListedGroup) => void): Promise<void> {
    return this.log.serveList(async () => {
      const { clock, committedOffsets, metadata, routes } = this.#deps;
      await committedOffsets.refresh();
      const loaded = new Map(this.#groups);
      const queues = new Set(metadata.state.queues.byId.values().map(({ name }) => name));
      const add = (
        groupId: string,
        { kind = "classic", protocolType = "", state = "empty" }: Partial<ListedGroup>,
      ) => {
        queues.delete(groupId);
        visit({ groupId, kind, protocolType, state });
      };
      for (const [groupId, { group }] of loaded) add(groupId, group);
      await clock.scheduler.forEach(
        committedOffsets.table.groups.values(),
        ({ id, partitions, state }) => {
          if (loaded.has(id)) return;
          if (state !== null) {
            return add(id, { protocolType: "consumer", ...JSON.parse(state.metadata) });
          }
          // Ignore leftover offsets of deleted topics: they can't be described or deleted.
          const hasOffsets = partitions.some(({ name, topicEpoch }) =>
            hasTopicEpoch(routes.partitionNow(name), topicEpoch)
          );
          if (hasOffsets) add(id, {});
        },
      );
      for (const name of queues) add(name, UNUSED_QUEUE);
    });
  }

  /** Describes a group. Returns `null` if it doesn't exist. */
  describe(segment: number | null, groupId: string): Promise<DescribedGroup | null> {
    return this.log.serve(async () => {
      const loaded = this.#find(groupId)?.group;
      if (loaded !== undefined) return loaded.describe(this.#nameOf);
      if ((await this.fetchOffsets(groupId, null)).size === 0) return null;
      const empty = { generation: 0, protocolType: "", protocol: "", leader: "", members: [] };
      return describeClassic({ kind: "classic", ...empty }, "empty");
    }, segment);
  }

  /** Deletes an empty group and its committed offsets. */
  async delete(segment: number | null, groupId: string, condition?: GroupCondition): Promise<void> {
    const committed = await this.fetchOffsets(groupId, null);
    await this.log.serve(async () => {
      if (condition) this.committer.requireCondition(groupId, condition);
      const loaded = this.#find(groupId);
      if (loaded === undefined && committed.size === 0) throw groupNotFound(groupId);
      if (loaded !== undefined && !loaded.group.isUnused) {
        throw new GroupError("groupNotEmpty", notEmptyMessage(this.#membersOf(loaded.group)));
      }
      const commits = this.#tombstonesOf(groupId, committed.keys().take(APPEND_BATCH_MESSAGES));
      if (loaded !== undefined) {
        commits.push({ partition: GROUP_STATE, groupId, ...DELETED });
      }
      // Remove the group from memory first, so that a later join creates a new group whose state
      // follows the tombstone. Otherwise the member would wait in a deleted group.
      this.#removeGroup(groupId);
      await this.writer.appendCommits(commits, TOMBSTONES);
    }, segment);
    // The tombstones of a large group with a long name don't fit into one append.
    if (committed.size > APPEND_BATCH_MESSAGES) await this.delete(null, groupId);
  }

  /** Deletes committed offsets, except for subscribed topics. Returns the subscribed topics. */
  async deleteOffsets(
    segment: number | null,
    groupId: string,
    partitions: readonly string[],
  ): Promise<readonly string[]> {
    const committed = await this.fetchOffsets(groupId, null);
    return await this.log.serve(async () => {
      const group = this.#find(groupId)?.group;
      if (group === undefined && committed.size === 0) throw groupNotFound(groupId);
      // The subscriptions of other protocols are opaque, so any offset may be in use.
      if (group?.kind === "classic" && group.memberCount > 0 && group.protocolType !== "consumer") {
        throw new GroupError("groupNotEmpty", notEmptyMessage(this.#membersOf(group)));
      }
      const topics = group?.topics ?? new Set();
      const deletable = partitions.filter((name) =>
        !topics.has(topicOfPartition(name)) && committed.has(name)
      );
      await this.writer.appendCommits(this.#tombstonesOf(groupId, deletable), TOMBSTONES);
      return [...topics];
    }, segment);
  }

  /** Returns the topics that a group's members consume. Call it within `SegmentOwner.serve()`. */
  subscribedTopicsOf(groupId: string): Iterable<string> {
    return this.#groups.get(groupId)?.group.topics ?? [];
  }

  /** See {@link GroupExpiry}. Called periodically. */
  async expire(): Promise<void> {
    if (this.#deps.routes.segments.leaderSegment(INTERNAL_OFFSETS_TOPIC) === undefined) return;
    await this.log.serve(() => this.#expiry.maybeRun());
  }

  #removeGroup(groupId: string): void {
    const loaded = this.#groups.get(groupId);
    if (loaded === undefined) return;
    loaded.timer?.cancel();
    this.#groups.delete(groupId);
    this.quotas.release(loaded);
  }

  /**
   * Unloads all groups. Pending requests fail, so that their members rediscover the coordinator.
   */
  stop(): void {
    this.log.release();
  }

  #release(): void {
    for (const { group } of [...this.#groups.values()]) {
      this.#removeGroup(group.id);
      group.close(this.log.notOwnerError());
    }
  }

  #tombstonesOf(groupId: string, partitions: Iterable<string>): OffsetCommit[] {
    return [...partitions].flatMap((name) => {
      const partition = this.#deps.routes.partitionNow(name);
      return partition === undefined ? [] : [{ partition, groupId, ...DELETED }];
    });
  }

  /**
   * Passes a request to its group and resolves with the response. `mayCreate` allows creating a
   * missing group.
   */
  #dispatch<T>(
    { caller = "", groupId, hasQueue = false, held, kind, mayCreate = false }: {
      groupId: string;
      kind: GroupKind;
      caller?: string;
      hasQueue?: boolean;
      mayCreate?: boolean;
      held?: HeldRequest | undefined;
    },
    request: (group: AnyGroup, reply: Reply<T>, nowMs: number) => void,
  ): Promise<T> {
    return this.#serveGroup(
      groupId,
      caller,
      (nowMs, owner) =>
        this.quotas.withRequestMemory(owner, held, () => {
          if (mayCreate && !this.#groups.has(groupId)) {
            this.quotas.admit(groupId, { hasQueue, owner });
          }
          const entry = mayCreate
            ? this.#findOrCreate(groupId, kind, owner)
            : this.#mustFind(groupId);
          if (caller !== "") {
            entry.quotaOwner = caller;
          }
          const response = new Promise<T>((resolve, reject) => {
            const reply = (result: T | Error) =>
              result instanceof Error ? reject(result) : resolve(result);
            request(entry.group, reply, nowMs);
          });
          // An upgrade replaces the entry.
          this.#afterChange(this.#groups.get(groupId) ?? entry);
          return response;
        }),
    );
  }

  /**
   * Looks up a group. A group with members is in memory. An empty group exists only as a stored
   * record, so this builds a temporary object from that record. Discarding the object loses no
   * changes, because an empty group rejects all requests of members.
   */
  #find(groupId: string): LoadedGroup | undefined {
    // A stored group with members is loaded, unless its tombstone is in flight.
    return this.#groups.get(groupId) ??
      (this.#stored.withMembers.has(groupId) ? undefined : this.#restore(groupId));
  }

  get #stored(): StoredGroups {
    return this.#deps.committedOffsets.table.groups;
  }

  #restore(groupId: string): LoadedGroup | undefined {
    const { owner = "", state: record } = this.#stored.get(groupId) ?? {};
    if (!record) return undefined;
    const state: SavedClassic | SavedConsumers = JSON.parse(record.metadata);
    const deps = this.#groupDepsOf(groupId);
    const nowMs = this.#deps.clock.nowMs();
    const group = state.kind === "consumer"
      ? ConsumerGroup.restore(deps, state, nowMs)
      : ClassicGroup.restore(deps, state, nowMs);
    return entryOf(group, {
      owner,
      memberBytes: record.metadata.length,
      savedMs: record.committedMs,
      wasStored: true,
    });
  }

  #mustFind(groupId: string): LoadedGroup {
    const loaded = this.#find(groupId);
    if (loaded !== undefined) return loaded;
    validateNames(groupId);
    throw new GroupError("unknownMember", `group ${groupId} not found`);
  }

  /**
   * Returns the group, creating it if necessary. An empty group is converted to the requested kind.
   */
  #findOrCreate(groupId: string, kind: GroupKind, owner: string): LoadedGroup {
    const loaded = this.#find(groupId);
    if (loaded !== undefined && !this.#groups.has(groupId)) this.#addGroup(loaded);
    if (loaded !== undefined) this.quotas.transfer(loaded, owner);
    // A share group has no persisted state, so it can't replace a group that has persisted state.
    const keepsKind = loaded?.group.kind === kind || !loaded?.group.isUnused || kind === "share";
    if (loaded !== undefined && keepsKind) return loaded;
    const generation = loaded?.group.generation ?? 0;
    const deps = this.#groupDepsOf(groupId);
    const group = kind === "share"
      ? new ShareGroup(deps)
      : kind === "consumer"
      ? new ConsumerGroup(deps, generation)
      : new ClassicGroup(deps, generation);
    const wasStored = this.#stored.get(groupId) !== undefined;
    return this.#addGroup(
      entryOf(group, { owner, memberBytes: 0, savedMs: this.#wallMs, wasStored }),
    );
  }

  #addGroup(entry: LoadedGroup): LoadedGroup {
    this.#removeGroup(entry.group.id);
    this.quotas.charge(entry);
    this.#groups.set(entry.group.id, entry);
    return entry;
  }

  /** Updates the memory charged for the group's members. @throws {GroupError} */
  #resize(groupId: string, memberBytes: number): void {
    const loaded = this.#groups.get(groupId);
    if (loaded !== undefined) this.quotas.resize(loaded, memberBytes);
  }

  /** Returns the dependencies for a group of any kind. */
  #groupDepsOf(groupId: string) {
    const { initialDelayMs, metadata, random } = this.#deps;
    return {
      groupId,
      initialDelayMs,
      settings: () => metadata.state.queues.settings.get(groupId)?.settings,
      topics: this.#topics,
      nameOf: this.#nameOf,
      newId: () => random.uuid(),
      onRebalance: this.rebalances.listenerOf(groupId),
      onResize: (bytes: number) => this.#resize(groupId, bytes),
      save: (state: SavedClassic | SavedConsumers, done: SaveCallback) => {
        const entry = this.#groups.get(groupId);
        if (entry !== undefined && state.kind === "consumer") this.quotas.onAssigned(entry, state);
        void this.#save(groupId, JSON.stringify(state), done);
      },
    };
  }

  /** Persists the state of a group, and calls `done` when the write is durable or has failed. */
  async #save(groupId: string, state: string, done: SaveCallback): Promise<void> {
    const entry = this.#groups.get(groupId);
    if (entry !== undefined) entry.saveCount++;
    const error = await this.#saveNow(entry, state).then(() => null, (reason) => reason);
    done(this.#deps.clock.nowMs(), error);
    if (entry === undefined) return;
    entry.saveCount--;
    this.#afterChange(entry);
  }

  /**
   * Writes only if the group is still the instance that this coordinator loaded, created or
   * converted.
   */
  async #saveNow(entry: LoadedGroup | undefined, state: string): Promise<void> {
    if (entry === undefined) throw this.log.notOwnerError();
    const { group, group: { id: groupId }, quotaOwner } = entry;
    // Heartbeats are exempt from quotas, but can cause writes of the group's state. So those writes
    // wait here while the user exceeds its storage quota. Only a consumer protocol group waits: it
    // has at most one write in flight, so the delay can't reorder its writes.
    const wait = group.kind === "consumer" &&
      this.#deps.storageQuotas.admit(quotaOwner, "state", "finish");
    if (wait) await wait;
    const committedMs = this.#wallMs;
    entry.savedMs = committedMs;
    const commitMetadata = { leaderEpoch: -1, committedMs, metadata: state };
    const commit = { partition: GROUP_STATE, groupId, offset: 0, commitMetadata };
    await this.log.serve(() => {
      if (this.#groups.get(groupId) !== entry) throw this.log.notOwnerError();
      return this.writer.appendCommits([commit], { owner: entry.owner, quotaOwner });
    });
  }

  get #wallMs(): number {
    return Math.max(0, Math.round(this.#deps.clock.wallMs()));
  }

  /**
   * Unloads an unused group, downgrades one that has only classic members, and schedules the next
   * tick.
   */
  #afterChange(entry: LoadedGroup): void {
    const { clock } = this.#deps;
    const { group } = entry;
    if (this.#groups.get(group.id) !== entry) return;
    const isPersisted = entry.saveCount === 0 && !this.#stored.withMembers.has(group.id);
    if (group.isNew || (group.isUnused && isPersisted)) return this.#removeGroup(group.id);
    if (group.isUnused) this.#resize(group.id, 0);
    const nowMs = clock.nowMs();
    if (group.kind === "consumer" && entry.saveCount === 0 && group.isAllClassic) {
      const downgraded = downgradeGroup(group, { deps: this.#groupDepsOf(group.id), nowMs });
      return this.#afterChange(this.#addGroup(convertedEntryOf(downgraded, entry)));
    }
    const dueMs = Math.min(
      group.deadlineMs,
      group.hasPendingRequests ? nowMs + CHECK_MS : Infinity,
    );
    if (entry.timerMs <= dueMs) return;
    entry.timer?.cancel();
    entry.timerMs = dueMs;
    entry.timer = clock.after(Math.max(0, dueMs - nowMs), () => {
      entry.timerMs = Infinity;
      this.log.check();
      if (this.#groups.get(group.id) !== entry) return;
      group.tick(clock.nowMs());
      this.#afterChange(entry);
    });
  }

  async #load(): Promise<void> {
    await this.#deps.committedOffsets.refresh();
    for (const groupId of this.#stored.withMembers) {
      this.#afterChange(this.#addGroup(this.#restore(groupId)!));
    }
  }
}
