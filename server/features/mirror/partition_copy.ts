/**
 * The copy of one partition, while this node leads its open segment. All durable state is in the log and in metadata.
 *
 * @module
 */

import { valueOf } from "../../common/mod.ts";
import {
  isCompacted,
  logStartOffsetOf,
  type MirrorStop,
  type PartitionInfo,
  requiredEndOf,
  TOPIC_SETTINGS,
} from "../../metadata/mod.ts";
import { fetchPartition } from "../../partitions/mod.ts";
import type { OpenSegment } from "../../replication/mod.ts";
import { explain, isRecreated, type MirrorContext } from "./context.ts";
import { type CopiedRecords, type CopyEnd, copyEndOf, wholeBatchesIn } from "./copied_records.ts";
import {
  findDifference,
  LogComparison,
  readLastMessages,
  replacedLastMessageOf,
} from "./log_comparison.ts";
import type { MirrorLag } from "./mirror_api.ts";
import type { SourcePartition, SourceRecords, SourceTopic } from "./source.ts";

/** Minimum interval between two changes of the log start offset, in milliseconds. Each is a metadata command. */
const TRIM_INTERVAL_MS = 5000;
/** An uninterrupted first copy may take this long, even if `delete.retention.ms` is shorter. The dry run says so. */
export const FIRST_COPY_MS: number = 3600 * 1000;
/** Time in which a source can neither remove a tombstone, nor re-create and refill a topic, in milliseconds. */
const UNOBSERVED_MS_MAX = 1500;
/** Time for which a response shows the source's current end, in milliseconds. */
const FRESH_MS = 5000;

/** A backlog is copied from its oldest records, which the source's retention deletes next. That needs no operator. */
const FIRST_COPY = {
  cause: "deleted",
  text: "the first copy has not caught up",
  isSkipping: true,
} as const;

/** Owns the position of one copy, and decides when it must stop. Called by the `Copier` and its fetchers. */
export class PartitionCopy {
  /** The end of the accepted appends, or `null` until it is read from the log. */
  end: CopyEnd | null = null;
  /** `null` until the source's metadata is known, and after each failure. */
  source: SourcePartition | null = null;
  /** The source's leader epoch in which {@link end} was last found to be a part of its log. */
  validEpoch: number | null = null;
  /** Number of appends that are not committed yet. */
  pending = 0;
  /** The last failure, and the time of the first one since the last success. */
  failure: { readonly text: string; readonly sinceMs: number } | null = null;
  /** When the source last reported its end. */
  heardMs = -Infinity;
  /** When the last request was sent whose response showed that the copy is a part of the source's log. */
  verifiedMs = -Infinity;
  /** Since when an open transaction of the source has held the copy at its end, or `null`. */
  blockedMs: number | null = null;
  /** Fetches list the partitions with the lowest values first, so a full response starves none. */
  servedAt = 0;
  /** When a quota of the source last rejected a fetch. */
  throttledMs = -Infinity;
  /** When the source last deleted records ahead of the first copy. */
  overtakenMs = -Infinity;
  readonly comparison: LogComparison = new LogComparison();
  readonly segment: OpenSegment;
  readonly #context: MirrorContext;
  #info: PartitionInfo;
  #sourceEnd = 0;
  /** Wall-clock time at which the copy last had all of the source's records. */
  #caughtUpMs = 0;
  #hasFetched = false;
  /** Whether the partition was unused when the first response arrived, until that is processed. */
  #isNew = false;
  /** Whether a pause, a restart or a lasting failure has interrupted the copy. */
  #wasInterrupted: boolean;
  /** Wall-clock time up to which the source's tombstones are copied, or their possible loss is reported. */
  #tombstonesMs = 0;
  /** The offset at which the current skip has caught up. The skip ends when that is committed. */
  #skipEnd: number | null = null;
  #trimmedMs = -Infinity;
  #isLoading = false;
  #isProposing = false;
  /** ⛔ MR4. A stop that is not in metadata yet. */
  #newStop: MirrorStop | null = null;

  constructor(
    context: MirrorContext,
    { copierStartMs, info, segment }: {
      info: PartitionInfo;
      segment: OpenSegment;
      copierStartMs: number;
    },
  ) {
    this.#context = context;
    this.#info = info;
    this.segment = segment;
    this.#wasInterrupted = copierStartMs > this.#createdMs + UNOBSERVED_MS_MAX;
  }

  /** The partition's current metadata, or its last if it was deleted. */
  get info(): PartitionInfo {
    const current = this.#context.routes.partitionNow(this.#info.name);
    return current?.topicEpoch === this.#info.topicEpoch ? this.#info = current : this.#info;
  }

  get stop(): MirrorStop | undefined {
    const { index, topic } = this.info;
    return this.#newStop ?? topic.mirror?.stops.find((stop) => stop.index === index);
  }

  get isStopped(): boolean {
    return this.stop?.isSkipping === false;
  }

  /** Whether {@link maintain} has work. */
  get needsMaintenance(): boolean {
    return !this.isLoaded || this.#newStop !== null || this.#isSkipComplete;
  }

  /** ⛔ MR4. Such a skip must end without another fetch, because a pause or an outage may come first. */
  get #isSkipComplete(): boolean {
    return this.#skipEnd !== null && this.segment.highWatermark >= this.#skipEnd &&
      this.stop?.isSkipping === true;
  }

  get #isFirstCopy(): boolean {
    return this.stop?.text === FIRST_COPY.text;
  }

  /** Whether the partition is as it was created. */
  get #isUnused(): boolean {
    const { info } = this;
    return this.end?.offset === logStartOffsetOf(info) && info.deleteRecordsOffset === 0 &&
      this.segment.number === info.topicEpoch && !this.#hasFetched;
  }

  /** Whether all that the next fetch needs has been read from the log. */
  get isLoaded(): boolean {
    return this.end !== null && this.comparison.state.name !== "due";
  }

  /** Whether the last batch in the log equals the source's. */
  get isCompared(): boolean {
    return this.comparison.isMatchedAt(this.segment.highWatermark);
  }

  /** The offset of the next fetch. A source that is shorter than the copy is asked for the end, which it must reject. */
  get fetchOffset(): number {
    const { state } = this.comparison;
    const { offset } = this.end!;
    const isShorter = this.heardMs > -Infinity && this.#sourceEnd < offset;
    return state.name === "fetching" && !isShorter ? state.last.lastOffset : offset;
  }

  get lag(): MirrorLag {
    const { clock } = this.#context, isFresh = clock.nowMs() - this.heardMs < FRESH_MS;
    const lagRecords = isFresh ? Math.max(0, this.#sourceEnd - this.segment.highWatermark) : null;
    if (lagRecords === 0 && this.failure === null && !this.isStopped) {
      return { lagRecords, lagMs: 0 };
    }
    const wallMs = clock.wallMs(), { timestampMs = -1 } = this.end ?? {};
    const asOfMs = Math.max(this.#caughtUpMs, timestampMs <= wallMs ? timestampMs : 0) ||
      this.#createdMs;
    return { lagRecords, lagMs: Math.max(0, Math.round(wallMs - asOfMs)) };
  }

  get #createdMs(): number {
    return this.info.topic.mirror?.createdMs ?? 0;
  }

  /** Reads the end from the log, and records a new stop. Call it periodically. It never rejects. */
  async maintain(): Promise<void> {
    if (this.#newStop !== null) return await this.#propose(this.#newStop);
    if (this.#isSkipComplete) return await this.#propose(null);
    if (this.isLoaded || this.#isLoading || this.pending > 0) return;
    this.#isLoading = true;
    try {
      await this.segment.writer.allCommitted();
      const endOffset = this.segment.highWatermark;
      const last = await readLastMessages(this.#context, { info: this.info, endOffset });
      this.end ??= await this.#readEnd(endOffset);
      if (last === null) this.comparison.becomeMatched(endOffset, { isBehind: true });
      else this.comparison.state = { name: "fetching", last };
    } catch (error) {
      this.fail(`failed to read the end of the copy: ${(error as Error).message}`);
    } finally {
      this.#isLoading = false;
    }
  }

  async #readEnd(offset: number): Promise<CopyEnd> {
    const { info } = this;
    const spec = { offset: offset - 1, count: 1, maxBytes: 1, isUncommitted: true };
    const last = offset > logStartOffsetOf(info)
      ? await fetchPartition(this.#context.routes, info.name, spec)
      : null;
    const end = copyEndOf(offset, last?.bytes ?? new Uint8Array(0));
    last?.release?.();
    return end;
  }

  onPaused(): void {
    this.#wasInterrupted = true;
    this.comparison.request();
  }

  /**
   * ⛔ MR4. Receives a response before its records are appended. Returns whether they continue the copy.
   *
   * @param request.answeredMs When the response began to arrive.
   * @param request.isFirst Whether no earlier partition of the response has records.
   */
  async accepts(
    { highWatermark, lastStableOffset, records }: SourceRecords,
    request: { offset: number; sentMs: number; answeredMs: number; isFirst: boolean },
  ): Promise<boolean> {
    const { comparison, comparison: { state }, source } = this;
    const end = this.end!;
    const isBehind = lastStableOffset > end.offset;
    // A full response omits batches, except for its first partition. There, compaction has left none.
    const isAnswered = !wholeBatchesIn(records).next().done ||
      (request.isFirst && isCompacted(this.info.topic));
    if (state.name === "fetching" && request.offset === state.last.lastOffset && isAnswered) {
      const offset = await findDifference(this.#context, { last: state.last, records });
      if (this.end !== end || this.source !== source) return false;
      if (offset !== null) {
        this.#mayLose(
          "truncated",
          `the source has another record than the copy at offset ${offset}`,
        );
      } else if (highWatermark >= end.offset) comparison.becomeMatched(end.offset, { isBehind });
    } else {
      comparison.onResponse({ isBehind, wasUnobserved: this.#wasUnobserved(request.answeredMs) });
    }
    const replaced = replacedLastMessageOf(this.info, end.offset);
    if (replaced !== null) {
      const offset = await findDifference(this.#context, { last: replaced, records });
      if (this.end !== end || this.source !== source) return false;
      if (offset !== null || highWatermark <= replaced.lastOffset) {
        this.#onTruncated(offset ?? highWatermark);
      }
    }
    if (!comparison.isMatched || this.isStopped) {
      this.#sourceEnd = highWatermark;
      this.heardMs = this.#context.clock.nowMs();
      return false;
    }
    this.#wasInterrupted ||= this.#hasFetched && request.answeredMs - this.verifiedMs > FRESH_MS;
    this.#isNew ||= this.#isUnused;
    this.verifiedMs = request.sentMs;
    return true;
  }

  /** Whether the topic may have been re-created between the last accepted fetch and this time. */
  #wasUnobserved(untilMs: number): boolean {
    return this.source?.topicId === "" && untilMs - this.verifiedMs > UNOBSERVED_MS_MAX;
  }

  /** Records a failure. The next attempt begins with the source's metadata. */
  fail(error: string): void {
    const sinceMs = this.failure?.sinceMs ?? this.#context.clock.nowMs();
    this.failure = { text: explain(error), sinceMs };
    this.source = null;
    this.comparison.request();
  }

  onMetadata(topic: SourceTopic): void {
    const { index, topic: { mirror } } = this.info, partition = topic.partitions[index];
    if (mirror === undefined) return;
    if (topic.error !== null) return this.fail(topic.error);
    if (isRecreated(mirror, topic)) {
      this.source = null;
      return void this.#mayLose("recreated", "the source has deleted and re-created the topic");
    }
    if (partition === undefined || partition.leader < 0) {
      return this.fail("the partition has no leader in the source");
    }
    const { leader, leaderEpoch } = partition;
    if (this.source?.leader === leader && this.source.leaderEpoch === leaderEpoch) return;
    this.source = { topic: topic.name, topicId: topic.id, index, leader, leaderEpoch };
  }

  /** The epoch whose end in the source shows whether it still has all that was copied, or -1 if there is none. */
  get epochToValidate(): number {
    const { epoch } = requiredEndOf(this.info, this.end!);
    return epoch >= 0 ? epoch : this.validEpoch ?? -1;
  }

  /** ⛔ MR4. Receives the end of {@link epochToValidate} from the source's current leader (KIP-320). */
  onEpochEnd({ endOffset, epoch }: { epoch: number; endOffset: number }): void {
    const end = requiredEndOf(this.info, this.end!);
    const { leaderEpoch } = this.source!;
    if (leaderEpoch >= 0 && leaderEpoch < end.epoch) {
      return this.fail(
        `the source's leader epoch has gone back from ${end.epoch} to ${leaderEpoch}`,
      );
    }
    const hasDiverged = endOffset >= 0 && (endOffset < end.offset || epoch < end.epoch);
    if (hasDiverged) this.#onTruncated(Math.min(endOffset, end.offset - 1));
    else this.validEpoch = leaderEpoch;
  }

  #onTruncated(offset: number): void {
    const end = requiredEndOf(this.info, this.end!);
    this.#mayLose(
      "truncated",
      `the source has lost offsets ${offset} to ${end.offset - 1}, which the copy has`,
    );
  }

  /** Receives the source's range after it has rejected the copy's end. Returns whether to skip to its start. */
  onOutOfRange(
    { highWatermark, logStartOffset }: { logStartOffset: number; highWatermark: number },
  ): boolean {
    const { offset } = this.end!;
    const { state } = this.comparison;
    if (state.name === "fetching" && state.last.lastOffset < logStartOffset) {
      // The source has deleted all that could be compared.
      this.comparison.becomeMatched(offset, { isBehind: false });
      return false;
    }
    if (offset < logStartOffset) {
      this.#isNew ||= this.#isUnused;
      if (this.#isFirstCopy) this.overtakenMs = this.#context.clock.nowMs();
      return this.#isNew ||
        this.#mayLose(
          "deleted",
          `the source has deleted offsets ${offset} to ${
            logStartOffset - 1
          } before they were copied`,
        );
    }
    if (offset > highWatermark) this.#onTruncated(highWatermark);
    else this.fail("OFFSET_OUT_OF_RANGE");
    return false;
  }

  /** Returns whether to skip the batch at the copy's end. */
  onUnreadable(text: string): boolean {
    return this.#mayLose("unreadable", text);
  }

  /** Receives the source's high watermark. */
  onSourceEnd(highWatermark: number): void {
    const { clock } = this.#context;
    this.#sourceEnd = highWatermark;
    this.heardMs = clock.nowMs();
    this.failure = null;
    if (this.end?.offset === highWatermark) this.#caughtUpMs = clock.wallMs();
  }

  /** Receives the offsets of a response, after its records were appended. */
  onFetched({ highWatermark, lastStableOffset, logStartOffset, records }: SourceRecords): void {
    const { clock } = this.#context,
      { failure } = this,
      isAtEnd = (this.end?.offset ?? -1) >= lastStableOffset;
    this.onSourceEnd(highWatermark);
    // An append that fails again and again is one failure.
    if (this.pending > 0 || this.end === null) this.failure = failure;
    if (this.#isNew && !isAtEnd && this.stop === undefined) {
      this.#newStop = { ...FIRST_COPY, index: this.info.index };
    }
    this.#isNew = false;
    this.#hasFetched ||= isAtEnd || records.length > 0;
    if (isAtEnd) this.#tombstonesMs = clock.wallMs() - (clock.nowMs() - this.verifiedMs);
    // Otherwise the next response would be discarded.
    else {this.comparison.onResponse({
        isBehind: true,
        wasUnobserved: this.#wasUnobserved(clock.nowMs()),
      });}
    const isBlocked = isAtEnd && records.length === 0 && lastStableOffset < highWatermark;
    this.blockedMs = isBlocked ? this.blockedMs ?? clock.nowMs() : null;
    if (!this.stop?.isSkipping) this.#skipEnd = null;
    else if (isAtEnd) this.#skipEnd ??= lastStableOffset;
    if (this.#isSkipComplete) void this.#propose(null);
    this.#maybeTrim(Math.min(logStartOffset, this.segment.highWatermark));
  }

  /** Resolves when the log has accepted the records. `committed` never rejects. */
  async append(copied: CopiedRecords, from: CopyEnd): Promise<{ committed?: Promise<void> }> {
    if (copied.end.offset === from.offset || !this.comparison.isMatched) return {};
    if (copied.wasCompacted && !this.#mayPassCompacted(from)) return {};
    const onError = (error: Error) => {
      this.end = null;
      this.fail(`failed to append: ${error.message}`);
    };
    this.pending++;
    this.comparison.onAppended();
    const accepted = await this.segment.batches.appendAt(from.offset, copied.finish()).catch(
      onError,
    );
    if (accepted && this.end === from) this.end = copied.end;
    const done = accepted?.committed.then(
      () => void (this.source !== null && (this.failure = null)),
      onError,
    );
    return { committed: Promise.resolve(done).then(() => void this.pending--) };
  }

  /** After an interruption, the source may have removed a tombstone whose key the copy still has. */
  #mayPassCompacted({ offset, timestampMs }: CopyEnd): boolean {
    const { info } = this;
    if (!isCompacted(info.topic) || offset === logStartOffsetOf(info)) return true;
    const retentionMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, info.topic.settings);
    const wallMs = this.#context.clock.wallMs();
    const lastMs = timestampMs <= wallMs + FRESH_MS ? timestampMs : 0;
    const copiedMs = Math.max(this.#tombstonesMs, this.#createdMs, lastMs);
    const isFirstCopy = this.#isFirstCopy && !this.#wasInterrupted;
    const lagMsMax = Math.max(retentionMs, isFirstCopy ? FIRST_COPY_MS : UNOBSERVED_MS_MAX);
    if (wallMs - copiedMs <= lagMsMax) return true;
    // Report it once. Otherwise this stop and that of an unreadable batch would replace each other forever.
    if (!this.isStopped) this.#tombstonesMs = wallMs;
    return this.#mayLose(
      "compacted",
      `the copy is more than delete.retention.ms behind, so it may miss tombstones after offset ${
        offset - 1
      }`,
    );
  }

  /** ⛔ MR4. Returns whether an operator has accepted such a loss. Otherwise stops the copy. */
  #mayLose(cause: MirrorStop["cause"], text: string): boolean {
    const { stop, info: { index, name: partition } } = this;
    if (stop?.isSkipping === false) return false;
    this.#skipEnd = null;
    const isAccepted = stop?.cause === cause;
    const message = isAccepted ? "mirror skipped records" : "mirror stopped a partition";
    this.#context.logger.log(!isAccepted ? "warn" : this.#isFirstCopy ? "info" : "debug", message, {
      partition,
      reason: text,
    });
    if (!isAccepted) void this.#propose(this.#newStop = { index, cause, text, isSkipping: false });
    return isAccepted;
  }

  async #propose(stop: MirrorStop | null): Promise<void> {
    const { index, topic: { mirror, name: topic }, topicEpoch } = this.info;
    if (this.#isProposing || mirror === undefined) return;
    this.#isProposing = true;
    try {
      await this.#context.metadata.propose({
        kind: "stopCopy",
        mirror: mirror.name,
        topic,
        topicEpoch,
        index,
        stop,
      });
      if (this.#newStop === stop) this.#newStop = null;
    } catch (error) {
      this.fail((error as Error).message);
    } finally {
      this.#isProposing = false;
    }
  }

  #maybeTrim(offset: number): void {
    const { broker, clock, routes } = this.#context, { info } = this;
    if (offset <= logStartOffsetOf(info) || clock.nowMs() - this.#trimmedMs < TRIM_INTERVAL_MS) {
      return;
    }
    if (info.topic.mirror === undefined || this.isStopped) return;
    this.#trimmedMs = clock.nowMs();
    broker().mirroredTopics.deleteRecords(info.name, offset, routes.topicIds.of(info.topic))
      .catch((error) => this.fail(`failed to advance the log start offset: ${error.message}`));
  }
}
