/**
 * An open segment on its leader: the writer, the streams to the followers, the shared cursor that
 * `GET` requests advance, and the roll to the next segment.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { assert, type Clock, sleep } from "../../../world/mod.ts";
import {
  hasAppendTime,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  segmentBytesOf,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { BatchAppender, inheritedProducers } from "./batch_appender.ts";
import {
  type Control,
  decodeControl,
  emitterOf,
  inheritedTransactions,
  largestTimestampOf,
  NO_CONTROL,
  type SegmentEmitter,
  type SegmentTarget,
  type TransactionSummary,
} from "../segment/mod.ts";
import type { SegmentClock, SegmentContext } from "./segment_context.ts";
import type { KeyedMessages } from "../../records/mod.ts";
import { QueueRecords } from "./queue_records.ts";
import { ReplicaStreams } from "./replica_feed.ts";
import { type SegmentEnd, SegmentWriter } from "./segment_writer.ts";
import { SharedCursor } from "./shared_cursor.ts";
import { withLimit } from "../../common/mod.ts";

/** Backoff before a failed seal is proposed again, in milliseconds. */
const SEAL_RETRY_MS = 50;
/**
 * Maximum wait for the sync before a seal, in milliseconds. A stalled disk must not block the next
 * segment.
 */
const SEAL_SYNC_MS_MAX = 3000;

/**
 * A wall-clock time before this date means that the clock was never set, for example because its
 * battery is dead.
 */
const VALID_WALL_MS_MIN = Date.UTC(2025, 0, 1);

/**
 * Owns the components of one open segment that metadata assigns to this node epoch. Created by
 * `Segments`.
 */
export class OpenSegment {
  readonly writer: SegmentWriter;
  /** The topic's partition count when the segment was opened. */
  readonly partitionCount: number;
  readonly #context: SegmentContext;
  readonly #partition: string;
  readonly #info: SegmentInfo;
  /** Offset of the shared cursor when the segment was opened. */
  readonly #cursorStart: number;
  readonly #streams: ReplicaStreams;
  readonly #emit: SegmentEmitter;
  // Created lazily, since thousands of segments may never need them.
  #batches: BatchAppender | null = null;
  #cursor: SharedCursor | null = null;
  #sealing: Promise<void> | null = null;
  #isEnded = false;
  /**
   * Wall-clock time at which `isOlderThan()` first observed a message, in milliseconds. `null`
   * until then.
   */
  #firstMessageMs: number | null;

  private constructor(context: SegmentContext, partition: string, opened: OpenedReplica) {
    this.#context = context;
    this.#partition = partition;
    this.#info = opened.info;
    this.partitionCount = opened.partitionCount;
    this.#firstMessageMs = opened.firstMessageMs;
    this.#emit = emitterOf(context.events, this.#target);
    this.#streams = new ReplicaStreams(opened.log.endPosition);
    this.writer = this.#makeWriter(opened);
    this.#cursorStart = opened.control.cursor;
    this.#streams.start(context, {
      nodes: this.#info.replicas.filter((id) => id !== context.nodeId),
      target: this.#target,
      writer: this.writer,
      onBusy: () => opened.onBusy(this),
    });
  }

  /**
   * Opens the local replica of the partition's open segment for writing.
   *
   * ⛔ Metadata must name this run of the process (its node epoch) as the leader. If the segment has
   * followers, its log must be empty. A restarted leader may have lost records that the followers
   * have, and would write different ones at the same positions. Only a segment with a single
   * replica may be resumed after a restart.
   */
  static async open(
    context: SegmentContext,
    partition: PartitionInfo,
    deps: { log: Log; onBusy: (segment: OpenSegment) => void },
  ): Promise<OpenSegment> {
    const { log, onBusy } = deps;
    // ⛔ Look this up before the first await: afterwards the partition may have a newer open segment
    // with another log.
    const info = openSegmentOf(partition);
    const inherited = partition.cursor;
    const partitionCount = partition.topic.partitions.length;
    const transactions = inheritedTransactions(partition);
    assert(
      info.leaderNodeEpoch === context.nodeEpoch,
      "only the node epoch that metadata names may write",
    );
    assert(
      log.endPosition === 0 || info.replicas.length === 1,
      "a replicated segment must be empty when it is opened",
    );
    // Recovered records may be only in the page cache. Sync them before they count as committed.
    if (log.endPosition > log.startPosition) await log.sync();
    const record = await log.lastControl();
    const control = record === null
      ? { ...NO_CONTROL, cursor: inherited, transactions }
      : decodeControl(record.payload, transactions);
    return new OpenSegment(context, partition.name, {
      info,
      partitionCount,
      log,
      bytesMax: segmentBytesOf(partition.topic, context.limits.bytes),
      timestampMsMax: await largestTimestampOf(log),
      control,
      // An earlier node epoch wrote the first message, at some time after the previous seal.
      firstMessageMs: log.endPosition > 0 ? partition.segments.at(-2)?.sealedMs ?? 0 : null,
      onBusy,
    });
  }

  /**
   * Appends internal messages atomically, and resolves when they are committed. Throws like
   * `BatchAppender.append`.
   */
  appendKeyedMessages(entries: KeyedMessages): Promise<unknown> {
    const { clock, values } = this.#context;
    return this.batches.append(values.pack(entries, values.dateMs(clock.nowMs())));
  }

  /** The appender for record batches. All messages are appended through it. */
  get batches(): BatchAppender {
    return this.#batches ??= this.#makeAppender();
  }

  /**
   * Separate from the getter, because a function that creates closures allocates their context on
   * every call.
   */
  #makeAppender(): BatchAppender {
    const context = this.#context;
    const appender = new BatchAppender({
      writer: this.writer,
      number: this.#info.number,
      baseOffset: this.#info.baseOffset,
      clock: context.clock,
      crc32c: context.crc32c,
      budget: context.producerBudget,
      inherited: () => inheritedProducers(context, this.#target),
      onUnreadable: () => {
        void this.seal();
      },
      lastLossOffset: () =>
        context.metadata.state.partitions.get(this.#partition)?.epochStarts?.at(-1)?.offset ?? 0,
      hasAppendTime: () =>
        hasAppendTime(context.metadata.state.partitions.get(this.#partition)?.topic.settings ?? {}),
      topic: () => context.metadata.state.partitions.get(this.#partition)?.topic,
      tableEveryBytes: context.limits.producersEveryBytes,
    });
    if (this.#isEnded) appender.close();
    return appender;
  }

  /** Reads and appends the partition's queue state records. */
  get queues(): QueueRecords {
    return new QueueRecords(this.#context, { target: this.#target, writer: this.writer });
  }

  /** The cursor that all plain `GET`s share. */
  get cursor(): SharedCursor {
    const { logger, metadata, sourceOf } = this.#context;
    return this.#cursor ??= new SharedCursor({
      writer: this.writer,
      source: sourceOf(this.#partition),
      baseOffset: this.#info.baseOffset,
      position: this.#cursorStart,
      emit: this.#emit,
      firstOffset: () => {
        const partition = metadata.state.partitions.get(this.#partition);
        return partition ? logStartOffsetOf(partition) : 0;
      },
      onTrimmed: (firstOffset, logStartOffset) =>
        logger.log("warn", "GET skipped messages that were deleted before they were read", {
          partition: this.#partition,
          firstOffset,
          logStartOffset,
        }),
    });
  }

  /** The committed offset of the shared cursor. */
  get cursorOffset(): number {
    return this.#cursor?.committed ?? this.#cursorStart;
  }

  /** The segment's number. */
  get number(): number {
    return this.#info.number;
  }

  /** Offset of the segment's first message in the partition. */
  get baseOffset(): number {
    return this.#info.baseOffset;
  }

  /** The partition offset after the last committed message that is readable locally. */
  get readableEndOffset(): number {
    return this.#info.baseOffset + this.writer.readableOffset;
  }

  /**
   * The partition offset after the last committed message. Followers may serve that message before
   * it is readable locally.
   */
  get highWatermark(): number {
    return this.#info.baseOffset + this.writer.committed.offset;
  }

  /** The transaction state at {@link highWatermark}. */
  get transactions(): TransactionSummary {
    return this.writer.committed.control.transactions;
  }

  /** The first unstable offset, or {@link highWatermark} if no transaction is open. */
  get lastStableOffset(): number {
    return this.transactions.firstUnstableOffset ?? this.highWatermark;
  }

  get replicas(): readonly number[] {
    return this.#info.replicas;
  }

  /**
   * Rolls the segment. Closes the writer, waits until every accepted append is committed or
   * rejected, and proposes a seal at exactly the committed count. Retries until metadata has the
   * seal. `nextLeader` is the preferred leader of the next segment; with `null`, replica placement
   * chooses one.
   */
  seal(nextLeader: number | null = null): Promise<void> {
    this.#sealing ??= this.#seal(nextLeader);
    return this.#sealing;
  }

  /** Whether this node has started to seal the segment. */
  get isSealingLocally(): boolean {
    return this.#sealing !== null;
  }

  /** Probes a restarted follower that reports missing records, unless its stream is active. */
  probeIfIdle(node: number): void {
    this.#streams.probeIfIdle(node);
  }

  /** Starts a recovery or a seal if one is due, and expires idle producers. Called periodically. */
  check(): void {
    this.#batches?.check();
    if (this.writer.isAbandoned && !this.#hasSealStarted()) {
      requestRecovery(this.#context, this.#target);
    } else if (this.writer.isFull) this.seal();
    else this.loadFirstUnstableOffset();
  }

  /**
   * Whether a follower has rejected the segment, and no seal has started yet. A follower that may
   * have lost records rejects the rest of this segment, but can follow the next one. ⛔ Seal soon.
   * That follower may not count in a recovery, so this node's failure could stop the partition.
   */
  get needsNewSegment(): boolean {
    return this.#streams.isRejected && !this.isSealingLocally && !this.#isEnded;
  }

  /**
   * If a transaction may be open, starts loading the producer table in the background, and writes a
   * snapshot of it to this segment. A failure is retried by the periodic check. The table is needed
   * for two things:
   *
   * - The exact first unstable offset (the start of the oldest open transaction). A failover may
   *   only have estimated it.
   * - Status reports, which name the transaction's producer.
   */
  loadFirstUnstableOffset(): void {
    if (this.transactions.firstUnstableOffset !== null) this.batches.carryOver().catch(() => {});
  }

  /**
   * When the periodic check first saw a message in the segment, in Unix milliseconds, or `null` if
   * it has not.
   */
  get firstMessageMs(): number | null {
    return this.#firstMessageMs;
  }

  /**
   * Whether the segment's first message is at least `ageMs` old. Call it periodically, with the
   * wall-clock time.
   */
  isOlderThan(ageMs: number, nowMs: number): boolean {
    if (this.writer.committed.offset === 0) return false;
    this.#firstMessageMs = Math.min(this.#firstMessageMs ?? nowMs, nowMs);
    return nowMs - this.#firstMessageMs >= ageMs;
  }

  /**
   * Times out appends and frees memory. Called several times per second while the segment is busy.
   * Returns true if the segment is idle: all records are committed, and have been sent to all
   * reachable followers.
   */
  maintain(nowMs: number): boolean {
    this.writer.expire(nowMs);
    const { endPosition } = this.writer.log;
    const needed = this.#streams.trim(endPosition);
    if (this.writer.control.tableAt !== null) this.batches.maintain();
    const isIdle = this.writer.isQuiescent && needed === endPosition;
    if (isIdle) this.writer.markIdle();
    return isIdle;
  }

  /** Whether the high watermark has been sent to all reachable followers. */
  get isCommitPropagated(): boolean {
    return this.#isEnded || this.#streams.isCommitPropagated;
  }

  /** Sends the high watermark to the followers, so that they can serve reads up to it. */
  propagateCommit(): void {
    this.#streams.propagateCommit();
  }

  /** Whether {@link end} was called. */
  get hasEnded(): boolean {
    return this.#isEnded;
  }

  /**
   * ⛔ Stops writing, because this node no longer leads the segment. No append is acknowledged after
   * this call.
   */
  end(reason: string): void {
    this.#isEnded = true;
    this.writer.abandon(reason, this.#sealedEnd());
    this.#streams.stop();
    this.#batches?.close();
  }

  /**
   * The sealed end according to metadata. `null` if the segment isn't sealed, or its end can't be
   * determined.
   */
  #sealedEnd(): SegmentEnd | null {
    const partition = this.#context.metadata.state.partitions.get(this.#partition);
    const sealed = partition && segmentOf(partition, this.number);
    // A compacted segment's length excludes control records, so a committed cursor move would
    // appear to lie beyond the sealed end.
    if (sealed !== undefined && sealed.generation > 0) return null;
    const { count = null, length = null } = sealed ?? {};
    if (count !== null && length !== null) return { offset: count, position: length };
    // Metadata omits a sealed segment without messages. It may have had control records.
    const next = partition && segmentOf(partition, this.number + 1);
    return next?.baseOffset === this.baseOffset ? { offset: 0, position: Infinity } : null;
  }

  async #seal(nextLeader: number | null): Promise<void> {
    const { clock, onSealing, rolloverJob, warnings } = this.#context;
    onSealing?.(this.#partition);
    try {
      await this.writer.close();
    } catch {
      return; // abandoned: a recovery seals it
    }
    // Wait until any pending update of the `GET` read position (the shared cursor) is done, so that
    // the seal records the final position. Don't wait if the writer cut the segment off at the
    // commit position because of a stall. The update then lies beyond the cut, and completes only
    // after the seal, so waiting would deadlock.
    if (!this.writer.isSealedEarly) await this.#cursor?.settled();
    // With a weaker `fsync` setting, a power loss could otherwise leave all replicas shorter than
    // the seal.
    const { committed, isSealedEarly, log } = this.writer;
    if (!isSealedEarly && log.durablePosition < committed.position) {
      await withLimit(clock, SEAL_SYNC_MS_MAX, log.sync().catch(() => {}));
    }
    // If a recovery has fenced this node, the recovery determines the count. Its seal may not be in
    // local metadata yet.
    while (!this.#hasSealStarted() && !this.writer.isAbandoned) {
      try {
        await rolloverJob.track(this.#proposeSeal(nextLeader), this.#partition);
      } catch (error) {
        if (this.#hasSealStarted() || this.writer.isAbandoned) break;
        warnings.add("notSealed", this.#target, { reason: (error as Error).message });
        await sleep(clock, SEAL_RETRY_MS);
      }
    }
    rolloverJob.forget(this.#partition);
  }

  #proposeSeal(nextLeader: number | null): Promise<void> {
    const { clock, metadata, placeNext, nodeEpoch } = this.#context;
    const next = placeNext(metadata.state.partitions.get(this.#partition)!, {
      leader: nextLeader,
      leadership: this.#nextLeadership(),
    });
    assert(this.writer.isLengthFinal, "a leader proposes a seal only when nothing more can commit");
    const { committed, control, isSealedEarly } = this.writer;
    const { bytes, offset: count, position: length } = committed;
    const cursor = isSealedEarly ? control.cursor : this.#cursor?.finalOffset ?? this.#cursorStart;
    this.#emit?.({ kind: "takeCount", count, length, cursor });
    return metadata.propose({
      kind: "sealSegment",
      partition: this.#partition,
      segment: this.number,
      expectedNodeEpoch: nodeEpoch,
      count,
      length,
      bytes: bytes - control.extraBytes,
      extraBytes: control.extraBytes,
      mayHaveLost: false,
      cursor,
      nextLeader: next.leader,
      nextReplicas: next.replicas,
      advertisedLeader: next.advertisedLeader,
      hasProducers: control.tableAt !== null,
      hasQueues: control.queuesAt !== null,
      listsFrom: control.listsFrom,
      firstUnstableOffset: control.transactions.firstUnstableOffset,
      abortedFrom: control.transactions.abortedFrom,
      sealedMs: wallTimestampMs(clock),
      timestampMsMax: isSealedEarly ? -1 : this.writer.timestampMsMax,
    });
  }

  #nextLeadership(): "keep" | "rotate" | "leave" | "return" {
    if (this.writer.isSealedEarly) return "leave";
    // Kafka's producers stay on one node, so after a rotation it would have to forward all their
    // batches.
    if (this.#batches?.producers === "kafka") return "return";
    return this.#batches?.producers === "others" ? "rotate" : "keep";
  }

  get #target(): SegmentTarget {
    return { partition: this.#partition, segment: this.number };
  }

  /** Whether the segment is sealed, or a recovery has started to seal it. */
  #hasSealStarted(): boolean {
    const partition = this.#context.metadata.state.partitions.get(this.#partition);
    if (partition === undefined) return true;
    const open = openSegmentOf(partition);
    return open.number > this.number || open.isSealing;
  }

  #makeWriter({ bytesMax, control, log, onBusy, timestampMsMax }: OpenedReplica): SegmentWriter {
    const { limits, warnings } = this.#context;
    return new SegmentWriter(this.#context, {
      partition: this.#partition,
      number: this.number,
      baseOffset: this.baseOffset,
      replicas: this.#info.replicas,
      log,
      control,
      timestampMsMax,
      limits: { ...limits, bytes: bytesMax },
      streams: this.#streams,
      onBusy: () => onBusy(this),
      onClosed: () => this.seal(),
      onAbandoned: (reason) => {
        if (this.#isEnded || this.#hasSealStarted()) return;
        warnings.add("abandoned", this.#target, { reason });
        requestRecovery(this.#context, this.#target);
      },
      emit: this.#emit,
    });
  }
}

/**
 * Requests a failover of a segment that this node can't write, by marking it as sealing in
 * metadata. The Raft leader then runs the *recovery*, which fences the replicas and seals the
 * segment. A failed request is only logged.
 */
export async function requestRecovery(
  { events, metadata, warnings }: Pick<SegmentContext, "events" | "metadata" | "warnings">,
  target: SegmentTarget,
): Promise<void> {
  emitterOf(events, target)?.({ kind: "startRecovery" });
  try {
    await metadata.propose({ kind: "beginSeal", ...target });
  } catch (error) {
    warnings.add("recoveryNotRequested", target, { reason: (error as Error).message });
  }
}

/** A lower bound of the current wall-clock time, in milliseconds since the Unix epoch. */
export function earliestWallMs(clock: SegmentClock): number {
  return clock.earliestWallMs?.() ?? clock.wallMs();
}

/** The timestamp for a seal, in milliseconds since the Unix epoch. 0 if the clock is unset. */
export function wallTimestampMs(clock: Clock): number {
  const wallMs = Math.round(clock.wallMs());
  return wallMs < VALID_WALL_MS_MIN ? 0 : wallMs;
}

interface OpenedReplica {
  readonly partitionCount: number;
  info: SegmentInfo;
  log: Log;
  /** Size at which the segment is sealed, in bytes. */
  bytesMax: number;
  /** The maximum timestamp in the log, or -1 if there is none. */
  timestampMsMax: number;
  /** The state in the last control record. */
  control: Control;
  /** Estimated wall-clock time of the first message, or `null` if the log is empty. */
  firstMessageMs: number | null;
  /** Called when the segment needs `maintain()` again. */
  onBusy: (segment: OpenSegment) => void;
}
