/**
 * Copies the committed offsets of the source's groups, and then compares both sides. The Raft
 * leader runs one pass at a time.
 *
 * @module
 */

import { forEachConcurrently, UnavailableError } from "../../common/mod.ts";
import {
  commonEndOf,
  defaultCommitEpochOf,
  logStartOffsetOf,
  type PartitionInfo,
  partitionName,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { isMirrored, MirroredGroup } from "../groups/mirrored_offsets.ts";
import { METADATA_CHARS_MAX } from "../groups/offset_commits.ts";
import { COMMIT_RENEWAL_MS, type OffsetCommit } from "../groups/offsets/mod.ts";
import { COMMAND_LIMIT, explain } from "./context.ts";
import type { CopyState } from "./mirror_nodes.ts";
import type { MirrorSession } from "./mirror_session.ts";
import type { SourceCommit, SourceGroup } from "./source.ts";
import type { ReadCommit } from "./unverified_commits.ts";

/** Number of groups whose offsets are in memory together. */
const GROUPS_PER_STEP = 2000;
const RESET = "walrus cli groups reset GROUP TOPIC --to TARGET";

/**
 * The ways in which a group's offsets in this cluster can differ from its final ones in the source.
 * A finding with `isObstacle` prevents a promotion, unless that is forced.
 */
export const GROUP_FINDINGS = {
  missing: {
    isObstacle: true,
    text: "groups lack offsets that they have in the source, so they may skip messages",
  },
  ahead: {
    isObstacle: true,
    text: "copied offsets are ahead of the source's, so groups would skip messages",
  },
  outOfRange: {
    isObstacle: true,
    text: `groups have offsets outside of the copy, so they may skip messages (${RESET})`,
  },
  unverified: {
    isObstacle: true,
    text: "the latest offsets of groups are not copied yet, so they would repeat messages",
  },
  consuming: { isObstacle: true, text: "groups are still consuming in the source" },
  unstable: { isObstacle: true, text: "groups have offsets in an open transaction" },
  idle: {
    isObstacle: false,
    text: "groups still have members in the source, which get no new messages",
  },
  overtaken: {
    isObstacle: false,
    text:
      "groups have run here and keep their own offsets, although they are further in the source",
  },
  advanced: {
    isObstacle: false,
    text:
      `groups have read further here than in the source. If that was only a trial, rewind them (${RESET})`,
  },
  share: { isObstacle: false, text: "share groups and queues are not mirrored" },
} as const;

/**
 * What a promotion (the switch to this cluster) reports, depending on how many of the source's
 * groups the mirror's user is known to see. ⛔ The offsets of a hidden group are not copied, so it
 * would skip its unread messages here (rule MR11 in docs/internals/mirror.md).
 */
export const HIDDEN_GROUPS = {
  all: null,
  unlessDenied: {
    isObstacle: false,
    text: "a deny rule could hide groups from the source's user",
    advice: "to rule that out, grant it Describe on the cluster",
  },
  some: {
    isObstacle: true,
    text: "groups may be hidden from the source's user, and would skip their unread messages",
    advice:
      "grant it Describe on the cluster and on all groups, or promote with --allow-hidden-groups",
  },
} as const;

/** See {@link GROUP_FINDINGS}. */
export type GroupFinding = keyof typeof GROUP_FINDINGS;

/** A group as the source had it. */
interface ReadGroup extends SourceGroup {
  /** Its offsets in the selected topics, by partition. */
  readonly commits: ReadonlyMap<string, SourceCommit>;
  readonly isStable: boolean;
  readonly readMs: number;
}

/** One pass over the groups. */
export class GroupSync {
  /** Number of groups that follow the source. */
  following = 0;
  /** The names of groups, as `group` or `group in topic`. */
  readonly findings: Map<GroupFinding, Set<string>> = new Map();
  /** The names of the groups that could not be copied, by reason. */
  readonly failures: Map<string, string[]> = new Map();
  readonly #session: MirrorSession;
  readonly #topics: ReadonlySet<string>;
  #copies: ReadonlyMap<string, CopyState> = new Map();
  /** The topics with unread messages, for each group that has members in the source. */
  readonly #unread = new Map<string, Set<string>>();

  /** @param topics The mirrored topics whose offsets are copied. */
  constructor(session: MirrorSession, topics: ReadonlySet<string>) {
    this.#session = session;
    this.#topics = topics;
  }

  async run(): Promise<this> {
    if (this.#topics.size === 0) return this;
    const all = new Map<string, SourceGroup>();
    for (const group of await this.#session.source.groups()) {
      if (group.protocolType === "share") this.#note("share", group.name);
      else if (group.name !== "") all.set(group.name, group);
    }
    // The source may have deleted a group, so that it reads its topics again.
    for (const name of await this.#groupsWithCopies()) {
      all.getOrInsert(name, { name, protocolType: "", state: "" });
    }
    for (const rest = [...all.values()]; rest.length > 0;) {
      await this.#copy(rest.splice(0, GROUPS_PER_STEP));
    }
    this.#session.unverifiedCommits.endPass();
    return this;
  }

  /**
   * Finds the groups that still consume the mirrored topics in the source. It asks which topics
   * their members consume, because an active group may belong to another application with the same
   * group id.
   */
  async findConsumers(): Promise<void> {
    await forEachConcurrently([...this.#unread], async ([group, topics]) => {
      const consumed = await this.#session.source.consumedTopics(group);
      if (consumed?.some((topic) => topics.has(topic)) ?? true) this.#note("consuming", group);
    }, COMMAND_LIMIT);
  }

  /**
   * Maintains the groups' committed offsets that were already copied, without contacting the
   * source. It keeps them from expiring, and raises any that is now below the copy's log start
   * offset. Returns the `groups` with copied offsets. `uncovered` describes, as text, the
   * partitions without a copied offset, for which the source may have one.
   */
  async keepValid(): Promise<{ groups: string[]; uncovered: string[] }> {
    const groups = await this.#groupsWithCopies();
    const unread = new Set(this.#topics);
    const partlyRead: string[] = [];
    await forEachConcurrently(groups, (groupId) =>
      this.#store(groupId, (local) => {
        const infos = local.offsets.keys().filter(({ topic }) => this.#topics.has(topic.name))
          .toArray();
        for (const [topic, own] of Map.groupBy(infos, ({ topic }) => topic)) {
          unread.delete(topic.name);
          if (own.length === topic.partitions.length) continue;
          partlyRead.push(`${groupId} in some partitions of ${topic.name}`);
        }
        return infos.flatMap((info) => this.#changeOf(info, { groupId, local }));
      }), COMMAND_LIMIT);
    return {
      groups,
      uncovered: [...partlyRead, ...unread.values().map((topic) => `all groups in ${topic}`)],
    };
  }

  async #groupsWithCopies(): Promise<string[]> {
    const { clock, groups: { calls: { committedOffsets } } } = this.#session.context;
    const isSelected = ({ name }: { name: string }) => this.#topics.has(topicOfPartition(name));
    const names: string[] = [];
    await committedOffsets.refresh();
    await clock.scheduler.forEach(committedOffsets.table.groups.values(), (group) => {
      if (group.partitions.some(isSelected) && group.offsets.some(isMirrored)) names.push(group.id);
    });
    return names;
  }

  async #copy(some: readonly SourceGroup[]): Promise<void> {
    const { context: { clock, groups: { calls } }, nodes, spec } = this.#session;
    // ⛔ Read the source's committed offsets first, and only then check that the copied partitions
    // still match the source's logs. In the other order, the source could truncate a log in
    // between, and an offset would refer to other records than the copy has (rule MR8 in
    // docs/internals/mirror.md).
    const groups = await this.#read(some);
    this.#copies = await nodes.copies({ mirror: spec.name, compared: [] });
    await calls.committedOffsets.refresh();
    await forEachConcurrently(
      groups,
      (group) => this.#store(group.name, (local) => this.#changesOf(group, local)),
      COMMAND_LIMIT,
    );
    // ⛔ MR11. The coordinator may have ignored a change, so only the stored offsets count.
    await calls.committedOffsets.refresh();
    await clock.scheduler.forEach(groups, (group) => this.#compare(group));
  }

  async #read(groups: readonly SourceGroup[]): Promise<ReadGroup[]> {
    const { context: { clock }, source } = this.#session;
    const results = await source.commits(groups.map(({ name }) => name));
    const readMs = clock.nowMs();
    const read: ReadGroup[] = [];
    await clock.scheduler.forEach(groups.entries(), ([at, group]) => {
      const result = results[at]!;
      if (result.error !== null) return this.#fail(group.name, result.error);
      const commits = new Map(
        result.commits.filter(({ topic }) => this.#topics.has(topic))
          .map((commit) => [partitionName(commit.topic, commit.index), commit]),
      );
      read.push({ ...group, commits, isStable: result.isStable, readMs });
    });
    return read;
  }

  async #store(group: string, changesOf: (local: MirroredGroup) => OffsetCommit[]): Promise<void> {
    const { clock, groups, isRaftLeader } = this.#session.context;
    if (clock.scheduler.isTimeUp) await clock.scheduler.next("background");
    if (!isRaftLeader()) throw new UnavailableError("the Raft leader has changed: retry");
    const changes = changesOf(this.#localGroup(group));
    if (changes.length === 0) return;
    await groups.mirrorOffsets(group, changes).catch((error) => this.#fail(group, error.message));
  }

  #localGroup(name: string): MirroredGroup {
    const { groups, routes } = this.#session.context;
    const stored = groups.calls.committedOffsets.table.groups.get(name);
    return new MirroredGroup(stored, { routes, subscribed: [] });
  }

  /** Returns the selected partitions in which the group has an offset on either side. */
  #partitionsOf(group: ReadGroup, local: MirroredGroup): PartitionInfo[] {
    const { routes } = this.#session.context;
    const theirs = [...group.commits.keys()].flatMap((name) => routes.partitionNow(name) ?? []);
    const ours = local.offsets.keys().filter(({ topic }) => this.#topics.has(topic.name));
    return [...new Set([...theirs, ...ours])];
  }

  #changesOf(group: ReadGroup, local: MirroredGroup): OffsetCommit[] {
    const { commits, isStable, name: groupId, readMs } = group;
    return this.#partitionsOf(group, local).flatMap((info) => {
      const commit = commits.get(info.name);
      const old = local.offsets.get(info)?.offset;
      const hasMoved = old !== undefined && local.movedTopics.has(info.topic.name);
      if (hasMoved || (commit === undefined && !isStable)) {
        return this.#changeOf(info, { groupId, local });
      }
      const offset = this.#safeOffset(
        { offset: commit?.offset ?? null, readMs },
        { groupId, info, old },
      );
      return this.#changeOf(info, { groupId, local, offset, metadata: commit?.metadata });
    });
  }

  /**
   * Returns the committed offset to store for a group: as close to the source's as is safe. ⛔ No
   * consumer may skip a record (rule MR8 in docs/internals/mirror.md). So the offset never passes
   * the end of the copy, and advances only to a value that was read before the copy was last
   * verified against the source.
   */
  #safeOffset(
    read: ReadCommit,
    { groupId, info, old }: { groupId: string; info: PartitionInfo; old: number | undefined },
  ): number | null {
    // Two committed offsets are safe to store without checking that the copy still matches the
    // source's log. One is an offset at or below the stored one, which can only repeat messages.
    // The other is 0 for a group without a stored offset, which keeps its consumers from resetting
    // to the end.
    const unverified = Math.min(read.offset ?? Infinity, old ?? 0);
    const copy = this.#copyOf(info);
    if (copy === undefined || (read.offset === unverified && unverified <= copy.offset)) {
      return unverified;
    }
    const verified = this.#session.unverifiedCommits.verified(read, { copy, group: groupId });
    if (verified === null) return unverified;
    if (verified.offset === null && read.offset === null) return null;
    if (verified.offset === null || read.offset === null) return unverified;
    return Math.min(verified.offset, read.offset, copy.offset);
  }

  /**
   * Returns the commit that stores an offset, unless it is stored already. The defaults are the
   * stored values.
   */
  #changeOf(
    info: PartitionInfo,
    { groupId, local, ...wanted }: {
      groupId: string;
      local: MirroredGroup;
      offset?: number | null;
      metadata?: string | undefined;
    },
  ): OffsetCommit[] {
    const key = { groupId, partition: { name: info.name, topicEpoch: info.topicEpoch } };
    if (wanted.offset === null && local.accepts(info, null)) {
      return [{ ...key, offset: null, commitMetadata: null }];
    }
    const old = local.offsets.get(info);
    // ⛔ MR8. Below the copy's start, a consumer would reset its position.
    const offset = Math.max(logStartOffsetOf(info), wanted.offset ?? old!.offset);
    if (!local.accepts(info, offset)) return [];
    const text = wanted.metadata ?? old?.commitMetadata?.metadata ?? "";
    const metadata = text.length > METADATA_CHARS_MAX ? "" : text;
    const committedMs = Math.max(0, Math.round(this.#session.context.clock.wallMs()));
    const isCurrent = old?.offset === offset && old.commitMetadata?.metadata === metadata &&
      committedMs - old.commitMetadata.committedMs < COMMIT_RENEWAL_MS;
    // With the source's leader epoch, Java's consumer would wait forever for newer metadata.
    const leaderEpoch = defaultCommitEpochOf(info);
    const commitMetadata = { leaderEpoch, committedMs, metadata, isMirrored: true } as const;
    return isCurrent ? [] : [{ ...key, offset, commitMetadata }];
  }

  #compare(group: ReadGroup): void {
    const local = this.#localGroup(group.name);
    const infos = this.#partitionsOf(group, local);
    if (infos.length + group.commits.size === 0) return;
    if (infos.some(({ topic }) => !local.movedTopics.has(topic.name))) this.following++;
    if (!group.isStable) this.#note("unstable", group.name);
    else if (!["", "Empty", "Dead"].includes(group.state)) {
      for (const [name, { offset, topic }] of group.commits) {
        if (offset < (this.#copies.get(name)?.offset ?? 0)) {
          this.#unread.getOrInsert(group.name, new Set()).add(topic);
        }
      }
      if (!this.#unread.has(group.name)) this.#note("idle", group.name);
    }
    for (const info of infos) {
      const finding = this.#differenceIn(info, { group, local });
      if (finding !== null) this.#note(finding, `${group.name} in ${info.topic.name}`);
    }
  }

  #differenceIn(
    info: PartitionInfo,
    { group, local }: { group: ReadGroup; local: MirroredGroup },
  ): GroupFinding | null {
    const stored = local.offsets.get(info);
    if (stored === undefined) return "missing";
    const commit = group.commits.get(info.name);
    if (commit === undefined) return group.isStable && local.accepts(info, null) ? "ahead" : null;
    const copy = this.#copyOf(info);
    const start = logStartOffsetOf(info);
    const end = copy?.offset ?? Infinity;
    const expected = Math.max(start, Math.min(commit.offset, end));
    if (stored.offset === expected) return null;
    if (stored.offset < start || stored.offset > Math.max(end, commonEndOf(info))) {
      return "outOfRange";
    }
    const hasMoved = local.movedTopics.has(info.topic.name);
    if (stored.offset > expected) return hasMoved ? "advanced" : "ahead";
    return hasMoved || (copy?.verifiedMs ?? -Infinity) > group.readMs ? "overtaken" : "unverified";
  }

  #copyOf({ name, topicEpoch }: PartitionInfo): CopyState | undefined {
    const copy = this.#copies.get(name);
    return copy?.topicEpoch === topicEpoch ? copy : undefined;
  }

  #note(finding: GroupFinding, name: string): void {
    this.findings.getOrInsert(finding, new Set()).add(name);
  }

  #fail(group: string, reason: string): void {
    this.failures.getOrInsert(explain(reason), []).push(group);
  }
}
