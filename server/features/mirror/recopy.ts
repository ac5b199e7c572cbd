/**
 * Replaces copies by empty ones, which the mirror fills again. docs/internals/mirror.md defines
 * rule MR14.
 *
 * @module
 */

import { forEachConcurrently, RejectedError, SerialTasks } from "../../common/mod.ts";
import {
  excluderOf,
  isSkippable,
  logStartOffsetOf,
  type MessageDigest,
  type MirrorSpec,
  type PartitionInfo,
  requiredEndOf,
  type TopicInfo,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { fetchPartition, findHighWatermark } from "../../controller/mod.ts";
import {
  COMMAND_LIMIT,
  explain,
  isRecreated,
  isUnknownTopic,
  listing,
  type MirrorContext,
  partitionsOf,
} from "./context.ts";
import { type CopyEnd, copyEndOf } from "./copied_records.ts";
import { mirroredSettingsOf } from "./mirrored_settings.ts";
import type { OrError, Source, SourcePartition, SourceTopic } from "./source.ts";
import {
  findDifference,
  type LastMessages,
  readLastMessages,
  replacedLastMessageOf,
} from "./log_comparison.ts";
import { AclSync } from "./acl_sync.ts";

/**
 * The end of the copy that `mirror recopy` is about to empty, if the source still has the same
 * records up to there. Consumers can then keep their positions. It is `null` if the source may have
 * other records at those offsets.
 */
type CommonEnd = { offset: number; epoch: number; last?: MessageDigest | undefined } | null;

/** One `recopy` call. The `MirrorAdmin` of any node runs it. */
export class Recopy {
  readonly #context: MirrorContext;
  readonly #source: Source;
  readonly #spec: MirrorSpec;
  /** The source allows one fetch per broker at a time. */
  readonly #fetches = new SerialTasks();

  constructor(context: MirrorContext, { source, spec }: { source: Source; spec: MirrorSpec }) {
    this.#context = context;
    this.#source = source;
    this.#spec = spec;
  }

  /** ⛔ A copy stays unless the source describes its topic, because it may be all that is left. */
  async run(copies: readonly TopicInfo[]): Promise<void> {
    const names = copies.map(({ name }) => name);
    const { clusterId, topics } = await this.#source.metadata(names);
    const acls = await AclSync.read(this.#context, {
      clusterId,
      source: this.#source,
      spec: this.#spec,
    });
    const exposed = await acls?.exposed(names);
    const isExcluded = excluderOf(this.#spec);
    const byName = new Map(topics.map((topic) => [topic.name, topic]));
    await forEachConcurrently(copies, (copy) => {
      const topic = byName.get(copy.name);
      if (topic === undefined) throw rejection(copy, "the source doesn't describe it");
      const isGone = isUnknownTopic(topic.error) || isExcluded(copy.name);
      // ⛔ MR16
      if (!isGone && exposed?.has(copy.name)) throw rejection(copy, exposed.get(copy.name)!);
      return isGone ? this.#delete(copy) : this.#replace(copy, topic);
    }, COMMAND_LIMIT);
  }

  async #delete({ name: topic, topicEpoch }: TopicInfo): Promise<void> {
    const mirror = this.#spec.name;
    await this.#context.metadata.propose({ kind: "deleteCopy", mirror, topic, topicEpoch });
  }

  async #replace(copy: TopicInfo, topic: SourceTopic): Promise<void> {
    if (topic.error !== null) throw rejection(copy, explain(topic.error));
    const [described] = mustSucceed(copy, await this.#source.settings([copy.name]));
    const starts = await this.#source.offsets(partitionsOf(topic), "logStartOffset");
    const next = {
      mirror: this.#spec.name,
      sourceId: topic.id,
      settings: mirroredSettingsOf(described!).settings,
      startOffsets: mustSucceed(copy, starts).map(({ offset }) => offset),
    };
    const ends = await this.#findCommonEnds(copy, topic);
    if (ends.includes(null)) await this.#requireNoMembers(copy);
    await this.#context.broker().mirroredTopics.replaceMirrored(copy, {
      ...next,
      commonEnds: ends.map((end) => end?.offset ?? 0),
      sourceEpochs: ends.map((end) => end?.epoch ?? 0),
      lastMessages: ends.map((end) => end?.last ?? null),
    });
  }

  /** ⛔ MR14. A running client without leader epochs would keep its position among other records. */
  async #requireNoMembers(copy: TopicInfo): Promise<void> {
    const { groups } = this.#context;
    const names: string[] = [];
    for (const { group, members, state } of await groups.members(null)) {
      const topics = members.flatMap(({ partitions }) => partitions.map(([topic]) => topic));
      // A group reports no assignments during a rebalance.
      if (members.length > 0 && state !== "stable") {
        const offsets = await groups.calls.committedOffsets.fetchOffsets(group, null);
        for (const name of offsets.keys()) topics.push(topicOfPartition(name));
      }
      if (topics.includes(copy.name)) names.push(group);
    }
    if (names.length === 0) return;
    const reason = "running consumers could skip messages of the new copy. " +
      "Stop the consumers of these groups, and repeat the command";
    throw rejection(copy, listing(reason, names).text);
  }

  async #findCommonEnds(copy: TopicInfo, topic: SourceTopic): Promise<CommonEnd[]> {
    const { mirror, partitions } = copy;
    const isOtherTopic = mirror === undefined || isRecreated(mirror, topic) ||
      topic.partitions.length < partitions.length ||
      mirror.stops.some(({ cause }) => cause === "recreated");
    if (isOtherTopic) return partitions.map(() => null);
    const sources = partitionsOf(topic).slice(0, partitions.length);
    const copied: CopyEnd[] = [];
    await forEachConcurrently(sources, async ({ index }) => {
      copied[index] = await this.#readEnd(partitions[index]!);
    }, COMMAND_LIMIT);
    const ends = copied.map((end, index) => requiredEndOf(partitions[index]!, end));

    // The mirror may not have noticed a truncation yet.
    const diverged = new Set(
      mirror.stops.filter((stop) => !isSkippable(stop)).map(({ index }) => index),
    );
    const known = sources.map((source) => ({ source, epoch: ends[source.index]!.epoch }))
      .filter(({ epoch, source }) => epoch >= 0 && source.leaderEpoch >= 0);
    const epochEnds = mustSucceed(copy, await this.#source.epochEnds(known));
    for (const [at, { epoch, source }] of known.entries()) {
      const found = epochEnds[at]!;
      const isShorter = found.epoch < epoch || found.endOffset < ends[source.index]!.offset;
      if (source.leaderEpoch < epoch || (found.endOffset >= 0 && isShorter)) {
        diverged.add(source.index);
      }
    }
    const lastMessages = new Map<number, MessageDigest>();
    for (const source of sources) {
      if (mirror.sourceId !== "" && source.leaderEpoch >= 0) continue;
      const info = partitions[source.index]!;
      const endOffset = copied[source.index]!.offset;
      const last = replacedLastMessageOf(info, endOffset) ??
        await readLastMessages(this.#context, { info, endOffset });
      if (last === null || await this.#fetches.run(() => this.#mayDiffer(source, { copy, last }))) {
        diverged.add(source.index);
      }
      for (const [offset, digest] of last?.digests ?? []) {
        lastMessages.set(source.index, { offset, digest });
      }
    }
    const sourceEnds = mustSucceed(copy, await this.#source.offsets(sources, "highWatermark"));
    return ends.map(({ epoch, offset }, index) => {
      const { leaderEpoch } = sources[index]!;
      if (offset === 0) return { offset, epoch: 0 };
      if (diverged.has(index) || offset > sourceEnds[index]!.offset) return null;
      return {
        offset,
        epoch: epoch >= 0 ? epoch : Math.max(0, leaderEpoch),
        last: lastMessages.get(index),
      };
    });
  }

  /**
   * Whether the source may have other records than the copy, judged by the copy's last messages. If
   * the source has no topic ids or leader epochs, nothing else reveals that its log was replaced.
   */
  async #mayDiffer(
    source: SourcePartition,
    { copy, last }: { copy: TopicInfo; last: LastMessages },
  ): Promise<boolean> {
    const results = await this.#source.fetch({
      partitions: [{ source, offset: last.lastOffset }],
      // The response has one whole batch.
      maxBytes: 1,
      partitionMaxBytes: 1,
      waitMs: 0,
      allocate: (lengthBytes) => {
        if (lengthBytes <= 2 * this.#context.config.maxFrameBytes) {
          return Promise.resolve(new Uint8Array(lengthBytes));
        }
        throw new RejectedError(`the source's response of ${lengthBytes} bytes is too large`);
      },
    });
    if (results[0]!.error === "OFFSET_OUT_OF_RANGE") return true;
    const { records } = mustSucceed(copy, results)[0]!;
    return await findDifference(this.#context, { last, records }) !== null;
  }

  async #readEnd(partition: PartitionInfo): Promise<CopyEnd> {
    const { routes } = this.#context;
    const offset = await findHighWatermark(routes, partition.name);
    if (offset <= logStartOffsetOf(partition)) return copyEndOf(offset, new Uint8Array(0));
    const spec = { offset: offset - 1, count: 1, maxBytes: 1, isUncommitted: true };
    const last = await fetchPartition(routes, partition.name, spec);
    try {
      return copyEndOf(offset, last.bytes);
    } finally {
      last.release?.();
    }
  }
}

function rejection({ name }: TopicInfo, reason: string): RejectedError {
  return new RejectedError(`the copy of ${name} was not replaced: ${reason}`);
}

function mustSucceed<T>(copy: TopicInfo, results: readonly OrError<T>[]): T[] {
  return results.map((result) => {
    if (result.error !== null) throw rejection(copy, explain(result.error));
    return result as T;
  });
}
