/**
 * The key indexes of one topic, and the lookup of a key across its partitions.
 *
 * @module
 */

import type { KeyIndex, KeyLocation } from "./key_index.ts";
import type { KeyScan } from "./key_scan.ts";
import type { Placement } from "./write_order.ts";

/** A sample has up to `keys` keys from each of `partitions` partitions. */
const SAMPLE = { partitions: 8, keys: 32 } as const;
/** A sample is drawn again when the table has grown by this factor. */
const RESAMPLE_RATIO = 1 + 1 / 64;

/** The location of a key's latest message in one partition. */
export interface Found {
  readonly index: KeyIndex;
  readonly partition: number;
  readonly place: KeyLocation;
}

/** The local key indexes of one topic, and their cache state. */
export class Table {
  /** The key indexes, by partition number. */
  indexes: KeyIndex[] = [];
  /** Memory used by the indexes, in bytes. */
  usedBytes = 0;
  /** Users that have queried the table. It counts toward the fair share of each. */
  readonly users: Set<string> = new Set();
  /** Incremented after each read of messages. */
  version = 0;
  usedMs = 0;
  /**
   * The update in progress, and the next update, which all requests that arrived meanwhile share.
   */
  reading: Promise<void> = Promise.resolve();
  nextReading: Promise<void> | null = null;
  /** Set if the keys do not fit into memory. Requests fail with this error until `untilMs`. */
  rejection: { readonly error: Error; readonly untilMs: number } | null = null;
  #sample: { keys: Placement["sample"]; atBytes: number } = { keys: [], atBytes: 0 };

  constructor(readonly name: string, readonly topicId: string) {}

  /**
   * Looks up a key in all partitions.
   * @throws {TableTooLargeError} if the table does not fit into memory.
   */
  async locationsOf(key: Uint8Array, scan: KeyScan): Promise<Found[]> {
    const { indexes, rejection } = this;
    if (rejection !== null) throw rejection.error;
    const found: Found[] = [];
    for (let partition = 0; partition < indexes.length; partition++) {
      const index = indexes[partition]!;
      const place = index.locationOf(key);
      if (place !== null) found.push({ index, partition, place });
      const pause = scan.count(key);
      if (pause !== undefined) await pause;
    }
    return found;
  }

  /** Returns some keys that have a value, from all over the topic. */
  sample(): Placement["sample"] {
    if (this.usedBytes > RESAMPLE_RATIO * this.#sample.atBytes) {
      const keys = spread([...this.indexes.keys()], SAMPLE.partitions).flatMap((partition) =>
        spread(this.indexes[partition]!.someKeys(), SAMPLE.keys)
          .map((key) => ({ key: key.slice(), partition }))
      );
      this.#sample = { keys, atBytes: this.usedBytes };
    }
    return this.#sample.keys;
  }
}

/** Returns a version string that changes with each message for the key. */
export function stampOf(places: readonly Found[]): string {
  return places.map(({ partition, place }) => `${partition}:${place.offset}`).join();
}

/** Returns at most `count` items, at even distances. */
function spread<T>(items: readonly T[], count: number): T[] {
  const step = Math.ceil(items.length / count);
  return items.filter((_, index) => index % step === 0);
}
