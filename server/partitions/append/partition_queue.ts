/**
 * Keeps the order of the batches that one connection sends to one partition.
 *
 * ⛔ They enter the log in that order, also if this node forwards them, and if a segment ends meanwhile. So one append is
 * in flight at a time, and later batches accumulate behind it. If an append fails, so does everything behind it.
 * Otherwise the client's retry would come after those batches.
 *
 * One exception lets a long append share the next commit. If its predecessor is in the log of this node's open segment, it
 * is appended right behind that, *early*. A log keeps nothing behind what it loses, so the order holds. Its outcome counts
 * only when it is the head of the queue.
 *
 * @module
 */

import { type Clock, listOf, type ShortLivedMap, type Timer } from "../../../world/mod.ts";
import { UnavailableError, wireMessage } from "../../common/mod.ts";
import { decodeBatchHeader, isSequencedBatch, SEQUENCES } from "../../records/mod.ts";
import type { Accumulator } from "./accumulator.ts";
import type {
  AppendListener,
  BatchWaiter,
  PendingAppend,
  TransactionalProducer,
} from "./pending_append.ts";

/**
 * How long batches are refused after one has failed, in milliseconds. The client sent them before it had the response.
 * Its retry backoff is longer: at least 80 ms with Kafka's defaults.
 */
const REJECT_AFTER_FAILURE_MS = 50;
/** Maximum number of early appends in a queue. ⛔ Each one completes the next, on the same stack. */
const EARLY_APPENDS_MAX = 64;
/** Maximum number of idle queues that a connection keeps. */
const IDLE_QUEUES_MAX = 16;

/** What the queues of a connection share. */
export interface QueueContext {
  readonly accumulator: Accumulator;
  readonly clock: Clock;
  /** By partition. An idle queue removes itself. */
  readonly queues: ShortLivedMap<string, PartitionQueue>;
}

/** Owns the appends of one connection and partition until it is their turn. `ConnectionAppends` calls it. */
export class PartitionQueue implements AppendListener {
  readonly #partition: string;
  readonly #context: QueueContext;
  /** The head of the queue. It may also have batches of other connections. `null`: the queue is empty. */
  #inFlight: PendingAppend | null = null;
  /** The appends behind the head. They have only batches of this connection. */
  readonly #behind: PendingAppend[] = listOf();
  /** Number of refused batches whose response the client may not have yet. */
  #postponed = 0;
  /** The successor of an idempotent batch that was just refused. It is refused, too. */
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

  /** The append in flight is done, so the next one becomes the head. */
  onAppendDone(error?: unknown): void {
    if (error !== undefined) this.#failBehind(error);
    this.#inFlight = null;
    const next = this.#behind.shift();
    if (next === undefined) return this.#maybeRemove();
    if (!next.isEarly) return this.#setInFlight(this.#context.accumulator.submit(next));
    this.#setInFlight(next);
    next.becomeHead();
  }

  #failBehind(error: unknown): void {
    this.postpone()();
    const behind = new UnavailableError(`a batch before it was given up: ${wireMessage(error)}`);
    for (const append of this.#behind.splice(0)) {
      // ⛔ An early append may be in the log, so its outcome is as uncertain as its predecessor's.
      append.fail(append.isEarly ? error : behind);
    }
  }

  /** See `ConnectionAppends.postpone`. */
  postpone(): () => void {
    this.#postponed++;
    return () =>
      void this.#context.clock.after(REJECT_AFTER_FAILURE_MS, () => {
        this.#postponed--;
        this.#maybeRemove();
      });
  }

  /**
   * ⛔ A batch that is refused here must not be overtaken either. Refusals may end between a producer's first batch and its
   * second. A partition that doesn't know the producer would accept the second, and then never the first.
   *
   * @throws {UnavailableError}
   */
  mustNotOvertake(batch: Uint8Array): void {
    const next = this.#nextRejected;
    if (this.#postponed === 0 && next === null) return;
    const { baseSequence, producerEpoch, producerId, recordCount } = decodeBatchHeader(batch);
    const keyOf = (sequence: number) => `${producerId} ${producerEpoch} ${sequence % SEQUENCES}`;
    if (this.#postponed === 0 && next?.key !== keyOf(baseSequence)) return this.#forgetNext();
    if (producerId >= 0n) {
      next?.timer.cancel();
      const timer = this.#context.clock.after(REJECT_AFTER_FAILURE_MS, () => {
        this.#forgetNext();
        this.#maybeRemove();
      });
      this.#nextRejected = { key: keyOf(baseSequence + recordCount), timer };
    }
    throw new UnavailableError("a batch before it was refused for now: send it again");
  }

  #forgetNext(): void {
    this.#nextRejected?.timer.cancel();
    this.#nextRejected = null;
  }

  #maybeRemove(): void {
    const { queues } = this.#context;
    const isIdle = this.#inFlight === null && this.#postponed === 0 && this.#nextRejected === null;
    if (isIdle && queues.size > IDLE_QUEUES_MAX) queues.delete(this.#partition);
  }
}
