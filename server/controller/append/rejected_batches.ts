/**
 * Recognizes the retry of a batch that a leader has rejected because it has no state for the
 * producer (docs/internals/replication.md).
 *
 * @module
 */

import { BoundedMap } from "../../common/mod.ts";
import { decodeBatchHeader } from "../../records/mod.ts";

/** Maximum number of batches. An eviction only costs the producer another retry. */
const BATCHES_MAX = 10_000;

/**
 * A node's recently rejected batches. It spans connections, because some clients reconnect after
 * each error.
 */
export class RejectedBatches {
  readonly #keys: BoundedMap<string, true> = new BoundedMap(BATCHES_MAX);

  add(partition: string, batch: Uint8Array): void {
    this.#keys.set(keyOf(partition, batch), true);
  }

  /** Whether the batch was rejected before. If so, forgets it. */
  take(partition: string, batch: Uint8Array): boolean {
    return this.#keys.size > 0 && this.#keys.delete(keyOf(partition, batch));
  }
}

function keyOf(partition: string, batch: Uint8Array): string {
  const { baseSequence, producerEpoch, producerId } = decodeBatchHeader(batch);
  return `${partition} ${producerId} ${producerEpoch} ${baseSequence}`;
}
