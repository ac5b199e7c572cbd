/**
 * An open segment on its leader: the writer, the streams to the other replicas, the shared cursor, and the planned
 * seal.
 *
 * @module
 */

import type { Log } from "../../../storage/mod.ts";
import { assert, type Clock, sleep } from "../../../world/mod.ts";
import {
  hasAppendTime,
  logStartOffsetOf,
  openSegmentOf,
  parsePartitionName,
  type PartitionInfo,
  segmentBytesOf,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { BatchAppender } from "./batch_appender.ts";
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
import { inheritedProducers } from "./batch_appender.ts";
import { QueueRecords } from "./queue_records.ts";
import { ReplicaStreams } from "./replica_feed.ts";
import { type SegmentEnd, SegmentWriter } from "./segment_writer.ts";
import { SharedCursor } from "./shared_cursor.ts";

/** How long to wait before a failed seal is proposed again, milliseconds. */
const SEAL_RETRY_MS = 50;

/**
 * An earlier date is wrong: this program did not exist then. The machine has lost its date, for example with its
 * battery.
 */
const NEVER_SET_BEFORE_MS = Date.UTC(2025, 0, 1);

/** One per open segment that metadata assigns to this node epoch. */
export class OpenSegment {
  readonly writer: SegmentWriter;
  readonly #context: SegmentContext;
  readonly #partition: string;
  readonly #info: SegmentInfo;
  /** Where the shared cursor stood when the segment was opened here. */
  readonly #cursorStart: number;
  readonly #streams: ReplicaStreams;
  readonly #onBusy: (segment: OpenSegment) => void;
  readonly #emit: SegmentEmitter;
  // Created by their getters, since thousands of segments may never need them.
  #batches: BatchAppender | null = null;
  #cursor: SharedCursor | null = null;
  #sealing: Promise<void> | null = null;
  #isEnded = false;
  /**
   * When the first entry came, milliseconds since 1970, as far as `isOlderThan()` has noticed. `null`: there was none.
   */
  #filledMs: number | null;

  private constructor(context: SegmentContext, partition: string, opened: OpenedReplica) {
    this.#context = context;
    this.#onBusy = opened.onBusy;
    this.#partition = partition;
    this.#info = opened.info;
    this.#filledMs = opened.filledMs;
    this.#emit = emitterOf(context.events, this.#target);
    this.#streams = new ReplicaStreams(opened.log.endPosition);
    this.writer = this.#makeWriter(opened);
    this.#cursorStart = opened.control.cursor;
    this.#streams.start(context, {
      nodes: this.#info.replicas.filter((id) => id !== context.nodeId),
      target: { ...this.#target, topic: opened.topic, index: parsePartitionName(partition).index },
      writer: this.writer,
      onCommitUnpropagated: () => this.#onBusy(this),
    });
  }

  /**
   * Opens this node's replica of the partition's open segment for writing.
   *
   * ⛔ Metadata names this node epoch as the leader. Only a replica set of one can hold records of an earlier node
   * epoch (spec/DESIGN.md §6, "A writer never resumes"): no other node can have different records at their positions.
   */
  static async open(
    context: SegmentContext,
    partition: PartitionInfo,
    own: { log: Log; onBusy: (segment: OpenSegment) => void },
  ): Promise<OpenSegment> {
    const { log, onBusy } = own;
    // ⛔ Look this up before the first wait: after it, the partition may have a later open segment with another log.
    const info = openSegmentOf(partition);
    const inherited = partition.cursor;
    const transactions = inheritedTransactions(partition);
    assert(
      info.leaderNodeEpoch === context.nodeEpoch,
      "only the node epoch that metadata names may write",
    );
    assert(log.endPosition === 0 || info.replicas.length === 1, "a shared segment begins empty");
    // Records that recovery found may be in the page cache only. Make them durable before they count as committed.
    if (log.endPosition > log.startPosition) await log.sync();
    const record = await log.lastControl();
    const control = record === null
      ? { ...NO_CONTROL, cursor: inherited, transactions }
      : decodeControl(record.payload, transactions);
    return new OpenSegment(context, partition.name, {
      topic: partition.topic.name,
      info,
      log,
      bytesMax: segmentBytesOf(partition.topic, context.limits.bytes),
      timestampMsMax: await largestTimestampOf(log),
      control,
      // An earlier node epoch wrote the first entry. That was after the last seal that metadata knows.
      filledMs: log.endPosition > 0 ? partition.segments.at(-2)?.sealedMs ?? 0 : null,
      onBusy,
    });
  }

  /** Appends the cluster's own entries, all or none. Resolves when they are committed. @throws like `BatchAppender.append`. */
  appendKeyedMessages(entries: KeyedMessages): Promise<unknown> {
    const { coarseClock, values } = this.#context;
    return this.batches.append(values.pack(entries, values.dateMs(coarseClock.nowMs())));
  }

  /** Appends record batches. All messages pass it. */
  get batches(): BatchAppender {
    return this.#batches ??= this.#makeAppender();
  }

  /** Apart, since a function that makes another one saves its variables for that at each call. */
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
      onUnreadable: () => void this.seal(),
      hasAppendTime: () =>
        hasAppendTime(context.metadata.state.partitions.get(this.#partition)?.topic.settings ?? {}),
      tableEveryBytes: context.limits.producersEveryBytes,
    });
    if (this.#isEnded) appender.close();
    return appender;
  }

  /** Reads and appends the records with the partition's queues. */
  get queues(): QueueRecords {
    return new QueueRecords(this.#context, { target: this.#target, writer: this.writer });
  }

  /** The cursor that all plain `GET`s share. */
  get cursor(): SharedCursor {
    const { metadata, sourceOf } = this.#context;
    return this.#cursor ??= new SharedCursor({
      writer: this.writer,
      source: sourceOf(this.#partition),
      baseOffset: this.#info.baseOffset,
      position: this.#cursorStart,
      emit: this.#emit,
      firstOffset: () => {
        const known = metadata.state.partitions.get(this.#partition);
        return known ? logStartOffsetOf(known) : 0;
      },
    });
  }

  /** How far the shared cursor has come, as far as that is committed. */
  get cursorOffset(): number {
    return this.#cursor?.committed ?? this.#cursorStart;
  }

  /** The segment's number. */
  get number(): number {
    return this.#info.number;
  }

  /** Offset of the segment's first entry in the partition. */
  get baseOffset(): number {
    return this.#info.baseOffset;
  }

  /** One past the last committed entry that can be read here, as an offset in the partition. */
  get readableEndOffset(): number {
    return this.#info.baseOffset + this.writer.readableOffset;
  }

  /**
   * One past the last committed entry, as an offset in the partition. Other replicas may return it to clients before it
   * can be read here.
   */
  get highWatermark(): number {
    return this.#info.baseOffset + this.writer.committedOffset;
  }

  /** What is undecided and aborted at {@link highWatermark}. */
  get transactions(): TransactionSummary {
    return this.writer.committedTransactions;
  }

  /** Offset of the first message that is undecided, or {@link highWatermark}. */
  get lastStableOffset(): number {
    return this.transactions.firstUnstableOffset ?? this.highWatermark;
  }

  get replicas(): readonly number[] {
    return this.#info.replicas;
  }

  /**
   * The planned rollover (spec/DESIGN.md §6). Closes the writer, waits until everything accepted is committed or
   * refused, and proposes a seal with exactly the committed count. Repeats that until metadata shows the seal.
   * `nextLeader` should lead the next segment; `null`: the node that placement chooses.
   */
  seal(nextLeader: number | null = null): Promise<void> {
    this.#sealing ??= this.#seal(nextLeader);
    return this.#sealing;
  }

  /** Whether this node has begun to seal it. */
  get isSealedHere(): boolean {
    return this.#sealing !== null;
  }

  /** Called regularly: begins a recovery or a seal that is due and hasn't begun, and forgets silent producers. */
  check(): void {
    this.#batches?.check();
    if (this.writer.isAbandoned && !this.#hasSealStarted()) {
      requestRecovery(this.#context, this.#target);
    } // A replica that became uncertain refuses this segment, and takes part again in the next.
    else if (this.writer.isFull || this.#streams.isRefused) this.seal();
    else this.loadFirstUnstableOffset();
  }

  /**
   * Reads the table of producers if a transaction may be open, and writes it into this segment. A recovery may only have
   * guessed what is undecided, and reports name the producer. After a failure the regular check tries again.
   */
  loadFirstUnstableOffset(): void {
    if (this.transactions.firstUnstableOffset !== null) this.batches.carryOver().catch(() => {});
  }

  /** Called regularly: whether the segment's first entry is at least this old. `nowMs`: the date. */
  isOlderThan(ageMs: number, nowMs: number): boolean {
    if (this.writer.committedOffset === 0) return false;
    this.#filledMs = Math.min(this.#filledMs ?? nowMs, nowMs);
    return nowMs - this.#filledMs >= ageMs;
  }

  /**
   * Called several times a second while the segment is busy. Ends appends that waited too long, and frees memory.
   * Returns true if there is nothing left to do: everything is committed, and all replicas that can be reached have it.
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

  /** Whether all replicas that can be reached were told how much is committed. */
  get isCommitPropagated(): boolean {
    return this.#isEnded || this.#streams.isCommitPropagated;
  }

  /** Tells the other replicas how much is committed, so that they can return it to clients. */
  inform(): void {
    this.#streams.inform();
  }

  /** Whether {@link end} was called. */
  get hasEnded(): boolean {
    return this.#isEnded;
  }

  /** ⛔ This node may no longer write the segment. From here on it acknowledges nothing. */
  end(reason: string): void {
    this.#isEnded = true;
    this.writer.abandon(reason, this.#sealedEnd());
    this.#streams.stop();
    this.#batches?.close();
  }

  /** Where metadata has it sealed. `null`: nowhere yet, or nobody can say. */
  #sealedEnd(): SegmentEnd | null {
    const partition = this.#context.metadata.state.partitions.get(this.#partition);
    const sealed = partition && segmentOf(partition, this.number);
    // ⛔ After compaction its length has no control records. A cursor's move that the seal has kept would count as cut off.
    if (sealed !== undefined && sealed.generation > 0) return null;
    const { count = null, length = null } = sealed ?? {};
    if (count !== null && length !== null) return { offset: count, position: length };
    // A sealed segment without entries isn't listed. It may have had control records.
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
    // Otherwise the move in flight waits for this seal, and isn't part of the segment.
    if (!this.writer.isCutShort) await this.#cursor?.settled();
    // If a recovery has fenced this node, the recovery takes the count. This node may not know of its seal yet.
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
    const next = placeNext(metadata.state.partitions.get(this.#partition)!, nextLeader);
    const { committed, control, isCutShort } = this.writer;
    const { bytes, offset: count, position: length } = committed;
    const cursor = isCutShort ? control.cursor : this.#cursor?.carriedOver ?? this.#cursorStart;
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
      hasProducers: control.tableAt !== null,
      hasQueues: control.queuesAt !== null,
      listsFrom: control.listsFrom,
      firstUnstableOffset: control.transactions.firstUnstableOffset,
      abortedFrom: control.transactions.abortedFrom,
      sealedMs: wallStamp(clock),
      timestampMsMax: isCutShort ? -1 : this.writer.timestampMsMax,
    });
  }

  get #target(): SegmentTarget {
    return { partition: this.#partition, segment: this.number };
  }

  /** Whether the segment is sealed, or a recovery has begun to seal it. */
  #hasSealStarted(): boolean {
    const partition = this.#context.metadata.state.partitions.get(this.#partition);
    if (partition === undefined) return true;
    const open = openSegmentOf(partition);
    return open.number > this.number || open.isSealing;
  }

  #makeWriter({ bytesMax, control, log, timestampMsMax }: OpenedReplica): SegmentWriter {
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
      onBusy: () => this.#onBusy(this),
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
 * Asks for a recovery of a segment that this node can't write. The Raft leader's node starts it once metadata shows
 * that the seal has begun.
 */
export async function requestRecovery(
  { events, metadata, warnings }: Pick<SegmentContext, "events" | "metadata" | "warnings">,
  target: SegmentTarget,
): Promise<void> {
  emitterOf(events, target)?.({ kind: "startRecovery" });
  try {
    await metadata.propose({ kind: "beginSeal", ...target });
  } catch (error) {
    warnings.add("notAsked", target, { reason: (error as Error).message });
  }
}

/** The earliest date that it may be, milliseconds since 1970. */
export function earliestWallMs(clock: SegmentClock): number {
  return clock.earliestWallMs?.() ?? clock.wallMs();
}

/** The date of a seal, milliseconds since 1970. 0 if the clock was never set. */
export function wallStamp(clock: Clock): number {
  const wallMs = Math.round(clock.wallMs());
  return wallMs < NEVER_SET_BEFORE_MS ? 0 : wallMs;
}

interface OpenedReplica {
  /** The same string for all its partitions. */
  topic: string;
  info: SegmentInfo;
  log: Log;
  /** It is sealed with so many bytes. */
  bytesMax: number;
  /** The largest timestamp in it; -1 if there is none. */
  timestampMsMax: number;
  /** What the last control record says. */
  control: Control;
  /** `null`: there is no first entry yet. */
  filledMs: number | null;
  /** Called when the segment needs `maintain()` again. */
  onBusy: (segment: OpenSegment) => void;
}
