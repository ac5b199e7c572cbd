/**
 * Makes mirrored topics writable, with one metadata command. The Raft leader runs it, between its group syncs.
 *
 * @module
 */

import { assert, sleep } from "../../../world/mod.ts";
import { RejectedError, type SerialTasks, UnavailableError, withLimit } from "../../common/mod.ts";
import {
  openSegmentOf,
  partitionName,
  type TopicInfo,
  topicsOfMirror,
} from "../../metadata/mod.ts";
import { findEndOffsets } from "../../partitions/mod.ts";
import { commandOf, explain, isRecreated, partitionsOf, sampleOf } from "./context.ts";
import { type GroupFinding, GroupSync } from "./group_sync.ts";
import type { MirrorProblem, Promotion, PromotionRequest } from "./mirror_api.ts";
import { syncAcls } from "./mirrored_acls.ts";
import { aclDifferences } from "./plan.ts";
import { hasSalvageLoss, statusOf, totalLag } from "./progress.ts";
import type { SourcePartition } from "./source.ts";
import { TopicSync } from "./topic_sync.ts";
import type { MirrorSession } from "./mirror_session.ts";

/** Time for which the source must stand still, in milliseconds. */
const QUIET_MS = 2000;
/** Time limits of the checks, in milliseconds. A forced promotion doesn't wait long for a source that is down. */
const CHECKS_MS = { forced: 6000, normal: 30_000 } as const;
/** Time for which a promotion waits for the partitions' leaders, and the pause between its requests, in milliseconds. */
const DRAIN_MS = { max: 10_000, pause: 100 } as const;

const GROUP_TEXTS: Readonly<Record<GroupFinding, { isObstacle: boolean; text: string }>> = {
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
  share: { isObstacle: false, text: "share groups and queues are not mirrored" },
};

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
  /** The verified ends of the copies, by partition. */
  #ends: ReadonlyMap<string, { offset: number }> = new Map();
  #groups = 0;
  #isAbandoned = false;
  /** Whether all checks have run. Only assertions read it. */
  #isChecked = false;

  constructor(session: MirrorSession, request: PromotionRequest) {
    this.#session = session;
    this.#request = request;
  }

  /** @param groupSyncs Keeps an older pass over the groups from overwriting the last one. */
  async run(groupSyncs: SerialTasks): Promise<Promotion> {
    const { clock, metadata } = this.#session.context, { isForced, name, topics } = this.#request;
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
        this.#object("the source can't be checked", `no result within ${limitMs / 1000} s`);
      }
      this.#isAbandoned = true;
      const obstacles = Array.from(
        this.#obstacles,
        ([text, names]) => `${text}: ${sampleOf(names)}`,
      ).slice(0, 20);
      if (obstacles.length > 0 && !isForced) {
        throw new RejectedError(
          `nothing was promoted, because ${
            obstacles.join("; ")
          }. Retry when that has ended, or pass --force`,
        );
      }
      if (isForced) {
        this.#warnings.unshift(
          ...obstacles,
          ...obstacles.length > 0 ? [await this.#lagText()] : [],
          NEVER_MIRRORED,
        );
      }
      await this.#propose();
    }
    const promoted = topics ?? [...metadata.state.mirrors.get(name)?.promoted.keys() ?? []];
    await this.#drain(promoted);
    return { topics: promoted, groups: this.#groups, warnings: [...this.#warnings] };
  }

  /** A repeated request omits what it has already promoted. */
  #select(): void {
    const { state } = this.#session.context.metadata, { name, topics } = this.#request;
    this.#topics = topics === null
      ? topicsOfMirror(state, name)
      : [...new Set(topics)].flatMap((each) => {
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
    const { context: { clock, metadata }, nodes, source, spec } = this.#session;
    if (this.#isAbandoned) return;
    if (metadata.state.mirrors.get(spec.name)?.isPaused) {
      return this.#object("the mirror is paused", `run ${commandOf(spec.name, "resume")}`);
    }
    const { partitions, updateSettings } = await this.#checkTopics();
    const before = await source.offsets(partitions, "highWatermark"),
      untilMs = clock.nowMs() + QUIET_MS;
    await updateSettings();
    const isCopied = ({ index, topic }: SourcePartition, at: number) => {
      const end = before[at]!;
      return end.error === null &&
        this.#ends.get(partitionName(topic, index))?.offset === end.offset;
    };
    do {
      await sleep(clock, DRAIN_MS.pause);
      this.#ends = await nodes.verify(spec.name);
    } while (!partitions.every(isCopied) && clock.nowMs() < untilMs);
    await this.#copyGroupsAndAcls();
    await sleep(clock, Math.max(0, untilMs - clock.nowMs()));
    const stables = await source.offsets(partitions, "lastStableOffset"),
      after = await source.offsets(partitions, "highWatermark");
    for (const [at, partition] of partitions.entries()) {
      const results = [before[at]!, stables[at]!, after[at]!],
        name = `${partition.topic}/${partition.index}`;
      const [first, stable, last] = results.map((each) => each.error === null ? each.offset : -1);
      const error = results.find((each) => each.error !== null)?.error;
      const copied = this.#ends.get(partitionName(partition.topic, partition.index))?.offset;
      if (error) this.#object(explain(error), name);
      else if (first !== last) this.#object("producers are still writing to the source", name);
      else if (stable !== last) {
        this.#object("the source has open transactions", `${name} at offset ${stable}`);
      } else if (copied === undefined) {
        this.#object(`copies are stopped or failing (${commandOf(spec.name, "status")})`, name);
      } else if (copied !== last) {
        this.#object("copies are behind", `${name} by ${last! - copied} offsets`);
      }
    }
    await this.#checkAdded(partitions);
    this.#isChecked = true;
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
    const { context, source, spec } = this.#session,
      sync = new TopicSync(context, { source, spec });
    const selected = sync.select((await source.metadata(this.#request.topics)).topics);
    await sync.update(selected.filter(sync.isIncomplete));
    if (!this.#isAbandoned) this.#select();
    const names = new Set(selected.map(({ name }) => name));
    for (const { name, partitions } of this.#topics) {
      if (partitions.some(hasSalvageLoss)) {
        this.#object(`copies have lost messages (${commandOf(spec.name, "recopy TOPIC")})`, name);
      }
      if (!names.has(name)) {
        this.#object("the source has deleted, re-created or hidden topics", name);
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

  async #copyGroupsAndAcls(): Promise<void> {
    const sync = await new GroupSync(this.#session, new Set(this.#topics.map(({ name }) => name)))
      .run();
    this.#groups = sync.following;
    for (const [reason, names] of sync.failures) {
      this.#obstacles.set(`groups can't be copied (${reason})`, names);
    }
    for (const name of sync.unverified) {
      this.#object("the offsets of groups can't be copied yet", name);
    }
    for (const [finding, names] of sync.findings) {
      const { isObstacle, text } = GROUP_TEXTS[finding];
      if (isObstacle) this.#obstacles.set(text, names);
      else this.#warnings.push(`${text}: ${sampleOf(names)}`);
    }
    if (this.#session.spec.copiesAcls) {
      this.#warnings.push(...aclDifferences(await syncAcls(this.#session)));
    }
  }

  async #lagText(): Promise<string> {
    const { context: { metadata }, nodes, spec } = this.#session;
    const own = (await nodes.progress()).filter(({ name }) => name === spec.name),
      { state } = metadata;
    const names = new Set(this.#topics.map(({ name }) => name)),
      mirror = state.mirrors.get(spec.name);
    const topics = mirror
      ? statusOf(mirror, { nodes: own, state }).topics.filter(({ name }) => names.has(name))
      : [];
    const { lagMs, lagRecords } = totalLag(topics);
    return `what the source received in the last ${Math.ceil(lagMs / 1000) + 1} s may be missing` +
      (lagRecords ? `, at least ${lagRecords} offsets` : "");
  }

  async #propose(): Promise<void> {
    const { metadata, routes } = this.#session.context,
      { isForced, name: mirror, topics: names } = this.#request;
    if (isForced) this.#select();
    const all = this.#topics.flatMap(({ partitions }) => partitions.map(({ name }) => name));
    const current = isForced ? await findEndOffsets(routes, all) : null;
    const topics = this.#topics.map(({ name: topic, partitions, topicEpoch }) => ({
      topic,
      topicEpoch,
      ends: partitions.map((each) =>
        current?.get(each.name)?.next ?? this.#ends.get(each.name)?.offset ??
          openSegmentOf(each).baseOffset
      ),
    }));
    assert(
      isForced || (this.#isChecked && this.#obstacles.size === 0),
      "a promotion has passed all checks, unless it is forced",
    );
    await metadata.propose({ kind: "promoteTopics", mirror, topics, isAll: names === null });
  }

  /** ⛔ MR7. Waits until each segment that was open at the promotion is drained by its leader, or sealed. */
  async #drain(topics: readonly string[]): Promise<void> {
    const { context: { clock, metadata, routes }, nodes } = this.#session,
      untilMs = clock.nowMs() + DRAIN_MS.max;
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
        `the topics are promoted, but ${
          sampleOf(open.map(({ name }) => name))
        } can't confirm it yet: run walrus cli check, and repeat the command`,
      );
    }
  }
}

/** Reports records that the source has beyond the ends of promoted topics. A source that is gone has none. */
export async function findLateRecords(
  { context: { metadata }, source, spec }: MirrorSession,
): Promise<MirrorProblem[]> {
  const promoted = metadata.state.mirrors.get(spec.name)?.promoted;
  if (!promoted?.size) return [];
  try {
    const { topics } = await source.metadata([...promoted.keys()]);
    const isSame = new Set(
      topics.filter((topic) => !isRecreated(promoted.get(topic.name)!, topic)).map(({ name }) =>
        name
      ),
    );
    const partitions = topics.flatMap(partitionsOf),
      ends = await source.offsets(partitions, "highWatermark");
    const late = partitions.flatMap(({ index, topic }, at) => {
      const end = ends[at]!, first = isSame.has(topic) ? promoted.get(topic)!.ends[index] ?? 0 : 0;
      return end.error === null && end.offset > first
        ? `${topic}/${index} from offset ${first} to ${end.offset - 1}`
        : [];
    });
    return late.length === 0 ? [] : [{
      kind: "diverged",
      text: `the source has records that came too late for the promotion: ${sampleOf(late)}`,
      advice: `Point their producer to this cluster, and resend them. To end this watch, run: ${
        commandOf(spec.name, "remove")
      }`,
    }];
  } catch (error) {
    if (error instanceof UnavailableError || error instanceof RejectedError) return [];
    throw error;
  }
}
