/**
 * The coordinator of all groups: the node that owns the topic of committed offsets (coordination/segment_owner.ts). It appends
 * commits and the groups' states there.
 *
 * @module
 */

import type { Clock, Logger, Random, Timer } from "../../../world/mod.ts";
import { NotLeaderError } from "../../common/mod.ts";
import { SegmentOwner } from "./coordination/mod.ts";
import {
  APPEND_BATCH_MESSAGES,
  type CommittedGroupOffset,
  type Cursors,
  GROUP_ITSELF,
  INTERNAL_OFFSETS_TOPIC,
  type Move,
  OffsetWriter,
  PREPAID,
} from "./offsets/mod.ts";
import { type MetadataState, openSegmentOf, topicOfPartition } from "../../metadata/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import type { StorageQuotas } from "../../quotas/mod.ts";
import { earliestWallMs } from "../../replication/mod.ts";
import type { Metrics } from "../../metrics/mod.ts";
import type { PartitionId } from "./assignor.ts";
import {
  ClassicGroup,
  type HeldRequest,
  type Joined,
  type JoinRequest,
  type Synced,
  type SyncRequest,
} from "./classic_group.ts";
import {
  ConsumerGroup,
  type ConsumerHeartbeat,
  type HeartbeatResult,
  JOINS,
  type SavedConsumers,
} from "./consumer_group.ts";
import {
  describeClassic,
  type DescribedGroup,
  type GroupKind,
  type SavedClassic,
} from "./described_group.ts";
import {
  type Group,
  type MemberIdentity,
  memberLimit,
  type MemberOfGeneration,
  type Reply,
} from "./group.ts";
import { errorOf, GroupError, noGroup } from "./group_error.ts";
import { findUnused, type Forgetting, GROUP_BYTES, GroupShares } from "./group_shares.ts";
import { type MembersReport, membersReport, membersText, sentReport } from "./member_report.ts";
import { FORGOTTEN, movesOf, type OffsetToCommit } from "./offset_commits.ts";
import { ShareGroup, type ShareHeartbeat, type ShareHeartbeatResult } from "./share_group.ts";
import { SkippedRecords } from "./skipped_records.ts";
import { TopicCatalog, type TopicSource } from "./topic_catalog.ts";

/**
 * Characters in the names of groups, their members, topics and protocols. ⛔ Nobody could read on after an entry with a name of
 * more than 64 KiB: all cursors and groups would be lost.
 */
export const NAME_CHARS_MAX = 1000;
/** A group without members is forgotten after seven days. As in Kafka. */
const IDLE_EXPIRY_MS = 7 * 24 * 3600 * 1000;
const EXPIRY_CHECK_MS = 3600 * 1000;
/** A message to another node about groups ends with the one that reaches this length, characters of JSON. */
const REPORTED_CHARS = 256 * 1024;
/** How often the coordinator checks whether it still is one while members wait for an answer, milliseconds. */
const CHECK_MS = 1000;

/** How the coordinator accounts for its own tombstones. */
const TOMBSTONES = { owner: "", payer: PREPAID } as const;
/** In a list, the queues of a name are a share group. */
const UNUSED_QUEUE = { kind: "share", protocolType: "share", state: "empty" } as const;

/** Somebody who isn't in the group, such as a tool or a consumer that chooses its partitions itself. */
export const NOBODY: MemberOfGeneration = { generation: -1, memberId: "", instanceId: null };

/** What it is made from. */
export interface GroupCoordinatorParts {
  readonly routes: Routes;
  readonly cursors: Cursors;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly storageQuotas: StorageQuotas;
  readonly initialDelayMs: () => number;
  readonly isLive: (node: number) => boolean;
  /** See `Takeovers`. */
  readonly awaitSuccessor?: (partition: string) => Promise<void>;
  /** The node that clients are told to ask while this one can't know the coordinator; otherwise `null`. */
  readonly assumedCoordinator: () => number | null;
  /** The topics that groups subscribe to, and the users that share the memory of groups. */
  readonly metadata: TopicSource & {
    readonly state: Pick<MetadataState, "format" | "queues" | "users">;
  };
  /** Creates the topic of committed offsets unless it exists. */
  readonly register: () => Promise<void>;
  /** Has the coordinator append what nobody commits as a member: see `GroupCalls.commitGroupOffsets()`. */
  readonly passOn: (groupId: string, moves: readonly Move[], caller: string) => Promise<void>;
}

/** A group in a list. */
export interface ListedGroup extends Pick<Group, "kind" | "protocolType" | "state"> {
  readonly groupId: string;
}

type AnyGroup = ClassicGroup | ConsumerGroup | ShareGroup;
type GroupOf<Kind extends GroupKind> = Extract<AnyGroup, { readonly kind: Kind }>;

interface Coordinated {
  readonly group: AnyGroup;
  /** Whose share the group is part of. */
  owner: string;
  /** Whose quota counts its saved states: the user of its last request. */
  payer: string;
  /** What it takes of the share in this node's memory, beside what the table of cursors counts. */
  bytes: number;
  /** When it was made or saved last, by the wall clock. */
  savedMs: number;
  timer: Timer | null;
  timerMs: number;
}

/**
 * One per node. Calls fail with {@link NotLeaderError} where another node coordinates. `segment`: the one in which this node
 * must coordinate for the call; `null`: any.
 */
export class GroupCoordinator {
  readonly #parts: GroupCoordinatorParts;
  readonly #groups: Map<string, Coordinated> = new Map();
  readonly #topics: TopicCatalog;
  readonly #shares: GroupShares;
  /** The coordinator of transactions shares these two. */
  readonly log: SegmentOwner;
  readonly writer: OffsetWriter;
  readonly skipped: SkippedRecords;
  /** When {@link expire} last looked at all groups. */
  #expiredMs = -Infinity;

  constructor(parts: GroupCoordinatorParts) {
    this.#parts = parts;
    const { clock, metadata: source, routes } = parts;
    this.#topics = new TopicCatalog({ source, clock, idOf: (topic) => routes.topicIds.of(topic) });
    this.skipped = new SkippedRecords(parts);
    this.log = new SegmentOwner({ topic: INTERNAL_OFFSETS_TOPIC, clock, routes });
    this.log.keep({ load: () => this.#load(), release: () => this.#release() });
    this.writer = new OffsetWriter(this.log, { ...parts, table: parts.cursors.table });
    this.#shares = new GroupShares({
      ...parts,
      metadata: () => source.state,
      liveOwnerOf: (name) => this.#groups.get(name)?.owner,
      hasMembers: (name) => this.#groups.get(name)?.group.isUnused === false,
      forget: (groups, isIdle) => this.#expireUnused(groups, { isIdle }),
    });
  }

  get metrics(): Metrics {
    return [...this.#topics.metrics, memberLimit(() => this.#groups.values())];
  }

  /** Returns the node that coordinates all groups now. */
  async coordinator(): Promise<number> {
    const { assumedCoordinator, awaitSuccessor, isLive, register, routes } = this.#parts;
    const assumed = assumedCoordinator();
    if (assumed !== null) return assumed;
    if (routes.partitionNow(INTERNAL_OFFSETS_TOPIC) === undefined) await register();
    await awaitSuccessor?.(INTERNAL_OFFSETS_TOPIC);
    const { isSealing, leader } = openSegmentOf(
      await routes.mustFindPartition(INTERNAL_OFFSETS_TOPIC),
    );
    if (!isSealing && isLive(leader)) return leader;
    throw new GroupError("unavailable", `node ${leader} coordinated groups, and doesn't answer`);
  }

  /** See {@link ClassicGroup.join}. `caller`: whose share a new group is part of. */
  join(groupId: string, request: JoinRequest, caller: string = ""): Promise<Joined> {
    const { clientId, instanceId, memberId, protocols, protocolType } = request;
    const names = protocols.map(({ name }) => name);
    mustBeNames(groupId, [clientId, instanceId ?? "", protocolType, ...names]);
    return this.#ask<"classic", Joined>(
      { groupId, kind: "classic", caller, mayMake: memberId === "", held: request.held },
      (group, reply, nowMs) => group.join(request, reply, nowMs),
    );
  }

  /** See {@link ConsumerGroup.heartbeat}. */
  async consumerHeartbeat(
    groupId: string,
    request: ConsumerHeartbeat,
    caller: string = "",
  ): Promise<HeartbeatResult> {
    const { clientId, epoch, instanceId, memberId, pattern } = request;
    mustBeNames(groupId, [memberId, clientId, instanceId ?? "", ...request.topics ?? []]);
    const known = this.#groups.get(groupId)?.group;
    const patterns = known?.kind === "consumer" ? known.patterns : [];
    await this.#topics.prepare(pattern ? [...patterns, pattern] : patterns, caller);
    return await this.#ask<"consumer", HeartbeatResult>(
      { groupId, kind: "consumer", caller, mayMake: epoch === JOINS },
      (group, reply, nowMs) => group.heartbeat(request, reply, nowMs),
    );
  }

  /** See {@link ShareGroup.heartbeat}. */
  shareHeartbeat(
    groupId: string,
    beat: ShareHeartbeat,
    caller: string = "",
  ): Promise<ShareHeartbeatResult> {
    mustBeNames(groupId, [beat.memberId, beat.clientId, ...beat.topics ?? []]);
    return this.#ask<"share", ShareHeartbeatResult>(
      { groupId, kind: "share", caller, mayMake: beat.epoch === JOINS },
      (group, reply, nowMs) => reply(group.heartbeat(beat, nowMs)),
    );
  }

  /** See {@link ClassicGroup.sync}. */
  sync(groupId: string, request: SyncRequest): Promise<Synced> {
    return this.#ask<"classic", Synced>(
      { groupId, kind: "classic", held: request.held },
      (group, reply, nowMs) => group.sync(request, reply, nowMs),
    );
  }

  /** See {@link ClassicGroup.heartbeat}. */
  heartbeat(groupId: string, request: MemberOfGeneration): Promise<void> {
    return this.log.serve((nowMs) =>
      mustBe("classic", this.#mustFind(groupId).group).heartbeat(request, nowMs)
    );
  }

  /** Removes members. Returns an error or `null` for each. */
  leave(groupId: string, members: readonly MemberIdentity[]): Promise<(unknown | null)[]> {
    return this.log.serve((nowMs) => {
      const coordinated = this.#mustFind(groupId);
      const results = members.map((member) =>
        errorOf(() => coordinated.group.leave(member, nowMs))
      );
      this.#arm(coordinated);
      return results;
    });
  }

  /**
   * Commits offsets. Returns an error or `null` for each, when all are durable.
   *
   * What no member commits is passed on to the coordinator: librdkafka's tools ask the same node forever. ⛔ But not what
   * was meant for this one (coordination/segment_owner.ts).
   */
  async commit(
    groupId: string,
    member: MemberOfGeneration,
    offsets: readonly OffsetToCommit[],
    caller: string = "",
  ): Promise<(unknown | null)[]> {
    const found = await this.#movesOf(groupId, offsets);
    const moves = found.filter((each): each is Move => !(each instanceof Error));
    const errors = isNonMember(member) && this.log.isElsewhere
      ? await this.#parts.passOn(groupId, moves, caller).then(() => [])
      : await this.#commit({ groupId, member, caller }, moves);
    return found.map((each) => each instanceof Error ? each : errors.shift() ?? null);
  }

  /**
   * For a transaction: returns a move or an error for each offset, and whose share the group is part of. There is room for
   * the moves in it.
   */
  async prepareCommits(
    groupId: string,
    offsets: readonly OffsetToCommit[],
    caller: string,
  ): Promise<{ found: (Move | Error)[]; owner: string }> {
    const found = await this.#movesOf(groupId, offsets);
    const moves = found.filter((each): each is Move => !(each instanceof Error));
    return await this.#serveInShare(groupId, caller, async (_, owner) => {
      await this.#shares.write(owner, moves, () => Promise.resolve());
      return { found, owner };
    });
  }

  /**
   * For a transaction: checks the member as a commit does. Returns an error or `null` for each move. Call it as the owner of
   * the log. @throws {GroupError}
   */
  validateTransactionalCommit(
    groupId: string,
    member: MemberOfGeneration,
    moves: readonly Move[],
  ): (unknown | null)[] {
    try {
      return this.#commitErrorsOf({ groupId, member }, moves, this.#parts.clock.nowMs());
    } catch (error) {
      // The member has the present generation, and waits for its partitions. Producers end at this error.
      if (error instanceof GroupError && error.problem === "rebalancing") return [];
      throw error;
    }
  }

  #movesOf(groupId: string, offsets: readonly OffsetToCommit[]): Promise<(Move | Error)[]> {
    mustBeNames(groupId);
    return movesOf(offsets, { groupId, committedMs: this.#wallMs, routes: this.#parts.routes });
  }

  /**
   * Commits offsets for somebody who is no member: in all these partitions or in none.
   *
   * @throws {GroupError} if the group has members.
   */
  async move(
    segment: number | null,
    groupId: string,
    moves: readonly Move[],
    caller: string,
  ): Promise<void> {
    mustBeNames(groupId);
    const [error = null] = await this.#commit({ groupId, member: NOBODY, caller, segment }, moves);
    if (error !== null) throw error;
  }

  /** Returns an error or `null` for each move. */
  #commit(
    { caller, groupId, member, segment = null }: {
      groupId: string;
      member: MemberOfGeneration;
      caller: string;
      segment?: number | null;
    },
    moves: readonly Move[],
  ): Promise<(unknown | null)[]> {
    return this.#serveInShare(groupId, caller, async (nowMs, owner) => {
      const errors = this.#commitErrorsOf({ groupId, member }, moves, nowMs);
      const allowed = moves.filter((_, i) => errors[i] === null);
      const countSkipped = this.skipped.prepare(allowed);
      await this.#shares.write(
        owner,
        allowed,
        () => this.writer.commit(allowed, { owner, payer: caller }),
      );
      countSkipped();
      return errors;
    }, segment);
  }

  #commitErrorsOf(
    { groupId, member }: { groupId: string; member: MemberOfGeneration },
    moves: readonly Move[],
    nowMs: number,
  ): (unknown | null)[] {
    const group = this.#groups.get(groupId)?.group;
    if (group === undefined && member.generation >= 0) {
      throw new GroupError("illegalGeneration", `${groupId} has no members`);
    }
    if (group !== undefined && isNonMember(member) && group.state !== "empty") {
      throw new GroupError("unknownMember", membersText(this.#membersOf(group)));
    }
    group?.mustAllowCommit(member, nowMs);
    return moves.map(({ partition }) => {
      const known = this.#parts.routes.partitionNow(partition.name);
      return errorOf(() => known && group?.mustOwn(member, this.#topics.idOf(known)));
    });
  }

  /** Checks that somebody who asks for offsets is a member, and not an old one. */
  mustBeMember(groupId: string, member: MemberOfGeneration): Promise<void> {
    return this.log.serve(() => this.#mustFind(groupId).group.mustBeMember(member));
  }

  /** Like `SegmentOwner.serve()`, for something that may need room in a share. `task` may run again when there is some. */
  #serveInShare<T>(
    name: string,
    caller: string,
    task: (nowMs: number, owner: string) => T | Promise<T>,
    segment: number | null = null,
  ): Promise<T> {
    const owner = () => this.#shares.ownerOf(name, caller);
    return this.#shares.within(
      owner,
      () => this.log.serve((nowMs) => task(nowMs, owner()), segment),
    );
  }

  /**
   * Reports members for other nodes: those of one group, or of so many groups after a name as make one message. Groups
   * that never had members are missing.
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
        const known = this.#groups.get(names[i]!);
        // The reports of queues say how share groups are.
        if (known === undefined || known.group.kind === "share") continue;
        const { chars, report } = sentReport(this.#membersOf(known.group));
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

  /** The committed offsets of some partitions; `null`: of all. Any node knows them. */
  positionsOf(
    groupId: string,
    partitions: readonly string[] | null,
  ): Promise<Map<string, CommittedGroupOffset>> {
    return this.#parts.cursors.positionsOf(groupId, partitions);
  }

  /** Lists all groups, if this node coordinates them; otherwise none. */
  async list(): Promise<ListedGroup[]> {
    try {
      return await this.log.serve(async () => {
        const { cursors, metadata, routes } = this.#parts;
        await cursors.refresh();
        // What is left of a deleted topic's offsets can't be described or deleted.
        const positioned = new Set(
          cursors.table.partitions.values().filter(({ topicEpoch, name }) =>
            routes.partitionNow(name)?.topicEpoch === topicEpoch
          ).flatMap((partition) => cursors.table.committedOffsetsOf(partition).keys()),
        );
        const queues = new Set(metadata.state.queues.byId.values().map(({ name }) => name));
        for (const name of positioned) queues.delete(name);
        return [...new Set([...this.#groups.keys(), ...positioned, ...queues])].map((groupId) => {
          const { kind = "classic", protocolType = "", state = "empty" } =
            this.#groups.get(groupId)?.group ??
              (queues.has(groupId) ? UNUSED_QUEUE : {} as Partial<Group>);
          return { groupId, kind, protocolType, state };
        });
      });
    } catch (error) {
      if (error instanceof NotLeaderError) return [];
      throw error;
    }
  }

  /** Describes a group; `null`: there is none. */
  describe(segment: number | null, groupId: string): Promise<DescribedGroup | null> {
    return this.log.serve(async () => {
      const known = this.#groups.get(groupId)?.group;
      if (known !== undefined) return known.describe(this.#nameOf);
      if ((await this.positionsOf(groupId, null)).size === 0) return null;
      const nobody = { generation: 0, protocolType: "", protocol: "", leader: "", members: [] };
      return describeClassic({ kind: "classic", ...nobody }, "empty");
    }, segment);
  }

  /** Forgets a group without members, with all its offsets. */
  async delete(segment: number | null, groupId: string): Promise<void> {
    const positions = await this.positionsOf(groupId, null);
    await this.log.serve(async () => {
      const known = this.#groups.get(groupId);
      if (known === undefined && positions.size === 0) throw noGroup(groupId);
      if (known !== undefined && !known.group.isUnused) {
        throw new GroupError("notEmpty", membersText(this.#membersOf(known.group)));
      }
      const moves = this.#forgetting(groupId, positions.keys().take(APPEND_BATCH_MESSAGES));
      if (known !== undefined) {
        moves.push({ partition: GROUP_ITSELF, cursor: groupId, ...FORGOTTEN });
      }
      // ⛔ In memory first: who joins from here on makes a new group, whose state comes later. Otherwise it would wait in a group
      // that nobody knows any more.
      this.#remove(groupId);
      await this.writer.appendCommits(moves, TOMBSTONES);
    }, segment);
    // One append can't hold the tombstones of a large group with a long name.
    if (positions.size > APPEND_BATCH_MESSAGES) await this.delete(null, groupId);
  }

  /** Forgets offsets of partitions that no member consumes. Returns the topics that members subscribe to. */
  async deleteOffsets(
    segment: number | null,
    groupId: string,
    partitions: readonly string[],
  ): Promise<readonly string[]> {
    const positions = await this.positionsOf(groupId, null);
    return await this.log.serve(async () => {
      const group = this.#groups.get(groupId)?.group;
      if (group === undefined && positions.size === 0) throw noGroup(groupId);
      const topics = group?.topics ?? new Set();
      const free = partitions.filter((name) =>
        !topics.has(topicOfPartition(name)) && positions.has(name)
      );
      await this.writer.appendCommits(this.#forgetting(groupId, free), TOMBSTONES);
      return [...topics];
    }, segment);
  }

  /**
   * Called regularly. Forgets the cursors of deleted topics, and groups that have had no members for {@link IDLE_EXPIRY_MS}, with what Kafka clients have
   * committed in them. What was committed over HTTP stays.
   */
  async expire(): Promise<void> {
    const { clock, cursors, routes } = this.#parts;
    if (routes.segments.led(INTERNAL_OFFSETS_TOPIC) === undefined) return;
    await this.log.serve(() => {}); // loads the table
    await this.#dropDeleted();
    if (clock.nowMs() - this.#expiredMs < EXPIRY_CHECK_MS) return;
    this.#expiredMs = clock.nowMs();
    const beforeMs = earliestWallMs(clock) - IDLE_EXPIRY_MS;
    const isOld = (_: string, usedMs: number | null) => usedMs !== null && usedMs < beforeMs;
    await this.#expireUnused(await findUnused(clock, cursors.table, isOld), { beforeMs });
  }

  /** ⛔ Only if that is certain: a topic whose cursors already move may be missing in this node's metadata. */
  async #dropDeleted(): Promise<void> {
    const { cursors: { table }, routes } = this.#parts;
    const left = table.partitions.values()
      .filter(({ topicEpoch, name }) => routes.isDeleted({ partition: name, topicEpoch }))
      .flatMap((partition) =>
        table.committedOffsetsOf(partition).keys().map((cursor) => ({
          partition,
          cursor,
          ...FORGOTTEN,
        }))
      );
    await this.writer.appendEach(left, (append, move) => append.move(move));
  }

  #remove(groupId: string): void {
    const known = this.#groups.get(groupId);
    if (known === undefined) return;
    known.timer?.cancel();
    this.#groups.delete(groupId);
    this.#shares.add(known.owner, -known.bytes);
  }

  /**
   * Forgets those that have no members then, many with one append. ⛔ Not what the last member has left behind since
   * `beforeMs`: its entry may be on its way yet.
   */
  #expireUnused(
    groups: Forgetting,
    { beforeMs = Infinity, isIdle = (_name: string): boolean => true },
  ): Promise<void> {
    const parts = groups.entries().flatMap(function* ([name, all]) {
      let start = 0;
      do yield [name, all.slice(start, start += APPEND_BATCH_MESSAGES)] as const; while (
        start < all.length
      );
    });
    return this.writer.appendEach(parts, (append, [name, positions]) => {
      const known = this.#groups.get(name);
      if (known !== undefined && !(known.group.isUnused && known.savedMs < beforeMs)) return;
      if (!isIdle(name)) return;
      this.#remove(name);
      for (const position of positions) append.forget(position);
    });
  }

  /** Lets go of all groups if another node may coordinate them. Called regularly while members wait. */
  check(): void {
    this.log.check();
  }

  /** Lets go of all groups. Members that wait look for the next coordinator. */
  stop(): void {
    this.log.release();
  }

  #release(): void {
    for (const { group } of [...this.#groups.values()]) {
      this.#remove(group.id);
      group.close(this.log.notOwner());
    }
  }

  #forgetting(cursor: string, partitions: Iterable<string>): Move[] {
    return [...partitions].flatMap((name) => {
      const partition = this.#parts.routes.partitionNow(name);
      return partition === undefined ? [] : [{ partition, cursor, ...FORGOTTEN }];
    });
  }

  /** Passes a request to its group. `mayMake`: if there is none, it is made. Resolves when the group answers. */
  #ask<Kind extends GroupKind, T>(
    { caller = "", groupId, held, kind, mayMake = false }: {
      groupId: string;
      kind: Kind;
      caller?: string;
      mayMake?: boolean;
      held?: HeldRequest | undefined;
    },
    request: (group: GroupOf<Kind>, reply: Reply<T>, nowMs: number) => void,
  ): Promise<T> {
    return this.#serveInShare(
      groupId,
      caller,
      (nowMs, owner) =>
        this.#shares.holding(owner, held, () => {
          const coordinated = mayMake
            ? this.#findOrMake(groupId, kind, owner)
            : this.#mustFind(groupId);
          if (caller !== "") coordinated.payer = caller;
          const answer = new Promise<T>((resolve, reject) => {
            const reply = (result: T | Error) =>
              result instanceof Error ? reject(result) : resolve(result);
            request(mustBe(kind, coordinated.group), reply, nowMs);
          });
          this.#arm(coordinated);
          return answer;
        }),
    );
  }

  #mustFind(groupId: string): Coordinated {
    const known = this.#groups.get(groupId);
    if (known !== undefined) return known;
    throw new GroupError("unknownMember", `there is no group ${groupId}`);
  }

  /** Makes the group if it is new. One without members becomes a group of the kind that is asked for. */
  #findOrMake(groupId: string, kind: GroupKind, owner: string): Coordinated {
    const known = this.#groups.get(groupId);
    if (known !== undefined) this.#shares.give(known, owner);
    // A share group saves nothing, so it can't replace one that has.
    const stays = known?.group.kind === kind || !known?.group.isUnused || kind === "share";
    if (known !== undefined && stays) return known;
    if (known === undefined) this.#shares.mustHaveCapacity(owner, GROUP_BYTES);
    const generation = known?.group.generation ?? 0;
    const parts = this.#partsOf(groupId);
    const group = kind === "share"
      ? new ShareGroup(parts)
      : kind === "consumer"
      ? new ConsumerGroup(parts, generation)
      : new ClassicGroup(parts, generation);
    return this.#put(group, { owner, bytes: GROUP_BYTES, savedMs: this.#wallMs });
  }

  #put(
    group: AnyGroup,
    options: Pick<Coordinated, "bytes" | "owner" | "savedMs">,
  ): Coordinated {
    this.#remove(group.id);
    this.#shares.add(options.owner, options.bytes);
    const coordinated = { group, ...options, payer: options.owner, timer: null, timerMs: Infinity };
    this.#groups.set(group.id, coordinated);
    return coordinated;
  }

  /** What the members of the group say has so many bytes now. @throws {GroupShareError} */
  #resize(groupId: string, memberBytes: number): void {
    const known = this.#groups.get(groupId);
    const bytes = GROUP_BYTES + memberBytes;
    if (known === undefined || known.bytes === bytes) return;
    this.#shares.mustHaveCapacity(known.owner, bytes - known.bytes);
    this.#shares.add(known.owner, bytes - known.bytes);
    known.bytes = bytes;
  }

  /** What groups of both kinds are made from. */
  #partsOf(groupId: string) {
    const { initialDelayMs, metadata, random } = this.#parts;
    return {
      groupId,
      initialDelayMs,
      settings: () => metadata.state.queues.settings.get(groupId)?.settings,
      topics: this.#topics,
      newId: () => random.uuid(),
      onResize: (bytes: number) => this.#resize(groupId, bytes),
      save: (
        state: SavedClassic | SavedConsumers,
        done: (nowMs: number, error: unknown) => void,
      ) => void this.#save(groupId, JSON.stringify(state), done),
    };
  }

  /** Writes the state of a group, and calls `done` when it is durable, or can't be. */
  async #save(
    groupId: string,
    state: string,
    done: (nowMs: number, error: unknown) => void,
  ): Promise<void> {
    const error = await this.#saveNow(groupId, state).then(() => null, (reason) => reason);
    done(this.#parts.clock.nowMs(), error);
    const coordinated = this.#groups.get(groupId);
    if (coordinated !== undefined) this.#arm(coordinated);
  }

  /** ⛔ Only while the group is the one that this coordinator has loaded, or made. */
  async #saveNow(groupId: string, state: string): Promise<void> {
    const coordinated = this.#mustFind(groupId);
    const { group, payer } = coordinated;
    // Heartbeats cause these writes, and are never throttled. Such a group has one write in flight, so none overtakes it.
    const wait = group.kind === "consumer" &&
      this.#parts.storageQuotas.admit(payer, "state", "finish");
    if (wait) await wait;
    const committedMs = coordinated.savedMs = this.#wallMs;
    const note = { leaderEpoch: -1, committedMs, metadata: state };
    const move = { partition: GROUP_ITSELF, cursor: groupId, offset: 0, note };
    await this.log.serve(() => {
      if (this.#groups.get(groupId) !== coordinated) throw this.log.notOwner();
      return this.writer.appendCommits([move], { owner: coordinated.owner, payer });
    });
  }

  get #wallMs(): number {
    return Math.max(0, Math.round(this.#parts.clock.wallMs()));
  }

  /** Has the group called when something is due. Heartbeats only move that further away, so they needn't do this. */
  #arm(coordinated: Coordinated): void {
    const { clock } = this.#parts;
    const { group } = coordinated;
    if (this.#groups.get(group.id) !== coordinated) return;
    if (group.isNew) return this.#remove(group.id);
    if (group.isUnused) this.#resize(group.id, 0);
    const nowMs = clock.nowMs();
    const dueMs = Math.min(group.deadlineMs, group.hasWaiting ? nowMs + CHECK_MS : Infinity);
    if (coordinated.timerMs <= dueMs) return;
    coordinated.timer?.cancel();
    coordinated.timerMs = dueMs;
    coordinated.timer = clock.after(Math.max(0, dueMs - nowMs), () => {
      coordinated.timerMs = Infinity;
      this.check();
      if (this.#groups.get(group.id) !== coordinated) return;
      group.tick(clock.nowMs());
      this.#arm(coordinated);
    });
  }

  async #load(): Promise<void> {
    const { clock, cursors, cursors: { table } } = this.#parts;
    await cursors.refresh();
    for (const [groupId, { note }] of table.committedOffsetsOf(GROUP_ITSELF)) {
      if (note === null) continue;
      const state: SavedClassic | SavedConsumers = JSON.parse(note.metadata);
      const parts = this.#partsOf(groupId);
      const group = state.kind === "consumer"
        ? ConsumerGroup.restore(parts, state, clock.nowMs())
        : ClassicGroup.restore(parts, state, clock.nowMs());
      const owner = table.names.get(groupId)?.owner ?? "";
      const bytes = GROUP_BYTES + note.metadata.length;
      this.#arm(this.#put(group, { owner, bytes, savedMs: note.committedMs }));
    }
  }
}

/** Whether it is {@link NOBODY}, with any negative generation. */
export function isNonMember({ generation, instanceId, memberId }: MemberOfGeneration): boolean {
  return generation < 0 && memberId === "" && instanceId === null;
}

/** Checks the name of a group, and other names that its members say. @throws {GroupError} */
function mustBeNames(groupId: string, others: readonly string[] = []): void {
  const long = [groupId, ...others].find(({ length }) => length > NAME_CHARS_MAX);
  if (long === undefined && groupId !== "") return;
  const text = `a name has 1 to ${NAME_CHARS_MAX} characters, not ${long?.length ?? 0}`;
  throw new GroupError("invalidGroup", text);
}

/** Returns the group if its members use the protocol of the request. @throws {GroupError} */
function mustBe<Kind extends GroupKind>(kind: Kind, group: AnyGroup): GroupOf<Kind> {
  if (group.kind === kind) return group as GroupOf<Kind>;
  if (kind === "share" || group.kind === "share") {
    const text = `${group.id} is a ${group.kind} group: use another name for a ${kind} group`;
    throw new GroupError(kind === "classic" ? "inconsistentProtocol" : "unknownGroup", text);
  }
  const theirs = group.kind === "classic" ? "the classic protocol" : "the protocol of KIP-848";
  const hint = `they must leave before others can join with group.protocol=${kind}`;
  throw new GroupError(
    kind === "classic" ? "inconsistentProtocol" : "unknownGroup",
    `members of ${group.id} use ${theirs}: ${hint}`,
  );
}
