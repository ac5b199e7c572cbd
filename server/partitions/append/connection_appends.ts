/**
 * The entry point of the append path. It validates a connection's record batches and queues them by partition.
 *
 * @module
 */

import { type Clock, ShortLivedMap } from "../../../world/mod.ts";
import { InvalidTransactionStateError, type TransactionalWrite } from "../../common/mod.ts";
import { decodeBatchHeader, isTransactionalBatch } from "../../records/mod.ts";
import { logStartOffsetOf } from "../../metadata/mod.ts";
import type { Routes } from "../routing/routes.ts";
import type { Accumulator } from "./accumulator.ts";
import { BatchChecks, CheckPostponedError } from "./batch_checks.ts";
import { PartitionQueue, type QueueContext } from "./partition_queue.ts";
import type { BatchWaiter, TransactionalProducer } from "./pending_append.ts";

/** Owns the partition queues of one connection. Sessions create it with `Broker.openAppends()`. */
export class ConnectionAppends {
  readonly #routes: Routes;
  readonly #checks: BatchChecks;
  readonly #context: QueueContext;

  constructor(deps: { routes: Routes; accumulator: Accumulator; clock: Clock }) {
    const { accumulator, clock, routes } = deps;
    this.#routes = routes;
    this.#checks = new BatchChecks({ clock, decompression: routes.decompression });
    this.#context = { accumulator, clock, queues: new ShortLivedMap() };
  }

  /** Promise version of {@link begin}. Resolves with the base offset when the batch is committed. */
  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number> {
    return new Promise((resolve, reject) =>
      this.begin(partition, batch, { resolve, reject }, write)
    );
  }

  /** Returns the partition's log start offset according to local metadata. */
  startOffset(partition: string): number {
    const info = this.#routes.partitionNow(partition);
    return info === undefined ? 0 : logStartOffsetOf(info);
  }

  /**
   * Appends one batch. The caller must have validated its header and checksum. The bytes are copied before this method
   * returns. `write` is required for a transactional batch.
   */
  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void {
    const info = this.#routes.partitionNow(partition); // an unknown partition is rejected later
    // Use the string from metadata, which map lookups can compare by identity.
    const name = info?.name ?? partition;
    const queue = this.#context.queues.get(name);
    let producer: TransactionalProducer | null = null;
    try {
      if (isTransactionalBatch(batch, 0)) producer = producerOf(batch, write);
      queue?.validateOrder(batch);
      if (info !== undefined) this.#checks.check(batch, info.topic);
    } catch (error) {
      if (error instanceof CheckPostponedError) this.postpone(name)();
      return waiter.reject(error);
    }
    (queue ?? this.#addQueue(name)).enqueue(batch, waiter, producer);
  }

  /**
   * ⛔ Call this after rejecting a batch with a retriable error. Later batches are also rejected until the client has
   * received that error. Otherwise they would overtake the retry, and in a compacted topic an older value would replace
   * a newer value. Call the returned function once the response is sent.
   */
  postpone(partition: string): () => void {
    return (this.#context.queues.get(partition) ?? this.#addQueue(partition)).postpone();
  }

  #addQueue(partition: string): PartitionQueue {
    const queue = new PartitionQueue(partition, this.#context);
    this.#context.queues.set(partition, queue);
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
