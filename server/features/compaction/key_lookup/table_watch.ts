/**
 * Lets all requests that wait for keys of one table share one wait for its partitions.
 *
 * ⛔ V6. Otherwise memory and work are the product of waiters and partitions. Here a waiter is one entry. After a new
 * message the table is read once, and only the partitions that have grown are checked.
 *
 * @module
 */

import { type Scheduler, untilAborted } from "../../../../world/mod.ts";
import type { WatermarkWait, WatermarkWatcher } from "../../../partitions/mod.ts";
import { type Found, KeyScan, type Table } from "./table.ts";

/** The table is read again after this time, also without a message, in milliseconds. It may have got more partitions. */
const REFRESH_MS = 5000;

/** A request that waits for the next message of a key. */
export interface KeyWaiter {
  readonly key: Uint8Array;
  readonly user: string;
  /** Where the key's newest messages are, as far as the request knows. */
  readonly places: readonly Found[];
  /** Ends the wait. */
  readonly signal: AbortSignal;
  /** Ends the wait, too. */
  readonly timeout: Promise<void>;
}

/** Dependencies of a watch. */
export interface TableWatchParts {
  readonly watermarkWatcher: Pick<WatermarkWatcher, "isClosed" | "waitForAny">;
  readonly turns: Scheduler;
  /** Returns the table with all that is committed, for these users. */
  readonly current: (users: Iterable<string>) => Promise<Table>;
  /** Called when the last waiter has left. */
  readonly onIdle: () => void;
}

/** The waiters of one topic. */
export class TableWatch {
  readonly #parts: TableWatchParts;
  readonly #waiters: Map<KeyWaiter, PromiseWithResolvers<void>> = new Map();
  /** Waiters whose key must be looked up in all partitions: a message may have come before they were added. */
  readonly #unchecked: Set<KeyWaiter> = new Set();
  #growth: WatermarkWait | null = null;
  #isRunning = false;
  /** The end of each partition when the current round began. */
  #seen: { table: Table; ends: readonly number[] } | null = null;

  constructor(parts: TableWatchParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when the key has a newer message than `waiter.places`, or when the wait ends.
   *
   * @param table The table of the lookup.
   * @param version The table's version before the lookup.
   * @throws what the reading of the table throws.
   */
  async wait(
    waiter: KeyWaiter,
    { table, version }: { table: Table; version: number },
  ): Promise<void> {
    const change = Promise.withResolvers<void>();
    this.#waiters.set(waiter, change);
    if (table.version !== version || (this.#seen?.table ?? table) !== table) {
      this.#unchecked.add(waiter);
      this.#growth?.cancel();
    }
    if (!this.#isRunning) this.#watch(table);
    try {
      const aborted = untilAborted([waiter.signal], change.promise);
      await Promise.race([change.promise, waiter.timeout, aborted]);
    } finally {
      change.resolve();
      this.#waiters.delete(waiter);
      this.#unchecked.delete(waiter);
      if (this.#waiters.size === 0) this.#growth?.cancel();
    }
  }

  async #watch(first: Table): Promise<void> {
    const { current, watermarkWatcher, onIdle } = this.#parts;
    this.#isRunning = true;
    this.#seen = { table: first, ends: endsOf(first) };
    try {
      while (!watermarkWatcher.isClosed) {
        if (this.#unchecked.size === 0) await this.#awaitNewData();
        if (this.#waiters.size === 0) break;
        await this.#check(await current(new Set(this.#waiters.keys().map(({ user }) => user))));
        if (this.#waiters.size === 0) break;
      }
      for (const { resolve } of this.#waiters.values()) resolve();
    } catch (error) {
      for (const { reject } of this.#waiters.values()) reject(error);
    }
    onIdle();
  }

  async #awaitNewData(): Promise<void> {
    const { ends, table } = this.#seen!;
    const places = table.indexes.map(({ partition }, at) => ({
      partition,
      offset: ends[at] ?? 0,
      isUncommitted: true,
    }));
    this.#growth = this.#parts.watermarkWatcher.waitForAny(places, REFRESH_MS);
    await this.#growth.done;
    this.#growth = null;
  }

  async #check(table: Table): Promise<void> {
    const before = this.#seen!, ends = endsOf(table), { indexes } = table;
    this.#seen = { table, ends };
    const all = [...ends.keys()];
    const grown = before.table === table ? all.filter((at) => ends[at] !== before.ends[at]) : all;
    const scan = new KeyScan(this.#parts.turns);
    for (const [waiter, { resolve }] of this.#waiters) {
      const known = new Map(waiter.places.map(({ partition, place }) => [partition, place.offset]));
      for (const partition of this.#unchecked.delete(waiter) ? all : grown) {
        if (indexes[partition]!.placeOf(waiter.key)?.offset !== known.get(partition)) {
          resolve();
          break;
        }
        const turn = scan.count(waiter.key);
        if (turn !== undefined) await turn;
      }
    }
  }
}

function endsOf({ indexes }: Table): number[] {
  return indexes.map(({ end }) => end);
}
