/**
 * Restores the order of a producer's record batches, which arrive on separate connections.
 *
 * A producer has several batches of a partition in flight, and the node reads their bodies in
 * turns. A later batch is often complete first. The leader would reject it as out of order, and
 * the producer would send it again. So such a batch waits briefly for its predecessor. No guarantee
 * depends on this, because the leader checks the sequence numbers.
 *
 * @module
 */

import { ORDERED_BYTES_MIN } from "../../../../wire/batch_header.ts";
import type { Clock } from "../../../../world/mod.ts";
import { BoundedMap } from "../../../common/mod.ts";
import type { OrderedAppends } from "../../../partitions/mod.ts";
import { type BatchHeader, SEQUENCE_MODULUS } from "../../../records/mod.ts";

/** Maximum wait for a predecessor, which may have gone to another node, in milliseconds. */
const WAIT_MS_MAX = 200;
/** Maximum number of tracked pairs of a producer and a partition. */
const STREAMS_MAX = 1024;

interface Stream {
  /** The sequence number after the last batch that was appended. */
  nextSequence: number;
  /** Wakes the waiting batches, by their first sequence number. */
  readonly waiting: Map<number, () => void>;
  /**
   * The appends of the request that found the stream idle. The batches behind it use them too,
   * because flow control reorders the batches of different connections.
   */
  appends: OrderedAppends | null;
  inFlight: number;
}

/** The circumstances of a batch. */
export interface Arrival {
  readonly header: BatchHeader;
  readonly partition: string;
  /** The request's own appends. */
  readonly appends: OrderedAppends;
  /** ⛔ Identifies the user, because a batch may be appended with the rights of another request. */
  readonly user: string;
  readonly clock: Clock;
}

/** Owns the waiting batches of one node. The batch routes call it. */
export class BatchOrder {
  readonly #streams: BoundedMap<string, Stream> = new BoundedMap(STREAMS_MAX);

  /** Appends a validated batch after its predecessor, or after a short wait. Returns its offset. */
  async append(
    batch: Uint8Array,
    { appends, clock, header, partition, user }: Arrival,
  ): Promise<number> {
    const { baseSequence, codec, lengthBytes, producerEpoch, producerId, recordCount } = header;
    const key = `${producerId} ${producerEpoch} ${partition} ${user}`;
    const isTracked = producerId >= 0n &&
      (lengthBytes >= ORDERED_BYTES_MIN || codec !== "none" || this.#streams.has(key));
    if (!isTracked) return await appends.append(partition, batch);
    const stream = this.#streams.get(key) ??
      { nextSequence: baseSequence, waiting: new Map(), appends: null, inFlight: 0 };
    this.#streams.renew(key, stream);
    if (baseSequence > stream.nextSequence) {
      await new Promise<void>((resolve) => {
        const timer = clock.after(WAIT_MS_MAX, resolve);
        stream.waiting.set(baseSequence, () => resolve(timer.cancel()));
      });
      stream.waiting.delete(baseSequence);
    }
    stream.nextSequence = (baseSequence + recordCount) % SEQUENCE_MODULUS;
    stream.waiting.get(stream.nextSequence)?.();
    stream.appends ??= appends;
    stream.inFlight++;
    try {
      return await stream.appends.append(partition, batch);
    } finally {
      if (--stream.inFlight === 0) stream.appends = null;
    }
  }
}
