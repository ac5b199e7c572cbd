/**
 * Sends the records of one partition in order, as Kafka's idempotent producer does.
 *
 * Records are encoded straight into the last batch of a queue. Each batch gets the next sequence
 * numbers when it is first sent. The leader stores a batch only directly after its predecessor, and
 * acknowledges a repeated one without storing it. So several batches can be in flight, although
 * each has its own connection and may overtake another.
 *
 * For example, the batches A, B and C are in flight, and C arrives before B. The leader stores A
 * and B, and rejects C as out of order. C is sent again when it is the *head* of the queue, that
 * is, when A and B are acknowledged.
 *
 * ⛔ Only the head is ever sent again. A leader that has forgotten the producer takes a repeated
 * batch for the oldest one, and stores it after a gap (docs/internals/replication.md).
 *
 * @module
 */

import { crc32cByTables } from "../storage/common/crc32c.ts";
import type { Clock } from "../world/clock.ts";
import type { BatchSender } from "./batch_sender.ts";
import { OutcomeUnknownError, ServerError, UnavailableError } from "./errors.ts";
import { isRetriable } from "./http_transport.ts";
import type { NewRecord } from "./message_types.ts";
import { MessageCursor } from "./record_batch.ts";
import { retry, type RetryOptions } from "./retry.ts";
import { type BatchProducer, ORDERED_BYTES_MIN, SEQUENCE_MODULUS } from "../wire/batch_header.ts";
import { fieldsOf, RecordWriter } from "../wire/record_writer.ts";

/** A batch is full at this size, unless a single addition is larger. */
const BATCH_BYTES_MAX = 512 * 1024;
/** The leader recognizes a repetition of only this many batches. */
const IN_FLIGHT_MAX = 5;
/**
 * Batches overlap only while one takes less than this, in milliseconds. On a slow link, they would
 * share the bandwidth, and all time out.
 */
const OVERLAP_MS_MAX = 1000;
/** Highest epoch that a client may use. The next one is reserved for the server. */
const EPOCH_MAX = 32_766;
/** These errors may be due to only one record of a batch, or to the size of the batch. */
const SPLITTABLE_ERROR_CODES: readonly (string | null)[] = [
  "invalidRequest",
  "conflict",
  "tooLarge",
];

/** Receives the outcomes of the records that were added for it, in their order. */
export interface Waiter {
  /** Whether its records must stay in one batch. */
  readonly isAtomic: boolean;
  /** Reports the next `count` records. `result` is the offset of the first, or their error. */
  onSettled(count: number, result: number | Error): void;
}

/** Consecutive batches that the leader may have stored. Sending them again stores each once. */
export interface UnconfirmedBatches {
  /** The producer fields of the first batch. */
  readonly producer: BatchProducer;
  /** The number of records in each batch. */
  readonly counts: readonly number[];
}

/** Options of a {@link PartitionProducer}. */
export interface PartitionProducerOptions {
  readonly sender: BatchSender;
  readonly retry: RetryOptions;
  readonly topic: string;
  readonly partition: number;
  readonly producerId: bigint;
  /** Whether a rejected record fails all later ones. Default: they are sent. */
  readonly stopsAtFailure?: boolean;
  /** Returns a compressed copy of a batch. */
  readonly compress?: ((batch: Uint8Array) => Uint8Array) | undefined;
  /** The batches of an earlier producer. The first records that are added must be theirs. */
  readonly unconfirmed?: UnconfirmedBatches | undefined;
  /** Nothing is sent before it resolves. */
  readonly ready?: Promise<void>;
}

/** Consecutive records of one waiter. */
interface Run {
  readonly waiter: Waiter;
  count: number;
}

/** A queued batch. */
class Batch {
  readonly writer: RecordWriter;
  readonly runs: Run[] = [];
  /** The number of records, if the batch repeats an unconfirmed one. */
  readonly fixedCount: number | undefined;
  /** Set when the batch gets its sequence numbers. */
  sent: { readonly producer: BatchProducer; readonly bytes: Uint8Array } | null = null;
  /** The attempt that began before the batch was the head. It resolves to an offset or an error. */
  earlyAttempt: Promise<number | Error> | null = null;
  /** The error of an attempt that may have stored the batch. */
  unknown: OutcomeUnknownError | null = null;

  constructor(writer: RecordWriter, fixedCount?: number) {
    this.writer = writer;
    this.fixedCount = fixedCount;
  }

  add(waiter: Waiter, { fields, timestampMs }: NewRecord): void {
    const last = this.runs[this.runs.length - 1];
    if (last?.waiter === waiter) last.count++;
    else this.runs.push({ waiter, count: 1 });
    this.writer.addFields({ offset: this.writer.count, timestampMs }, fields);
  }

  settle(result: number | Error): void {
    for (const { count, waiter } of this.runs) {
      waiter.onSettled(count, result);
      if (typeof result === "number") result += count;
    }
  }

  /** Returns the two halves, or `null` if the records must stay together. */
  split(): Batch[] | null {
    const { runs, writer } = this;
    if (runs.length === 1 && (runs[0]!.waiter.isAtomic || writer.count === 1)) return null;
    const firstCount = runs.length === 1
      ? writer.count >> 1
      : runs.slice(0, runs.length >> 1).reduce((sum, { count }) => sum + count, 0);
    const halves = [new Batch(new RecordWriter()), new Batch(new RecordWriter())];
    const cursor = new MessageCursor(writer.finish(UNSENT), { partition: 0, offset: 0 });
    for (const { count, waiter } of runs) {
      for (let left = count; left > 0; left--) {
        if (!cursor.next()) return null;
        const message = cursor.message();
        const record = { fields: fieldsOf(message), timestampMs: message.timestampMs ?? -1 };
        halves[Number(cursor.offset >= firstCount)]!.add(waiter, record);
      }
    }
    return halves;
  }
}

const UNSENT = { leaderEpoch: 0, crc32c: crc32cByTables } as const;

/** Owns the queued batches and the sequence numbers of one partition. */
export class PartitionProducer {
  /** The last known leader, or `null`. The owner updates it. */
  leader: number | null = null;
  /** After a failure with `stopsAtFailure`: the batches whose outcome is unknown, if any. */
  unconfirmed: UnconfirmedBatches | null = null;
  readonly #options: PartitionProducerOptions;
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #batches: Batch[] = [];
  readonly #fixedCounts: number[];
  #next: BatchProducer;
  /** Falls if a node or a proxy rejects a batch as too large. */
  #batchBytesMax = BATCH_BYTES_MAX;
  /** The size of the last batch that was sent, as an estimate for the next. */
  #expectedBytes = 0;
  #mayOverlap = false;
  /**
   * After a large batch, HTTP tracks the sequence numbers. If a later one took Kafka's protocol,
   * the node would make its successor wait for it.
   */
  #hasOnlySmall = true;
  #isSending = false;
  /** With `stopsAtFailure`: the error for all further records. */
  #stopped: Error | null = null;

  constructor(options: PartitionProducerOptions) {
    const { producerId, unconfirmed } = options;
    this.#options = options;
    this.#clock = options.retry.clock;
    this.#fixedCounts = [...unconfirmed?.counts ?? []];
    this.#next = unconfirmed?.producer ?? { producerId, producerEpoch: 0, baseSequence: 0 };
  }

  /** Encodes a record of at most `lengthBytes`. */
  add(waiter: Waiter, record: NewRecord, lengthBytes: number): void {
    this.#batchFor(lengthBytes).add(waiter, record);
  }

  /** Encodes records of at most `lengthBytes` in total into one batch. */
  addAll(waiter: Waiter, records: readonly NewRecord[], lengthBytes: number): void {
    const batch = this.#batchFor(lengthBytes);
    for (const record of records) batch.add(waiter, record);
  }

  #batchFor(lengthBytes: number): Batch {
    const last = this.#batches[this.#batches.length - 1];
    if (last?.sent === null) {
      const { fixedCount, writer } = last;
      const hasRoom = fixedCount === undefined
        ? writer.lengthBytes + lengthBytes <= this.#batchBytesMax
        : writer.count < fixedCount;
      if (hasRoom) return last;
    }
    const capacityBytes = last?.sent === null ? this.#batchBytesMax : this.#expectedBytes;
    const writer = this.#options.sender.newWriter(Math.max(lengthBytes, capacityBytes));
    const batch = new Batch(writer, this.#fixedCounts.shift());
    if (batch.fixedCount !== undefined) {
      batch.unknown = new OutcomeUnknownError("An earlier attempt may have stored the messages.");
    }
    this.#batches.push(batch);
    // Defer to a microtask, so that the records of one event loop turn share a batch.
    const send = this.#isSending ? () => this.#sendEarly() : () => this.#sendAll();
    void Promise.resolve(this.#options.ready).then(send);
    this.#isSending = true;
    return batch;
  }

  async #sendAll(): Promise<void> {
    const batches = this.#batches;
    while (batches.length > 0) {
      const head = batches[0]!;
      if (this.#stopped !== null) {
        batches.shift()!.settle(this.#stopped);
        continue;
      }
      try {
        const sending = this.#sendHead(head);
        this.#sendEarly();
        const offset = await sending;
        batches.shift()!.settle(offset);
        if (head.unknown === null) this.#options.sender.recycle(head.writer);
      } catch (error) {
        await this.#handleFailure(head, error as Error);
      }
    }
    this.#isSending = false;
  }

  /** Sends the full batches behind the head. The last batch can still grow, so it waits. */
  #sendEarly(): void {
    const batches = this.#batches;
    const end = Math.min(batches.length - 1, IN_FLIGHT_MAX);
    for (let index = 1; index < end && this.#mayOverlap; index++) {
      const batch = batches[index]!;
      if (batches[index - 1]!.sent === null || batch.fixedCount !== undefined) return;
      if (batch.sent === null) batch.earlyAttempt = this.#attempt(batch).catch((error) => error);
    }
  }

  async #sendHead(head: Batch): Promise<number> {
    const { earlyAttempt } = head;
    const early = earlyAttempt === null ? null : await earlyAttempt;
    if (typeof early === "number") return early;
    let attempts = 0;
    const offset = await retry(() => this.#attempt(head, attempts++ > 0), this.#options.retry);
    // The batches behind a rejected one were rejected too, and a new one would be.
    if (this.#batches[1]?.sent) this.#mayOverlap &&= early === null && attempts === 1;
    return offset;
  }

  async #attempt(batch: Batch, isRetry = false): Promise<number> {
    const { partition, sender, topic } = this.#options;
    const { bytes } = batch.sent ??= this.#seal(batch.writer);
    const startMs = this.#clock.nowMs();
    try {
      const leader = isRetry ? null : this.leader;
      this.#hasOnlySmall &&= bytes.length < ORDERED_BYTES_MIN;
      const isSmall = this.#hasOnlySmall && !isRetry;
      const offset = await sender.send({ topic, partition, bytes, leader, isSmall });
      this.#mayOverlap = this.#clock.nowMs() - startMs < OVERLAP_MS_MAX;
      return offset;
    } catch (error) {
      this.#mayOverlap = false;
      if (error instanceof OutcomeUnknownError) batch.unknown = error;
      throw error;
    }
  }

  /** Assigns the next sequence numbers. */
  #seal(writer: RecordWriter): NonNullable<Batch["sent"]> {
    const producer = this.#next;
    const baseSequence = (producer.baseSequence + writer.count) % SEQUENCE_MODULUS;
    this.#next = { ...producer, baseSequence };
    this.#expectedBytes = Math.min(writer.lengthBytes, this.#batchBytesMax);
    const bytes = writer.finish({ ...UNSENT, producer });
    return { producer, bytes: this.#options.compress?.(bytes) ?? bytes };
  }

  /** Splits the head, or fails it. The other batches then start a new epoch, or fail too. */
  async #handleFailure(head: Batch, error: Error): Promise<void> {
    const batches = this.#batches;
    this.#mayOverlap = false;
    const sent = batches.filter((batch) => batch.sent !== null);
    const early = await Promise.all(sent.map(({ earlyAttempt }) => earlyAttempt));
    const code = error instanceof ServerError ? error.code : null;
    // A write that a full disk has rejected can survive a crash of the node.
    if (head.unknown !== null || code === "diskFull") {
      const counts = sent.map(({ writer }) => writer.count);
      const unsent = batches.slice(sent.length).flatMap(({ fixedCount }) => fixedCount ?? []);
      this.unconfirmed = { producer: head.sent!.producer, counts: [...counts, ...unsent] };
    }
    this.#bumpEpoch();
    if (head.unknown !== null) {
      const text = `${error.message.replace(/\.?$/, ".")} ${head.unknown.message}`;
      const unknown = error instanceof OutcomeUnknownError ? error : new OutcomeUnknownError(text);
      const results = sent.map((batch, i) => batch.unknown ?? early[i]);
      return this.#failAll(unknown, results);
    }
    // The head is not stored, so the leader can't have stored a batch behind it.
    for (const batch of sent) {
      Object.assign(batch, { sent: null, earlyAttempt: null, unknown: null });
    }
    if (code === "outOfOrderSequence") return;
    const halves = SPLITTABLE_ERROR_CODES.includes(code) ? head.split() : null;
    if (halves !== null) {
      if (code === "tooLarge") {
        this.#batchBytesMax = Math.min(this.#batchBytesMax, head.writer.lengthBytes >> 1);
      }
      batches.splice(0, 1, ...halves);
    } else if (isRetriable(error) || this.#options.stopsAtFailure) this.#failAll(error, []);
    else batches.shift()!.settle(error);
  }

  /**
   * Fails the head and the batches behind it. Otherwise each of them would wait for a full timeout.
   * `results` has the outcomes of the batches that were in flight.
   */
  #failAll(error: Error, results: readonly (number | Error | null | undefined)[]): void {
    const unsent = new UnavailableError(
      `message not sent because an earlier send failed: ${error.message}`,
    );
    if (this.#options.stopsAtFailure) this.#stopped = unsent;
    for (const [index, batch] of this.#batches.splice(0).entries()) {
      const result = results[index];
      const mayBeStored = typeof result === "number" || result instanceof OutcomeUnknownError;
      batch.settle(index === 0 ? error : mayBeStored ? result : unsent);
    }
  }

  /**
   * ⛔ Bump the epoch after every failure (KIP-360). The failed batch may still have been written.
   * If the next batch reused its sequence number, the leader would acknowledge it as a duplicate
   * without writing it.
   */
  #bumpEpoch(): void {
    const { producerEpoch, producerId } = this.#next;
    this.#next = producerEpoch === EPOCH_MAX
      ? { producerId: BigInt.asUintN(63, producerId + 1n), producerEpoch: 0, baseSequence: 0 }
      : { producerId, producerEpoch: producerEpoch + 1, baseSequence: 0 };
  }
}
