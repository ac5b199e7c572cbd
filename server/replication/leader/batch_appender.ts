/**
 * Appends record batches to an open segment, and recognizes those that it has already. Begins and
 * ends their transactions.
 *
 * ⛔ What is known of producers follows from the log alone. Each segment has a record with the table of producers before
 * its first batch that has a sequence number, and another one after every 16 MiB. The last one and the records behind
 * it are the table (`read_producers.ts`). So a leader never knows more than the next one will,
 * and it can drop an idle table (`producer_budget.ts`).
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
import { type Clock, joinBytes, NO_ITEMS, withItem } from "../../../world/mod.ts";
import {
  type ProducerDescription,
  SegmentClosedError,
  type TransactionEnd,
  type TransactionNumber,
} from "../../common/mod.ts";
import {
  assignBatch,
  decodeBatchHeader,
  encodeMarker,
  isSequencedBatch,
  stampBatch,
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
import { type InheritedParts, readInherited } from "./inherited.ts";
import type { ProducerBudget } from "./producer_budget.ts";
import type { SegmentWriter } from "./segment_writer.ts";

/** After so many payload bytes the table is written again: a takeover reads what follows it. */
const TABLE_EVERY_BYTES = 16 * 1024 * 1024;

/** After so many aborts one record repeats their ranges, so that readers needn't read each of the others. */
const ABORT_BATCH_SIZE = 256;

/** A table in use reports to the budget at least this often, in milliseconds. It also reports each change of its size. */
const USE_REPORT_MS = 1000;

/** A table up to this size may be dropped without saving its producers' tags. It is far below the size that evicts. */
export const UNTAGGED_PRODUCERS_MAX = 1000;
/** Above that size, the table is written when this share of its tags is unsaved. A takeover loses at most those. */
const UNSAVED_TAGS_SHARE = 1 / 8;
/** Minimum time between a table record and one that only saves the producers' tags, in milliseconds. */
export const TAGS_SAVE_MS_MIN = 60_000;

/** What a segment needs to append batches. */
export interface BatchAppenderParts {
  writer: SegmentWriter;
  /** The segment's number. */
  number: number;
  /** Offset of the segment's first message in the partition. */
  baseOffset: number;
  clock: Clock;
  crc32c: Crc32c;
  budget: Pick<ProducerBudget, "updateSize" | "markUsed" | "remove">;
  /** Finds what is known of producers at the end of the segment before this one. */
  inherited: () => Promise<ProducerTable>;
  /** A dropped table can't be read from this node's log. Seal the segment: the next one asks the other replicas, too. */
  onUnreadable: () => void;
  /** Whether batches get this node's time now. Default: never. */
  hasAppendTime?: () => boolean;
  /** Default: {@link TABLE_EVERY_BYTES}. */
  tableEveryBytes?: number | undefined;
  /** Default: {@link ABORT_BATCH_SIZE}. */
  abortBatchSize?: number;
}

/** The offset of a batch's first message in the partition, or why the batch was refused. */
export type BatchResult = number | StampedResult | Error;

/** The offset, for a batch that has got the leader's time. */
export interface StampedResult {
  readonly offset: number;
  /** Milliseconds since 1970. For a repetition that of the stored batch. */
  readonly appendMs: number;
}

/** Waits for batches without a promise, as a caller of `SegmentWriter.appendWhole` does. The offset that it is told means nothing. */
export interface BatchesWaiter extends AppendWaiter {
  /** One for each batch. ⛔ They count only when it is resolved. */
  answers: readonly BatchResult[];
}

/** Asks the coordinator which transaction a producer's first batch belongs to. */
export type VerifyTransaction = (batch: SequencedBatch) => Promise<TransactionNumber>;

/** One per open segment that this node leads. */
export class BatchAppender {
  readonly #parts: BatchAppenderParts;
  readonly #everyBytes: number;
  /** `null`: not known now. */
  #table: ProducerTable | null = null;
  #loading: Promise<void> | null = null;
  /** How often the log had taken records back when the table was made. */
  #takenBack = 0;
  /** Payload bytes of the log when the table was last written. */
  #writtenAtBytes = -Infinity;
  /** When the table was last written; `null`: not by this process. */
  #writtenMs: number | null = null;
  /** When the table was last used. No batch in the log is newer. */
  #usedMs = -Infinity;
  /** Whether the budget has dropped the table. */
  #isDropped = false;
  /** What the budget was last told. */
  #reportedBytes = 0;
  #reportedMs = -Infinity;
  #isClosed = false;
  /** The aborts since the last record that repeats many; `null`: none. */
  #recentAborts: AbortList | null = null;

  constructor(parts: BatchAppenderParts) {
    this.#parts = parts;
    this.#everyBytes = parts.tableEveryBytes ?? TABLE_EVERY_BYTES;
  }

  /**
   * Appends batches in order. Resolves when they are committed, with an answer for each. Offset, leader epoch and timestamp are written into `records`, which
   * the caller may reuse after the first wait.
   *
   * @throws errors like `SegmentWriter.appendWhole`.
   */
  append(records: RecordBatch): Promise<readonly BatchResult[]> {
    const isSequenced = hasSequences(records.bytes);
    try {
      const wait = this.#mustWait(isSequenced);
      if (wait === null) return this.#appendNow(records, isSequenced);
      const own = { ...records, bytes: records.bytes.slice() };
      return this.#appendAfter(wait, own, isSequenced);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * The same without a promise, if the batches go to the log now. Otherwise it returns false, and has done nothing.
   *
   * @param takenBack If they must come behind earlier ones: `SegmentWriter.takenBack` when the log had those.
   */
  maybeAppendFor(caller: BatchesWaiter, records: RecordBatch, takenBack?: number): boolean {
    const { writer } = this.#parts;
    const now = writer.takenBack;
    const isSequenced = hasSequences(records.bytes);
    const knowsProducers = this.#table !== null && this.#takenBack === now;
    const isReady = writer.mayBeEnd && !writer.mustWaitForStore && now >= 0 &&
      now === (takenBack ?? now) && (knowsProducers || !isSequenced);
    try {
      if (isReady) this.#appendFor(caller, records, { isSequenced });
    } catch (error) {
      caller.reject(error);
    }
    return isReady;
  }

  async #appendAfter(
    wait: Promise<void>,
    records: RecordBatch,
    isSequenced: boolean,
  ): Promise<readonly BatchResult[]> {
    for (let next: Promise<void> | null = wait; next !== null;) {
      await next;
      next = this.#mustWait(isSequenced);
    }
    return await this.#appendNow(records, isSequenced);
  }

  /**
   * The same for transactional batches of one producer and epoch. If they begin a transaction, the coordinator is asked
   * first. ⛔ If that fails, all of them are refused: an unknown producer may begin with any sequence number.
   *
   * @throws also what `join` throws, and `ProducerTable.mustBeAbleToBegin`.
   */
  async appendInTransaction(
    records: RecordBatch,
    join: VerifyTransaction,
  ): Promise<readonly BatchResult[]> {
    const headers = headersIn(records.bytes);
    const { producerEpoch, producerId } = headers[0]!;
    let transaction: TransactionNumber | null = null;
    for (let isCopied = false;; isCopied = true) {
      const wait = this.#mustWait(true);
      if (wait === null) {
        const table = this.#table!;
        if (!headers.some((header) => table.isFirst(header))) {
          return await this.#appendNow(records, true);
        }
        if (transaction !== null) {
          const begins = { producerId, producerEpoch, transaction };
          table.mustBeAbleToBegin(begins);
          return await this.#appendNow(records, true, begins);
        }
      }
      if (!isCopied) records = { ...records, bytes: records.bytes.slice() };
      if (wait === null) transaction = await join(headers[0]!);
      else await wait;
    }
  }

  /**
   * Ends a transaction, with a marker if it has messages here. Resolves when that is committed. A full disk takes it.
   *
   * ⛔ Also without messages it takes a committed record to say "done". A leader that was replaced knows of no open
   * transaction, though the next one does. And the record keeps a late batch from opening it.
   *
   * @throws errors like `SegmentWriter.appendWhole`.
   */
  async end(end: TransactionEnd): Promise<void> {
    const { clock, writer } = this.#parts;
    for (let wait = this.#mustWait(true); wait !== null; wait = this.#mustWait(true)) await wait;
    const table = this.#table!;
    const known = table.transactionOf(end.producerId);
    const openFrom = known?.openFrom ?? null;
    const hasEnded = known !== null &&
      (known.number > end.transaction || (known.number === end.transaction && openFrom === null));
    if (hasEnded) return await writer.allCommitted();
    // A seal has lost the end of an earlier one. It stays open for an administrator: its outcome may be another one.
    const isHanging = known !== null && openFrom !== null && known.number < end.transaction &&
      known.epoch < end.producerEpoch;
    const refused = isHanging || this.#isTableDue ? this.#writeTable({ isUrgent: true }) : null;
    if (refused !== null) await refused; // throws
    if (isHanging) return await writer.allCommitted();
    const ended = { ...end, producerEpoch: Math.max(end.producerEpoch, known?.epoch ?? 0) };
    const position = writer.log.endPosition;
    const committed = this.#appendEnd(ended, openFrom);
    if (writer.log.endPosition !== position) {
      table.recordTransaction(ended, { openFrom: null, nowMs: clock.nowMs() });
    } else this.#recentAborts = null;
    this.#markUsed();
    await committed;
  }

  #appendEnd(end: TransactionEnd, openFrom: number | null): Promise<number> {
    const { baseOffset, clock, crc32c, number: leaderEpoch, writer } = this.#parts;
    const { control, log } = writer;
    const offset = baseOffset + log.endOffset;
    let transactions = {
      ...control.transactions,
      firstUnstableOffset: this.#table!.firstUnstableOffset(end.producerId),
    };
    let aborts: AbortList | null = null;
    if (openFrom !== null && !end.isCommit) {
      aborts = this.#listWith({ producerId: end.producerId, first: openFrom, last: offset });
      const abortedFrom = Math.min(openFrom, transactions.abortedFrom ?? Infinity);
      transactions = { ...transactions, abortedFrom, abortsAt: log.endPosition };
    }
    const record = encodeStep(control, { step: { ...end, isBegin: false, aborts }, transactions });
    if (openFrom === null) return writer.appendStep(record, null);
    const timestampMs = Math.round(clock.wallMs());
    const marker = new RecordBatchBuilder(0);
    // The segment's largest time stays that of a message: a search by time must find one.
    marker.addBatch(encodeMarker(end, { offset, timestampMs, leaderEpoch, crc32c }), {
      messages: 1,
      isBlank: true,
      timestampMs: writer.timestampMsMax,
    });
    return writer.appendStep(record, marker);
  }

  /** The list for the record of the next abort. */
  #listWith(range: AbortedRange): AbortList {
    const alone = { ranges: [range], beforeAt: this.#parts.writer.control.transactions.abortsAt };
    const recent = this.#recentAborts;
    const all = recent === null ? alone : { ...recent, ranges: [...recent.ranges, range] };
    const isFull = all.ranges.length >= (this.#parts.abortBatchSize ?? ABORT_BATCH_SIZE);
    this.#recentAborts = isFull ? null : all;
    return isFull ? all : alone;
  }

  /** All producers that the partition knows. */
  async describe(): Promise<ProducerDescription[]> {
    for (let wait = this.#mustLoad(); wait !== null; wait = this.#mustLoad()) await wait;
    const producers = this.#table!.describe(this.#parts.clock.nowMs());
    // A reload may have made the table due. No append may follow, and then each call would replay the same batches.
    this.maintain();
    return producers;
  }

  /** The producer of the oldest open transaction; `null`: there is none, or the table wasn't read yet. */
  describeOldest(): ProducerDescription | null {
    return this.#table?.describeOldest(this.#parts.clock.nowMs()) ?? null;
  }

  #mustWait(isSequenced: boolean): Promise<void> | null {
    return this.#parts.writer.mustWait() ?? (isSequenced ? this.#mustLoad() : null);
  }

  #appendNow(
    records: RecordBatch,
    isSequenced: boolean,
    begins?: ProducerTransaction,
  ): Promise<readonly BatchResult[]> {
    return new Promise((resolve, reject) => {
      const caller = { answers: [], resolve: () => resolve(caller.answers), reject };
      this.#appendFor(caller, records, { begins, isSequenced });
    });
  }

  /** ⛔ Nothing is awaited between the last look at the table and the append: the table and the log must agree. */
  #appendFor(
    caller: BatchesWaiter,
    records: RecordBatch,
    { begins, isSequenced }: { begins?: ProducerTransaction | undefined; isSequenced: boolean },
  ): void {
    const { writer } = this.#parts;
    writer.mustHaveCapacityFor(records.bytes.length);
    const refused = isSequenced && this.#isTableDue ? this.#writeTable() : null;
    if (refused !== null) return pass(refused, caller);
    const { answers, accepted } = this.#decide(records);
    caller.answers = answers;
    const before = writer.log.endPosition;
    // A repetition is answered once the first one is committed, which is before everything that is appended now.
    if (accepted.count === 0) pass(writer.allCommitted(), caller);
    else if (begins === undefined) writer.appendWhole(caller, accepted);
    else pass(this.#appendFirst(accepted, begins), caller);
    if (writer.log.endPosition === before) this.#table?.undo();
    else this.#table?.keep();
    if (isSequenced) this.#markUsed();
  }

  #appendFirst(batches: RecordBatch, begins: ProducerTransaction): Promise<number> {
    const { baseOffset, clock, writer } = this.#parts;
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
   * Called several times a second while the segment is busy. Messages without sequence numbers may follow the last
   * table, too, and a takeover would have to read them all.
   */
  async maintain(): Promise<void> {
    const { writer } = this.#parts;
    if (writer.control.tableAt === null || !this.#isTableDue) return;
    try {
      for (let wait = this.#mustLoad(); wait !== null; wait = this.#mustLoad()) await wait;
      writer.mustAccept();
      await this.#writeTable();
    } catch {
      // The next call tries again, or the segment has ended.
    }
  }

  /**
   * Writes the table into this segment: the one that has it is to be deleted, or a transaction may be open. Resolves when
   * it is committed. `evenIfEmpty`: also a table without producers.
   */
  async carryOver({ evenIfEmpty = false } = {}): Promise<void> {
    const { clock, writer } = this.#parts;
    for (let wait = this.#mustLoad(); wait !== null; wait = this.#mustLoad()) await wait;
    this.#table!.forget(clock.nowMs());
    const isUrgent = writer.control.transactions.firstUnstableOffset !== null;
    if ((this.#table!.size > 0 || isUrgent || evenIfEmpty) && writer.control.tableAt === null) {
      const refused = this.#writeTable({ isUrgent });
      if (refused !== null) await refused; // throws
    }
    await writer.allCommitted();
  }

  /** Called regularly. Forgets silent producers, also in a partition that nobody writes to. */
  check(): void {
    const table = this.#table;
    if (table === null) return;
    table.maybeExpire(this.#parts.clock.nowMs());
    this.#parts.budget.updateSize(this, table);
  }

  /**
   * Called by the budget. ⛔ The table stays while appends are in flight: the next batch would wait for a disk that may hang.
   * It also stays while a transaction is open: reports and alerts find a hanging transaction only in a loaded table.
   */
  maybeDropTable(): boolean {
    const { control, isQuiescent } = this.#parts.writer;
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
   * ⛔ Only a table record has the tags. A reload without it would put the new producers of all users into one share, where
   * one user's can evict those of others.
   */
  #maybeSaveTags(): void {
    const { clock } = this.#parts;
    if (clock.nowMs() - (this.#writtenMs ?? -Infinity) < TAGS_SAVE_MS_MIN) return;
    this.#writtenAtBytes = -Infinity;
    // Not in this turn: a write reports to the budget, which is the caller.
    clock.soon(() => void this.maintain());
  }

  /** The segment has ended, so its table leaves the budget. */
  close(): void {
    this.#isClosed = true;
    this.#parts.budget.remove(this);
  }

  #markUsed(): void {
    const table = this.#table, nowMs = this.#usedMs = this.#parts.clock.nowMs();
    if (table === null || this.#isClosed) return;
    const isSame = table.memoryBytes === this.#reportedBytes;
    if (isSame && nowMs - this.#reportedMs < USE_REPORT_MS) return;
    this.#reportedBytes = table.memoryBytes;
    this.#reportedMs = nowMs;
    this.#parts.budget.markUsed(this, table);
  }

  get #isTableDue(): boolean {
    const { control, log } = this.#parts.writer, unsaved = this.#table?.unsavedTags ?? 0;
    if (unsaved >= UNTAGGED_PRODUCERS_MAX && unsaved >= UNSAVED_TAGS_SHARE * this.#table!.size) {
      return true;
    }
    return control.tableAt === null || log.payloadBytes - this.#writtenAtBytes >= this.#everyBytes;
  }

  /** Returns a promise if the table must be read first. It may be outdated again when that resolves. */
  #mustLoad(): Promise<void> | null {
    const { writer } = this.#parts;
    const takenBack = writer.recordRollback();
    // ⛔ The log has removed batches that the table has. It would take the next attempt for a repetition.
    if (takenBack !== this.#takenBack) this.#table = this.#recentAborts = null;
    this.#takenBack = takenBack;
    if (this.#table !== null) return null;
    this.#loading ??= this.#load().finally(() => this.#loading = null);
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { baseOffset, clock, inherited, writer } = this.#parts;
    const { control: { tableAt }, log } = writer;
    if (tableAt === null) this.#table = await inherited();
    else {
      await log.sync();
      const durable = new BoundedLog(log, log.durablePosition);
      // The log has no times. If producers counted as new at each load, a table that is often dropped would forget none.
      const nowMs = this.#isDropped ? this.#usedMs : clock.nowMs();
      const tableMs = this.#isDropped ? this.#writtenMs ?? nowMs : nowMs;
      this.#table = await replayProducers(durable, { tableAt, baseOffset, nowMs, tableMs })
        .catch((error) => {
          if (!this.#isDropped) throw error;
          this.#parts.onUnreadable();
          throw new SegmentClosedError(`the producers can't be read again: ${error.message}`);
        });
      // A new table record saves the ages, and shortens the next load.
      const isOld = clock.nowMs() - (this.#writtenMs ?? -Infinity) >= SWEEP_MS;
      const isFar = log.payloadBytes - this.#writtenAtBytes > this.#table.memoryBytes;
      if (this.#isDropped && (isOld || isFar)) this.#writtenAtBytes = -Infinity;
    }
    this.#isDropped = false;
    this.#markUsed();
  }

  /** Returns `null`, or a promise that rejects if the log refused the table. */
  #writeTable({ isUrgent } = { isUrgent: false }): Promise<never> | null {
    const { clock, writer } = this.#parts;
    const nowMs = clock.nowMs();
    this.#table!.forget(nowMs);
    const before = writer.log.endPosition;
    const written = writer.appendTable(this.#table!, { isUrgent, nowMs });
    if (writer.log.endPosition === before) return written as Promise<never>;
    // What is appended behind it has the same outcome.
    written.catch(() => {});
    this.#writtenAtBytes = writer.log.payloadBytes;
    this.#writtenMs = nowMs;
    this.#table!.unsavedTags = 0;
    this.#markUsed();
    return null;
  }

  /** Answers each batch, and picks those to append. They are views of `records`, unless some in between are refused. */
  #decide(records: RecordBatch): { answers: readonly BatchResult[]; accepted: RecordBatch } {
    const { baseOffset, clock, crc32c, hasAppendTime, number: leaderEpoch, writer } = this.#parts;
    const nowMs = clock.nowMs();
    const appendMs = hasAppendTime?.() ? Math.round(clock.wallMs()) : -1;
    const reader = new RecordReader(records.bytes);
    const { bytes } = records;
    let answers: readonly BatchResult[] = NO_ITEMS;
    const pieces: Uint8Array[] = [];
    let count = 0, start = 0;
    while (reader.next()) {
      const offset = baseOffset + writer.log.endOffset + count;
      if (appendMs >= 0) {
        stampBatch(bytes, { at: reader.start, end: reader.end, appendMs }, crc32c);
        reader.largestTimestampMs = appendMs;
      }
      const answer = this.#decideOne(reader, { offset, nowMs });
      if (appendMs < 0 || typeof answer !== "number") answers = withItem(answers, answer);
      else if (answer === offset) answers = withItem(answers, { offset, appendMs });
      else answers = withItem(answers, this.#repeated(reader, answer));
      if (answer === offset) {
        assignBatch(bytes, { baseOffset: offset, leaderEpoch, at: reader.start });
        reader.largestTimestampMs = writer.recordTimestamp(reader.largestTimestampMs);
        count += reader.positions;
      } else {
        if (reader.recordStart > start) pieces.push(bytes.subarray(start, reader.recordStart));
        start = reader.end;
      }
    }
    const taken = start === 0 ? bytes : joinBytes([...pieces, bytes.subarray(start)]);
    return { answers, accepted: { bytes: taken, count, entryCount: count } };
  }

  #repeated({ bytes, start }: RecordReader, offset: number): BatchResult {
    const appendMs = this.#table!.appendMsOf(decodeBatchHeader(bytes, start));
    return appendMs < 0 ? offset : { offset, appendMs };
  }

  #decideOne(reader: RecordReader, at: { offset: number; nowMs: number }): number | Error {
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
 * Returns the table for a segment that begins.
 *
 * @throws {UnavailableError} if no replica can be read now. ⛔ Without the table, a repetition would be stored twice.
 */
export async function inheritedProducers(
  parts: InheritedParts,
  target: SegmentTarget,
): Promise<ProducerTable> {
  const table = await readInherited(parts, target, {
    what: "producers",
    segmentIn: ({ producersSegment }) => producersSegment,
    here: (log, sealed) => readProducers(log, { ...sealed, nowMs: parts.clock.nowMs() }),
    there: (node, sealedTarget, sealed) => parts.link.producers(node, sealedTarget, sealed),
  });
  return table ?? new ProducerTable();
}
