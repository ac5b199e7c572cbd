/**
 * The state of a partition's idempotent producers: each one's last batches and latest transaction.
 * A leader uses it to detect duplicates, sequence gaps, and the first batch of a transaction. Pure.
 *
 * The encoding in control records and RPC responses:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | number of producers. For each: |
 * | 8 | producer id |
 * | 4 | idle time, in seconds |
 * | 2 | epoch of its batches |
 * | 1 | number of batches, plus flags: 128 has a transaction, 64 has timestamps, 32 allows a gap, 16 has a tag. For each batch, oldest first: |
 * | 4 | sequence number of the first message |
 * | 4 | number of messages |
 * | 8 | offset of the first message in the partition |
 * | 8 | if it has timestamps: 1 + the log append time; 0 if none |
 * | 4 | if it has a tag: the tag of its user |
 * | … | if it has a transaction: {@link STORED_TRANSACTION} |
 *
 * The table stores ages instead of timestamps, so that a clock jump can't expire a producer. A
 * producer's *tag* identifies the user who owns it. The flag "allows a gap" lets a producer skip
 * sequence numbers once after a restore from a backup (rule M9 in docs/internals/restore.md).
 *
 * @module
 */

import {
  assert,
  bigU64,
  type ByteReader,
  type ByteWriter,
  MalformedError,
  orNull,
  struct,
  u32,
  u64,
  wrapInt32,
  wrapU32,
} from "../../../world/mod.ts";
import {
  ConcurrentTransactionsError,
  InvalidTransactionStateError,
  OutOfOrderSequenceError,
  PARTITIONS_ADDED,
  type ProducerDescription,
  ProducerFencedError,
  TOO_MANY_PRODUCERS,
  type TransactionNumber,
  UnavailableError,
} from "../../common/mod.ts";
import { ProducerPace } from "./producer_pace.ts";
import {
  keyTagOf,
  SEQUENCE_MODULUS,
  type SequenceHint,
  sequenceHintOf,
  SERVER_EPOCH,
} from "../../records/mod.ts";
import { UNKNOWN_PREDECESSOR_ADVICE } from "../../../wire/batch_header.ts";
import { fairCap } from "../../quotas/mod.ts";

/**
 * Number of batches retained per producer. Kafka's idempotent clients have at most this many in
 * flight.
 */
export const BATCHES_MAX = 5;
/** Idle time after which a producer expires, in milliseconds. */
const PRODUCER_EXPIRY_MS = 24 * 3600 * 1000;
/** Above this number of producers, idle ones expire after {@link PRODUCER_IDLE_MS_MIN}. */
export const PRODUCERS_RETAINED = 10_000;
/** The shortened idle timeout, in milliseconds. */
export const PRODUCER_IDLE_MS_MIN: number = 3600 * 1000;
/**
 * If a table has more than `FINISHED_RETAINED` producers, the finished ones expire after only
 * `FINISHED_MS_MAX` milliseconds. A producer is *finished* if the end of its transaction raised its
 * epoch, so that it can't retry any batch. There can be very many, because each HTTP transaction
 * may use a new producer.
 */
const FINISHED_RETAINED = 1000;
const FINISHED_MS_MAX = 300_000;
/**
 * Time during which a client may retry a batch, in milliseconds. librdkafka's default is 5 minutes,
 * and Java's is 2.
 */
export const RETRY_WINDOW_MS = 300_000;
/**
 * Size limit of a table, as `memoryBytes`. That is 150,000 idempotency keys. Above it, the users
 * with the most producers lose those that are older than {@link RETRY_WINDOW_MS}. If that isn't
 * enough, their new producers are slowed down (`producer_pace.ts`).
 */
export const TABLE_BYTES_MAX = 36_000_000;
/** The reserve of a table for slowed producers, as a part of its limit. */
const TABLE_RESERVE_RATIO = 0.25;
/**
 * Above this size, producers are evicted at any age, because a snapshot must fit into one message
 * between nodes. Only admitted producers that each send more batches can fill a table so far.
 */
const SNAPSHOT_TABLE_BYTES_MAX = 50_000_000;
/** Interval between expiry scans while new producers are slowed, in milliseconds. */
export const FULL_SWEEP_MS = 5000;
/** Number of new producers that triggers an expiry scan. */
const SWEEP_EVERY = 10_000;
/**
 * Interval between expiry scans, in milliseconds. Every client restart creates a producer, so
 * without periodic scans, thousands of low-traffic partitions would exhaust memory within months.
 */
export const SWEEP_MS: number = 3600 * 1000;
/**
 * Measured heap size of a table, of a producer (with its map entry and transaction), and of a
 * batch, in bytes.
 */
const TABLE_BYTES = 400;
const PRODUCER_BYTES = 150;
const BATCH_BYTES = 90;
/** Maximum number of open transactions per partition. */
export const OPEN_TRANSACTIONS_MAX = 10_000;
/** Flags that are added to the encoded batch count. */
const HAS_TRANSACTION = 128;
const HAS_TIMES = 64;
const MAY_LEAVE_GAP = 32;
const HAS_TAG = 16;

/** The producer fields of a batch header. */
export interface SequencedBatch {
  /** Negative if the producer isn't idempotent. */
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Sequence number of the first message. */
  readonly baseSequence: number;
  /** Number of messages. */
  readonly recordCount: number;
  readonly isTransactional?: boolean;
  /** Until the batch is accepted, this field may carry one of the `SEQUENCE_HINTS`. */
  readonly baseOffset?: number;
  /** Until the batch is accepted, this field carries the tag of its user (`setWriterTag()`). */
  readonly leaderEpoch?: number;
  /** Whether `maxTimestampMs` is the log append time. */
  readonly hasAppendTime?: boolean;
  readonly maxTimestampMs?: number;
}

/** A transaction and its producer. */
export interface ProducerTransaction {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly transaction: TransactionNumber;
}

/** A producer's latest transaction in this partition. */
export interface LatestTransaction {
  readonly number: TransactionNumber;
  /**
   * The producer epoch of its batches while it is open, and afterwards of its end. Older epochs are
   * fenced.
   */
  readonly epoch: number;
  /** Offset of its first message, or `null` if it has ended. */
  readonly openFrom: number | null;
  /** When it began or ended. */
  readonly sinceMs: number;
}

/** The encoding of a {@link LatestTransaction}, in which `sinceMs` is an age. */
const STORED_TRANSACTION = struct<LatestTransaction>({
  number: bigU64,
  epoch: u32,
  openFrom: orNull(u64),
  sinceMs: u64,
});

/** A batch in the log, linked to the same producer's previous batch. */
interface RetainedBatch {
  readonly epoch: number;
  readonly sequence: number;
  readonly messages: number;
  readonly offset: number;
  /** The log append time, or −1 if the batch has the producer's timestamps. */
  readonly appendMs: number;
  /** See {@link ProducerTable.allowGaps}. */
  mayLeaveGap: boolean;
  before: RetainedBatch | null;
}

interface Producer {
  readonly id: bigint;
  lastSeenMs: number;
  /**
   * Identifies the owning user. 0 if there is none, or if the producer was replayed from the log
   * after a snapshot.
   */
  tag: number;
  /** The latest batch, or `null` if only the end of a transaction is recorded. */
  last: RetainedBatch | null;
  transaction: LatestTransaction | null;
}

/**
 * A producer that may never write again: its transaction has ended, or it has sent fewer than
 * {@link BATCHES_MAX} batches.
 */
export interface ShortLivedProducer {
  readonly tag: number;
  /** See {@link evictionMsOf}. */
  readonly lastSeenMs: number;
  readonly memoryBytes: number;
}

/** Returns the pace that adds `reserveBytes` of new producers in {@link RETRY_WINDOW_MS}. */
export function paceOf(reserveBytes: number, nowMs: number): ProducerPace {
  const intervalMs = RETRY_WINDOW_MS * (PRODUCER_BYTES + BATCH_BYTES) / reserveBytes;
  return new ProducerPace({ intervalMs, nowMs });
}

/** The circumstances of a batch. */
export interface Arrival {
  /** The offset at which it would be appended. */
  readonly offset: number;
  readonly nowMs: number;
  /** The topic's partition count in the leader's metadata. Default: it isn't compared. */
  readonly partitionCount?: number | undefined;
  /** Asks the node's memory limit to admit a new producer with this tag. Default: it does. */
  readonly tryAdmit?: (tag: number) => boolean;
}

/**
 * The producer state of one open segment. Owned by `BatchAppender`. All `nowMs` values use one
 * monotonic clock.
 */
export class ProducerTable {
  /**
   * Number of tags that {@link accept} has changed. The caller resets it when it writes a snapshot.
   */
  unsavedTags = 0;
  /**
   * Number of producers that {@link expireEarly} has removed. The caller resets it when it writes a
   * snapshot.
   */
  unsavedExpiries = 0;
  /** Number of producers that this object has expired or evicted. */
  removals = 0;
  readonly #producers: Map<bigint, Producer> = new Map();
  /** The producers of the batches accepted since the last {@link commit}, in order. */
  readonly #accepted: Producer[] = [];
  /** Producers with an open transaction, oldest first. `null` until the first transaction. */
  #open: Set<Producer> | null = null;
  #sweepAt = SWEEP_EVERY;
  #sweptMs = -Infinity;
  /** Total number of retained batches. */
  #batches = 0;
  /**
   * For each tag above its fair share, as of the last expiry scan. `null` while the table is within
   * its limit.
   */
  #paces: ReadonlyMap<number, ProducerPace> | null = null;

  /** Number of producers. */
  get size(): number {
    return this.#producers.size;
  }

  /** Estimated heap size of the table. */
  get memoryBytes(): number {
    return TABLE_BYTES + PRODUCER_BYTES * this.size + BATCH_BYTES * this.#batches;
  }

  /**
   * Validates a batch that would be appended at `offset`. Returns the original offset for a
   * duplicate, and `offset` for a new batch. A new batch is recorded provisionally. The caller must
   * append it to the log and then call {@link commit}, or {@link undo} if the log rejected it.
   *
   * @throws {OutOfOrderSequenceError | ProducerFencedError | InvalidTransactionStateError}
   * @throws {UnavailableError} if the batch may have overtaken an earlier one, or if its producer
   * is new and doesn't fit. The producer must retry.
   */
  accept(batch: SequencedBatch, arrival: Arrival): number {
    const { nowMs, offset } = arrival;
    const producer = this.#producers.get(batch.producerId);
    if (producer !== undefined) {
      validateEpoch(producer, batch);
      const original = findDuplicate(producer, batch);
      producer.lastSeenMs = nowMs;
      if (original !== null) return original.offset;
    }
    validateSequence(producer, batch, arrival);
    if (producer === undefined && batch.producerEpoch !== SERVER_EPOCH) {
      this.#admit(batch, arrival);
    }
    const added = this.#add(producer, batch, { offset, nowMs });
    if (added.tag !== (batch.leaderEpoch ?? 0)) this.unsavedTags++;
    added.tag = batch.leaderEpoch ?? 0;
    this.#accepted.push(added);
    return offset;
  }

  /** ⛔ Refuses a new producer, because evicting one that may still retry would store duplicates. */
  #admit({ leaderEpoch: tag = 0 }: SequencedBatch, { nowMs, tryAdmit }: Arrival): void {
    if (this.#paces !== null && nowMs - this.#sweptMs >= FULL_SWEEP_MS) this.expire(nowMs);
    const isTableFull = this.#paces?.get(tag)?.tryAdmit(nowMs) === false;
    if (!isTableFull && tryAdmit?.(tag) !== false) return;
    throw new UnavailableError(
      `the ${isTableFull ? "partition" : "node"} ${TOO_MANY_PRODUCERS} of the last five minutes: ` +
        "retry later, use fewer keys, let each key write to fewer partitions, or " +
        (isTableFull ? "add partitions" : "raise --memory"),
    );
  }

  /**
   * Returns the log append time of a duplicate's original, or −1 if it has none or the batch is
   * unknown.
   */
  appendMsOf(batch: SequencedBatch): number {
    const producer = this.#producers.get(batch.producerId);
    return (producer && findDuplicate(producer, batch))?.appendMs ?? -1;
  }

  /** Confirms the accepted batches, after the log has accepted them. */
  commit(): void {
    for (const producer of this.#accepted) this.#batches -= dropOld(producer);
    this.#accepted.length = 0;
  }

  /**
   * Removes the batches accepted since the last {@link commit}, after the log has rejected them.
   */
  undo(): void {
    for (const producer of this.#accepted.splice(0).reverse()) {
      producer.last = producer.last!.before;
      this.#batches--;
      if (producer.last === null && producer.transaction === null) {
        this.#producers.delete(producer.id);
      }
    }
  }

  /** Returns a producer's latest transaction, or `null` if none is recorded. */
  transactionOf(producerId: bigint): LatestTransaction | null {
    return this.#producers.get(producerId)?.transaction ?? null;
  }

  /**
   * Whether a transactional batch would begin a transaction in this partition. A batch with a
   * higher producer epoch does so even if the producer still has one open here. Under KIP-890, a
   * producer begins its next transaction while the previous commit or abort marker is still in
   * flight.
   */
  beginsTransaction(batch: SequencedBatch): boolean {
    const producer = this.#producers.get(batch.producerId);
    if (producer === undefined) return true;
    if (batch.producerEpoch < epochOf(producer) || findDuplicate(producer, batch) !== null) {
      return false;
    }
    const { transaction } = producer;
    return transaction === null || transaction.openFrom === null ||
      transaction.epoch !== batch.producerEpoch;
  }

  /**
   * Throws unless the producer may open this transaction in the partition. The transaction must be
   * newer than the producer's last one that ended here. Otherwise:
   *
   * 1. The coordinator confirms to this leader that transaction 7 is open, and then commits or
   *    aborts it.
   * 2. This partition has no batch of transaction 7, and acknowledges its end.
   * 3. The delayed confirmation arrives, and the batch opens transaction 7, which nobody will end.
   *
   * @throws {ConcurrentTransactionsError | UnavailableError} The producer retries, and the
   * coordinator is queried again.
   */
  validateBegin({ producerId, transaction }: ProducerTransaction): void {
    const latest = this.transactionOf(producerId);
    if (latest !== null && latest.openFrom !== null) {
      throw new ConcurrentTransactionsError(
        `the previous transaction of producer ${producerId} is still open in this partition`,
      );
    }
    if (latest !== null && transaction <= latest.number) {
      throw new ConcurrentTransactionsError(
        `the transaction of producer ${producerId} has already ended`,
      );
    }
    if ((this.#open?.size ?? 0) < OPEN_TRANSACTIONS_MAX) return;
    throw new UnavailableError(
      `the partition has reached its limit of ${OPEN_TRANSACTIONS_MAX} open transactions: retry later`,
    );
  }

  /**
   * Records that a transaction begins at `openFrom`, or that it has ended if `openFrom` is `null`.
   */
  recordTransaction(
    { producerEpoch: epoch, producerId, transaction: number }: ProducerTransaction,
    { openFrom, nowMs }: { openFrom: number | null; nowMs: number },
  ): void {
    const producer = this.#producers.get(producerId) ?? this.#addProducer(producerId, nowMs);
    producer.lastSeenMs = nowMs;
    producer.transaction = { number, epoch, openFrom, sinceMs: nowMs };
    if (openFrom === null) this.#open?.delete(producer);
    else (this.#open ??= new Set()).add(producer);
  }

  /**
   * Returns the first offset of the oldest open transaction, ignoring producer `exceptId`. `null`
   * if there is none.
   */
  firstUnstableOffset(exceptId: bigint | null = null): number | null {
    for (const { id, transaction } of this.#open ?? []) {
      if (id !== exceptId) return transaction!.openFrom;
    }
    return null;
  }

  /** Yields the open transactions, oldest first. */
  *openTransactions(): Iterable<ProducerTransaction & { readonly openFrom: number }> {
    for (const { id: producerId, transaction: latest } of this.#open ?? []) {
      const { epoch: producerEpoch, number: transaction, openFrom } = latest!;
      yield { producerId, producerEpoch, transaction, openFrom: openFrom! };
    }
  }

  /**
   * Lets each producer's next batch skip sequence numbers, after a restore from a backup (rule M9
   * in docs/internals/restore.md). Suppose that a producer had sent sequence numbers up to 500, and
   * the backup has them up to 450. Its next batch starts at 501, and would otherwise be rejected as
   * out of order forever.
   */
  allowGaps(): void {
    for (const { last } of this.#producers.values()) if (last !== null) last.mayLeaveGap = true;
  }

  /** Describes all producers. */
  describe(nowMs: number): ProducerDescription[] {
    return this.#producers.values().map((producer) => describe(producer, nowMs)).toArray();
  }

  /** Describes the producer of the oldest open transaction. */
  describeOldest(nowMs: number): ProducerDescription | null {
    const [oldest] = this.#open ?? [];
    return oldest === undefined ? null : describe(oldest, nowMs);
  }

  /**
   * Adds a batch during log replay, without validation. A stored batch has no tag, so a new
   * producer counts as anonymous. Unless it starts at sequence number 0, it is almost always an
   * idempotency key, which must not count against the producers without keys.
   */
  replay(batch: SequencedBatch, at: { offset: number; nowMs: number }): void {
    const known = this.#producers.get(batch.producerId);
    const producer = this.#add(known, batch, at);
    const isKey = known === undefined && batch.baseSequence > 0 && batch.producerEpoch === 0;
    if (isKey) producer.tag = keyTagOf(0);
    this.#batches -= dropOld(producer);
  }

  /**
   * Removes producers that have been idle for too long, and evicts more if the table is still too
   * large. A removed producer can continue, because an unknown producer may start at any sequence
   * number. But if it retries a batch from before its removal, that batch is stored twice.
   */
  expire(nowMs: number): void {
    this.#expireIdle(nowMs, PRODUCER_EXPIRY_MS);
    if (this.size > PRODUCERS_RETAINED) this.#expireIdle(nowMs, PRODUCER_IDLE_MS_MIN);
    this.#evict({ bytesMax: SNAPSHOT_TABLE_BYTES_MAX, beforeMs: Infinity });
    const over = this.#evict({ bytesMax: TABLE_BYTES_MAX, beforeMs: nowMs - RETRY_WINDOW_MS });
    this.#paces = over &&
      new Map(
        over.map((
          tag,
        ) => [tag, paceOf(TABLE_RESERVE_RATIO * TABLE_BYTES_MAX / over.length, nowMs)]),
      );
    this.#sweepAt = this.size + SWEEP_EVERY;
    this.#sweptMs = nowMs;
  }

  /** Calls {@link expire} if the last scan was at least {@link SWEEP_MS} ago. */
  maybeExpire(nowMs: number): void {
    if (nowMs - this.#sweptMs >= SWEEP_MS) this.expire(nowMs);
  }

  /** Returns the ids of all producers. The table may change during the iteration. */
  ids(): Iterable<bigint> {
    return this.#producers.keys();
  }

  /** Returns the producer if it is short-lived, or else `null`. */
  shortLived(id: bigint): ShortLivedProducer | null {
    const producer = this.#producers.get(id);
    if (producer === undefined || this.#open?.has(producer)) return null;
    const { last, tag, transaction } = producer;
    if (transaction === null && lengthOf(last) >= BATCHES_MAX) return null;
    return { tag, lastSeenMs: evictionMsOf(producer), memoryBytes: memoryBytesOf(producer) };
  }

  /** Removes the producer if it is short-lived, and was last used before the cutoff for its tag. */
  expireEarly(id: bigint, cutoffs: ReadonlyMap<number, number>): void {
    const found = this.shortLived(id);
    if (found === null || found.lastSeenMs >= (cutoffs.get(found.tag) ?? -Infinity)) return;
    this.#remove(this.#producers.get(id)!);
    this.unsavedExpiries++;
  }

  write(writer: ByteWriter, nowMs: number): void {
    writer.u32(this.size);
    for (const { id, lastSeenMs, last, tag, transaction } of this.#producers.values()) {
      const batches = retainedBatches(last);
      bigU64.write(writer, id);
      writer.u32(Math.max(0, Math.floor((nowMs - lastSeenMs) / 1000)));
      const hasTimes = batches.some(({ appendMs }) => appendMs >= 0);
      writer.u16(last?.epoch ?? 0).u8(
        batches.length + (transaction === null ? 0 : HAS_TRANSACTION) + (hasTimes ? HAS_TIMES : 0) +
          (last?.mayLeaveGap ? MAY_LEAVE_GAP : 0) + (tag === 0 ? 0 : HAS_TAG),
      );
      for (const { appendMs, sequence, messages, offset } of batches) {
        writer.u32(sequence).u32(messages).u64(offset);
        if (hasTimes) writer.u64(appendMs + 1);
      }
      if (tag !== 0) writer.u32(wrapU32(tag));
      if (transaction === null) continue;
      const ageMs = Math.max(0, Math.floor(nowMs - transaction.sinceMs));
      STORED_TRANSACTION.write(writer, { ...transaction, sinceMs: ageMs });
    }
  }

  /** @throws {MalformedError} */
  static read(reader: ByteReader, nowMs: number): ProducerTable {
    const table = new ProducerTable();
    const open: Producer[] = [];
    const size = reader.u32();
    for (let i = 0; i < size; i++) {
      const producerId = bigU64.read(reader);
      const lastSeenMs = nowMs - 1000 * reader.u32();
      const producerEpoch = reader.u16();
      const count = reader.u8();
      if (count === 0) throw new MalformedError(`Producer ${producerId} has no batch.`);
      const producer: Producer = {
        id: producerId,
        lastSeenMs,
        tag: 0,
        last: null,
        transaction: null,
      };
      table.#producers.set(producerId, producer);
      for (let j = 0; j < count % HAS_TAG; j++) {
        const batch = {
          producerId,
          producerEpoch,
          baseSequence: reader.u32(),
          recordCount: reader.u32(),
        };
        const offset = reader.u64();
        const maxTimestampMs = (count & HAS_TIMES) === 0 ? -1 : reader.u64() - 1;
        table.replay(
          { ...batch, hasAppendTime: true, maxTimestampMs },
          { offset, nowMs: lastSeenMs },
        );
      }
      if (producer.last !== null) producer.last.mayLeaveGap = (count & MAY_LEAVE_GAP) !== 0;
      if ((count & HAS_TAG) !== 0) producer.tag = wrapInt32(reader.u32());
      if (count < HAS_TRANSACTION) continue;
      const stored = STORED_TRANSACTION.read(reader);
      producer.transaction = { ...stored, sinceMs: nowMs - stored.sinceMs };
      if (stored.openFrom !== null) open.push(producer);
    }
    open.sort((a, b) => a.transaction!.openFrom! - b.transaction!.openFrom!);
    if (open.length > 0) table.#open = new Set(open);
    table.#sweepAt = table.size + SWEEP_EVERY;
    return table;
  }

  #add(
    producer: Producer | undefined,
    batch: SequencedBatch,
    { offset, nowMs }: { offset: number; nowMs: number },
  ): Producer {
    producer ??= this.#addProducer(batch.producerId, nowMs);
    producer.lastSeenMs = nowMs;
    this.#batches++;
    producer.last = {
      epoch: batch.producerEpoch,
      sequence: batch.baseSequence,
      messages: batch.recordCount,
      offset,
      appendMs: batch.hasAppendTime ? batch.maxTimestampMs! : -1,
      mayLeaveGap: false,
      before: producer.last,
    };
    return producer;
  }

  #addProducer(id: bigint, nowMs: number): Producer {
    if (this.size >= this.#sweepAt || nowMs - this.#sweptMs >= SWEEP_MS) this.expire(nowMs);
    const added = { id, lastSeenMs: nowMs, tag: 0, last: null, transaction: null };
    this.#producers.set(id, added);
    return added;
  }

  /**
   * Shrinks the table toward `bytesMax`. The users with the most producers lose their longest-idle
   * ones, if those were last used before `beforeMs`. If only idle time counted, one user who
   * creates many producers would evict those of all other users.
   *
   * @returns The users that are still above their share, or `null` if the table was small enough.
   */
  #evict({ beforeMs, bytesMax }: { bytesMax: number; beforeMs: number }): number[] | null {
    if (this.memoryBytes <= bytesMax) return null;
    const users = Array.from(
      Map.groupBy(this.#producers.values(), ({ tag }) => tag),
      ([tag, all]) => ({ tag, all, bytes: all.reduce((sum, one) => sum + memoryBytesOf(one), 0) }),
    );
    const cap = fairCap(users.map(({ bytes }) => bytes), bytesMax);
    const overTags: number[] = [];
    for (let { all, bytes, tag } of users.filter(({ bytes }) => bytes > cap)) {
      const old = all.filter((each) => evictionMsOf(each) < beforeMs && !this.#open?.has(each));
      for (const producer of old.sort((a, b) => evictionMsOf(a) - evictionMsOf(b))) {
        if (bytes <= cap) break;
        bytes -= memoryBytesOf(producer);
        this.#remove(producer);
      }
      if (bytes > cap) overTags.push(tag);
    }
    return overTags;
  }

  #expireIdle(nowMs: number, idleMs: number): void {
    const isMany = this.size > FINISHED_RETAINED;
    for (const producer of this.#producers.values()) {
      // Never expire an open transaction: its messages would become visible, and an abort couldn't
      // filter them.
      if (this.#open?.has(producer)) continue;
      const limitMs = isMany && isFinished(producer) ? Math.min(idleMs, FINISHED_MS_MAX) : idleMs;
      if (nowMs - producer.lastSeenMs >= limitMs) this.#remove(producer);
    }
  }

  #remove({ id, last, transaction }: Producer): void {
    assert(
      transaction === null || transaction.openFrom === null,
      "S6: a producer with an open transaction is retained",
    );
    this.removals++;
    this.#producers.delete(id);
    this.#batches -= lengthOf(last);
  }
}

/**
 * Whether the producer's transaction ended with a higher epoch than its batches, so that none can
 * be retried.
 */
function isFinished({ last, transaction }: Producer): boolean {
  return transaction !== null && transaction.epoch > (last?.epoch ?? -1);
}

/**
 * Returns the time from which eviction counts a producer's age. Two kinds count as already past
 * their retry window, so that they never cause refusals. A finished producer can't retry. And each
 * dead letter is a producer, whose duplicate is harmless.
 */
function evictionMsOf(producer: Producer): number {
  const isDispensable = isFinished(producer) || producer.last?.epoch === SERVER_EPOCH;
  return producer.lastSeenMs - (isDispensable ? RETRY_WINDOW_MS : 0);
}

function memoryBytesOf({ last }: Producer): number {
  return PRODUCER_BYTES + BATCH_BYTES * lengthOf(last);
}

/** Returns the producer's highest recorded epoch. */
function epochOf({ last, transaction }: Producer): number {
  return Math.max(last?.epoch ?? 0, transaction?.epoch ?? 0);
}

function describe(producer: Producer, nowMs: number): ProducerDescription {
  const { lastSeenMs, id, last, transaction } = producer;
  const producerEpoch = epochOf(producer);
  const openFrom = transaction?.openFrom ?? null;
  return {
    producerId: id,
    producerEpoch,
    lastSequence: last?.epoch === producerEpoch
      ? (last.sequence + last.messages - 1) % SEQUENCE_MODULUS
      : -1,
    silentMs: Math.max(0, Math.floor(nowMs - lastSeenMs)),
    transaction: transaction?.number ?? 0n,
    openFrom,
    openMs: openFrom === null ? 0 : Math.max(0, Math.floor(nowMs - transaction!.sinceMs)),
  };
}

/** Finds the original of a duplicate among the retained batches of the producer's current epoch. */
function findDuplicate({ last }: Producer, batch: SequencedBatch): RetainedBatch | null {
  if (batch.producerEpoch !== last?.epoch) return null;
  let retained: RetainedBatch | null = last;
  for (let i = 0; i < BATCHES_MAX && retained?.epoch === last.epoch; i++) {
    if (retained.sequence === batch.baseSequence && retained.messages === batch.recordCount) {
      return retained;
    }
    retained = retained.before;
  }
  return null;
}

function validateEpoch(producer: Producer, { producerEpoch }: SequencedBatch): void {
  const epoch = epochOf(producer);
  if (producerEpoch >= epoch) return;
  throw new ProducerFencedError(
    `epoch ${producerEpoch} of producer ${producer.id} is fenced: the current epoch is ${epoch}`,
  );
}

/**
 * ⛔ A lookup that finds nothing must be final, or two attempts with one idempotency key are stored
 * in different partitions. Without this check:
 *
 * 1. Node A routes the first attempt to partition 1 of 3. The topic grows to 4.
 * 2. Node B looks for the attempt in partition 1, finds nothing, and stores it in partition 3.
 * 3. A's batch arrives, and is stored in partition 1.
 *
 * So the leader answers in step 2 only if it knows the count 4, and then refuses the count 3.
 */
function validatePartitionCount(hint: SequenceHint, { partitionCount: own }: Arrival): void {
  const { kind, partitionCount: sent } = hint;
  if (sent === 0 || own === undefined) return;
  const isOutdated = kind === "isLookup" ? own < sent : sent < own;
  if (isOutdated) throw new UnavailableError(`${PARTITIONS_ADDED}: retry`);
}

function validateSequence(
  producer: Producer | undefined,
  batch: SequencedBatch,
  arrival: Arrival,
): void {
  const { baseOffset = 0, baseSequence: sequence, producerEpoch: epoch, producerId: id } = batch;
  const hint = sequenceHintOf(baseOffset);
  if (hint !== null) validatePartitionCount(hint, arrival);
  if (hint?.kind === "isLookup") {
    throw new OutOfOrderSequenceError(
      `producer ${id} has no batch with sequence number ${sequence}`,
    );
  }
  const last = producer?.last ?? null;
  if ((producer?.transaction?.openFrom ?? null) !== null && !batch.isTransactional) {
    throw new InvalidTransactionStateError(
      `producer ${id} sent a non-transactional batch during an open transaction`,
    );
  }
  const isFirst = last === null || epoch > last.epoch;
  const expected = isFirst ? 0 : (last.sequence + last.messages) % SEQUENCE_MODULUS;
  if (sequence === expected) return;
  const isAhead = isFirst ||
    (sequence - expected + SEQUENCE_MODULUS) % SEQUENCE_MODULUS < SEQUENCE_MODULUS / 2;
  if (last !== null && !(last.mayLeaveGap && isAhead)) {
    throw new OutOfOrderSequenceError(
      `out-of-order sequence number ${sequence} for producer ${id}: expected ${expected}`,
    );
  }
  // ⛔ Either the earlier batches are forgotten, or one of them is missing. Only the producer's
  // retry tells which.
  if (hint?.kind === "isOldest") return;
  throw new UnavailableError(
    `the batch before sequence number ${sequence} of producer ${id} is unknown: ` +
      UNKNOWN_PREDECESSOR_ADVICE,
  );
}

/** Drops all but the last {@link BATCHES_MAX} batches. Returns the number dropped. */
function dropOld({ last }: Producer): number {
  let retained: RetainedBatch | null = last;
  for (let i = 1; i < BATCHES_MAX && retained !== null; i++) retained = retained.before;
  if (retained === null) return 0;
  const dropped = lengthOf(retained.before);
  retained.before = null;
  return dropped;
}

function lengthOf(last: RetainedBatch | null): number {
  let length = 0;
  for (let retained = last; retained !== null; retained = retained.before) length++;
  return length;
}

/** Returns the retained batches of the producer's current epoch, oldest first. */
function retainedBatches(last: RetainedBatch | null): RetainedBatch[] {
  const batches: RetainedBatch[] = [];
  let retained: RetainedBatch | null = last;
  while (batches.length < BATCHES_MAX && retained !== null && retained.epoch === last?.epoch) {
    batches.push(retained);
    retained = retained.before;
  }
  return batches.reverse();
}
