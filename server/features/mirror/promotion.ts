/**
 * Makes mirrored topics writable, with one metadata command. The Raft leader runs it, between its
 * group syncs.
 *
 * @module
 */

import { assert, sleep } from "../../../world/mod.ts";
import { RejectedError, type SerialTasks, UnavailableError, withLimit } from "../../common/mod.ts";
import { commonEndOf, openSegmentOf, partitionName, type TopicInfo } from "../../metadata/mod.ts";
import { findEndOffsets } from "../../controller/mod.ts";
import { commandOf, copiesOf, explain, listing, partitionsOf } from "./context.ts";
import { GROUP_FINDINGS, GroupSync, HIDDEN_GROUPS } from "./group_sync.ts";
import type { Promotion, PromotionRequest } from "./mirror_api.ts";
import type { CopyState } from "./mirror_nodes.ts";
import { hasSalvageLoss, statusOf, totalLag } from "./progress.ts";
import type { SourcePartition } from "./source.ts";
import { TopicSync } from "./topic_sync.ts";
import type { MirrorSession } from "./mirror_session.ts";
import { AclSync } from "./acl_sync.ts";

/** Time for which the source must stand still, in milliseconds. */
const QUIET_MS = 2000;
/**
 * Time limits of the checks, in milliseconds. A forced promotion doesn't wait long for a source
 * that is down.
 */
const CHECKS_MS = { forced: 6000, normal: 30_000 } as const;
/** Time limit for the local offsets in a forced promotion, in milliseconds. */
const OFFSETS_MS_MAX = 10_000;
/**
 * Time for which a promotion waits for the partitions' leaders, and the pause between its requests,
 * in milliseconds.
 */
const DRAIN_MS = { max: 10_000, pause: 100 } as const;

const UNKNOWN_GROUPS =
  "the source's groups are unknown. A group without an offset here starts at its auto.offset.reset, which skips all messages by default. To prevent that, run: walrus cli groups reset GROUP TOPIC --to earliest";
const UNFINISHED_RECOPY =
  "a recopy had not finished. Restart the consumers of these topics before any producer, or some clients skip new messages";
const NEVER_MIRRORED =
  "users, quotas, queues and the state of producers are not mirrored. A transaction may be here in only some of its partitions, and groups may repeat their last messages";

/** One attempt to promote topics. */
export class Promoter {
  readonly #session: MirrorSession;
  readonly #request: PromotionRequest;
  /** What prevents an orderly promotion: the names of partitions, topics or groups, by sentence. */
  readonly #obstacles: Map<string, string[]> = new Map();
  readonly #warnings: string[] = [];
  #topics: readonly TopicInfo[] = [];
  /** The excluded copies that a promotion of all topics makes writable as they are. */
  #excluded: readonly TopicInfo[] = [];
  /** The copies that were verified during this attempt, by partition. */
  #ends: ReadonlyMap<string, CopyState> = new Map();
  /** The partitions whose last batches were not found equal to the source's. */
  #uncompared: Set<string> = new Set();
  /** What the checks are waiting for. */
  #step = "the source's topics";
  #hasComparedGroups = false;
  #groups = 0;
  #isAbandoned = false;
  /** Whether all checks have run. */
  #isChecked = false;

  constructor(session: MirrorSession, request: PromotionRequest) {
    this.#session = session;
    this.#request = request;
  }

  /** @param groupSyncs Keeps an older pass over the groups from overwriting the last one. */
  async run(groupSyncs: SerialTasks): Promise<Promotion> {
    const { clock, metadata } = this.#session.context;
    const { isForced, name, topics } = this.#request;
    this.#select();
    const isDone = topics === null
      ? metadata.state.mirrors.get(name)!.isPromoted
      : this.#topics.length === 0;
    if (!isDone) {
      const limitMs = CHECKS_MS[isForced ? "forced" : "normal"];
      const checks = groupSyncs.run(() => this.#check()).catch((error) =>
        this.#object("the source can't be checked", error.message)
      );
      if (!await withLimit(clock, limitMs, checks)) {
        this.#object("the source can't be checked", `waited ${limitMs / 1000} s for ${this.#step}`);
      }
      this.#isAbandoned = true;
      const obstacles = Array.from(this.#obstacles, ([text, names]) => listing(text, names).text);
      if (obstacles.length > 0 && !isForced) {
        const reasons = obstacles.join("; ");
        const excludeCommand = commandOf(name, "start --exclude PATTERN");
        throw new RejectedError(
          `nothing was promoted, because ${reasons}; retry when that has ended, leave a topic behind with ${excludeCommand}, or pass --force`,
        );
      }
      if (isForced) {
        const unknown = obstacles.length > 0 ? await this.#describeUnknown() : [];
        this.#warnings.unshift(...new Set([...obstacles, ...unknown]), NEVER_MIRRORED);
      }
      await this.#propose();
    }
    const promoted = topics ?? [...metadata.state.mirrors.get(name)?.promoted.keys() ?? []];
    await this.#drain(promoted);
    return { topics: promoted, groups: this.#groups, warnings: [...this.#warnings] };
  }

  /** A repeated request omits what it has already promoted. */
  #select(): void {
    const { state } = this.#session.context.metadata;
    const { name, topics } = this.#request;
    const { excluded, followed } = copiesOf(state, this.#session.spec);
    this.#excluded = topics === null ? excluded : [];
    this.#topics = topics === null ? followed : [...new Set(topics)].flatMap((each) => {
      const topic = state.topics.get(each);
      if (topic?.mirror?.name === name) return topic;
      if (state.mirrors.get(name)?.promoted.has(each)) return [];
      throw new RejectedError(`the mirror ${name} doesn't copy a topic named ${each}`);
    });
  }

  #object(text: string, name: string): void {
    this.#obstacles.getOrInsert(text, []).push(name);
  }

  async #check(): Promise<void> {
    const { context: { clock, metadata }, source, spec } = this.#session;
    if (this.#isAbandoned) return;
    if (metadata.state.mirrors.get(spec.name)?.isPaused) {
      return this.#object("the mirror is paused", `run ${commandOf(spec.name, "resume")}`);
    }
    const { partitions, updateSettings } = await this.#checkTopics();
    const before = await source.offsets(partitions, "highWatermark");
    const untilMs = clock.nowMs() + QUIET_MS;
    await updateSettings();
    const ends = new Map(partitions.map(({ index, topic }, at) => {
      const end = before[at]!;
      return [partitionName(topic, index), end.error === null ? end.offset : -1];
    }));
    const isCopied = await this.#compareCopies(ends, untilMs);
    await this.#copyGroupsAndAcls({ waits: isCopied && !this.#request.isForced });
    this.#step = "the source's offsets";
    await sleep(clock, Math.max(0, untilMs - clock.nowMs()));
    const stables = await source.offsets(partitions, "lastStableOffset");
    const after = await source.offsets(partitions, "highWatermark");
    for (const [at, partition] of partitions.entries()) {
      const results = [before[at]!, stables[at]!, after[at]!];
      const name = `${partition.topic}/${partition.index}`;
      const [first, stable, last] = results.map((each) => each.error === null ? each.offset : -1);
      const error = results.find((each) => each.error !== null)?.error;
      const copy = this.#ends.get(partitionName(partition.topic, partition.index));
      if (error) this.#object(explain(error), name);
      else if (first !== last) this.#object("producers are still writing to the source", name);
      else if (stable !== last) {
        this.#object("the source has open transactions", `${name} at offset ${stable}`);
      } else if (copy === undefined) {
        this.#object(
          `copies are stopped, failing or slow (${commandOf(spec.name, "status")})`,
          name,
        );
      } else if (copy.offset !== last) {
        this.#object("copies are behind", `${name} by ${last! - copy.offset} offsets`);
      } else if (this.#uncompared.has(copy.partition)) {
        this.#object("last batches are not compared yet", name);
      }
    }
    await this.#checkAdded(partitions);
    this.#isChecked = true;
  }

  /**
   * Waits until each copy ends at the source's offset in `ends`, and has the same last batch as
   * the source (⛔ rule MR11 in docs/internals/mirror.md). Returns false if a copy hasn't reached
   * its offset by `untilMs`. The comparison of the last batches may continue beyond `untilMs`,
   * unless the promotion is forced.
   */
  async #compareCopies(ends: ReadonlyMap<string, number>, untilMs: number): Promise<boolean> {
    const { context: { clock }, nodes, spec } = this.#session;
    const startMs = clock.nowMs();
    this.#uncompared = new Set(ends.keys());
    this.#step = "the last batches of the partitions";
    while (!this.#isAbandoned) {
      await sleep(clock, DRAIN_MS.pause);
      const copies = await nodes.copies({ mirror: spec.name, compared: [...this.#uncompared] });
      this.#ends = new Map(
        copies.entries().filter(([, copy]) => copy.isFetching && copy.verifiedMs > startMs),
      );
      for (const [name, { isCompared, offset }] of this.#ends) {
        if (isCompared && offset === ends.get(name)) this.#uncompared.delete(name);
      }
      const isAtEnd = ends.entries().every(([name, offset]) => {
        const copy = copies.get(name);
        return copy?.offset === offset && copy.isFetching;
      });
      if (isAtEnd && this.#uncompared.size === 0) return true;
      if (clock.nowMs() >= untilMs && (!isAtEnd || this.#request.isForced)) break;
    }
    return false;
  }

  /** A partition that appeared during the checks would be promoted unchecked, or left behind. */
  async #checkAdded(checked: readonly SourcePartition[]): Promise<void> {
    const { context, source, spec } = this.#session;
    const { topics } = await source.metadata(this.#request.topics);
    const current = new TopicSync(context, { source, spec }).select(topics).flatMap(partitionsOf);
    const namesOf = (all: readonly SourcePartition[]) =>
      new Set(all.map(({ index, topic }) => `${topic}/${index}`));
    for (const name of namesOf(current).difference(namesOf(checked))) {
      this.#object("the source has just added partitions", name);
    }
  }

  /** Creates what is missing, and returns all partitions of the topics in the source. */
  async #checkTopics(): Promise<
    { partitions: SourcePartition[]; updateSettings: () => Promise<void> }
  > {
    const { context, source, spec } = this.#session;
    const sync = new TopicSync(context, { source, spec });
    const selected = sync.select((await source.metadata(this.#request.topics)).topics);
    await sync.update(selected.filter(sync.isIncomplete));
    if (!this.#isAbandoned) this.#select();
    const names = new Set(selected.map(({ name }) => name));
    for (const { name, partitions } of this.#topics) {
      if (partitions.some(hasSalvageLoss)) {
        this.#object(`copies have lost messages (${commandOf(spec.name, "recopy TOPIC")})`, name);
      }
      if (!names.has(name)) {
        this.#object(
          "topics are excluded, or the source has deleted, re-created or hidden them",
          name,
        );
      }
    }
    const updateSettings = async () => {
      await sync.update(selected.filter((topic) => !sync.isIncomplete(topic)));
      for (const { reason, topic } of sync.skipped) {
        this.#object(`topics are not mirrored (${reason})`, topic);
      }
    };
    return { partitions: selected.flatMap(partitionsOf), updateSettings };
  }

  /** @param options.waits Repeats the pass while offsets wait for a slow fetch. */
  async #copyGroupsAndAcls({ waits }: { waits: boolean }): Promise<void> {
    this.#step = "the offsets of the groups";
    let sync = await this.#groupSync().run();
    while (waits && sync.findings.has("unverified") && !this.#isAbandoned) {
      await sleep(this.#session.context.clock, DRAIN_MS.pause);
      sync = await this.#groupSync().run();
    }
    await sync.findConsumers();
    const hidden = HIDDEN_GROUPS[await this.#session.source.groupVisibility()];
    if (this.#isAbandoned) return;
    if (hidden?.isObstacle && !this.#request.allowsHiddenGroups) {
      this.#object(hidden.text, hidden.advice);
    } else if (hidden !== null) {
      this.#warnings.push(hidden.isObstacle ? hidden.text : `${hidden.text}: ${hidden.advice}`);
    }
    this.#hasComparedGroups = sync.failures.size === 0;
    this.#groups = sync.following;
    for (const [reason, names] of sync.failures) {
      this.#obstacles.set(`groups can't be copied (${reason})`, names);
    }
    for (const [finding, names] of sync.findings) {
      const { isObstacle, text } = GROUP_FINDINGS[finding];
      if (isObstacle) this.#obstacles.set(text, [...names]);
      else this.#warnings.push(listing(text, names).text);
    }
    const acls = await AclSync.read(this.#session.context, this.#session);
    for (const { advice, text } of await acls?.run() ?? []) {
      this.#warnings.push(`${text}. ${advice}`);
    }
    // ⛔ MR16. After the promotion, `check` would no longer report them.
    for (const text of await acls?.readersOf(this.#topics.map(({ name }) => name)) ?? []) {
      const statusCommand = commandOf(this.#request.name, "status");
      this.#object(
        `the source has withdrawn rights to read these topics (${statusCommand})`,
        text,
      );
    }
  }

  #groupSync(): GroupSync {
    return new GroupSync(this.#session, new Set(this.#topics.map(({ name }) => name)));
  }

  /** ⛔ MR11. Returns what a forced promotion could not check, and what the mirror last knew. */
  async #describeUnknown(): Promise<string[]> {
    const { context: { metadata }, nodes, spec } = this.#session;
    const names = new Set(this.#topics.map(({ name }) => name));
    const texts = this.#isChecked
      ? []
      : [listing("topics were not compared with the source", names).text];
    if (!this.#hasComparedGroups) texts.push(...await this.#keepOffsetsValid());
    const own = (await nodes.progress()).filter(({ name }) => name === spec.name);
    const { state } = metadata;
    const mirror = state.mirrors.get(spec.name);
    if (mirror === undefined) return texts;
    const { problems, topics } = statusOf(mirror, { nodes: own, state });
    const { lagMs, lagRecords } = totalLag(topics.filter(({ name }) => names.has(name)));
    return [
      ...texts,
      ...problems.filter((problem) => problem.names.length > 0).map(({ text }) => text),
      `what the source received in the last ${Math.ceil(lagMs / 1000) + 1} s may be missing` +
      (lagRecords ? `, at least ${lagRecords} offsets` : ""),
    ];
  }

  /**
   * Keeps groups from skipping messages as far as possible without the source. Returns the
   * warnings.
   */
  async #keepOffsetsValid(): Promise<string[]> {
    const sync = this.#groupSync();
    let texts = ["the offsets of groups can't be read in this cluster: run walrus cli check"];
    const kept = sync.keepValid().then(({ groups, uncovered }) => {
      texts = [
        listing("groups continue at the offsets that were last copied", groups),
        listing("groups have no offset here", uncovered),
        ...Array.from(
          sync.failures,
          ([reason, names]) => listing(`offsets may be outside of the copy (${reason})`, names),
        ),
      ].filter(({ names }) => names.length > 0).map(({ text }) => text);
    }, (error) => texts.push(error.message));
    await withLimit(this.#session.context.clock, OFFSETS_MS_MAX, kept);
    return [UNKNOWN_GROUPS, ...texts];
  }

  async #propose(): Promise<void> {
    const { metadata, routes } = this.#session.context;
    const { isForced, name: mirror, topics: names } = this.#request;
    if (isForced) this.#select();
    const promoted = [...this.#topics, ...this.#excluded];
    if (this.#excluded.length > 0) {
      const text = "excluded topics are now writable, but may lack messages and offsets";
      this.#warnings.push(listing(text, this.#excluded.map(({ name }) => name)).text);
    }
    const unchecked = (isForced ? promoted : this.#excluded).flatMap(({ partitions }) =>
      partitions.map(({ name }) => name)
    );
    const current = await findEndOffsets(routes, unchecked);
    const topics = promoted.map(({ name: topic, partitions, topicEpoch }) => ({
      topic,
      topicEpoch,
      ends: partitions.map((each) =>
        current.get(each.name)?.next ?? this.#ends.get(each.name)?.offset ??
          openSegmentOf(each).baseOffset
      ),
    }));
    const refilling = promoted.filter(({ partitions }, at) =>
      partitions.some((each) => topics[at]!.ends[each.index]! < commonEndOf(each))
    );
    if (refilling.length > 0) {
      this.#warnings.push(listing(UNFINISHED_RECOPY, refilling.map(({ name }) => name)).text);
    }
    assert(
      isForced || (this.#isChecked && this.#obstacles.size === 0),
      "a promotion has passed all checks, unless it is forced",
    );
    await metadata.propose({ kind: "promoteTopics", mirror, topics, isAll: names === null });
  }

  /**
   * Waits for the copied records that are still in flight. ⛔ None may become visible after the
   * promotion has returned (rule MR7 in docs/internals/mirror.md). A partition is done when its
   * open segment has been sealed, or when its leader has applied the promotion and committed its
   * earlier appends.
   *
   * @throws {UnavailableError} if a partition isn't done within `DRAIN_MS.max`.
   */
  async #drain(topics: readonly string[]): Promise<void> {
    const { context: { clock, metadata, routes }, nodes } = this.#session;
    const untilMs = clock.nowMs() + DRAIN_MS.max;
    const keyOf = (name: string) =>
      `${name} ${routes.partitionNow(name)?.segments.at(-1)?.number ?? 0}` as const;
    let open = topics.flatMap((topic) => metadata.state.topics.get(topic)?.partitions ?? []).map((
      { name },
    ) => ({ name, key: keyOf(name) }));
    for (;; await sleep(clock, DRAIN_MS.pause)) {
      const drained = new Set(await nodes.drain());
      open = open.filter(({ key, name }) => !drained.has(key) && keyOf(name) === key);
      if (open.length === 0) return;
      if (clock.nowMs() < untilMs) continue;
      throw new UnavailableError(
        listing(
          "the topics are promoted, but some partitions can't confirm it yet. Run walrus cli check, and repeat the command",
          open.map(({ name }) => name),
        ).text,
      );
    }
  }
}
