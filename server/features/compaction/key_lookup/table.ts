/**
 * The key indexes of one topic, and the lookup of a key across its partitions.
 *
 * @module
 */

import type { Scheduler } from "../../../../world/mod.ts";
import type { KeyIndex, KeyLocation } from "./key_index.ts";

/** Number of bytes hashed or searched between checks of the time budget. */
const BYTES_PER_CHECK = 32 * 1024;
/** Fixed cost of a lookup in addition to its key length, in bytes. */
const LOOKUP_BYTES = 64;
/** Number of bytes that count as one millisecond of work. */
const BYTES_PER_MS = 512 * 1024;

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
  /** Users that have queried the table. It counts toward the memory share of each. */
  readonly users: Set<string> = new Set();
  /** Incremented after each read of messages. */
  version = 0;
  usedMs = 0;
  /** The update in progress, and the next update, which all requests that arrived meanwhile share. */
  reading: Promise<void> = Promise.resolve();
  nextReading: Promise<void> | null = null;
  /** Set if the keys do not fit into memory. Requests fail with this error until `untilMs`. */
  rejection: { readonly error: Error; readonly untilMs: number } | null = null;

  constructor(readonly name: string, readonly topicId: string) {}
}

/** Makes one request's work on keys yield to the event loop, based on bytes processed and elapsed time. */
export class KeyScan {
  readonly #turns: Scheduler;
  #bytes = 0;
  #waits = 0;

  constructor(turns: Scheduler) {
    this.#turns = turns;
  }

  /** Accounts for one key that is hashed, compared or searched. The caller must await a returned promise. */
  count(key: Uint8Array): Promise<void> | undefined {
    this.#bytes += LOOKUP_BYTES + key.length;
    if (this.#bytes < BYTES_PER_CHECK) return undefined;
    const turns = this.#turns;
    turns.spend("request", this.#bytes / BYTES_PER_MS);
    this.#bytes = 0;
    return turns.isTimeUp || turns.isSpent("request") ? turns.nextAfter(++this.#waits) : undefined;
  }

  /** Looks up a key in all partitions. @throws {TableTooLargeError} if the table does not fit into memory. */
  async locationsOf({ indexes, rejection }: Table, key: Uint8Array): Promise<Found[]> {
    if (rejection !== null) throw rejection.error;
    const found: Found[] = [];
    for (let partition = 0; partition < indexes.length; partition++) {
      const index = indexes[partition]!, place = index.locationOf(key);
      if (place !== null) found.push({ index, partition, place });
      const turn = this.count(key);
      if (turn !== undefined) await turn;
    }
    return found;
  }
}

/** Returns a version string that changes with each message for the key. */
export function stampOf(places: readonly Found[]): string {
  return places.map(({ partition, place }) => `${partition}:${place.offset}`).join();
}
