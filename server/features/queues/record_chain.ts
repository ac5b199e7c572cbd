/**
 * Decides whether a partition's next state record is a snapshot or a delta, and how much each queue
 * is charged for it (docs/internals/queues.md). This module is pure.
 *
 * A *chain* is a snapshot and the deltas that follow it in one segment. A new leader reads the
 * entire last chain.
 *
 * Each queue's bytes count toward a user's storage quota. Charging a whole snapshot to the request
 * that happens to trigger it would throttle that worker for seconds. So each delta is also charged
 * for a fraction of the next snapshot, which is written when the fractions add up to 1. For
 * example, after a snapshot of 10,000 bytes, the deltas may total 40,000 bytes. A delta of 400
 * bytes is 1% of that, so it is charged 400 + 100 bytes.
 *
 * @module
 */

import { ByteWriter } from "../../../world/mod.ts";
import { imageOf, type QueueImage, writeChanges, writeDeletion } from "./queue_record.ts";
import type { StoredQueue } from "./queue_state.ts";
import type { CurrentTime } from "./queue_types.ts";

/** Maximum number of deltas in a chain. Loading needs one read per delta. */
export const CHAIN_RECORDS_MAX = 1024;
/**
 * A chain ends when its deltas reach this multiple of the snapshot size, or
 * {@link CHAIN_BYTES_MAX}.
 */
const CHANGES_PER_SNAPSHOT = 4;
const CHAIN_BYTES_MAX = 1024 * 1024;
/** Maximum log overhead of a control record, in bytes. */
export const RECORD_OVERHEAD_BYTES = 64;

/**
 * The key in {@link QueuesRecord.costs} for a record in which no queue has changed. It is not a
 * valid queue id.
 */
export const NO_QUEUE = 0;

/** An encoded state record. */
export interface QueuesRecord {
  readonly bytes: Uint8Array;
  readonly isSnapshot: boolean;
  /**
   * Bytes to charge, by queue id. Over time, the charges cover at least half of the bytes written.
   */
  readonly costs: ReadonlyMap<number, number>;
}

/**
 * Encodes a partition's state records. `PartitionQueues` owns it, and must append every record that
 * it returns.
 */
export class RecordChain {
  readonly #images: Map<number, QueueImage> = new Map();
  #snapshotBytes = 0;
  /**
   * Fraction of the next snapshot's size that was charged in advance, with the deltas. At 1, a
   * snapshot is written.
   */
  #prepaidRatio = 0;

  /** Size of the last snapshot, in bytes. */
  get snapshotBytes(): number {
    return this.#snapshotBytes;
  }

  /**
   * Encodes the next record.
   *
   * @param options.mayContinue Whether the open segment's last state record is the one that was
   * last returned.
   */
  next(
    queues: ReadonlyMap<number, { readonly stored: StoredQueue }>,
    { at, mayContinue }: { at: CurrentTime; mayContinue: boolean },
  ): QueuesRecord {
    const changes = this.#encodeChanges(queues, at);
    // A new segment, a new leader or a failed write forces a full snapshot. Normally, a snapshot is
    // charged to the storage quotas in advance, a fraction with each delta. This one wasn't, so
    // each queue is charged for its own bytes in it.
    if (!mayContinue) return this.#encodeSnapshot(at);
    if (changes.costs.size === 0) changes.costs.set(NO_QUEUE, changes.bytes.length);
    const recordBytes = changes.bytes.length + RECORD_OVERHEAD_BYTES;
    const chainBytesMax = Math.min(CHANGES_PER_SNAPSHOT * this.#snapshotBytes, CHAIN_BYTES_MAX);
    const ratio = Math.min(1, Math.max(recordBytes / chainBytesMax, 1 / CHAIN_RECORDS_MAX));
    const sharedBytes = (RECORD_OVERHEAD_BYTES + ratio * this.#snapshotBytes) / changes.costs.size;
    for (const [id, bytes] of changes.costs) changes.costs.set(id, Math.ceil(bytes + sharedBytes));
    this.#prepaidRatio += ratio;
    return this.#prepaidRatio < 1 ? changes : { ...this.#encodeSnapshot(at), costs: changes.costs };
  }

  #encodeChanges(queues: ReadonlyMap<number, { readonly stored: StoredQueue }>, at: CurrentTime) {
    const writer = new ByteWriter();
    const costs = new Map<number, number>();
    for (const id of this.#images.keys()) {
      if (queues.has(id)) continue;
      this.#images.delete(id);
      writeDeletion(writer, id);
    }
    for (const [id, { stored }] of queues) {
      const before = this.#images.get(id);
      const after = imageOf(stored, before);
      const start = writer.lengthBytes;
      writeChanges(writer, { id, before, after, at });
      this.#images.set(id, after);
      if (writer.lengthBytes > start) costs.set(id, writer.lengthBytes - start);
    }
    return { bytes: writer.view, isSnapshot: false, costs };
  }

  #encodeSnapshot(at: CurrentTime): QueuesRecord {
    const writer = new ByteWriter();
    const costs = new Map<number, number>();
    for (const [id, after] of this.#images) {
      const start = writer.lengthBytes;
      writeChanges(writer, { id, after, at });
      costs.set(id, writer.lengthBytes - start + RECORD_OVERHEAD_BYTES);
    }
    this.#snapshotBytes = writer.lengthBytes;
    this.#prepaidRatio = 0;
    return { bytes: writer.view, isSnapshot: true, costs };
  }
}
