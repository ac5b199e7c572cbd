/**
 * The entry of the append path: validates the record batches of one connection, and queues them by partition.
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

/** Owns the partition queues of one connection. Sessions get it from `Broker.openAppends`. */
export class ConnectionAppends {
  readonly #routes: Routes;
  readonly #checks: BatchChecks;
  readonly #context: QueueContext;

  constructor(parts: { routes: Routes; accumulator: Accumulator; clock: Clock }) {
    const { accumulator, clock, routes } = parts;
    this.#routes = routes;
    this.#checks = new BatchChecks({ clock, unpacking: routes.unpacking });
    this.#context = { accumulator, clock, queues: new ShortLivedMap() };
  }

  /** Like {@link begin}. Resolves when the batch is committed. */
  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number> {
    return new Promise((resolve, reject) =>
      this.begin(partition, batch, { resolve, reject }, write)
    );
  }

  /** The partition's log start offset, as far as this node knows. */
  startOffset(partition: string): number {
    const known = this.#routes.partitionNow(partition);
    return known === undefined ? 0 : logStartOffsetOf(known);
  }

  /**
   * Appends one batch, whose checksum and header the caller has checked. The bytes are copied before this returns. A
   * transactional batch needs `write`.
   */
  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void {
    const known = this.#routes.partitionNow(partition); // an unknown one is refused later
    // Maps find metadata's own string without comparing its characters.
    const name = known?.name ?? partition;
    const queue = this.#context.queues.get(name);
    let producer: TransactionalProducer | null = null;
    try {
      if (isTransactionalBatch(batch, 0)) producer = producerOf(batch, write);
      queue?.mustNotOvertake(batch);
      if (known !== undefined) this.#checks.check(batch, known.topic);
    } catch (error) {
      if (error instanceof CheckPostponedError) this.postpone(name)();
      return waiter.reject(error);
    }
    (queue ?? this.#addQueue(name)).enqueue(batch, waiter, producer);
  }

  /**
   * ⛔ Call it when a batch is refused that the client will retry. Later batches are refused, too, until the client has
   * the response. Otherwise they would overtake the retry, and in a compacted topic an older value would replace a newer
   * one. Call the returned function when the response is sent.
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
      "the batch is part of a transaction, and its request names no transactional id",
    );
  }
  const { producerEpoch, producerId } = decodeBatchHeader(batch);
  return { write, key: `${producerId} ${producerEpoch} ${write.mayAdd} ${write.transactionalId}` };
}
