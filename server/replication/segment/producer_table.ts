/**
 * What a partition's log says of its idempotent producers: the last batches of each, and its newest transaction. With it a
 * leader recognizes a batch that is sent again, one that is missing, and one that begins a transaction. Pure.
 *
 * The table in a control record, or in a reply to another node:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | number of producers. For each: |
 * | 8 | producer id |
 * | 4 | how long it was silent, seconds |
 * | 2 | epoch of its batches |
 * | 1 | number of batches, the oldest first; 128 more if a transaction follows them, 64 if they have times, 32 if a gap may follow, 16 if a tag follows. For each: |
 * | 4 | sequence number of the first message |
 * | 4 | number of messages |
 * | 8 | offset of the first message in the partition |
 * | 8 | with times: the one that the leader gave the batch, plus 1; 0: none |
 * | 4 | the tag of its user, unless that is 0 |
 * | … | its newest transaction: {@link STORED_TRANSACTION} |
 *
 * It has ages instead of dates. So a clock that jumps makes no leader forget a producer.
 *
 * @module
 */

import {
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
  InvalidTransactionStateError,
  OutOfOrderSequenceError,
  type ProducerDescription,
  ProducerFencedError,
  TransactionEndingError,
  type TransactionNumber,
  UnavailableError,
} from "../../common/mod.ts";
import { SEQUENCES } from "../../records/mod.ts";
import { fairCap } from "../../quotas/mod.ts";

/** How many batches of each producer are known. Clients of Kafka have at most so many without an answer. */
export const KNOWN_BATCHES = 5;
/** A producer that was silent for so long is forgotten, milliseconds. */
const PRODUCER_EXPIRY_MS = 24 * 3600 * 1000;
/** Above this number, producers are forgotten sooner. */
export const PRODUCERS_RETAINED = 10_000;
/** But not before they were silent for so long, milliseconds. */
export const PRODUCER_IDLE_MS_MIN: number = 3600 * 1000;
/**
 * Above this number, producers with nothing to repeat are forgotten after so many milliseconds. Each transaction over HTTP
 * may have a producer of its own. No answer of the coordinator is on its way for so long.
 */
const SPENT_KEPT = 1000;
const SPENT_MS_MAX = 300_000;
/** Above this number, memory counts more: the users with the most producers lose those that were silent for longest. */
export const PRODUCERS_MAX = 100_000;
/** Silent producers are looked for after so many new ones. */
const SWEEP_EVERY = 10_000;
/**
 * Also when the last search is this long ago, in milliseconds. Each start of a client makes a new producer: in
 * thousands of quiet partitions the old ones would fill the memory within months.
 */
export const SWEEP_MS: number = 3600 * 1000;
/** Measured heap of a table, of a producer with its map entry and its transaction, and of a known batch, in bytes. */
const TABLE_BYTES = 400;
const PRODUCER_BYTES = 150;
const BATCH_BYTES = 90;
/** Open transactions of a partition. */
export const OPEN_TRANSACTIONS_MAX = 10_000;
/** Added to the number of batches. */
const HAS_TRANSACTION = 128;
const HAS_TIMES = 64;
const MAY_LEAVE_GAP = 32;
const HAS_TAG = 16;

/** What the header of a batch says of its producer. */
export interface SequencedBatch {
  /** Negative: the producer isn't idempotent. */
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Sequence number of the first message. */
  readonly baseSequence: number;
  /** Number of messages. */
  readonly recordCount: number;
  readonly isTransactional?: boolean;
  /** Until the batch is accepted, this is the tag of its user (`setWriterTag()`). */
  readonly leaderEpoch?: number;
  /** Whether `maxTimestampMs` is the time at which a leader appended it. */
  readonly hasAppendTime?: boolean;
  readonly maxTimestampMs?: number;
}

/** A transaction, and whose it is. */
export interface ProducerTransaction {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  readonly transaction: TransactionNumber;
}

/** The newest transaction of a producer in this partition. */
export interface KnownTransaction {
  readonly number: TransactionNumber;
  /** That of its batches while it is open, then that of its end. Older ones are fenced. */
  readonly epoch: number;
  /** Offset of its first message; `null`: it has ended. */
  readonly openFrom: number | null;
  /** When it began or ended. */
  readonly sinceMs: number;
}

/** Here `sinceMs` is an age. */
const STORED_TRANSACTION = struct<KnownTransaction>({
  number: bigU64,
  epoch: u32,
  openFrom: orNull(u64),
  sinceMs: u64,
});

/** A batch in the log, and the one before it of the same producer. */
interface KnownBatch {
  readonly epoch: number;
  readonly sequence: number;
  readonly messages: number;
  readonly offset: number;
  /** The time that a leader gave it; −1: it has its producer's. */
  readonly appendMs: number;
  /** See {@link ProducerTable.allowGaps}. */
  mayLeaveGap: boolean;
  before: KnownBatch | null;
}

interface Producer {
  readonly id: bigint;
  heardMs: number;
  /** Whose share it is part of. 0: nobody's, or it was found in the log behind the last table. */
  tag: number;
  /** `null`: only the end of a transaction is known. */
  last: KnownBatch | null;
  transaction: KnownTransaction | null;
}

/** One per open segment whose producers are known. `nowMs` is always by the same clock, which never jumps. */
export class ProducerTable {
  /** Number of tags that {@link accept} has changed. The caller resets it when the log has the table. */
  unsavedTags = 0;
  readonly #producers: Map<bigint, Producer> = new Map();
  /** Whose batches were accepted since the last {@link keep}, in order. */
  readonly #accepted: Producer[] = [];
  /** Those with an open transaction, the oldest first. `null`: there never was one. */
  #open: Set<Producer> | null = null;
  #sweepAt = SWEEP_EVERY;
  #sweptMs = -Infinity;
  /** Known batches of all producers. */
  #batches = 0;

  /** Number of producers. */
  get size(): number {
    return this.#producers.size;
  }

  /** Estimated heap of the table. */
  get memoryBytes(): number {
    return TABLE_BYTES + PRODUCER_BYTES * this.size + BATCH_BYTES * this.#batches;
  }

  /**
   * Decides about a batch that would get `offset`. Returns that offset if the batch is new: append it, and then call
   * {@link keep}, or {@link undo} if the log refused it. Returns an earlier offset if the batch is a repetition.
   *
   * @throws {OutOfOrderSequenceError | ProducerFencedError | InvalidTransactionStateError}
   */
  accept(batch: SequencedBatch, { offset, nowMs }: { offset: number; nowMs: number }): number {
    const producer = this.#producers.get(batch.producerId);
    if (producer !== undefined) {
      mustNotBeFenced(producer, batch);
      const known = findRepeated(producer, batch);
      producer.heardMs = nowMs;
      if (known !== null) return known.offset;
      mustFollow(producer, batch);
    }
    const added = this.#add(producer, batch, { offset, nowMs });
    if (added.tag !== (batch.leaderEpoch ?? 0)) this.unsavedTags++;
    added.tag = batch.leaderEpoch ?? 0;
    this.#accepted.push(added);
    return offset;
  }

  /** The time that a leader gave this batch when it came first; −1: none, or the batch isn't known. */
  appendMsOf(batch: SequencedBatch): number {
    const producer = this.#producers.get(batch.producerId);
    return (producer && findRepeated(producer, batch))?.appendMs ?? -1;
  }

  /** The log has what was accepted. */
  keep(): void {
    for (const producer of this.#accepted) this.#batches -= dropOld(producer);
    this.#accepted.length = 0;
  }

  /** The log has refused what was accepted since the last {@link keep}. */
  undo(): void {
    for (const producer of this.#accepted.splice(0).reverse()) {
      producer.last = producer.last!.before;
      this.#batches--;
      if (producer.last === null && producer.transaction === null) {
        this.#producers.delete(producer.id);
      }
    }
  }

  /** The newest transaction of a producer; `null`: none is known. */
  transactionOf(producerId: bigint): KnownTransaction | null {
    return this.#producers.get(producerId)?.transaction ?? null;
  }

  /**
   * Whether a transactional batch would be the first one of a transaction. ⛔ One with a higher epoch doesn't continue the
   * open one: with the new protocol a producer begins its next transaction while the last one's end is on its way.
   */
  isFirst(batch: SequencedBatch): boolean {
    const producer = this.#producers.get(batch.producerId);
    if (producer === undefined) return true;
    if (batch.producerEpoch < epochOf(producer) || findRepeated(producer, batch) !== null) {
      return false;
    }
    const { transaction } = producer;
    return transaction === null || transaction.openFrom === null ||
      transaction.epoch !== batch.producerEpoch;
  }

  /**
   * ⛔ A batch opens a transaction only if that is newer than the last one that ended here. Otherwise:
   * 1. The coordinator says that 7 is open, and then decides it.
   * 2. This partition has no batch of 7, and says that it is done.
   * 3. The first answer arrives, and the batch opens 7. Nobody will end it.
   *
   * @throws {TransactionEndingError | UnavailableError} The producer asks again, and the coordinator knows more then.
   */
  mustBeAbleToBegin({ producerId, transaction }: ProducerTransaction): void {
    const known = this.transactionOf(producerId);
    if (known !== null && known.openFrom !== null) {
      throw new TransactionEndingError(
        `the last transaction of producer ${producerId} is still open here`,
      );
    }
    if (known !== null && transaction <= known.number) {
      throw new TransactionEndingError(
        `the transaction of producer ${producerId} has ended meanwhile`,
      );
    }
    if ((this.#open?.size ?? 0) < OPEN_TRANSACTIONS_MAX) return;
    throw new UnavailableError(
      `the partition has ${OPEN_TRANSACTIONS_MAX} open transactions, which is the limit: try again when some have ended`,
    );
  }

  /** The log says that a transaction begins at `openFrom`, or with `null` that it has ended. */
  recordTransaction(
    { producerEpoch: epoch, producerId, transaction: number }: ProducerTransaction,
    { openFrom, nowMs }: { openFrom: number | null; nowMs: number },
  ): void {
    const producer = this.#producers.get(producerId) ?? this.#addProducer(producerId, nowMs);
    producer.heardMs = nowMs;
    producer.transaction = { number, epoch, openFrom, sinceMs: nowMs };
    if (openFrom === null) this.#open?.delete(producer);
    else (this.#open ??= new Set()).add(producer);
  }

  /** First offset of the oldest open transaction, perhaps without that of one producer; `null`: there is none. */
  firstUnstableOffset(exceptId: bigint | null = null): number | null {
    for (const { id, transaction } of this.#open ?? []) {
      if (id !== exceptId) return transaction!.openFrom;
    }
    return null;
  }

  /** The open transactions, the oldest first. */
  *openTransactions(): Iterable<ProducerTransaction & { readonly openFrom: number }> {
    for (const { id: producerId, transaction: known } of this.#open ?? []) {
      const { epoch: producerEpoch, number: transaction, openFrom } = known!;
      yield { producerId, producerEpoch, transaction, openFrom: openFrom! };
    }
  }

  /**
   * ⛔ After a restore (M9): the next batch of each producer may have a later sequence number than the one that follows.
   * Otherwise a program that lived on sends 501, the log ends at 450, and it is refused from then on.
   */
  allowGaps(): void {
    for (const { last } of this.#producers.values()) if (last !== null) last.mayLeaveGap = true;
  }

  /** All producers. */
  describe(nowMs: number): ProducerDescription[] {
    return this.#producers.values().map((producer) => describe(producer, nowMs)).toArray();
  }

  /** The producer of the oldest open transaction. */
  describeOldest(nowMs: number): ProducerDescription | null {
    const [oldest] = this.#open ?? [];
    return oldest === undefined ? null : describe(oldest, nowMs);
  }

  /** Adds a batch that was found in the log. */
  found(batch: SequencedBatch, at: { offset: number; nowMs: number }): void {
    const producer = this.#add(this.#producers.get(batch.producerId), batch, at);
    this.#batches -= dropOld(producer);
  }

  /**
   * Forgets producers that were silent for long. An unknown one may begin with any sequence number, so this is safe as
   * long as nobody repeats a batch after that time.
   */
  forget(nowMs: number): void {
    this.#expireIdle(nowMs, PRODUCER_EXPIRY_MS);
    if (this.size > PRODUCERS_RETAINED) this.#expireIdle(nowMs, PRODUCER_IDLE_MS_MIN);
    if (this.size > PRODUCERS_MAX) this.#evict();
    this.#sweepAt = this.size + SWEEP_EVERY;
    this.#sweptMs = nowMs;
  }

  /** Calls {@link forget} if the last call is long ago. */
  maybeExpire(nowMs: number): void {
    if (nowMs - this.#sweptMs >= SWEEP_MS) this.forget(nowMs);
  }

  write(writer: ByteWriter, nowMs: number): void {
    writer.u32(this.size);
    for (const { id, heardMs, last, tag, transaction } of this.#producers.values()) {
      const batches = knownBatches(last);
      bigU64.write(writer, id);
      writer.u32(Math.max(0, Math.floor((nowMs - heardMs) / 1000)));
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
      const heardMs = nowMs - 1000 * reader.u32();
      const producerEpoch = reader.u16();
      const count = reader.u8();
      if (count === 0) throw new MalformedError(`Producer ${producerId} has no batch.`);
      const producer: Producer = { id: producerId, heardMs, tag: 0, last: null, transaction: null };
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
        table.found({ ...batch, hasAppendTime: true, maxTimestampMs }, { offset, nowMs: heardMs });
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
    producer.heardMs = nowMs;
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
    if (this.size >= this.#sweepAt || nowMs - this.#sweptMs >= SWEEP_MS) this.forget(nowMs);
    const added = { id, heardMs: nowMs, tag: 0, last: null, transaction: null };
    this.#producers.set(id, added);
    return added;
  }

  /** ⛔ By user. Otherwise one user's new producers evict those of all others, whose retries are then stored twice. */
  #evict(): void {
    const closed = this.#producers.values().filter((producer) => !this.#open?.has(producer));
    const byUser = [...Map.groupBy(closed, ({ tag }) => tag).values()];
    const cap = fairCap(
      byUser.map(({ length }) => length),
      PRODUCERS_MAX - (this.#open?.size ?? 0),
    );
    for (const producers of byUser.filter(({ length }) => length > cap)) {
      producers.sort((a, b) => a.heardMs - b.heardMs);
      for (const producer of producers.slice(0, producers.length - cap)) this.#remove(producer);
    }
  }

  #expireIdle(nowMs: number, silentMs: number): void {
    const isMany = this.size > SPENT_KEPT;
    for (const producer of this.#producers.values()) {
      // ⛔ Never one with an open transaction: its messages would be read, and an abort would find nothing to hide.
      if (this.#open?.has(producer)) continue;
      const limitMs = isMany && isSpent(producer) ? Math.min(silentMs, SPENT_MS_MAX) : silentMs;
      if (nowMs - producer.heardMs >= limitMs) this.#remove(producer);
    }
  }

  #remove({ id, last }: Producer): void {
    this.#producers.delete(id);
    this.#batches -= lengthOf(last);
  }
}

/** Its transaction has ended with a higher epoch than its batches have, so none of them can come again. */
function isSpent({ last, transaction }: Producer): boolean {
  return transaction !== null && transaction.epoch > (last?.epoch ?? -1);
}

/** The newest epoch that is known of the producer. */
function epochOf({ last, transaction }: Producer): number {
  return Math.max(last?.epoch ?? 0, transaction?.epoch ?? 0);
}

function describe(producer: Producer, nowMs: number): ProducerDescription {
  const { heardMs, id, last, transaction } = producer;
  const producerEpoch = epochOf(producer);
  const openFrom = transaction?.openFrom ?? null;
  return {
    producerId: id,
    producerEpoch,
    lastSequence: last?.epoch === producerEpoch
      ? (last.sequence + last.messages - 1) % SEQUENCES
      : -1,
    silentMs: Math.max(0, Math.floor(nowMs - heardMs)),
    transaction: transaction?.number ?? 0n,
    openFrom,
    openMs: openFrom === null ? 0 : Math.max(0, Math.floor(nowMs - transaction!.sinceMs)),
  };
}

/** The same batch among the last ones of the producer's epoch. */
function findRepeated({ last }: Producer, batch: SequencedBatch): KnownBatch | null {
  if (batch.producerEpoch !== last?.epoch) return null;
  let known: KnownBatch | null = last;
  for (let i = 0; i < KNOWN_BATCHES && known?.epoch === last.epoch; i++) {
    if (known.sequence === batch.baseSequence && known.messages === batch.recordCount) return known;
    known = known.before;
  }
  return null;
}

function mustNotBeFenced(producer: Producer, { producerEpoch }: SequencedBatch): void {
  const epoch = epochOf(producer);
  if (producerEpoch >= epoch) return;
  throw new ProducerFencedError(`producer ${producer.id} has epoch ${epoch}, not ${producerEpoch}`);
}

function mustFollow({ id, last, transaction }: Producer, batch: SequencedBatch): void {
  const { producerEpoch: epoch, baseSequence: sequence } = batch;
  if (transaction !== null && transaction.openFrom !== null && !batch.isTransactional) {
    throw new InvalidTransactionStateError(
      `producer ${id} has an open transaction, and sent a batch that isn't part of it`,
    );
  }
  if (last === null) return;
  const expected = epoch > last.epoch ? 0 : (last.sequence + last.messages) % SEQUENCES;
  if (sequence === expected) return;
  const ahead = (sequence - expected + SEQUENCES) % SEQUENCES;
  if (last.mayLeaveGap && (ahead < SEQUENCES / 2 || epoch > last.epoch)) return;
  throw new OutOfOrderSequenceError(
    `producer ${id} sent sequence number ${sequence}, and ${expected} comes next`,
  );
}

/** Cuts off what no repetition can ask for. Returns how many batches that were. */
function dropOld({ last }: Producer): number {
  let known: KnownBatch | null = last;
  for (let i = 1; i < KNOWN_BATCHES && known !== null; i++) known = known.before;
  if (known === null) return 0;
  const dropped = lengthOf(known.before);
  known.before = null;
  return dropped;
}

function lengthOf(last: KnownBatch | null): number {
  let length = 0;
  for (let known = last; known !== null; known = known.before) length++;
  return length;
}

/** The batches of the producer's present epoch, the oldest first. */
function knownBatches(last: KnownBatch | null): KnownBatch[] {
  const batches: KnownBatch[] = [];
  let known: KnownBatch | null = last;
  while (batches.length < KNOWN_BATCHES && known !== null && known.epoch === last?.epoch) {
    batches.push(known);
    known = known.before;
  }
  return batches.reverse();
}
