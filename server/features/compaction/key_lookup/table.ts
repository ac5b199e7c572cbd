/**
 * One topic as a table: the indexes of its partitions, and the lookup of a key in all of them.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";
import type { KeyIndex, KeyLocation } from "./key_index.ts";

/** Bytes that are hashed or searched between two looks at the clock. */
const BYTES_PER_CHECK = 32 * 1024;
/** What a lookup costs besides the bytes of its key, in bytes. */
const LOOKUP_BYTES = 64;
/** Bytes that count as one millisecond of work. */
const BYTES_PER_MS = 512 * 1024;

/** The newest message of a key in one partition. */
export interface Found {
  readonly index: KeyIndex;
  readonly partition: number;
  readonly place: KeyLocation;
}

/** The state of a table at this node. */
export class Table {
  /** By partition. */
  indexes: KeyIndex[] = [];
  /** Memory of the indexes, in bytes. */
  usedBytes = 0;
  /** Users that have asked for it. It counts toward the share of each. */
  readonly users: Set<string> = new Set();
  /** Grows with each read of messages. */
  version = 0;
  askedMs = 0;
  /** The reading in progress, and the one that all who have asked since then wait for. */
  reading: Promise<void> = Promise.resolve();
  nextReading: Promise<void> | null = null;
  /** Set if its keys don't fit. Questions get this error until `untilMs`. */
  refusal: { readonly error: Error; readonly untilMs: number } | null = null;

  constructor(readonly name: string, readonly topicId: string) {}
}

/** Paces one request's work on keys, by their bytes and by the clock. */
export class KeyScan {
  readonly #turns: Scheduler;
  #bytes = 0;
  #waits = 0;

  constructor(turns: Scheduler) {
    this.#turns = turns;
  }

  /** Call it for each key that is hashed, compared or searched. If it returns a promise, wait for that. */
  count(key: Uint8Array): Promise<void> | undefined {
    this.#bytes += LOOKUP_BYTES + key.length;
    if (this.#bytes < BYTES_PER_CHECK) return undefined;
    const turns = this.#turns;
    turns.spend("request", this.#bytes / BYTES_PER_MS);
    this.#bytes = 0;
    return turns.isTimeUp || turns.isSpent("request") ? turns.nextAfter(++this.#waits) : undefined;
  }

  /** Looks for a key in all partitions. @throws the table's refusal. */
  async placesOf({ indexes, refusal }: Table, key: Uint8Array): Promise<Found[]> {
    if (refusal !== null) throw refusal.error;
    const found: Found[] = [];
    for (let partition = 0; partition < indexes.length; partition++) {
      const index = indexes[partition]!, place = index.placeOf(key);
      if (place !== null) found.push({ index, partition, place });
      const turn = this.count(key);
      if (turn !== undefined) await turn;
    }
    return found;
  }
}

/** A text that changes with each message of the key. */
export function stampOf(places: readonly Found[]): string {
  return places.map(({ partition, place }) => `${partition}:${place.offset}`).join();
}
