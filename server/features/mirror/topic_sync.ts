/**
 * Creates the copies of a source's topics, and follows their partition counts and settings. The
 * Raft leader runs it.
 *
 * @module
 */

import { forEachConcurrently, RejectedError, type SettingChanges } from "../../common/mod.ts";
import { excluderOf, type MirrorSpec, selectorOf } from "../../metadata/mod.ts";
import {
  COMMAND_LIMIT,
  explain,
  isRecreated,
  type MirrorContext,
  partitionsOf,
} from "./context.ts";
import type { SkippedTopic } from "./mirror_api.ts";
import { mirroredSettingsOf } from "./mirrored_settings.ts";
import type { Source, SourceTopic } from "./source.ts";
import { AclSync } from "./acl_sync.ts";

/** Kafka's own state. Not every source marks these topics as internal. */
const INTERNAL_TOPICS = [
  "__consumer_offsets",
  "__transaction_state",
  "__share_group_state",
  "__remote_log_metadata",
  "__cluster_metadata",
];

/** A source topic that can be copied. */
export interface DescribedTopic extends ReturnType<typeof mirroredSettingsOf> {
  readonly topic: SourceTopic;
}

/** One pass over the topics of a source. */
export class TopicSync {
  /** The selected topics that can't be copied or updated now. */
  readonly skipped: SkippedTopic[] = [];
  readonly #context: MirrorContext;
  readonly #source: Source;
  readonly #spec: MirrorSpec;

  constructor(context: MirrorContext, { source, spec }: { source: Source; spec: MirrorSpec }) {
    this.#context = context;
    this.#source = source;
    this.#spec = spec;
  }

  /**
   * Returns the topics that the mirror copies or should copy.
   * @throws {RejectedError} if a pattern is invalid.
   */
  select(topics: readonly SourceTopic[]): SourceTopic[] {
    const isSelected = selectorOf(this.#spec);
    const isExcluded = excluderOf(this.#spec);
    return topics.filter((topic) => {
      if (isExcluded(topic.name)) return false;
      const { error, isInternal, name } = topic;
      const local = this.#context.metadata.state.topics.get(name);
      // The partitions report these faults.
      if (local?.mirror?.name === this.#spec.name) {
        return error === null && !isRecreated(local.mirror, topic);
      }
      if (this.#context.metadata.state.mirrors.get(this.#spec.name)?.promoted.has(name)) {
        return false;
      }
      if (isInternal || INTERNAL_TOPICS.includes(name)) return false;
      if (!isSelected(name)) return false;
      const reason = local === undefined ? error : "this cluster already has a topic of that name";
      if (reason !== null) this.skip(topic, reason);
      return reason === null;
    });
  }

  skip({ name }: SourceTopic, reason: string): void {
    this.skipped.push({ topic: name, reason: explain(reason) });
  }

  async describe(topics: readonly SourceTopic[]): Promise<DescribedTopic[]> {
    const { clock } = this.#context;
    const described: DescribedTopic[] = [];
    const results = topics.length === 0
      ? []
      : await this.#source.settings(topics.map(({ name }) => name));
    await clock.scheduler.forEach(topics.entries(), ([at, topic]) => {
      const result = results[at]!;
      if (result.error !== null) return this.skip(topic, result.error);
      try {
        described.push({ topic, ...mirroredSettingsOf(result) });
      } catch (error) {
        this.skip(topic, (error as Error).message);
      }
    });
    return described;
  }

  /** Whether the copy lacks partitions of the topic. */
  readonly isIncomplete = (topic: SourceTopic): boolean =>
    this.#countOf(topic) < topic.partitions.length;

  #countOf({ name }: SourceTopic): number {
    return this.#context.metadata.state.topics.get(name)?.partitions.length ?? 0;
  }

  /**
   * ⛔ Filters out the new topics that an ACL in this cluster would make accessible to a user whom
   * the source refuses (rule MR16 in docs/internals/mirror.md). It reads the source's ACLs after
   * the topics were listed, so they are at least as new as the topics.
   */
  async #withoutExposed(topics: readonly SourceTopic[]): Promise<readonly SourceTopic[]> {
    const clusterId = this.#context.metadata.state.mirrors.get(this.#spec.name)?.clusterId;
    const names = topics.filter((topic) => this.#countOf(topic) === 0).map(({ name }) => name);
    if (names.length === 0 || clusterId === undefined) return topics;
    const acls = await AclSync.read(this.#context, {
      clusterId,
      source: this.#source,
      spec: this.#spec,
    });
    const reasons = await acls?.exposed(names);
    return topics.filter((topic) => {
      const reason = reasons?.get(topic.name);
      if (reason !== undefined) this.skip(topic, reason);
      return reason === undefined;
    });
  }

  /** Brings the copies of selected topics up to date. */
  async update(topics: readonly SourceTopic[]): Promise<void> {
    const described = await this.describe(await this.#withoutExposed(topics));
    const added = described.flatMap(({ topic }) => partitionsOf(topic).slice(this.#countOf(topic)));
    const starts = added.length === 0 ? [] : await this.#source.offsets(added, "logStartOffset");
    const byTopic = Map.groupBy(starts, (_, at) => added[at]!.topic);
    await forEachConcurrently(described, async ({ settings, topic }) => {
      try {
        const startOffsets = (byTopic.get(topic.name) ?? []).map((start) => {
          if (start.error !== null) throw new RejectedError(start.error);
          return start.offset;
        });
        await this.#put(topic, { settings, startOffsets });
      } catch (error) {
        this.skip(topic, (error as Error).message);
      }
    }, COMMAND_LIMIT);
  }

  async #put(
    { id: sourceId, name, partitions }: SourceTopic,
    { settings, startOffsets }: { settings: SettingChanges; startOffsets: number[] },
  ): Promise<void> {
    const { broker, metadata } = this.#context;
    const { mirroredTopics } = broker();
    const mirror = this.#spec.name;
    if (startOffsets.length > 0) {
      const from = partitions.length - startOffsets.length;
      await mirroredTopics.addMirrored(name, { mirror, sourceId, from, settings, startOffsets });
    }
    const local = metadata.state.topics.get(name);
    if (local?.mirror?.name !== mirror) return;
    const isSame = Object.entries(settings).every(([key, value]) =>
      (local.ownSettings[key] ?? null) === value
    );
    if (!isSame) await mirroredTopics.changeSettings(name, settings);
  }
}
