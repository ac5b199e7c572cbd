/**
 * Validates the offset commits of a group's members and of others, and writes them.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { SegmentOwner } from "./coordination/mod.ts";
import {
  type CommittedOffsets,
  inCurrentEpoch,
  type OffsetCommit,
  type OffsetWriter,
} from "./offsets/mod.ts";
import type { ConsumerHeartbeat, HeartbeatResult } from "./consumer_heartbeat.ts";
import { type Group, isNonMember, type MemberOfGeneration, NON_MEMBER } from "./group.ts";
import { errorOf, GroupError } from "./group_error.ts";
import { validateNames } from "./group_names.ts";
import type { GroupQuotas } from "./group_quotas.ts";
import type { LoadedGroup } from "./loaded_group.ts";
import { type MembersReport, notEmptyMessage } from "./member_report.ts";
import { commitOf, type OffsetToCommit } from "./offset_commits.ts";
import type { SkippedRecords } from "./skipped_records.ts";
import type { TopicCatalog } from "./topic_catalog.ts";
import type { NodeContext } from "../contract/mod.ts";
import { type GroupCondition, requireGroupCondition } from "./group_condition.ts";

/** Sends the requests that any node accepts to the coordinator. */
export interface Forwarding {
  /** The commit of a non-member. */
  commitGroupOffsets(group: string, commits: OffsetCommit[], owner: string): Promise<void>;
  commitAsMember(request: MemberCommit, commits: readonly OffsetCommit[]): Promise<void>;
  heartbeat(
    group: string,
    request: ConsumerHeartbeat,
    caller: string,
  ): Promise<HeartbeatResult>;
}

/** The sender of a commit. */
export interface MemberCommit {
  readonly groupId: string;
  readonly member: MemberOfGeneration;
  readonly caller: string;
}

/** Dependencies of an {@link OffsetCommitter}. `GroupCoordinator` documents its own members. */
export interface OffsetCommitterDeps extends Pick<NodeContext, "routes"> {
  readonly clock: Clock;
  readonly committedOffsets: CommittedOffsets;
  readonly forward: () => Forwarding;
  readonly log: SegmentOwner;
  readonly quotas: GroupQuotas;
  readonly skipped: SkippedRecords;
  readonly topics: TopicCatalog;
  readonly writer: OffsetWriter;
  readonly groups: ReadonlyMap<string, LoadedGroup>;
  readonly find: (groupId: string) => LoadedGroup | undefined;
  readonly membersOf: (group: Group) => MembersReport;
  readonly wallMs: () => number;
  readonly serveGroup: <T>(
    groupId: string,
    caller: string,
    task: (nowMs: number, owner: string) => T | Promise<T>,
    segment?: number | null,
  ) => Promise<T>;
}

/** Commits offsets for `GroupCoordinator`, whose rules on `segment` and on other nodes apply. */
export class OffsetCommitter {
  readonly #deps: OffsetCommitterDeps;

  constructor(deps: OffsetCommitterDeps) {
    this.#deps = deps;
  }

  async commit(
    groupId: string,
    member: MemberOfGeneration,
    offsets: readonly OffsetToCommit[],
    caller: string = "",
  ): Promise<(unknown | null)[]> {
    const found = await this.#commitsOf(groupId, offsets);
    const commits = found.filter((each): each is OffsetCommit => !(each instanceof Error));
    const errors = member.isHttp
      ? await this.#deps.forward().commitAsMember({ groupId, member, caller }, commits).then(
        () => [],
      )
      : isNonMember(member) && this.#deps.log.isRemote
      ? await this.#deps.forward().commitGroupOffsets(groupId, commits, caller).then(() => [])
      : await this.#commit({ groupId, member, caller }, commits);
    return found.map((each) => each instanceof Error ? each : errors.shift() ?? null);
  }

  /**
   * Prepares a transactional offset commit, without writing anything. Returns a commit record or an
   * error per offset, and the user who owns the group. Throws if that user's memory quota has no
   * room for the records.
   */
  async prepareCommits(
    groupId: string,
    offsets: readonly OffsetToCommit[],
    caller: string,
  ): Promise<{ found: (OffsetCommit | Error)[]; owner: string }> {
    const found = await this.#commitsOf(groupId, offsets);
    const commits = found.filter((each): each is OffsetCommit => !(each instanceof Error));
    return await this.#deps.serveGroup(groupId, caller, async (_, owner) => {
      await this.#deps.quotas.write(owner, commits, () => Promise.resolve());
      return { found, owner };
    });
  }

  /**
   * Validates the member of a transactional offset commit, as for a plain commit. Returns an error
   * or `null` per commit. Call it only inside `log.serve()`, which ensures that this node is the
   * coordinator. @throws {GroupError}
   */
  validateTransactionalCommit(
    groupId: string,
    member: MemberOfGeneration,
    commits: readonly OffsetCommit[],
  ): (unknown | null)[] {
    try {
      return this.#commitErrorsOf({ groupId, member }, commits, this.#deps.clock.nowMs());
    } catch (error) {
      // Accept a member of the current generation that awaits its assignment: producers treat this
      // error as fatal.
      if (error instanceof GroupError && error.problem === "rebalancing") return [];
      throw error;
    }
  }

  #commitsOf(
    groupId: string,
    offsets: readonly OffsetToCommit[],
  ): Promise<(OffsetCommit | Error)[]> {
    validateNames(groupId);
    const context = { groupId, committedMs: this.#deps.wallMs(), routes: this.#deps.routes };
    return Promise.all(offsets.map((each) => commitOf(each, context).catch((error) => error)));
  }

  /**
   * Commits offsets atomically on behalf of a non-member.
   * @throws {GroupError} if the group has members.
   */
  async commitAsNonMember(
    segment: number | null,
    groupId: string,
    commits: readonly OffsetCommit[],
    caller: string,
    condition?: GroupCondition,
  ): Promise<void> {
    validateNames(groupId);
    const request = { groupId, member: NON_MEMBER, caller, segment, condition };
    const [error = null] = await this.#commit(request, commits);
    if (error !== null) throw error;
  }

  /**
   * Serves a forwarded commit.
   * @throws {GroupError} if any offset is fenced. The others are then committed.
   */
  async commitAsMember(
    segment: number | null,
    request: MemberCommit,
    commits: readonly OffsetCommit[],
  ): Promise<void> {
    for (const error of await this.#commit({ ...request, segment }, commits)) {
      if (error !== null) throw error;
    }
  }

  /**
   * Commits offsets for a topic that an import is about to create. Unlike other commits by
   * non-members, this is allowed while the group has members, because none of them can be consuming
   * a topic that doesn't exist yet.
   */
  importOffsets(
    segment: number | null,
    groupId: string,
    commits: readonly OffsetCommit[],
    caller: string,
  ): Promise<void> {
    validateNames(groupId);
    return this.#deps.serveGroup(groupId, caller, (_, owner) => {
      const write = () => this.#deps.writer.commit(commits, { owner, quotaOwner: "" });
      return this.#deps.quotas.write(owner, commits, write);
    }, segment);
  }

  /** Returns an error or `null` per commit. */
  #commit(
    { caller, condition, groupId, member, segment = null }: MemberCommit & {
      segment?: number | null;
      condition?: GroupCondition | undefined;
    },
    commits: readonly OffsetCommit[],
  ): Promise<(unknown | null)[]> {
    return this.#deps.serveGroup(groupId, caller, async (nowMs, owner) => {
      const errors = this.#commitErrorsOf({ groupId, member }, commits, nowMs);
      if (condition) this.requireCondition(groupId, condition);
      const isAdvance = ({ offset, partition }: OffsetCommit) => {
        const stored = this.#deps.committedOffsets.table.offsetOf(partition, groupId);
        const info = this.#deps.routes.partitionNow(partition.name);
        return stored === undefined || info === undefined ||
          offset! > inCurrentEpoch(info, stored).offset;
      };
      const allowed = commits.filter((each, i) =>
        errors[i] === null && (!member.isHttp || isAdvance(each))
      );
      const countSkipped = this.#deps.skipped.prepare(allowed);
      await this.#deps.quotas.write(
        owner,
        allowed,
        () => this.#deps.writer.commit(allowed, { owner, quotaOwner: caller }),
      );
      countSkipped();
      return errors;
    }, segment);
  }

  /** ⛔ No `await` may come between this check and the append. */
  requireCondition(groupId: string, condition: GroupCondition): void {
    const stored = this.#deps.committedOffsets.table.groups.get(groupId);
    const exists = stored !== undefined || this.#deps.groups.has(groupId);
    const offsets = [...stored?.offsets ?? [], ...this.#deps.writer.inFlightOf(groupId)];
    requireGroupCondition(condition, exists ? offsets : null, this.#deps.routes);
  }

  #commitErrorsOf(
    { groupId, member }: { groupId: string; member: MemberOfGeneration },
    commits: readonly OffsetCommit[],
    nowMs: number,
  ): (unknown | null)[] {
    const group = (isNonMember(member) ? this.#deps.groups.get(groupId) : this.#deps.find(groupId))
      ?.group;
    if (group === undefined && member.generation >= 0) {
      throw new GroupError("illegalGeneration", `group ${groupId} has no members`);
    }
    if (group !== undefined && isNonMember(member) && group.state !== "empty") {
      throw new GroupError("unknownMember", notEmptyMessage(this.#deps.membersOf(group)));
    }
    group?.validateCommit(member, nowMs);
    return commits.map(({ partition }) => {
      const info = this.#deps.routes.partitionNow(partition.name);
      return errorOf(() => info && group?.validateOwnership(member, this.#deps.topics.idOf(info)));
    });
  }
}
