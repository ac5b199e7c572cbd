/**
 * Replaces copies by empty ones, which the mirror fills again. docs/internals/mirror.md defines rule MR14.
 *
 * @module
 */

import { forEachConcurrently, RejectedError, SerialTasks } from "../../common/mod.ts";
import {
  formatOfCommand,
  isSkippable,
  logStartOffsetOf,
  type MirrorSpec,
  type PartitionInfo,
  selectorOf,
  type TopicInfo,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { fetchPartition, findHighWatermark } from "../../partitions/mod.ts";
import {
  COMMAND_LIMIT,
  explain,
  isRecreated,
  type MirrorContext,
  partitionsOf,
} from "./context.ts";
import { type CopyEnd, copyEndOf } from "./copied_records.ts";
import { mirroredSettingsOf } from "./mirrored_settings.ts";
import type { OrError, Source, SourcePartition, SourceTopic } from "./source.ts";
import { findDifference, readLastMessages } from "./log_comparison.ts";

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
    const { topics } = await this.#source.metadata(copies.map(({ name }) => name));
    const isSelected = selectorOf(this.#spec);
    const byName = new Map(topics.map((topic) => [topic.name, topic]));
    await forEachConcurrently(copies, (copy) => {
      const topic = byName.get(copy.name);
      if (topic === undefined) throw rejection(copy, "the source doesn't describe it");
      const isGone = topic.error?.startsWith("UNKNOWN_TOPIC") || !isSelected(copy.name);
      return isGone ? this.#delete(copy) : this.#replace(copy, topic);
    }, COMMAND_LIMIT);
  }

  async #delete({ name: topic, topicEpoch }: TopicInfo): Promise<void> {
    const mirror = this.#spec.name;
    await this.#context.metadata.propose({ kind: "deleteCopy", mirror, topic, topicEpoch });
  }

  async #replace(copy: TopicInfo, topic: SourceTopic): Promise<void> {
    const { broker, metadata } = this.#context;
    if (topic.error !== null) throw rejection(copy, explain(topic.error));
    const [described] = mustSucceed(copy, await this.#source.settings([copy.name]));
    const starts = await this.#source.offsets(partitionsOf(topic), "logStartOffset");
    const next = {
      mirror: this.#spec.name,
      sourceId: topic.id,
      settings: mirroredSettingsOf(described!).settings,
      startOffsets: mustSucceed(copy, starts).map(({ offset }) => offset),
    };
    const { mirroredTopics } = broker();
    if (metadata.state.format >= formatOfCommand("replaceCopy")) {
      const commonEnds = await this.#findCommonEnds(copy, topic);
      return await mirroredTopics.replaceMirrored(copy, { ...next, commonEnds });
    }
    // UP1. Until the upgrade is finalized, it takes two commands, and the first deletes the offsets.
    await this.#requireNoConsumers(copy);
    await this.#delete(copy);
    const local = { "replication.factor": `${copy.replicationFactor}`, ...copy.ownSettings };
    const settings = { ...local, ...next.settings };
    await mirroredTopics.addMirrored(copy.name, { ...next, settings, from: 0 });
    if (metadata.state.topics.get(copy.name)?.mirror !== undefined) return;
    throw new RejectedError(
      `the copy of ${copy.name} was deleted, but not created again: if a client has created that topic, delete it`,
    );
  }

  async #requireNoConsumers(copy: TopicInfo): Promise<void> {
    const { clock, groups, metadata } = this.#context;
    const { committedOffsets } = groups.calls;
    const names = [...metadata.state.queues.of(copy.name).keys()];
    await committedOffsets.refresh();
    await clock.scheduler.forEach(committedOffsets.table.groups.values(), ({ id, offsets }) => {
      const hasLocalCommit = offsets.some(({ commitMetadata, partition }) =>
        topicOfPartition(partition.name) === copy.name &&
        partition.topicEpoch === copy.topicEpoch && !commitMetadata?.isMirrored
      );
      if (hasLocalCommit) names.push(id);
    });
    if (names.length === 0) return;
    throw rejection(
      copy,
      `until the upgrade is finalized, these groups and queues would lose their positions: ${
        JSON.stringify(names)
      }. ` +
        "Run walrus cli upgrade finalize. Or stop their consumers, note their offsets, delete them, and set the offsets again afterwards",
    );
  }

  /** Returns the end of each partition that is still a part of the source's log, and 0 for the others. */
  async #findCommonEnds(copy: TopicInfo, topic: SourceTopic): Promise<number[]> {
    const { mirror, partitions } = copy;
    const isOtherTopic = mirror === undefined || isRecreated(mirror, topic) ||
      topic.partitions.length < partitions.length ||
      mirror.stops.some(({ cause }) => cause === "recreated");
    if (isOtherTopic) return [];
    const sources = partitionsOf(topic).slice(0, partitions.length);
    const ends: CopyEnd[] = [];
    await forEachConcurrently(sources, async ({ index }) => {
      ends[index] = await this.#readEnd(partitions[index]!);
    }, COMMAND_LIMIT);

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
    for (const source of sources) {
      if (mirror.sourceId !== "" && source.leaderEpoch >= 0) continue;
      const end = { info: partitions[source.index]!, endOffset: ends[source.index]!.offset };
      if (await this.#fetches.run(() => this.#mayDiffer(source, end))) diverged.add(source.index);
    }
    const sourceEnds = mustSucceed(copy, await this.#source.offsets(sources, "highWatermark"));
    return ends.map(({ offset }, index) =>
      diverged.has(index) || offset > sourceEnds[index]!.offset ? 0 : offset
    );
  }

  /** Compares the last messages. Nothing else reveals a replaced log in a source without topic ids or epochs. */
  async #mayDiffer(
    source: SourcePartition,
    end: { info: PartitionInfo; endOffset: number },
  ): Promise<boolean> {
    const last = await readLastMessages(this.#context, end);
    if (last === null) return true;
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
    const { records } = mustSucceed(end.info.topic, results)[0]!;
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
