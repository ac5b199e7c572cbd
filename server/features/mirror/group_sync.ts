/**
 * Copies the committed offsets of the source's groups. The Raft leader runs one pass at a time.
 *
 * @module
 */

import { forEachConcurrently, UnavailableError } from "../../common/mod.ts";
import { logStartOffsetOf, partitionName, topicOfPartition } from "../../metadata/mod.ts";
import { hasMoved } from "../groups/mirrored_offsets.ts";
import { METADATA_CHARS_MAX } from "../groups/offset_commits.ts";
import { COMMIT_RENEWAL_MS, type OffsetCommit } from "../groups/offsets/mod.ts";
import { COMMAND_LIMIT, explain } from "./context.ts";
import type { VerifiedEnd } from "./mirror_nodes.ts";
import type { SourceCommit, SourceGroup } from "./source.ts";
import type { MirrorSession } from "./mirror_session.ts";

/** Number of groups whose offsets are in memory together. */
const GROUPS_PER_STEP = 2000;

/** Why a group's offsets here are not its final ones in the source. */
export type GroupFinding =
  /** It has members in the source, and they have more to read. */
  | "consuming"
  /** It has members in the source, and they have read all. */
  | "idle"
  /** An open transaction has offsets for it. */
  | "unstable"
  /** It has moved here, but is further in the source. */
  | "overtaken"
  /** It is a share group. */
  | "share";

/** One pass over the groups. */
export class GroupSync {
  /** Number of groups that follow the source. */
  following = 0;
  readonly findings: Map<GroupFinding, string[]> = new Map();
  /** The names of the groups that could not be copied, by reason. */
  readonly failures: Map<string, string[]> = new Map();
  /** The partitions whose offsets were not copied, because their ends could not be verified. */
  readonly unverified: Set<string> = new Set();
  readonly #session: MirrorSession;
  readonly #topics: ReadonlySet<string>;

  /** @param topics The mirrored topics whose offsets are copied. */
  constructor(session: MirrorSession, topics: ReadonlySet<string>) {
    this.#session = session;
    this.#topics = topics;
  }

  async run(): Promise<this> {
    const { context: { clock, groups }, source } = this.#session,
      { committedOffsets } = groups.calls;
    if (this.#topics.size === 0) return this;
    const all = new Map<string, SourceGroup>();
    for (const group of await source.groups()) {
      if (group.protocolType === "share") this.#note(group, "share");
      else if (group.name !== "") all.set(group.name, group);
    }
    await committedOffsets.refresh();
    // The source may have deleted a group, so that it reads its topics again.
    await clock.scheduler.forEach(committedOffsets.table.groups.values(), (group) => {
      const isCopy = !all.has(group.id) && group.partitions.some(({ name }) =>
        this.#topics.has(topicOfPartition(name))
      ) && !hasMoved(group);
      if (isCopy) all.set(group.id, { name: group.id, protocolType: "", state: "" });
    });
    for (const rest = [...all.values()]; rest.length > 0;) {
      await this.#copy(rest.splice(0, GROUPS_PER_STEP));
    }
    return this;
  }

  async #copy(some: readonly SourceGroup[]): Promise<void> {
    const { context: { clock, groups, isRaftLeader }, nodes, source, spec } = this.#session;
    // ⛔ MR8. In this order: the offsets refer to the log that the source had when they were read.
    const results = await source.commits(some.map(({ name }) => name));
    const ends = await nodes.verify(spec.name);
    await groups.calls.committedOffsets.refresh();
    await forEachConcurrently(some.entries(), async ([at, group]) => {
      if (clock.scheduler.isTimeUp) await clock.scheduler.next("background");
      if (!isRaftLeader()) throw new UnavailableError("the Raft leader has changed: retry");
      const result = results[at]!,
        fail = (reason: string) => this.failures.getOrInsert(explain(reason), []).push(group.name);
      if (result.error !== null) return fail(result.error);
      const changes = this.#changesOf(group, { ...result, ends });
      if (changes.length > 0) {
        await groups.mirrorOffsets(group.name, changes).catch((error) => fail(error.message));
      }
    }, COMMAND_LIMIT);
  }

  #changesOf(
    group: SourceGroup,
    { commits, ends, isStable }: {
      commits: readonly SourceCommit[];
      ends: ReadonlyMap<string, VerifiedEnd>;
      isStable: boolean;
    },
  ): OffsetCommit[] {
    const { clock, groups, routes } = this.#session.context, { name: groupId } = group;
    const stored = groups.calls.committedOffsets.table.groups.get(groupId);
    const before = new Map(
      stored?.offsets.filter(({ partition: { name, topicEpoch } }) =>
        this.#topics.has(topicOfPartition(name)) && ends.get(name)?.topicEpoch === topicEpoch
      ).map((each) => [each.partition.name, each]),
    );
    const wanted = commits.filter(({ topic }) => this.#topics.has(topic)).map((commit) => ({
      ...commit,
      name: partitionName(commit.topic, commit.index),
    }));
    if (wanted.length + before.size === 0) return [];
    if (!isStable) this.#note(group, "unstable");
    else if (!["", "Empty", "Dead"].includes(group.state)) {
      this.#note(
        group,
        wanted.some(({ name, offset }) => offset < (ends.get(name)?.offset ?? 0))
          ? "consuming"
          : "idle",
      );
    }
    if (hasMoved(stored)) {
      if (
        wanted.some(({ name, offset }) =>
          ends.has(name) && offset > (before.get(name)?.offset ?? -1)
        )
      ) this.#note(group, "overtaken");
      return [];
    }
    this.following++;
    const committedMs = Math.max(0, Math.round(clock.wallMs())), changes: OffsetCommit[] = [];
    for (const { name, ...commit } of wanted) {
      const end = ends.get(name), info = routes.partitionNow(name), old = before.get(name);
      before.delete(name);
      if (info === undefined) continue;
      if (end?.topicEpoch !== info.topicEpoch) {
        this.unverified.add(name);
        continue;
      }
      // ⛔ MR8. Outside of the copy's range, a consumer would reset its position, or miss later local messages.
      const offset = Math.max(logStartOffsetOf(info), Math.min(commit.offset, end.offset));
      const metadata = commit.metadata.length > METADATA_CHARS_MAX ? "" : commit.metadata;
      const isCurrent = old?.offset === offset && old.commitMetadata!.metadata === metadata &&
        committedMs - old.commitMetadata!.committedMs < COMMIT_RENEWAL_MS;
      // With the source's leader epoch, Java's consumer would wait forever for newer metadata.
      const commitMetadata = { leaderEpoch: -1, committedMs, metadata, isMirrored: true } as const;
      if (!isCurrent) {
        changes.push({
          groupId,
          partition: { name, topicEpoch: end.topicEpoch },
          offset,
          commitMetadata,
        });
      }
    }
    for (const { partition: { name, topicEpoch } } of isStable ? before.values() : []) {
      changes.push({
        groupId,
        partition: { name, topicEpoch },
        offset: null,
        commitMetadata: null,
      });
    }
    return changes;
  }

  #note({ name }: SourceGroup, finding: GroupFinding): void {
    this.findings.getOrInsert(finding, []).push(name);
  }
}
