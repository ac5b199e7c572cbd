/**
 * Encodes the values of `PUT` as record batches, as a Kafka producer would, and adds them to the accumulator. Their timestamp
 * is the cluster's date, so a node with a wrong clock doesn't date them in the past.
 *
 * They need no `PartitionQueue`. A text session reads nothing before it has all responses, and its values for a partition are
 * one append.
 *
 * @module
 */

import { type Crc32c, RecordReader } from "../../../storage/mod.ts";
import { type Clock, CoarseClock } from "../../../world/mod.ts";
import { RefusedError } from "../../common/mod.ts";
import { ValueBatches } from "../../messages/mod.ts";
import { isCompacted, type PartitionInfo } from "../../metadata/mod.ts";
import type { Accumulator } from "./accumulator.ts";
import type { BatchWaiter } from "./pending_append.ts";

/** For all batches of a call but the first. They have no sequence numbers, so they share its outcome. */
const NO_WAITER: BatchWaiter = { resolve() {}, reject() {} };

/** Owns a node's encoder for `PUT`. `ClusterBroker` calls it. */
export class PutProducer {
  readonly #accumulator: Accumulator;
  readonly #clock: Clock;
  readonly #batches: ValueBatches;

  constructor(accumulator: Accumulator, parts: { clock: Clock; crc32c: Crc32c }) {
    this.#accumulator = accumulator;
    this.#clock = new CoarseClock(parts.clock);
    this.#batches = new ValueBatches(parts);
  }

  /** Appends at least one value, in order, all or none. They are copied before this returns. */
  put(partition: PartitionInfo, values: readonly Uint8Array[], waiter: BatchWaiter): void {
    const { name, topic } = partition;
    if (isCompacted(topic)) {
      const error = new RefusedError(
        `${name} is compacted: send messages with a key, by HTTP or a Kafka client`,
      );
      // A waiter is never called before this returns: its session would read again on the same stack.
      return queueMicrotask(() => waiter.reject(error));
    }
    const { bytes } = this.#batches.pack(values, this.#batches.dateMs(this.#clock.nowMs()));
    // ⛔ One append for all batches. Several could overtake each other when a segment ends.
    const append = this.#accumulator.join(name, bytes.length, false);
    append.hasPuts = true;
    for (const batches = new RecordReader(bytes); batches.next();) {
      append.add(batches.payload(), batches.recordStart === 0 ? waiter : NO_WAITER);
    }
  }
}
