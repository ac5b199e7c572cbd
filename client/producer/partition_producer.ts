/**
 * Sends the records of one partition in order, as Kafka's idempotent producer does.
 *
 * Records are encoded straight into the last batch of a queue. Each batch gets the next sequence
 * numbers when it is first sent. The leader stores a batch only directly after its predecessor, and
 * acknowledges a repeated one without storing it. So the *first attempts* of several batches can be
 * in flight, if their connection keeps them in order.
 *
 * ⛔ A batch is repeated only as the *head* of the queue, that is, when all earlier ones are
 * acknowledged. A leader that has forgotten the producer takes a repeated batch for the oldest one
 * (docs/internals/replication.md). For example, it rejects A and B. If B were repeated first, the
 * leader would store it, and then reject A as out of order.
 *
 * @module
 */

import { type Crc32c, crc32cByTables } from "../../storage/common/crc32c.ts";
import type { BatchSender } from "./batch_sender.ts";
import { OutcomeUnknownError, ServerError, UnavailableError } from "../common/errors.ts";
import { REQUEST_BYTES_MAX } from "./http_sender.ts";
import { isRetriable } from "../transport/http_transport.ts";
import type { NewRecord } from "../common/message_types.ts";
import { MessageCursor } from "../common/record_batch.ts";
import { retry, type RetryOptions } from "../transport/retry.ts";
import { type Deletion, sendCopies } from "./tombstone_copies.ts";
import { type BatchProducer, SEQUENCE_MODULUS } from "../../wire/batch_header.ts";
import { partitionOfKey } from "../../wire/key_partition.ts";
import { fieldsOf, RecordWriter } from "../../wire/record_writer.ts";

/** A leader forgets a producer after an idle day. It would then store a repeated batch again. */
const UNCONFIRMED_AGE_MS_MAX = 23 * 3_600_000;
/** Highest epoch that a client may use. The next one is reserved for the server. */
const EPOCH_MAX = 32_766;
/** Topics share this many lanes for each leader, so that a stalled topic delays few others. */
const TOPIC_GROUPS = 16;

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
  /** Whether they are known not to be stored so far. The rejection of a record is then final. */
  readonly isAbsent?: boolean;
}

/** Whether an error may be due to only one record of a batch, or to the size of the batch. */
export function rejectsRecord(error: Error): boolean {
  return error instanceof ServerError && ["invalidRecord", "tooLarge"].includes(error.code!);
}

/** Options of a {@link PartitionProducer}. */
export interface PartitionProducerOptions {
  readonly sender: BatchSender;
  readonly retry: RetryOptions & { readonly timeoutMs: number };
  readonly topic: string;
  readonly partition: number;
  readonly producerId: bigint;
  /** The topic's limit. After a lost response, a batch that exceeds it could not be split. */
  readonly batchBytesMax?: number | null | undefined;
  /** Whether a rejected record fails all later ones. Default: they are sent. */
  readonly stopsAtFailure?: boolean;
  /** With `stopsAtFailure`: whether it goes on after an error for which {@link rejectsRecord}. */
  readonly skipsRejected?: boolean;
  /** Called when `unconfirmed` has a new batch, which waits for it. Calls must resolve in order. */
  readonly beforeSend?: () => Promise<void>;
  /** Default: {@link crc32cByTables}. */
  readonly crc32c?: Crc32c;
  /** Returns a compressed copy of a batch. */
  readonly compress?: ((batch: Uint8Array) => Uint8Array) | undefined;
  /** The batches of an earlier producer. The first records that are added must be theirs. */
  readonly unconfirmed?: UnconfirmedBatches | undefined;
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
  /** The records with `earlierCounts`, by their index. */
  deletions: Map<number, Deletion> | null = null;
  /** The number of records, if the batch repeats an unconfirmed one. */
  fixedCount: number | undefined;
  /** Set when the batch gets its sequence numbers. */
  sent: { readonly producer: BatchProducer; readonly bytes: Uint8Array } | null = null;
  /** Resolves to an offset or an error. */
  firstAttempt: Promise<number | Error> | null = null;
  /** The error of an attempt that may have stored the batch. */
  unknown: OutcomeUnknownError | null = null;

  constructor(writer: RecordWriter, fixedCount?: number) {
    this.writer = writer;
    this.fixedCount = fixedCount;
  }

  add(waiter: Waiter, { earlierCounts, fields, timestampMs }: NewRecord): void {
    if (earlierCounts !== null) {
      const deletion = { earlierCounts, key: new Uint8Array(fields[0]!), timestampMs };
      (this.deletions ??= new Map()).set(this.writer.count, deletion);
    }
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
        const record = {
          fields: fieldsOf(message),
          earlierCounts: this.deletions?.get(cursor.offset)?.earlierCounts ?? null,
          timestampMs: message.timestampMs ?? -1,
        };
        halves[Number(cursor.offset >= firstCount)]!.add(waiter, record);
      }
    }
    return halves;
  }
}

/** The batch repeats one of an earlier producer. */
class EarlierAttemptError extends OutcomeUnknownError {
  constructor() {
    super("An earlier attempt may have stored the messages.");
  }
}

const UNSENT = { leaderEpoch: 0, crc32c: crc32cByTables } as const;

/** Owns the queued batches and the sequence numbers of one partition. */
export class PartitionProducer {
  /** The last known leader, or `null`. The owner updates it. */
  leader: number | null = null;
  readonly #options: PartitionProducerOptions;
  readonly #topicGroup: number;
  /** Oldest first. */
  readonly #batches: Batch[] = [];
  readonly #fixedCounts: number[];
  #next: BatchProducer;
  /**
   * A single addition may be larger. It falls if a node or a proxy rejects a batch as too large.
   */
  #batchBytesMax: number;
  /** The size of the last batch that was sent, as an estimate for the next. */
  #expectedBytes = 0;
  /** Whether a batch that has its sequence numbers has failed. A later one would fail too. */
  #hasFailed = false;
  #isSending = false;
  /** With `stopsAtFailure`: the error for all further records. */
  #stopped: Error | null = null;
  /** After such a failure: the batches whose outcome is unknown, if any. */
  #failedBatches: UnconfirmedBatches | null = null;

  constructor(options: PartitionProducerOptions) {
    const { producerId, unconfirmed } = options;
    this.#options = options;
    this.#batchBytesMax = Math.min(REQUEST_BYTES_MAX, options.batchBytesMax ?? Infinity);
    this.#topicGroup = partitionOfKey(Buffer.from(options.topic), TOPIC_GROUPS);
    this.#fixedCounts = [...unconfirmed?.counts ?? []];
    this.#next = unconfirmed?.producer ?? { producerId, producerEpoch: 0, baseSequence: 0 };
  }

  /** The batches that the leader may have stored, although it has not acknowledged them. */
  get unconfirmed(): UnconfirmedBatches | null {
    if (this.#stopped !== null) return this.#failedBatches;
    const counts = this.#batches.flatMap(({ fixedCount, sent, writer }) =>
      fixedCount ?? (sent === null ? [] : writer.count)
    ).concat(this.#fixedCounts);
    const producer = this.#batches[0]?.sent?.producer ?? this.#next;
    return counts.length === 0 ? null : { producer, counts };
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
    if (batch.fixedCount !== undefined) batch.unknown = new EarlierAttemptError();
    this.#batches.push(batch);
    // Defer to a microtask, so that the records of one event loop turn share a batch.
    const send = this.#isSending ? () => this.#sendNew() : () => this.#sendAll();
    void Promise.resolve().then(send);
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
        const offset = await this.#sendHead(head);
        batches.shift()!.settle(offset);
        if (head.unknown === null) this.#options.sender.recycle(head.writer);
      } catch (error) {
        await this.#handleFailure(head, error as Error);
      }
    }
    this.#isSending = false;
  }

  /** Starts first attempts. The last batch can still grow, so it waits until it is the head. */
  #sendNew(): void {
    const batches = this.#batches;
    if (this.#stopped !== null) return;
    if (batches[0]?.sent === null) this.#hasFailed = false;
    const end = Math.min(Math.max(1, batches.length - 1), this.#options.sender.inFlightMax);
    for (const batch of this.#hasFailed ? [] : batches.slice(0, end)) {
      // ⛔ An earlier producer has sent this batch, so this is a repetition.
      if (batch.fixedCount !== undefined && batch !== batches[0]) return;
      batch.firstAttempt ??= this.#attempt(batch, "").catch((error) => error);
    }
  }

  async #sendHead(head: Batch): Promise<number> {
    const wasBehind = head.sent !== null;
    this.#sendNew();
    const first = await head.firstAttempt!;
    if (typeof first === "number") return first;
    // These need no backoff: the cause may be an earlier batch, or a node that is leaving.
    let hasWaited = wasBehind || first instanceof UnavailableError;
    let last = first;
    const options = this.#options.retry;
    const timeoutMs = () =>
      Math.min(options.timeoutMs, head.unknown ? UNCONFIRMED_AGE_MS_MAX : Infinity);
    return await retry(async () => {
      if (!hasWaited) {
        hasWaited = true;
        throw last;
      }
      return await this.#attempt(head, " retries").catch((error) => {
        last = error;
        throw error;
      });
    }, { ...options, timeoutMs }).catch((error) => {
      // `retry` prefers an unknown outcome, which would hide a cause such as a changed password.
      throw error instanceof OutcomeUnknownError ? last : error;
    });
  }

  async #attempt(batch: Batch, kind: "" | " retries"): Promise<number> {
    const lane = `${this.leader} ${this.#topicGroup}${kind}`;
    const { partition, retry: { signal }, sender, topic } = this.#options;
    const isFirst = batch.sent === null;
    const { bytes } = batch.sent ??= this.#seal(batch.writer);
    try {
      if (isFirst && this.#options.beforeSend !== undefined) await this.#options.beforeSend();
      signal?.throwIfAborted();
      const offset = await sender.send({ topic, partition, lane, bytes });
      // Copies follow their tombstone (rule KL3). If one fails, the batch is repeated. The leader
      // acknowledges it as a duplicate, and the copies are sent again.
      if (batch.deletions !== null) await sendCopies(batch.deletions.values(), this.#options);
      return offset;
    } catch (error) {
      this.#hasFailed = true;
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
    const { crc32c = crc32cByTables } = this.#options;
    const bytes = writer.finish({ leaderEpoch: 0, crc32c, producer });
    return { producer, bytes: this.#options.compress?.(bytes) ?? bytes };
  }

  /** Splits the head, or fails it. The other batches then start a new epoch, or fail too. */
  async #handleFailure(head: Batch, error: Error): Promise<void> {
    const batches = this.#batches;
    const sent = batches.filter((batch) => batch.sent !== null);
    const firsts = await Promise.all(sent.map(({ firstAttempt }) => firstAttempt));
    const code = error instanceof ServerError ? error.code : null;
    const isAbsent = head.unknown instanceof EarlierAttemptError &&
      this.#options.unconfirmed!.isAbsent;
    if (isAbsent && rejectsRecord(error)) head.unknown = null;
    if (head.unknown !== null) this.#failedBatches = this.unconfirmed;
    this.#bumpEpoch();
    if (head.unknown !== null) {
      const text = `${error.message.replace(/\.?$/, ".")} ${head.unknown.message}`;
      const unknown = error instanceof OutcomeUnknownError
        ? error
        : Object.assign(new OutcomeUnknownError(text), { code });
      const results = sent.map((batch, i) => batch.unknown ?? firsts[i]);
      return this.#failAll(unknown, results);
    }
    // The head is not stored, so the leader can't have stored a batch behind it.
    for (const batch of batches) {
      Object.assign(batch, {
        sent: null,
        firstAttempt: null,
        unknown: null,
        fixedCount: undefined,
      });
    }
    if (code === "outOfOrderSequence") return;
    const halves = rejectsRecord(error) ? head.split() : null;
    if (halves !== null) {
      if (code === "tooLarge") {
        this.#batchBytesMax = Math.min(this.#batchBytesMax, head.writer.lengthBytes >> 1);
      }
      batches.splice(0, 1, ...halves);
      return;
    }
    const { skipsRejected, stopsAtFailure } = this.#options;
    const stops = stopsAtFailure && !(skipsRejected && rejectsRecord(error));
    if (stops || isRetriable(error)) this.#failAll(error, []);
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
