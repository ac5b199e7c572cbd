/**
 * Decides whether the next record of a partition's queues is a snapshot or only has changes, and what each queue pays for
 * it (spec/DECISIONS.md, 90). Pure.
 *
 * A *chain* is a snapshot and the change records after it, in one segment. The next leader reads the whole last chain.
 *
 * @module
 */

import { ByteWriter } from "../../../world/mod.ts";
import { imageOf, type QueueImage, writeChanges, writeDeletion } from "./queue_record.ts";
import type { StoredQueue } from "./queue_state.ts";
import type { CurrentTime } from "./queue_types.ts";

/** Maximum number of change records in a chain. Loading needs one read for each. */
export const CHAIN_RECORDS_MAX = 1024;
/** A chain ends when its changes are this many times as long as its snapshot, or at {@link CHAIN_BYTES_MAX}. */
const CHANGES_PER_SNAPSHOT = 4;
const CHAIN_BYTES_MAX = 1024 * 1024;
/** What the log stores for a control record besides its content, at most, bytes. */
export const RECORD_OVERHEAD_BYTES = 64;

/** The key of {@link QueuesRecord.costs} for a record in which no queue has changed. No queue has this id. */
export const NO_QUEUE = 0;

/** The next record. */
export interface QueuesRecord {
  readonly bytes: Uint8Array;
  readonly isSnapshot: boolean;
  /** Bytes to charge, by the queue's id. Over time their sum is at least half of what the log stores. */
  readonly costs: ReadonlyMap<number, number>;
}

/** Encodes the next record of a partition's queues. It assumes that each record that it returns is appended. */
export class RecordChain {
  readonly #images: Map<number, QueueImage> = new Map();
  #snapshotBytes = 0;
  /** The part of the next snapshot that the change records have paid for. At 1 the chain ends. */
  #paid = 0;

  /** Length of the last snapshot, bytes. */
  get snapshotBytes(): number {
    return this.#snapshotBytes;
  }

  /**
   * Encodes the next record.
   *
   * @param options.mayContinue ⛔ Whether the open segment's last record of the queues is the one that this returned last.
   */
  next(
    queues: ReadonlyMap<number, { readonly stored: StoredQueue }>,
    { at, mayContinue }: { at: CurrentTime; mayContinue: boolean },
  ): QueuesRecord {
    const changes = this.#encodeChanges(queues, at);
    // A new segment or leader needs a snapshot that no change has paid for. So each queue pays for its own part.
    if (!mayContinue) return this.#encodeSnapshot(at);
    if (changes.costs.size === 0) changes.costs.set(NO_QUEUE, changes.bytes.length);
    const recordBytes = changes.bytes.length + RECORD_OVERHEAD_BYTES;
    const chainBytesMax = Math.min(CHANGES_PER_SNAPSHOT * this.#snapshotBytes, CHAIN_BYTES_MAX);
    const part = Math.min(1, Math.max(recordBytes / chainBytesMax, 1 / CHAIN_RECORDS_MAX));
    const sharedBytes = (RECORD_OVERHEAD_BYTES + part * this.#snapshotBytes) / changes.costs.size;
    for (const [id, bytes] of changes.costs) changes.costs.set(id, Math.ceil(bytes + sharedBytes));
    this.#paid += part;
    return this.#paid < 1 ? changes : { ...this.#encodeSnapshot(at), costs: changes.costs };
  }

  #encodeChanges(queues: ReadonlyMap<number, { readonly stored: StoredQueue }>, at: CurrentTime) {
    const writer = new ByteWriter(), costs = new Map<number, number>();
    for (const id of this.#images.keys()) {
      if (queues.has(id)) continue;
      this.#images.delete(id);
      writeDeletion(writer, id);
    }
    for (const [id, { stored }] of queues) {
      const before = this.#images.get(id), after = imageOf(stored, before);
      const start = writer.lengthBytes;
      writeChanges(writer, { id, before, after, at });
      this.#images.set(id, after);
      if (writer.lengthBytes > start) costs.set(id, writer.lengthBytes - start);
    }
    return { bytes: writer.view, isSnapshot: false, costs };
  }

  #encodeSnapshot(at: CurrentTime): QueuesRecord {
    const writer = new ByteWriter(), costs = new Map<number, number>();
    for (const [id, after] of this.#images) {
      const start = writer.lengthBytes;
      writeChanges(writer, { id, after, at });
      costs.set(id, writer.lengthBytes - start + RECORD_OVERHEAD_BYTES);
    }
    this.#snapshotBytes = writer.lengthBytes;
    this.#paid = 0;
    return { bytes: writer.view, isSnapshot: true, costs };
  }
}
