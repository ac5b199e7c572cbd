/**
 * The entry point of the append path. It validates a connection's record batches and queues them by
 * partition.
 *
 * @module
 */

import { ShortLivedMap } from "../../../world/mod.ts";
import {
  InvalidTransactionStateError,
  type Owned,
  type TransactionalWrite,
} from "../../common/mod.ts";
import {
  decodeBatchHeader,
  isTransactionalBatch,
  keyTagOf,
  sequenceHintIn,
  setWriterTag,
} from "../../records/mod.ts";
import { logStartOffsetOf } from "../../metadata/mod.ts";
import type { Routes } from "../routing/routes.ts";
import type { Accumulator } from "./accumulator.ts";
import type { BatchChecks } from "./batch_checks.ts";
import { PartitionQueue, type QueueContext } from "./partition_queue.ts";
import type { BatchWaiter, TransactionalProducer } from "./pending_append.ts";
import { writerTagOf } from "./writer_tag.ts";
import { Flow } from "../../replication/mod.ts";

/**
 * Appends the record batches of one connection. ⛔ Batches for one partition enter the log in call
 * order, even if they are forwarded or a segment rolls over between them. If one batch fails, all
 * later pending batches fail too.
 */
export interface OrderedAppends {
  /**
   * Promise version of {@link begin}. Resolves with the base offset when the batch is committed.
   */
  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number>;
  /** Returns the partition's log start offset according to local metadata. */
  startOffset(partition: string): number;
  /**
   * Appends one batch. The caller must have validated its header and checksum. The bytes are copied
   * before this method returns. `write` is required for a transactional batch.
   */
  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void;
  /**
   * Reports that the caller has rejected a batch for this partition with a retriable error, without
   * passing it to `begin`. Later batches for the partition are then rejected too, so that they
   * don't overtake its retry. Call the returned function once the error response is sent.
   */
  postpone(partition: string): () => void;
  /**
   * Returns `null` if the connection may read more batches now. Otherwise returns a promise that
   * resolves when flow control and the scheduler allow it. The caller must read no batch until
   * then.
   */
  admitted(): Promise<void> | null;
}

/** The sender of appends. */
export interface AppendSender extends Owned {
  /** The flow of its connection. Default: a new one. */
  readonly flow?: Flow;
}

/** Owns the partition queues of one connection. Sessions create it with `Broker.openAppends()`. */
export class ConnectionAppends implements OrderedAppends {
  readonly #routes: Routes;
  readonly #checks: BatchChecks;
  readonly #context: QueueContext;
  /** `null` for the node's own appends. */
  readonly #writerTag: number | null;

  constructor(
    { accumulator, routes }: { routes: Routes; accumulator: Accumulator },
    { flow = new Flow(), owner }: AppendSender = {},
  ) {
    this.#writerTag = owner === undefined ? null : writerTagOf(owner);
    this.#routes = routes;
    this.#checks = accumulator.checksOf(flow);
    this.#context = {
      accumulator,
      clock: routes.clock,
      flow,
      queues: new ShortLivedMap(),
      hasDroppedError: false,
    };
  }

  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number> {
    return new Promise((resolve, reject) =>
      this.begin(partition, batch, { resolve, reject }, write)
    );
  }

  startOffset(partition: string): number {
    const info = this.#routes.partitionNow(partition);
    return info === undefined ? 0 : logStartOffsetOf(info);
  }

  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void {
    if (this.#writerTag !== null) {
      // Only the batch of an idempotency key arrives with this hint.
      const isKey = sequenceHintIn(batch)?.kind === "isOldest";
      setWriterTag(batch, isKey ? keyTagOf(this.#writerTag) : this.#writerTag);
    }
    const info = this.#routes.partitionNow(partition);
    // Use the string from metadata, which map lookups can compare by identity.
    const queue = this.#queueOf(info?.name ?? partition);
    let producer: TransactionalProducer | null = null;
    let isChecked: boolean;
    try {
      queue.onBatch(batch);
      if (isTransactionalBatch(batch, 0)) producer = producerOf(batch, write);
      isChecked = info !== undefined && this.#checks.maybeCheck(batch, info.topic);
    } catch (error) {
      queue.onRejected();
      return waiter.reject(error);
    }
    if (isChecked) queue.enqueue(batch, waiter, producer);
    else queue.enqueueUnchecked(batch, waiter, { producer, checks: this.#checks });
  }

  postpone(partition: string): () => void {
    return this.#queueOf(partition).onOmitted();
  }

  admitted(): Promise<void> | null {
    return this.#context.flow.admitted ?? this.#checks.nextSlice;
  }

  #queueOf(partition: string): PartitionQueue {
    const { queues } = this.#context;
    let queue = queues.get(partition);
    if (queue === undefined) {
      queue = new PartitionQueue(partition, this.#context);
      queues.set(partition, queue);
    }
    return queue;
  }
}

function producerOf(batch: Uint8Array, write?: TransactionalWrite): TransactionalProducer {
  if (write === undefined) {
    throw new InvalidTransactionStateError(
      "the batch is transactional, but the request has no transactional id",
    );
  }
  const { producerEpoch, producerId } = decodeBatchHeader(batch);
  return { write, key: `${producerId} ${producerEpoch} ${write.mayAdd} ${write.transactionalId}` };
}
