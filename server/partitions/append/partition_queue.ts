/**
 * Preserves the order of the batches that one connection sends to one partition.
 *
 * ⛔ Batches enter the log in that order, even if they are forwarded or the segment is sealed. Only one append is in
 * flight at a time, and later batches accumulate behind it. If it fails, all queued appends fail too. Otherwise they
 * would overtake the client's retry.
 *
 * There is one exception, which lets a large append join the next commit. If the preceding append is already in the log
 * of a local segment, the large append is written immediately, as an *early append*. This is safe because a log can
 * lose only a suffix. The outcome of an early append takes effect when that append reaches the head of the queue.
 *
 * @module
 */

import { type Clock, listOf, type ShortLivedMap, type Timer } from "../../../world/mod.ts";
import { UnavailableError, wireMessage } from "../../common/mod.ts";
import { decodeBatchHeader, isSequencedBatch, SEQUENCE_MODULUS } from "../../records/mod.ts";
import type { Accumulator } from "./accumulator.ts";
import type {
  AppendListener,
  BatchWaiter,
  PendingAppend,
  TransactionalProducer,
} from "./pending_append.ts";

/**
 * Time for which batches are rejected after a failure, in milliseconds. It covers batches that the client sent before
 * it received the error. The client's retry backoff is longer, at least 80 ms with Kafka's defaults.
 */
const REJECT_AFTER_FAILURE_MS = 50;
/**
 * Maximum number of early appends in a queue. ⛔ Each early append completes the next one recursively, so this limit
 * bounds the stack depth.
 */
const EARLY_APPENDS_MAX = 64;
/** Maximum number of idle queues per connection. */
const IDLE_QUEUES_MAX = 16;

/** State shared by the queues of a connection. */
export interface QueueContext {
  readonly accumulator: Accumulator;
  readonly clock: Clock;
  /** Queues by partition. An idle queue removes itself. */
  readonly queues: ShortLivedMap<string, PartitionQueue>;
}

/** Owns the queued appends of one connection and partition. Called by `ConnectionAppends`. */
export class PartitionQueue implements AppendListener {
  readonly #partition: string;
  readonly #context: QueueContext;
  /** The head of the queue, or `null` if it is empty. It may include batches from other connections. */
  #inFlight: PendingAppend | null = null;
  /** The appends behind the head. They contain only batches from this connection. */
  readonly #behind: PendingAppend[] = listOf();
  /** Number of rejections that the client may not have received yet. */
  #rejections = 0;
  /** Identifies the batch that follows a rejected idempotent batch in sequence. It must be rejected too. */
  #nextRejected: { key: string; timer: Timer } | null = null;

  constructor(partition: string, context: QueueContext) {
    this.#partition = partition;
    this.#context = context;
  }

  /** Copies the batch into the last append of the queue, or into a new one. */
  enqueue(batch: Uint8Array, waiter: BatchWaiter, producer: TransactionalProducer | null): void {
    const { accumulator } = this.#context;
    if (this.#inFlight === null) {
      const append = producer === null
        ? accumulator.join(this.#partition, batch.length, isSequencedBatch(batch, 0))
        : accumulator.submit(accumulator.create(this.#partition, producer));
      append.add(batch, waiter);
      return this.#setInFlight(append);
    }
    let last = this.#behind.at(-1) ?? this.#inFlight;
    if (!last.accepts(batch.length, producer)) {
      this.#behind.push(last = accumulator.create(this.#partition, producer));
    }
    last.add(batch, waiter);
    if (last === this.#inFlight || this.#behind.length > EARLY_APPENDS_MAX) return;
    last.maybeSendEarly(this.#behind.at(-2) ?? this.#inFlight);
  }

  #setInFlight(append: PendingAppend): void {
    this.#inFlight = append;
    append.addListener(this);
  }

  /** Called when the in-flight append completes. Promotes the next append to the head. */
  onAppendDone(error?: unknown): void {
    if (error !== undefined) this.#failQueued(error);
    this.#inFlight = null;
    const next = this.#behind.shift();
    if (next === undefined) return this.#maybeRemove();
    if (!next.isEarly) return this.#setInFlight(this.#context.accumulator.submit(next));
    this.#setInFlight(next);
    next.becomeHead();
  }

  #failQueued(error: unknown): void {
    this.postpone()();
    const queuedError = new UnavailableError(
      `an earlier batch for ${this.#partition} failed: ${wireMessage(error)}`,
    );
    for (const append of this.#behind.splice(0)) {
      // ⛔ An early append may already be in the log, so it gets the same error as its predecessor.
      append.fail(append.isEarly ? error : queuedError);
    }
  }

  /** See `ConnectionAppends.postpone`. */
  postpone(): () => void {
    this.#rejections++;
    return () =>
      void this.#context.clock.after(REJECT_AFTER_FAILURE_MS, () => {
        this.#rejections--;
        this.#maybeRemove();
      });
  }

  /**
   * ⛔ Rejects a batch that would overtake a rejected batch. The rejection period may end between a producer's first and
   * second batch. A partition with no state for the producer would then accept the second batch, and would reject every
   * retry of the first as out of order.
   *
   * @throws {UnavailableError}
   */
  validateOrder(batch: Uint8Array): void {
    const next = this.#nextRejected;
    if (this.#rejections === 0 && next === null) return;
    const { baseSequence, producerEpoch, producerId, recordCount } = decodeBatchHeader(batch);
    const keyOf = (sequence: number) =>
      `${producerId} ${producerEpoch} ${sequence % SEQUENCE_MODULUS}`;
    if (this.#rejections === 0 && next?.key !== keyOf(baseSequence)) return this.#clearNext();
    if (producerId >= 0n) {
      next?.timer.cancel();
      const timer = this.#context.clock.after(REJECT_AFTER_FAILURE_MS, () => {
        this.#clearNext();
        this.#maybeRemove();
      });
      this.#nextRejected = { key: keyOf(baseSequence + recordCount), timer };
    }
    throw new UnavailableError(
      `an earlier batch for ${this.#partition} failed with a retriable error: retry`,
    );
  }

  #clearNext(): void {
    this.#nextRejected?.timer.cancel();
    this.#nextRejected = null;
  }

  #maybeRemove(): void {
    const { queues } = this.#context;
    const isIdle = this.#inFlight === null && this.#rejections === 0 && this.#nextRejected === null;
    if (isIdle && queues.size > IDLE_QUEUES_MAX) queues.delete(this.#partition);
  }
}
