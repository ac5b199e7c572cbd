/**
 * Appends record batches to an open segment, detects duplicates, and begins and ends transactions.
 *
 * The *producer table* has each idempotent producer's last sequence numbers and its transaction. It
 * is derived from the log alone. A segment has a snapshot of the producer table before its first
 * batch with a sequence number, and another after every 16 MiB. Replaying the log from the last
 * snapshot rebuilds the table (`read_producers.ts`). A leader therefore has no state that its
 * successor can't recover, and it can evict an idle table (`producer_budget.ts`).
 *
 * A producer's *tag* identifies the user who owns it, so that a full table evicts the producers of
 * the user who has the most. Only snapshots store the tags.
 *
 * @module
 */

import {
  type AppendWaiter,
  type Crc32c,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { assert, type Clock, joinBytes, NO_ITEMS, withItem } from "../../../world/mod.ts";
import {
  NotLeaderError,
  OutOfOrderSequenceError,
  type ProducerDescription,
  RejectedError,
  SegmentClosedError,
  type TransactionEnd,
  type TransactionNumber,
  UNKNOWN_TRANSACTION,
} from "../../common/mod.ts";
import {
  assignBatch,
  decodeBatchHeader,
  encodeMarker,
  isKafkaProduced,
  isSequencedBatch,
  setLogAppendTime,
} from "../../records/mod.ts";
import {
  type AbortedRange,
  type AbortList,
  BoundedLog,
  encodeStep,
  ProducerTable,
  type ProducerTransaction,
  readProducers,
  replayProducers,
  type SegmentTarget,
  type SequencedBatch,
  SWEEP_MS,
} from "../segment/mod.ts";
import { type InheritedDeps, readInherited } from "./inherited.ts";
import type { ProducerBudget } from "./producer_budget.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import { requireUnmirrored, type TopicInfo } from "../../metadata/mod.ts";

/** Payload bytes between snapshots of the producer table. It bounds the replay after a failover. */
const TABLE_EVERY_BYTES = 16 * 1024 * 1024;

/**
 * Number of aborts after which one record lists all their ranges, so that reads can skip the
 * individual records.
 */
const ABORT_BATCH_SIZE = 256;

/**
 * Interval at which an active table reports its use to the budget, in milliseconds. It also reports
 * size changes.
 */
const USE_REPORT_MS = 1000;

/**
 * A table up to this size may be evicted without saving its producers' tags. It is far below
 * `TABLE_BYTES_MAX`.
 */
export const UNTAGGED_PRODUCERS_MAX = 1000;
/**
 * A larger table is written when this fraction of its tags is unsaved. A failover loses at most
 * those tags.
 */
const UNSAVED_TAGS_RATIO = 1 / 8;
/**
 * A table is written when a third of its producers, and at least this number, have expired early.
 */
const UNSAVED_EXPIRIES_MIN = 16;
/** Maximum age of the snapshot of a table that is in use, in milliseconds. */
const TABLE_AGE_MS_MAX = 3600 * 1000;
/**
 * Minimum time between a snapshot and a following one that only saves the producers' tags, in
 * milliseconds.
 */
export const TAGS_SAVE_MS_MIN = 60_000;

/** Dependencies of a {@link BatchAppender}. */
export interface BatchAppenderDeps {
  writer: SegmentWriter;
  /** The segment's number. */
  number: number;
  /** Offset of the segment's first message in the partition. */
  baseOffset: number;
  clock: Clock;
  crc32c: Crc32c;
  budget: Pick<ProducerBudget, "markUsed" | "remove" | "tryAdmit" | "updateSize">;
  /** Loads the producer state at the end of the previous segment. */
  inherited: () => Promise<ProducerTable>;
  /**
   * Called if the producer table (the state for duplicate detection) was evicted from memory, and
   * can't be reloaded from the local log. The callback must seal the segment. That solves the
   * problem, because the next segment can load the table from any replica.
   */
  onUnreadable: () => void;
  /** Returns the offset at which the last seal with possible data loss ended, or 0. */
  lastLossOffset: () => number;
  /** Whether the topic currently uses `LogAppendTime`. Default: false. */
  hasAppendTime?: () => boolean;
  /** Returns the topic's current metadata, or `undefined` if it is deleted. */
  topic: () => Pick<TopicInfo, "mirror" | "name" | "partitions"> | undefined;
  /** Default: {@link TABLE_EVERY_BYTES}. */
  tableEveryBytes?: number | undefined;
  /** Default: {@link ABORT_BATCH_SIZE}. */
  abortBatchSize?: number;
}

/** The offset of a batch's first message in the partition, or the error that rejected the batch. */
export type BatchResult = number | StampedResult | Error;

/** The result for a batch that was stamped with the log append time. */
export interface StampedResult {
  readonly offset: number;
  /** Milliseconds since the Unix epoch. For a duplicate, the timestamp of the stored batch. */
  readonly appendMs: number;
}

/**
 * Callbacks for an append of batches, as in `SegmentWriter.appendAtomically`. The argument of
 * `resolve` is meaningless.
 */
export interface BatchesWaiter extends AppendWaiter {
  /** One result per batch. ⛔ Valid only after `resolve` is called. */
  results: readonly BatchResult[];
}

/** Queries the coordinator for the transaction that a producer's first batch belongs to. */
export type VerifyTransaction = (batch: SequencedBatch) => Promise<TransactionNumber>;

/** Owns the producer table of one open segment on its leader. Created by `OpenSegment`. */
export class BatchAppender {
  /**
   * Who has sent batches to the segment. One Kafka client suffices for `kafka`. Only this class
   * sets it.
   */
  producers: "none" | "kafka" | "others" = "none";
  readonly #deps: BatchAppenderDeps;
  readonly #intervalBytes: number;
  /** `null` if not loaded. */
  #table: ProducerTable | null = null;
  #loading: Promise<void> | null = null;
  /** The writer's rollback count when the table was loaded. */
  #rollbacks = 0;
  /** Payload bytes of the log when the table was last written. */
  #writtenAtBytes = -Infinity;
  /** When the table was last written, or `null` if this process hasn't written it. */
  #writtenMs: number | null = null;
  /** When the table was last used. No batch in the log is newer. */
  #usedMs = -Infinity;
  /** Whether the budget has evicted the table. */
  #isDropped = false;
  /** The size and time of the last report to the budget. */
  #reportedBytes = 0;
  #reportedMs = -Infinity;
  #isClosed = false;
  /**
   * The aborts since the last record that listed a full set of ranges, or `null` if there are none.
   */
  #recentAborts: AbortList | null = null;

  constructor(deps: BatchAppenderDeps) {
    this.#deps = deps;
    this.#intervalBytes = deps.tableEveryBytes ?? TABLE_EVERY_BYTES;
  }

  /**
   * Appends batches in order, and resolves with one result per batch when they are committed.
   * Writes the offset, leader epoch and timestamp into `records`. The caller may reuse that buffer
   * as soon as this method returns.
   *
   * @throws the errors of `SegmentWriter.appendAtomically`.
   */
  async append(records: RecordBatch): Promise<readonly BatchResult[]> {
    const isSequenced = hasSequences(records.bytes);
    let wait = this.#mustWait(isSequenced);
    if (wait !== null) records = { ...records, bytes: records.bytes.slice() };
    for (; wait !== null; wait = this.#mustWait(isSequenced)) await wait;
    return await this.#appendNow(records, isSequenced);
  }

  /**
   * Like {@link append}, but reports the outcome to `caller` instead of allocating a promise.
   * Returns false, with no effect, if the batches can't be appended immediately.
   *
   * @param rollbacks For batches that must not be stored without their predecessors. Pass the count
   * of failed writes (`SegmentWriter.rollbacks`) from when the predecessors were appended. If it
   * has changed, the log may have discarded them, and this method returns false.
   */
  maybeAppendFor(caller: BatchesWaiter, records: RecordBatch, rollbacks?: number): boolean {
    const { writer } = this.#deps;
    const now = writer.rollbacks;
    const isSequenced = hasSequences(records.bytes);
    const hasProducerState = this.#table !== null && this.#rollbacks === now;
    const isReady = writer.isActiveLeader && !writer.mustWaitForStore && now >= 0 &&
      now === (rollbacks ?? now) && (hasProducerState || !isSequenced);
    try {
      if (isReady) this.#appendFor(caller, records, { isSequenced });
    } catch (error) {
      caller.reject(error);
    }
    return isReady;
  }

  /**
   * Appends records that a mirror has fetched from its source cluster, without changing their
   * offsets. They are batches, and gap records that stand for offsets that the source lacks.
   * Resolves when the log has accepted the records and copied their bytes. The promise `committed`
   * in the result resolves when they are committed.
   *
   * @throws {RejectedError} if the topic is no longer mirrored, or if the log doesn't end at
   * `offset`. A repeated call therefore can't append the records twice.
   * @throws the errors of `SegmentWriter.appendAtomically`. `committed` can reject with them too.
   */
  async appendAt(offset: number, records: RecordBatch): Promise<{ committed: Promise<unknown> }> {
    const { baseOffset, topic, writer } = this.#deps;
    for (let wait = writer.mustWait(); wait !== null; wait = writer.mustWait()) await wait;
    // ⛔ MR1, MR2. No `await` may separate these checks from the append.
    if (topic()?.mirror === undefined) throw new RejectedError("the topic is no longer mirrored");
    const end = baseOffset + writer.log.endOffset;
    if (offset !== end) throw new RejectedError(`the copy ends at offset ${end}, not ${offset}`);
    writer.requireCapacityFor(records.bytes.length);
    for (const reader = new RecordReader(records.bytes); reader.next();) {
      reader.largestTimestampMs = writer.recordTimestamp(reader.largestTimestampMs);
    }
    return {
      committed: new Promise((resolve, reject) =>
        writer.appendAtomically({ resolve, reject }, records)
      ),
    };
  }

  /**
   * Appends transactional batches of one producer and epoch. If they begin a transaction in this
   * partition, `join` first verifies the transaction with its coordinator. If that fails, all
   * batches are rejected.
   *
   * @throws the errors of {@link append}, `join` and `ProducerTable.validateBegin`.
   */
  async appendInTransaction(
    records: RecordBatch,
    join: VerifyTransaction,
  ): Promise<readonly BatchResult[]> {
    const headers = headersIn(records.bytes);
    const { producerEpoch, producerId } = headers[0]!;
    let verified:
      | { transaction: TransactionNumber; table: ProducerTable; removals: number }
      | null = null;
    for (let isCopied = false;; isCopied = true) {
      const wait = this.#mustWait(true);
      if (wait === null) {
        const table = this.#table!;
        if (!headers.some((header) => table.beginsTransaction(header))) {
          return await this.#appendNow(records, true);
        }
        // Only the producer's entry shows that the transaction has ended since. It must not have
        // expired meanwhile.
        if (verified?.table === table && verified.removals === table.removals) {
          const begins = { producerId, producerEpoch, transaction: verified.transaction };
          table.validateBegin(begins);
          return await this.#appendNow(records, true, begins);
        }
      }
      if (!isCopied) records = { ...records, bytes: records.bytes.slice() };
      if (wait === null) {
        const table = this.#table!;
        const { removals } = table;
        verified = { table, removals, transaction: await join(headers[0]!) };
      } else await wait;
    }
  }

  /**
   * Ends a transaction in this partition, and resolves when the end is committed. A full disk
   * accepts this append. Kafka's commit or abort marker is written only if the transaction has
   * messages here.
   *
   * Even without messages, an internal control record is committed, for two reasons. It proves that
   * this node still leads: a deposed leader wouldn't know of messages that the next leader has
   * accepted. And it keeps a delayed batch from opening the transaction after its end.
   *
   * @throws the errors of `SegmentWriter.appendAtomically`.
   */
  async end(end: TransactionEnd): Promise<void> {
    const { clock, writer } = this.#deps;
    for (let wait = this.#mustWait(true); wait !== null; wait = this.#mustWait(true)) await wait;
    const table = this.#table!;
    const latest = table.transactionOf(end.producerId);
    const openFrom = latest?.openFrom ?? null;
    const hasEnded = latest !== null &&
      (latest.number > end.transaction || (latest.number === end.transaction && openFrom === null));
    if (hasEnded) return await writer.allCommitted();
    // An earlier transaction of this producer may still be open here (`isEarlier`), if its commit
    // or abort marker was lost in a failover with data loss. The outcome in `end` may not be its
    // outcome. If the earlier transaction also has an older producer epoch (`isHanging`), it stays
    // open until an administrator resolves it.
    const isEarlier = latest !== null && openFrom !== null && latest.number < end.transaction &&
      latest.number !== UNKNOWN_TRANSACTION;
    const isHanging = isEarlier && latest.epoch < end.producerEpoch;
    const rejection = isHanging || this.#isTableDue ? this.#writeTable({ isUrgent: true }) : null;
    if (rejection !== null) await rejection; // throws
    if (isHanging) return await writer.allCommitted();
    const ended = { ...end, producerEpoch: Math.max(end.producerEpoch, latest?.epoch ?? 0) };
    const position = writer.log.endPosition;
    const committed = this.#appendEnd(ended, { openFrom, isEarlier });
    if (writer.log.endPosition !== position) {
      table.recordTransaction(ended, { openFrom: null, nowMs: clock.nowMs() });
    } else this.#recentAborts = null;
    this.#markUsed();
    await committed;
  }

  #appendEnd(
    end: TransactionEnd,
    { isEarlier, openFrom }: { openFrom: number | null; isEarlier: boolean },
  ): Promise<number> {
    const { baseOffset, clock, crc32c, number: leaderEpoch, writer } = this.#deps;
    const { control, log } = writer;
    const offset = baseOffset + log.endOffset;
    let transactions = {
      ...control.transactions,
      firstUnstableOffset: this.#table!.firstUnstableOffset(end.producerId),
    };
    let aborts: AbortList | null = null;
    // ⛔ In the same epoch, this transaction has continued the earlier one. Its commit must not
    // reveal that part.
    const unknownEnd = isEarlier ? this.#deps.lastLossOffset() : 0;
    const last = end.isCommit ? unknownEnd - 1 : offset;
    if (openFrom !== null && openFrom <= last) {
      aborts = this.#abortListWith({ producerId: end.producerId, first: openFrom, last });
      const abortedFrom = Math.min(openFrom, transactions.abortedFrom ?? Infinity);
      transactions = { ...transactions, abortedFrom, abortsAt: log.endPosition };
    }
    const record = encodeStep(control, { step: { ...end, isBegin: false, aborts }, transactions });
    if (openFrom === null) return writer.appendStep(record, null);
    const timestampMs = Math.round(clock.wallMs());
    const marker = new RecordBatchBuilder(0);
    // Don't advance the segment's maximum timestamp: a lookup by timestamp must find a message.
    marker.addBatch(encodeMarker(end, { offset, timestampMs, leaderEpoch, crc32c }), {
      messages: 1,
      isBlank: true,
      timestampMs: writer.timestampMsMax,
    });
    return writer.appendStep(record, marker);
  }

  /** Returns the abort list for the next abort record. */
  #abortListWith(range: AbortedRange): AbortList {
    const single = { ranges: [range], beforeAt: this.#deps.writer.control.transactions.abortsAt };
    const recent = this.#recentAborts;
    const all = recent === null ? single : { ...recent, ranges: [...recent.ranges, range] };
    const isFull = all.ranges.length >= (this.#deps.abortBatchSize ?? ABORT_BATCH_SIZE);
    this.#recentAborts = isFull ? null : all;
    return isFull ? all : single;
  }

  /** Describes all producers of the partition. */
  async describe(): Promise<ProducerDescription[]> {
    for (let wait = this.#loadIfNeeded(); wait !== null; wait = this.#loadIfNeeded()) await wait;
    const producers = this.#table!.describe(this.#deps.clock.nowMs());
    // Write a snapshot of the producer table if one is due. Loading the table above may have
    // replayed many batches since the last snapshot. On an idle partition no append triggers a
    // snapshot, so each later load would replay the same batches again.
    this.maintain();
    return producers;
  }

  /**
   * Describes the producer of the oldest open transaction. `null` if there is none, or the table
   * isn't loaded.
   */
  describeOldest(): ProducerDescription | null {
    return this.#table?.describeOldest(this.#deps.clock.nowMs()) ?? null;
  }

  #mustWait(isSequenced: boolean): Promise<void> | null {
    return this.#deps.writer.mustWait() ?? (isSequenced ? this.#loadIfNeeded() : null);
  }

  #appendNow(
    records: RecordBatch,
    isSequenced: boolean,
    begins?: ProducerTransaction,
  ): Promise<readonly BatchResult[]> {
    return new Promise((resolve, reject) => {
      const caller = { results: [], resolve: () => resolve(caller.results), reject };
      this.#appendFor(caller, records, { begins, isSequenced });
    });
  }

  /**
   * ⛔ Don't await between the last check of the table and the append: the table must match the log.
   */
  #appendFor(
    caller: BatchesWaiter,
    records: RecordBatch,
    { begins, isSequenced }: { begins?: ProducerTransaction | undefined; isSequenced: boolean },
  ): void {
    const { writer } = this.#deps;
    const topic = this.#deps.topic();
    requireUnmirrored(topic);
    assert(
      !isSequenced || this.#rollbacks === writer.rollbacks,
      "S1: the producer table has no batch that the log has rolled back",
    );
    writer.requireCapacityFor(records.bytes.length);
    const rejection = isSequenced && this.#isTableDue ? this.#writeTable() : null;
    if (rejection !== null) return pass(rejection, caller);
    const { results, accepted } = this.#validateAll(records, topic?.partitions.length);
    caller.results = results;
    const before = writer.log.endPosition;
    if (accepted.count === 0) this.#acknowledgeDuplicates(caller);
    else if (begins === undefined) writer.appendAtomically(caller, accepted);
    else pass(this.#appendFirst(accepted, begins), caller);
    if (writer.log.endPosition === before) this.#table?.undo();
    else this.#table?.commit();
    if (isSequenced) this.#markUsed();
  }

  /**
   * A duplicate is acknowledged once the original is committed, which precedes the current log end.
   */
  #acknowledgeDuplicates(caller: BatchesWaiter): void {
    const { writer } = this.#deps;
    const originals = writer.allCommitted();
    const { acceptedPosition } = writer;
    originals.then(() => {
      assert(
        writer.committed.position >= acceptedPosition,
        "a duplicate is acknowledged only after the original is committed",
      );
      const hasGap = caller.results.some((result) => result instanceof OutOfOrderSequenceError);
      if (hasGap) pass(this.#confirmLeadership(), caller);
      else caller.resolve(0);
    }, (error) => caller.reject(error));
  }

  /**
   * ⛔ Call it before reporting a sequence gap, unless a commit has proved the leadership. A deposed
   * leader lacks the batches that its successor has stored. It would reject the producer's next
   * batch, and that error can be fatal for the producer.
   */
  async #confirmLeadership(): Promise<void> {
    if (await this.#deps.writer.confirmHighWatermark(() => true)) return;
    throw new NotLeaderError("this node may no longer lead the partition");
  }

  #appendFirst(batches: RecordBatch, begins: ProducerTransaction): Promise<number> {
    const latest = this.#table!.transactionOf(begins.producerId);
    assert(
      latest === null || (latest.openFrom === null && latest.number < begins.transaction),
      "T5: a batch opens only a transaction that is newer than the last ended one",
    );
    const { baseOffset, clock, writer } = this.#deps;
    const { control, log } = writer;
    const { endPosition: position } = log;
    const openFrom = baseOffset + log.endOffset;
    const transactions = {
      ...control.transactions,
      firstUnstableOffset: this.#table!.firstUnstableOffset() ?? openFrom,
    };
    const record = encodeStep(control, {
      step: { ...begins, isBegin: true, aborts: null },
      transactions,
    });
    const committed = writer.appendStep(record, batches);
    if (log.endPosition === position) return committed;
    this.#table!.recordTransaction(begins, { openFrom, nowMs: clock.nowMs() });
    return committed;
  }

  /**
   * Writes a new snapshot of the producer table to the log, if the segment already has one and the
   * next is due, for example because the log has grown. That bounds the replay which rebuilds the
   * table after a failover. It is called several times per second while the segment is busy,
   * because batches of non-idempotent producers also lengthen that replay.
   */
  async maintain(): Promise<void> {
    const { writer } = this.#deps;
    if (writer.control.tableAt === null || !this.#isTableDue) return;
    try {
      for (let wait = this.#loadIfNeeded(); wait !== null; wait = this.#loadIfNeeded()) await wait;
      writer.ensureWritable();
      await this.#writeTable();
    } catch {
      // Either the next call retries, or the segment is closed.
    }
  }

  /**
   * Writes a snapshot of the producer table to this segment, unless it already has one, and
   * resolves when that is committed. The table can then be rebuilt without any earlier segment.
   * Called before the segment with the last snapshot is deleted, and when a transaction may be
   * open. An empty table is written only if a transaction may be open, or if `evenIfEmpty` is set.
   */
  async carryOver({ evenIfEmpty = false } = {}): Promise<void> {
    const { clock, writer } = this.#deps;
    for (let wait = this.#loadIfNeeded(); wait !== null; wait = this.#loadIfNeeded()) await wait;
    this.#table!.expire(clock.nowMs());
    const isUrgent = writer.control.transactions.firstUnstableOffset !== null;
    if ((this.#table!.size > 0 || isUrgent || evenIfEmpty) && writer.control.tableAt === null) {
      const rejection = this.#writeTable({ isUrgent });
      if (rejection !== null) await rejection; // throws
    }
    await writer.allCommitted();
  }

  /** Expires idle producers. Called periodically, so it also covers partitions without appends. */
  check(): void {
    const table = this.#table;
    if (table === null) return;
    table.maybeExpire(this.#deps.clock.nowMs());
    this.#deps.budget.updateSize(this, table);
  }

  /**
   * Evicts the producer table from memory, and returns whether it did. Called by `ProducerBudget`.
   * The table is retained in these cases:
   *
   * - Appends are in flight. Reloading the table would wait for a disk that may be stalled.
   * - A transaction is open. Reports and alerts detect hanging transactions only in loaded tables.
   * - The table is large, and no snapshot records yet which user owns its newer producers.
   */
  maybeDropTable(): boolean {
    const { control, isQuiescent } = this.#deps.writer;
    if (!isQuiescent || control.transactions.firstUnstableOffset !== null) return false;
    if (this.#table?.unsavedTags && this.#table.size > UNTAGGED_PRODUCERS_MAX) {
      this.#maybeSaveTags();
      return false;
    }
    this.#isDropped ||= this.#table !== null;
    this.#table = null;
    return true;
  }

  /**
   * Schedules a snapshot of the producer table, unless one was written within `TAGS_SAVE_MS_MIN`.
   * Only snapshots store the *tags*, which record the user that owns each producer. If the table
   * were dropped from memory without a snapshot, its newer producers would be reloaded untagged,
   * and count as one user's. One user's many producers could then push out those of another.
   */
  #maybeSaveTags(): void {
    const { clock } = this.#deps;
    if (clock.nowMs() - (this.#writtenMs ?? -Infinity) < TAGS_SAVE_MS_MIN) return;
    this.#writtenAtBytes = -Infinity;
    // Defer the write, because it calls the budget, and the budget is the current caller.
    clock.soon(() => {
      void this.maintain();
    });
  }

  /** Removes the table from the budget. Called when the segment ends. */
  close(): void {
    this.#isClosed = true;
    this.#deps.budget.remove(this);
  }

  #markUsed(): void {
    const table = this.#table;
    const nowMs = this.#deps.clock.nowMs();
    this.#usedMs = nowMs;
    if (table === null || this.#isClosed) return;
    const isSame = table.memoryBytes === this.#reportedBytes;
    if (isSame && nowMs - this.#reportedMs < USE_REPORT_MS) return;
    this.#reportedBytes = table.memoryBytes;
    this.#reportedMs = nowMs;
    this.#deps.budget.markUsed(this, table);
  }

  get #isTableDue(): boolean {
    const { control, log } = this.#deps.writer;
    const unsaved = this.#table?.unsavedTags ?? 0;
    if (unsaved >= UNTAGGED_PRODUCERS_MAX && unsaved >= UNSAVED_TAGS_RATIO * this.#table!.size) {
      return true;
    }
    // Without a new snapshot, the next leader would load all expired producers again.
    const expiries = this.#table?.unsavedExpiries ?? 0;
    if (expiries >= UNSAVED_EXPIRIES_MIN && 2 * expiries >= this.#table!.size) return true;
    // The next leader takes the producers' ages from the snapshot. With one per segment, they would
    // never advance.
    const ageMs = this.#usedMs - (this.#writtenMs ?? this.#usedMs);
    return control.tableAt === null || ageMs > TABLE_AGE_MS_MAX ||
      log.payloadBytes - this.#writtenAtBytes >= this.#intervalBytes;
  }

  /**
   * Returns a promise if the table must be loaded first. The table may be stale again when the
   * promise resolves.
   */
  #loadIfNeeded(): Promise<void> | null {
    const { writer } = this.#deps;
    const rollbacks = writer.recordRollback();
    // ⛔ The log has rolled back batches that the table includes. Their retries would be treated as
    // duplicates.
    if (rollbacks !== this.#rollbacks) {
      this.#table = null;
      this.#recentAborts = null;
    }
    this.#rollbacks = rollbacks;
    if (this.#table !== null) return null;
    this.#loading ??= this.#load().finally(() => this.#loading = null);
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { baseOffset, clock, inherited, writer } = this.#deps;
    const { control: { tableAt }, log } = writer;
    if (tableAt === null) this.#table = await inherited();
    else {
      await log.sync();
      const durable = new BoundedLog(log, log.durablePosition);
      // The log has no last-use times. If each load reset them, producers in a frequently evicted
      // table would never expire.
      const nowMs = this.#isDropped ? this.#usedMs : clock.nowMs();
      const tableMs = this.#isDropped ? this.#writtenMs ?? nowMs : nowMs;
      this.#table = await replayProducers(durable, { tableAt, baseOffset, nowMs, tableMs })
        .catch((error) => {
          this.#deps.onUnreadable();
          throw new SegmentClosedError(`failed to reload the producer state: ${error.message}`);
        });
      // A new snapshot persists the producers' ages and shortens the next load.
      const isOld = clock.nowMs() - (this.#writtenMs ?? -Infinity) >= SWEEP_MS;
      const isLongReplay = log.payloadBytes - this.#writtenAtBytes > this.#table.memoryBytes;
      if (this.#isDropped && (isOld || isLongReplay)) this.#writtenAtBytes = -Infinity;
    }
    this.#isDropped = false;
    this.#markUsed();
  }

  /** Writes a snapshot. Returns `null` if the log accepted it, or else a promise that rejects. */
  #writeTable({ isUrgent } = { isUrgent: false }): Promise<never> | null {
    const { clock, writer } = this.#deps;
    const nowMs = clock.nowMs();
    this.#table!.expire(nowMs);
    const before = writer.log.endPosition;
    const written = writer.appendTable(this.#table!, { isUrgent, nowMs });
    if (writer.log.endPosition === before) return written as Promise<never>;
    // If the write fails, the appends that follow it fail with the same error.
    written.catch(() => {});
    this.#writtenAtBytes = writer.log.payloadBytes;
    this.#writtenMs = nowMs;
    this.#table!.unsavedTags = 0;
    this.#table!.unsavedExpiries = 0;
    this.#markUsed();
    return null;
  }

  /**
   * Validates each batch, and returns those to append. They are a view of `records` unless a batch
   * is skipped.
   */
  #validateAll(
    records: RecordBatch,
    partitionCount: number | undefined,
  ): { results: readonly BatchResult[]; accepted: RecordBatch } {
    const { baseOffset, clock, crc32c, hasAppendTime, number: leaderEpoch, writer } = this.#deps;
    const nowMs = clock.nowMs();
    const appendMs = hasAppendTime?.() ? Math.round(clock.wallMs()) : -1;
    const reader = new RecordReader(records.bytes);
    const { bytes } = records;
    let results: readonly BatchResult[] = NO_ITEMS;
    const slices: Uint8Array[] = [];
    let count = 0;
    let start = 0;
    while (reader.next()) {
      if (this.producers !== "kafka") {
        this.producers = isKafkaProduced(bytes, reader.start) ? "kafka" : "others";
      }
      const offset = baseOffset + writer.log.endOffset + count;
      if (appendMs >= 0) {
        setLogAppendTime(bytes, { at: reader.start, end: reader.end, appendMs }, crc32c);
        reader.largestTimestampMs = appendMs;
      }
      const arrival = { offset, nowMs, partitionCount, tryAdmit: this.#tryAdmit };
      const result = this.#validateBatch(reader, arrival);
      if (appendMs < 0 || typeof result !== "number") results = withItem(results, result);
      else if (result === offset) results = withItem(results, { offset, appendMs });
      else results = withItem(results, this.#duplicateResult(reader, result));
      if (result === offset) {
        assignBatch(bytes, { baseOffset: offset, leaderEpoch, at: reader.start });
        reader.largestTimestampMs = writer.recordTimestamp(reader.largestTimestampMs);
        count += reader.positions;
      } else {
        if (reader.recordStart > start) slices.push(bytes.subarray(start, reader.recordStart));
        start = reader.end;
      }
    }
    const taken = start === 0 ? bytes : joinBytes([...slices, bytes.subarray(start)]);
    return { results, accepted: { bytes: taken, count, entryCount: count } };
  }

  #duplicateResult({ bytes, start }: RecordReader, offset: number): BatchResult {
    const appendMs = this.#table!.appendMsOf(decodeBatchHeader(bytes, start));
    return appendMs < 0 ? offset : { offset, appendMs };
  }

  /** The name of the topic, for the budget. It is empty if the topic is deleted. */
  get topicName(): string {
    return this.#deps.topic()?.name ?? "";
  }

  readonly #tryAdmit = (tag: number): boolean => this.#deps.budget.tryAdmit(this, tag);

  #validateBatch(reader: RecordReader, at: Parameters<ProducerTable["accept"]>[1]): number | Error {
    if (!isSequencedBatch(reader.bytes, reader.start)) return at.offset;
    try {
      return this.#table!.accept(decodeBatchHeader(reader.bytes, reader.start), at);
    } catch (error) {
      return error as Error;
    }
  }
}

function pass(committed: Promise<unknown>, caller: BatchesWaiter): void {
  committed.then(() => caller.resolve(0), (error) => caller.reject(error));
}

/** Whether any of the batches has a sequence number. */
function hasSequences(bytes: Uint8Array): boolean {
  const reader = new RecordReader(bytes);
  while (reader.next()) if (isSequencedBatch(bytes, reader.start)) return true;
  return false;
}

function headersIn(bytes: Uint8Array): SequencedBatch[] {
  const headers: SequencedBatch[] = [];
  const reader = new RecordReader(bytes);
  while (reader.next()) headers.push(decodeBatchHeader(bytes, reader.start));
  return headers;
}

/**
 * Loads the initial producer table of a new segment.
 *
 * @throws {UnavailableError} if no replica is readable. Without the table, a duplicate would be
 * stored again.
 */
export async function inheritedProducers(
  deps: InheritedDeps,
  target: SegmentTarget,
): Promise<ProducerTable> {
  const table = await readInherited(deps, target, {
    what: "producer state",
    segmentIn: ({ producersSegment }) => producersSegment,
    readLocalLog: (log, sealed) => readProducers(log, { ...sealed, nowMs: deps.clock.nowMs() }),
    readRemote: (node, sealedTarget, sealed) => deps.link.producers(node, sealedTarget, sealed),
    readSalvaged: deps.salvagedProducers,
  });
  return table ?? new ProducerTable();
}
