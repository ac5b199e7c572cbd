/**
 * Preserves the order of the batches that one connection sends to one partition.
 *
 * Batches enter the log in that order, even if they are forwarded or the segment is sealed. Only
 * one append is in flight at a time, and later batches accumulate behind it. If it fails, all
 * queued appends fail too. Otherwise they would overtake the client's retry.
 *
 * There is one exception, which lets a large append join the next commit. If the preceding append
 * is already in the log of a local segment, the large append is written immediately, as an *early
 * append*. This is safe because a log can lose only a suffix. The outcome of an early append takes
 * effect when that append reaches the head of the queue.
 *
 * @module
 */

import { type Clock, listOf, type ShortLivedMap } from "../../../world/mod.ts";
import { UnavailableError, wireMessage } from "../../common/mod.ts";
import {
  baseSequenceOf,
  isSequencedBatch,
  recordCountOf,
  SEQUENCE_MODULUS,
  sequenceHintIn,
  setSequenceHint,
} from "../../records/mod.ts";
import type { Accumulator } from "./accumulator.ts";
import type { BatchChecks } from "./batch_checks.ts";
import type {
  AppendListener,
  BatchWaiter,
  PendingAppend,
  TransactionalProducer,
} from "./pending_append.ts";
import type { Flow } from "../../replication/mod.ts";

/**
 * After an append fails, the connection's further batches for that partition are rejected for this
 * many milliseconds. They were probably sent before the client received the error, and would
 * overtake its retry. The retry itself comes later: after at least 80 ms with Kafka's defaults.
 *
 * No guarantee depends on this. Sequence numbers order the batches of idempotent producers. For
 * other producers, it only makes a reordering less likely.
 */
const REJECT_AFTER_FAILURE_MS = 50;
/**
 * Maximum number of early appends in a queue. Each early append completes the next one recursively,
 * so this limit bounds the stack depth.
 */
const EARLY_APPENDS_MAX = 64;
/** Maximum number of idle queues per connection. */
const IDLE_QUEUES_MAX = 16;
/** The same limit for a queue whose last batch was rejected. */
const FAILED_QUEUES_MAX = 256;

/** State shared by the queues of a connection. */
export interface QueueContext {
  readonly accumulator: Accumulator;
  readonly clock: Clock;
  readonly flow: Flow;
  /** Queues by partition. An idle queue removes itself. */
  readonly queues: ShortLivedMap<string, PartitionQueue>;
  /**
   * Whether this connection has discarded an idle queue whose last batch was rejected. If so, the
   * first batch in a new queue may follow that rejected batch, and can't be assumed to be its
   * producer's oldest unacknowledged one.
   */
  hasDroppedError: boolean;
}

/** Owns the queued appends of one connection and partition. Called by `ConnectionAppends`. */
export class PartitionQueue implements AppendListener {
  readonly #partition: string;
  readonly #context: QueueContext;
  /**
   * The head of the queue, or `null` if it is empty. It may include batches from other connections.
   */
  #inFlight: PendingAppend | null = null;
  /** The appends behind the head. They contain only batches from this connection. */
  readonly #behind: PendingAppend[] = listOf();
  /** Number of rejections that the client may not have received yet. */
  #rejections = 0;
  /** Whether the last batch may have been rejected. */
  #hasError = false;
  /**
   * The sequence number that directly follows the connection's last batch. `null` if it is unknown.
   */
  #nextSequence: number | null;

  constructor(partition: string, context: QueueContext) {
    this.#partition = partition;
    this.#context = context;
    this.#nextSequence = context.hasDroppedError ? null : -1;
  }

  /** Copies the batch into the last append of the queue, or into a new one. */
  enqueue(batch: Uint8Array, waiter: BatchWaiter, producer: TransactionalProducer | null): void {
    const { accumulator, flow } = this.#context;
    if (this.#inFlight === null) {
      const append = producer === null
        ? accumulator.join(this.#partition, {
          flow,
          isSequenced: isSequencedBatch(batch, 0),
          lengthBytes: batch.length,
        })
        : accumulator.submit(accumulator.create(this.#partition, { flow, producer }));
      append.add(batch, waiter);
      return this.#setInFlight(append);
    }
    let last = this.#behind.at(-1) ?? this.#inFlight;
    if (!last.accepts(batch.length, producer)) {
      last = accumulator.create(this.#partition, { flow, producer });
      this.#behind.push(last);
    }
    last.add(batch, waiter);
    this.maybeSendEarly();
  }

  /**
   * Writes queued appends to the local log before their predecessors are committed, so that they
   * can join the next commit. That is safe if the predecessor is already in the same log, because a
   * log can lose only a suffix. It goes in order, and stops at the first append that must wait.
   */
  maybeSendEarly(): void {
    const behind = this.#behind;
    for (let at = 0; at < behind.length && at < EARLY_APPENDS_MAX; at++) {
      const append = behind[at]!;
      if (!append.isEarly) {
        append.maybeSendEarly(at === 0 ? this.#inFlight! : behind[at - 1]!, this);
      }
      if (!append.isEarly) return;
    }
  }

  /**
   * Queues a batch whose validation must wait, because decompressing it now would block the event
   * loop. Unlike {@link enqueue}, it never merges the batch with others, so that they don't fail if
   * it turns out to be invalid.
   */
  enqueueUnchecked(
    batch: Uint8Array,
    waiter: BatchWaiter,
    { checks, producer }: { producer: TransactionalProducer | null; checks: BatchChecks },
  ): void {
    const { accumulator, flow } = this.#context;
    const append = accumulator.create(this.#partition, { flow, producer });
    append.add(batch, waiter);
    append.deferCheck(checks);
    if (this.#inFlight === null) this.#setInFlight(accumulator.submit(append));
    else this.#behind.push(append);
  }

  #setInFlight(append: PendingAppend): void {
    this.#inFlight = append;
    append.addListener(this);
  }

  /** Called when the in-flight append completes. Promotes the next append to the head. */
  onAppendDone(error: unknown, hasRejections: boolean): void {
    this.#hasError = hasRejections || this.#rejections > 0;
    if (error !== undefined) this.#failQueued(error);
    this.#inFlight = null;
    const next = this.#behind.shift();
    if (next === undefined) return this.#maybeRemove();
    if (!next.isEarly) return this.#setInFlight(this.#context.accumulator.submit(next));
    this.#setInFlight(next);
    next.becomeHead();
  }

  #failQueued(error: unknown): void {
    this.#postpone()();
    const queuedError = new UnavailableError(
      `an earlier batch for ${this.#partition} failed: ${wireMessage(error)}`,
    );
    for (const append of this.#behind.splice(0)) {
      // `queuedError` tells the client that nothing was written. That may be false for an append
      // that was sent to the log before its predecessor committed (`isEarly`), so it gets the
      // predecessor's error instead.
      append.fail(append.isEarly ? error : queuedError);
    }
  }

  /** Rejects all batches until shortly after the returned function is called. */
  #postpone(): () => void {
    this.#rejections++;
    return () => {
      this.#context.clock.after(REJECT_AFTER_FAILURE_MS, () => {
        this.#rejections--;
        this.#maybeRemove();
      });
    };
  }

  /**
   * Called for each batch before it is validated. Rejects it if an earlier batch has just failed.
   *
   * It also sets the hint `isOldest` if the batch is known to be its producer's oldest
   * unacknowledged one. That is so if it is the retry of a rejected batch, and its sequence number
   * doesn't continue the previous batch on this connection. A leader without state for the producer
   * can then accept it although its sequence number isn't 0 (docs/internals/replication.md).
   *
   * @throws {UnavailableError} if the client may not have received the error of an earlier batch.
   */
  onBatch(batch: Uint8Array): void {
    const sequence = baseSequenceOf(batch);
    const hasPredecessor = (this.#nextSequence ?? sequence) === sequence;
    this.#nextSequence = (sequence + recordCountOf(batch)) % SEQUENCE_MODULUS;
    if (this.#rejections > 0) {
      throw new UnavailableError(
        `an earlier batch for ${this.#partition} failed with a retriable error: retry`,
      );
    }
    const isResent = sequence > 0 &&
      this.#context.accumulator.rejected.take(this.#partition, batch);
    if (isResent && !hasPredecessor && sequenceHintIn(batch) === null) {
      setSequenceHint(batch, { kind: "isOldest", partitionCount: 0 });
    }
  }

  /** Called instead of {@link enqueue} if the batch of {@link onBatch} was rejected. */
  onRejected(): void {
    this.#maybeRemove();
  }

  /** See `ConnectionAppends.postpone`. */
  onOmitted(): () => void {
    this.#nextSequence = null;
    this.#hasError = true;
    return this.#postpone();
  }

  /**
   * Removes this partition's queue if it is idle and the connection has too many queues. The limit
   * is higher if its last append failed. The queue remembers the next sequence number, which shows
   * whether the next batch is a retry or merely follows the failed one.
   */
  #maybeRemove(): void {
    const { queues } = this.#context;
    if (this.#inFlight !== null || this.#rejections > 0) return;
    if (queues.size <= (this.#hasError ? FAILED_QUEUES_MAX : IDLE_QUEUES_MAX)) return;
    queues.delete(this.#partition);
    this.#context.hasDroppedError ||= this.#hasError;
  }
}
