/**
 * The copy of one partition, while this node leads its open segment. All durable state is in the
 * log and in metadata. The copy stops if the source has lost records (rule MR4 in
 * docs/internals/mirror.md).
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
import { fetchPartition } from "../../controller/mod.ts";
import { Flow, type OpenSegment } from "../../replication/mod.ts";
import { explain, isRecreated, isUnknownTopic, type MirrorContext } from "./context.ts";
import { type CopiedRecords, type CopyEnd, copyEndOf, wholeBatchesIn } from "./copied_records.ts";
import { CopyStops } from "./copy_stops.ts";
import {
  findDifference,
  LogComparison,
  readLastMessages,
  replacedLastMessageOf,
} from "./log_comparison.ts";
import type { MirrorLag } from "./mirror_api.ts";
import type { SourcePartition, SourceRecords, SourceTopic } from "./source.ts";

/**
 * Minimum interval between two changes of the log start offset, in milliseconds. Each is a metadata
 * command.
 */
const TRIM_INTERVAL_MS = 5000;
/**
 * How far the first copy of a compacted partition may lag, in milliseconds, if it runs without
 * interruption. A copy that lags by more than `delete.retention.ms` is normally stopped, because it
 * may miss tombstones. For the first copy, the limit is at least this value.
 */
export const FIRST_COPY_MS: number = 3600 * 1000;
/**
 * Longest time without a response from the source that is assumed to be harmless, in milliseconds.
 * It is too short for the source to remove a tombstone, or to re-create and refill a topic.
 */
const UNOBSERVED_MS_MAX = 1500;
/** Time for which a response shows the source's current end, in milliseconds. */
const FRESH_MS = 5000;

/**
 * What a copy does next. It passes the phases in this order, and skips each one whose result is
 * still valid.
 *
 * | phase | step | repeated after |
 * | ----- | ---- | -------------- |
 * | `readingEnd` | reads the copy's end from the local log | a failed append |
 * | `findingLeader` | waits for the source's metadata | any failure |
 * | `validatingEpoch` | asks whether the source has truncated its log (KIP-320) | a new leader epoch |
 * | `readingLastBatch` | reads the copy's last messages from the local log | any failure, a pause or a gap between fetches |
 * | `comparing` | fetches the same messages from the source | the same |
 * | `copying` | fetches at the copy's end, and appends | |
 *
 * Any step may find that the source has lost records. The copy is then `stopped` until
 * `mirror skip`, or until `mirror recopy` if the source was truncated or re-created. A first copy
 * skips deleted records (`copy_stops.ts`).
 */
export type CopyPhase =
  | "readingEnd"
  | "findingLeader"
  | "validatingEpoch"
  | "readingLastBatch"
  | "comparing"
  | "copying"
  | "stopped";

const PHASE_OF_COMPARISON = {
  due: "readingLastBatch",
  fetching: "comparing",
  matched: "copying",
} as const;

/**
 * Whether this node has fetched the partition:
 *
 * - `unfetched`: no response has had records, or has shown that the copy is complete.
 * - `new`: like `unfetched`, and the local partition was never written. It may begin at any offset
 *   of the source.
 * - `fetched`: all later times.
 */
type FetchHistory = "unfetched" | "new" | "fetched";

/** The fetch request that a response belongs to. */
export interface CopyRequest {
  readonly offset: number;
  readonly sentMs: number;
  /** When the response began to arrive. */
  readonly answeredMs: number;
  /** Whether no earlier partition of the response has records. */
  readonly isFirst: boolean;
}

/**
 * Owns the position and the {@link CopyPhase} of one copy. The `Copier` calls {@link maintain} and
 * {@link onMetadata}. For each response, a `Fetcher` calls {@link verifyResponse}, {@link append}
 * and {@link onFetched}, in this order.
 */
export class PartitionCopy {
  readonly segment: OpenSegment;
  readonly comparison: LogComparison = new LogComparison();
  readonly #stops: CopyStops;
  readonly #context: MirrorContext;
  #info: PartitionInfo;

  // The results of the phases.
  #end: CopyEnd | null = null;
  #source: SourcePartition | null = null;
  /**
   * The source's leader epoch in which the source last confirmed that it still has the copied
   * records up to {@link end}.
   */
  #validEpoch: number | null = null;
  /**
   * When the source last confirmed that the copy matches its log. This is the time at which the
   * confirming request was sent.
   */
  verifiedMs = -Infinity;

  // The detection of losses.
  #history: FetchHistory = "unfetched";
  /** Whether a pause, a restart or a lasting failure has interrupted the copy. */
  #wasInterrupted: boolean;
  /**
   * Wall-clock time up to which the source's tombstones are copied, or their possible loss is
   * reported.
   */
  #tombstonesMs = 0;

  // Scheduling.
  /** Number of appends that are not committed yet. */
  pendingAppends = 0;
  /**
   * When a response last served this partition. A fetch lists the longest-waiting partitions first,
   * so that none starves if the responses are always full.
   */
  servedMs = 0;
  #trimmedMs = -Infinity;
  #isReadingLog = false;
  readonly #flow = new Flow({ isBackground: true });

  // Observations, mostly for `mirror status`.
  /** The last failure, and the time of the first one since the last success. */
  failure:
    | { readonly text: string; readonly sinceMs: number; readonly mayNeedRecopy: boolean }
    | null = null;
  /** The source's high watermark at {@link heardMs}. */
  #sourceEnd = 0;
  /** When the source last reported its end. */
  heardMs = -Infinity;
  /** Wall-clock time at which the copy last had all of the source's records. */
  #caughtUpMs = 0;
  /** Since when an open transaction of the source has held the copy at its end, or `null`. */
  blockedMs: number | null = null;
  /** When a quota of the source last rejected a fetch. */
  throttledMs = -Infinity;
  /** When the source last deleted records ahead of the first copy. */
  overtakenMs = -Infinity;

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
    this.#stops = new CopyStops(context, this);
    this.#wasInterrupted = copierStartMs > this.#createdMs + UNOBSERVED_MS_MAX;
  }

  /** The partition's current metadata, or its last if it was deleted. */
  get info(): PartitionInfo {
    const current = this.#context.routes.partitionNow(this.#info.name);
    if (current?.topicEpoch === this.#info.topicEpoch) this.#info = current;
    return this.#info;
  }

  get phase(): CopyPhase {
    if (this.isStopped) return "stopped";
    if (this.#end === null) return "readingEnd";
    if (this.#source === null) return "findingLeader";
    if (this.#validEpoch !== this.#source.leaderEpoch) return "validatingEpoch";
    return PHASE_OF_COMPARISON[this.comparison.state.name];
  }

  /**
   * The end of the accepted appends, or `null` until it is read from the log. Each change creates a
   * new object.
   */
  get end(): CopyEnd | null {
    return this.#end;
  }

  /**
   * The partition and its leader in the source, or `null` until they are found. Each change creates
   * a new object.
   */
  get source(): SourcePartition | null {
    return this.#source;
  }

  /** The loss that has stopped the copy, or that the copy is skipping. */
  get stop(): MirrorStop | undefined {
    return this.#stops.current;
  }

  get isStopped(): boolean {
    return this.#stops.state === "stopped";
  }

  /** Whether {@link maintain} has work. */
  get needsMaintenance(): boolean {
    return this.#needsLogRead || this.#stops.needsSave;
  }

  /** The local log can be read ahead of its phase, because that needs no source. */
  get #needsLogRead(): boolean {
    return this.#end === null || this.comparison.state.name === "due";
  }

  /** Whether the last batch in the log equals the source's. */
  get isCompared(): boolean {
    return this.comparison.isMatchedAt(this.segment.highWatermark);
  }

  /**
   * The offset of the next fetch, normally the copy's end. To compare the copy's last message with
   * the source's, it is that message's offset instead. But if the source's log is known to be
   * shorter than the copy, it stays the copy's end, so that the source rejects the fetch and the
   * truncation is detected.
   */
  get fetchOffset(): number {
    const { state } = this.comparison;
    const { offset } = this.#end!;
    const isShorter = this.heardMs > -Infinity && this.#sourceEnd < offset;
    return state.name === "fetching" && !isShorter ? state.last.lastOffset : offset;
  }

  get lag(): MirrorLag {
    const { clock } = this.#context;
    const isFresh = clock.nowMs() - this.heardMs < FRESH_MS;
    const lagRecords = isFresh ? Math.max(0, this.#sourceEnd - this.segment.highWatermark) : null;
    if (lagRecords === 0 && this.failure === null && !this.isStopped) {
      return { lagRecords, lagMs: 0 };
    }
    const wallMs = clock.wallMs();
    const { timestampMs = -1 } = this.#end ?? {};
    const asOfMs = Math.max(this.#caughtUpMs, timestampMs <= wallMs ? timestampMs : 0) ||
      this.#createdMs;
    return { lagRecords, lagMs: Math.max(0, Math.round(wallMs - asOfMs)) };
  }

  get #createdMs(): number {
    return this.info.topic.mirror?.createdMs ?? 0;
  }

  /**
   * Does the copy's local work: it saves a change between stopped and running to metadata, or reads
   * the copy's end and last messages from the local log. Call it periodically. It never rejects.
   */
  async maintain(): Promise<void> {
    if (this.#stops.needsSave) return await this.#stops.save();
    if (!this.#needsLogRead || this.#isReadingLog || this.pendingAppends > 0) return;
    this.#isReadingLog = true;
    try {
      await this.segment.writer.allCommitted();
      const endOffset = this.segment.highWatermark;
      const last = await readLastMessages(this.#context, { info: this.info, endOffset });
      this.#end ??= await this.#readEnd(endOffset);
      if (last === null) this.comparison.becomeMatched(endOffset, { mustAppendFirst: true });
      else this.comparison.state = { name: "fetching", last };
    } catch (error) {
      this.fail(`failed to read the end of the copy: ${(error as Error).message}`);
    } finally {
      this.#isReadingLog = false;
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
   * ⛔ MR4. Checks a response before its records are appended. Returns whether they continue the
   * copy.
   */
  async verifyResponse(
    { highWatermark, lastStableOffset, records }: SourceRecords,
    request: CopyRequest,
  ): Promise<boolean> {
    const { comparison, comparison: { state }, source } = this;
    const end = this.#end!;
    const isOutdated = () => this.#end !== end || this.#source !== source;
    const isBehind = lastStableOffset > end.offset;
    // A full response omits batches, except for its first partition. There, compaction has left
    // none.
    const isAnswered = !wholeBatchesIn(records).next().done ||
      (request.isFirst && isCompacted(this.info.topic));
    if (state.name === "fetching" && request.offset === state.last.lastOffset && isAnswered) {
      const offset = await findDifference(this.#context, { last: state.last, records });
      if (isOutdated()) return false;
      if (offset !== null) {
        this.#stops.onLoss(
          "truncated",
          `the source has another record than the copy at offset ${offset}`,
        );
      } else if (highWatermark >= end.offset) {
        comparison.becomeMatched(end.offset, { mustAppendFirst: isBehind });
      }
    } else {
      comparison.onResponse({ isBehind, wasUnobserved: this.#wasUnobserved(request.answeredMs) });
    }
    // ⛔ MR14. After `mirror recopy`, the source must still have the last message of the former
    // copy.
    const replaced = replacedLastMessageOf(this.info, end.offset);
    if (replaced !== null) {
      const offset = await findDifference(this.#context, { last: replaced, records });
      if (isOutdated()) return false;
      if (offset !== null || highWatermark <= replaced.lastOffset) {
        this.#onTruncated(offset ?? highWatermark);
      }
    }
    if (!comparison.isMatched || this.isStopped) {
      this.#sourceEnd = highWatermark;
      this.heardMs = this.#context.clock.nowMs();
      return false;
    }
    this.#wasInterrupted ||= this.#history === "fetched" &&
      request.answeredMs - this.verifiedMs > FRESH_MS;
    this.#maybeBecomeNew();
    this.verifiedMs = request.sentMs;
    return true;
  }

  #maybeBecomeNew(): void {
    const { info } = this;
    const wasNeverWritten = this.#end?.offset === logStartOffsetOf(info) &&
      info.deleteRecordsOffset === 0 && this.segment.number === info.topicEpoch;
    if (this.#history === "unfetched" && wasNeverWritten) this.#history = "new";
  }

  /** Whether the topic may have been re-created between the last accepted fetch and this time. */
  #wasUnobserved(untilMs: number): boolean {
    return this.#source?.topicId === "" && untilMs - this.verifiedMs > UNOBSERVED_MS_MAX;
  }

  /** Records a failure. The next attempt begins with the source's metadata. */
  fail(
    error: string,
    { mayNeedRecopy = isUnknownTopic(error) }: { mayNeedRecopy?: boolean } = {},
  ): void {
    const sinceMs = this.failure?.sinceMs ?? this.#context.clock.nowMs();
    this.failure = { text: explain(error), sinceMs, mayNeedRecopy };
    this.#source = null;
    this.comparison.request();
  }

  onMetadata(topic: SourceTopic): void {
    const { index, topic: { mirror } } = this.info;
    const partition = topic.partitions[index];
    if (mirror === undefined) return;
    if (topic.error !== null) return this.fail(topic.error);
    if (isRecreated(mirror, topic)) {
      this.#source = null;
      this.#stops.onLoss("recreated", "the source has deleted and re-created the topic");
      return;
    }
    if (partition === undefined || partition.leader < 0) {
      return this.fail("the partition has no leader in the source");
    }
    const { leader, leaderEpoch } = partition;
    if (this.#source?.leader === leader && this.#source.leaderEpoch === leaderEpoch) return;
    this.#source = { topic: topic.name, topicId: topic.id, index, leader, leaderEpoch };
  }

  /**
   * The offset up to which the source must still have its records, and their leader epoch. It is
   * normally the copy's end. After `mirror recopy`, it may be the end of the old copy, because
   * consumers have read that far.
   */
  get #requiredEnd(): ReturnType<typeof requiredEndOf> {
    return requiredEndOf(this.info, this.#end!);
  }

  /**
   * The source's leader epoch of the last copied records, or -1 if there is none. If that epoch now
   * ends at a lower offset in the source, the source has truncated its log (KIP-320).
   */
  get epochToValidate(): number {
    const { epoch } = this.#requiredEnd;
    return epoch >= 0 ? epoch : this.#validEpoch ?? -1;
  }

  /**
   * ⛔ MR4. Receives the end of {@link epochToValidate} from the source's current leader (KIP-320).
   */
  onEpochEnd({ endOffset, epoch }: { epoch: number; endOffset: number }): void {
    const end = this.#requiredEnd;
    const { leaderEpoch } = this.#source!;
    if (leaderEpoch >= 0 && leaderEpoch < end.epoch) {
      return this.fail(
        `the source's leader epoch has gone back from ${end.epoch} to ${leaderEpoch}`,
        { mayNeedRecopy: true },
      );
    }
    const hasDiverged = endOffset >= 0 && (endOffset < end.offset || epoch < end.epoch);
    if (hasDiverged) this.#onTruncated(Math.min(endOffset, end.offset - 1));
    else this.#validEpoch = leaderEpoch;
  }

  /** Ends `validatingEpoch` if the copy or the source has no leader epoch to compare. */
  skipEpochValidation(): void {
    this.#validEpoch = this.#source!.leaderEpoch;
  }

  #onTruncated(offset: number): void {
    const end = this.#requiredEnd;
    this.#stops.onLoss(
      "truncated",
      `the source has lost offsets ${offset} to ${end.offset - 1}, which the copy has`,
    );
  }

  /**
   * Handles `OFFSET_OUT_OF_RANGE` from the source, given the source's current offsets. Returns
   * whether the copy should skip forward to the source's log start offset.
   */
  onOutOfRange(
    { highWatermark, logStartOffset }: { logStartOffset: number; highWatermark: number },
  ): boolean {
    const { offset } = this.#end!;
    const { state } = this.comparison;
    if (state.name === "fetching" && state.last.lastOffset < logStartOffset) {
      // The source has deleted all that could be compared.
      this.comparison.becomeMatched(offset, { mustAppendFirst: false });
      return false;
    }
    if (offset < logStartOffset) {
      this.#maybeBecomeNew();
      if (this.#stops.state === "firstCopy") this.overtakenMs = this.#context.clock.nowMs();
      if (this.#history === "new") return true;
      const range = `${offset} to ${logStartOffset - 1}`;
      const text = `the source has deleted offsets ${range} before they were copied`;
      return this.#stops.onLoss("deleted", text) === "skip";
    }
    if (offset > highWatermark) this.#onTruncated(highWatermark);
    else this.fail("OFFSET_OUT_OF_RANGE");
    return false;
  }

  /** Returns whether to skip the batch at the copy's end. */
  onUnreadable(text: string): boolean {
    return this.#stops.onLoss("unreadable", text) === "skip";
  }

  /** Receives the source's high watermark. */
  onSourceEnd(highWatermark: number): void {
    const { clock } = this.#context;
    this.#sourceEnd = highWatermark;
    this.heardMs = clock.nowMs();
    this.failure = null;
    if (this.#end?.offset === highWatermark) this.#caughtUpMs = clock.wallMs();
  }

  /** Receives the offsets of a response, after its records were appended. */
  onFetched({ highWatermark, lastStableOffset, logStartOffset, records }: SourceRecords): void {
    const { clock } = this.#context;
    const { failure } = this;
    const isAtEnd = (this.#end?.offset ?? -1) >= lastStableOffset;
    this.onSourceEnd(highWatermark);
    // An append that fails again and again is one failure.
    if (this.pendingAppends > 0 || this.#end === null) this.failure = failure;
    if (this.#history === "new") {
      if (!isAtEnd) this.#stops.maybeBeginFirstCopy();
      this.#history = "unfetched";
    }
    if (isAtEnd || records.length > 0) this.#history = "fetched";
    if (isAtEnd) {
      this.#tombstonesMs = clock.wallMs() - (clock.nowMs() - this.verifiedMs);
    } else {
      // Start a comparison now if one is due. Otherwise the next response would be fetched, and
      // then discarded.
      const wasUnobserved = this.#wasUnobserved(clock.nowMs());
      this.comparison.onResponse({ isBehind: true, wasUnobserved });
    }
    const isBlocked = isAtEnd && records.length === 0 && lastStableOffset < highWatermark;
    this.blockedMs = isBlocked ? this.blockedMs ?? clock.nowMs() : null;
    this.#stops.onFetched({ isAtEnd, lastStableOffset });
    this.#maybeTrim(Math.min(logStartOffset, this.segment.highWatermark));
  }

  /** Resolves when the log has accepted the records. `committed` never rejects. */
  async append(copied: CopiedRecords, from: CopyEnd): Promise<{ committed?: Promise<void> }> {
    if (copied.end.offset === from.offset || !this.comparison.isMatched) return {};
    if (copied.hasMissingOffsets && !this.#checkTombstoneLoss(from)) return {};
    const onError = (error: Error) => {
      this.#end = null;
      this.fail(`failed to append: ${error.message}`);
    };
    this.pendingAppends++;
    this.comparison.onAppended();
    const records = copied.finish();
    const window = this.#context.flowControl.windowOf(this.#context.nodeId);
    const ticket = await window.acquire(this.#flow, {
      key: this.#info.name,
      lengthBytes: records.bytes.length,
    });
    const accepted = await this.segment.batches.appendAt(from.offset, records).catch(
      onError,
    );
    if (accepted && this.#end === from) this.#end = copied.end;
    const onCommitted = () => {
      // Without a source, the failure is newer than this append.
      if (this.#source !== null) this.failure = null;
    };
    const settled = Promise.resolve(accepted?.committed.then(onCommitted, onError));
    const committed = settled.then(() => {
      window.release(ticket, this.#end !== null);
      this.pendingAppends--;
    });
    return { committed };
  }

  /**
   * Returns whether to append fetched records that skip some offsets. If the copy of a compacted
   * topic lags by more than `delete.retention.ms`, the source may have removed a tombstone there,
   * and the copy would keep that key forever. That is reported as a loss, and stops the copy unless
   * it is permitted to skip such losses.
   */
  #checkTombstoneLoss({ offset, timestampMs }: CopyEnd): boolean {
    const { info } = this;
    if (!isCompacted(info.topic) || offset === logStartOffsetOf(info)) return true;
    const retentionMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, info.topic.settings);
    const wallMs = this.#context.clock.wallMs();
    const lastMs = timestampMs <= wallMs + FRESH_MS ? timestampMs : 0;
    const copiedMs = Math.max(this.#tombstonesMs, this.#createdMs, lastMs);
    const isFirstCopy = this.#stops.state === "firstCopy" && !this.#wasInterrupted;
    const lagMsMax = Math.max(retentionMs, isFirstCopy ? FIRST_COPY_MS : UNOBSERVED_MS_MAX);
    if (wallMs - copiedMs <= lagMsMax) return true;
    // Report it once. Otherwise this stop and that of an unreadable batch would replace each other
    // forever.
    if (!this.isStopped) this.#tombstonesMs = wallMs;
    const text = "the copy is more than delete.retention.ms behind, " +
      `so it may miss tombstones after offset ${offset - 1}`;
    return this.#stops.onLoss("compacted", text) === "skip";
  }

  #maybeTrim(offset: number): void {
    const { broker, clock, routes } = this.#context;
    const { info } = this;
    if (offset <= logStartOffsetOf(info) || clock.nowMs() - this.#trimmedMs < TRIM_INTERVAL_MS) {
      return;
    }
    if (info.topic.mirror === undefined || this.isStopped) return;
    this.#trimmedMs = clock.nowMs();
    broker().mirroredTopics.deleteRecords(info.name, offset, {
      expected: [routes.topicIds.of(info.topic)],
    })
      .catch((error) => this.fail(`failed to advance the log start offset: ${error.message}`));
  }
}
