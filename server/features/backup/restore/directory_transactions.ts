/**
 * Finds out which unfinished transactions were committed, for a restore from data directories. If a
 * transaction has a commit marker in one partition, it counts as committed in all partitions. The
 * offsets topic alone can't tell: its replica may lag, have a hole, or already show the producer's
 * next transaction.
 *
 * The first pass of a restore finds the transactions that lack a marker in some partition. The
 * second pass looks for their commit markers in the other partitions.
 *
 * @module
 */

import { RecordReader } from "../../../../storage/mod.ts";
import { type TransactionNumber, UNKNOWN_TRANSACTION } from "../../../common/mod.ts";
import { isAbortMarker, producerIdOf } from "../../../records/mod.ts";
import {
  bodyReaderOf,
  decodeControl,
  decodeStep,
  isPlaceholder,
  ProducerTable,
  type TransactionStep,
} from "../../../replication/segment/mod.ts";

/** Tracks the open transactions of one partition. It holds at most one per producer. */
export class OpenTransactions {
  readonly #byProducer = new Map<bigint, TransactionNumber>();

  /** Adds the partition's next records. `position` is that of the first one in its segment. */
  add({ bytes, position }: { bytes: Uint8Array; position: number }): void {
    for (const reader = new RecordReader(bytes); reader.next(); position += reader.positions) {
      if (!reader.isControl || isPlaceholder(reader.payload())) continue;
      const payload = reader.payload();
      const step = decodeStep(payload);
      if (step?.isBegin) this.#byProducer.set(step.producerId, step.transaction);
      else if (step !== null) this.#byProducer.delete(step.producerId);
      if (decodeControl(payload).tableAt !== position) continue;
      this.#byProducer.clear();
      for (const open of ProducerTable.read(bodyReaderOf(payload), 0).openTransactions()) {
        this.#byProducer.set(open.producerId, open.transaction);
      }
    }
  }

  numbers(): Iterable<TransactionNumber> {
    return this.#byProducer.values().filter((number) => number !== UNKNOWN_TRANSACTION);
  }
}

/**
 * Pairs each commit marker with the control record before it, which has the transaction's number.
 */
export class CommitFinder {
  #step: TransactionStep | null = null;

  /** Yields the transactions that the next records commit. */
  *findIn(bytes: Uint8Array): Iterable<TransactionNumber> {
    for (const reader = new RecordReader(bytes); reader.next();) {
      const step = this.#step;
      this.#step = reader.isControl ? decodeStep(reader.payload()) : null;
      if (step === null || step.isBegin || !reader.isBlank || reader.end === reader.start) continue;
      const marker = reader.payload();
      if (producerIdOf(marker, 0) === step.producerId && !isAbortMarker(marker, 0)) {
        yield step.transaction;
      }
    }
  }
}
