/**
 * Serves requests that wait for a key's next message. All waiters on one topic share a single wait
 * for new data in its partitions (rule KL6 in docs/internals/compaction.md). Otherwise memory and
 * work would be proportional to waiters times partitions. New data updates the topic's key indexes
 * once, and only the partitions that have advanced are checked.
 *
 * @module
 */

import { type Scheduler, untilAborted } from "../../../../world/mod.ts";
import type { WatermarkWait, WatermarkWatcher } from "../../../controller/mod.ts";
import { KeyScan } from "./key_scan.ts";
import type { Found, Table } from "./table.ts";

/**
 * Interval at which the table is updated without new data, to detect added partitions, in
 * milliseconds.
 */
const REFRESH_MS = 5000;

/** A request that waits for a key's next message. */
export interface KeyWaiter {
  readonly key: Uint8Array;
  readonly user: string;
  /** The locations of the key's latest messages when the request looked it up. */
  readonly places: readonly Found[];
  /** Cancels the wait. */
  readonly signal: AbortSignal;
  /** Resolves when the wait times out. */
  readonly timeout: Promise<void>;
}

/** Dependencies of {@link TableWatch}. */
export interface TableWatchDeps {
  readonly watermarkWatcher: Pick<WatermarkWatcher, "isClosed" | "waitForAny">;
  readonly scheduler: Scheduler;
  /** Returns the up-to-date table, and charges it to these users. */
  readonly current: (users: Iterable<string>) => Promise<Table>;
  /** Called when the last waiter has left. */
  readonly onIdle: () => void;
}

/** Owns the waiters of one topic, and wakes them when their keys change. */
export class TableWatch {
  readonly #deps: TableWatchDeps;
  readonly #waiters: Map<KeyWaiter, PromiseWithResolvers<void>> = new Map();
  /**
   * Waiters whose key must be checked in all partitions, because a message may have arrived before
   * they were added.
   */
  readonly #unchecked: Set<KeyWaiter> = new Set();
  #growth: WatermarkWait | null = null;
  #isRunning = false;
  /** The end offset of each partition at the start of the current iteration. */
  #lastEnds: { table: Table; ends: readonly number[] } | null = null;

  constructor(deps: TableWatchDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves when the key has a newer message than the request has seen, or when the wait is
   * cancelled or times out.
   *
   * @param table The topic's key indexes, in which the key was looked up.
   * @param version The table's version before the lookup.
   * @throws any error from updating the table.
   */
  async wait(
    waiter: KeyWaiter,
    { table, version }: { table: Table; version: number },
  ): Promise<void> {
    const change = Promise.withResolvers<void>();
    this.#waiters.set(waiter, change);
    if (table.version !== version || (this.#lastEnds?.table ?? table) !== table) {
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
    const { current, watermarkWatcher, onIdle } = this.#deps;
    this.#isRunning = true;
    this.#lastEnds = { table: first, ends: endsOf(first) };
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
    const { ends, table } = this.#lastEnds!;
    const places = table.indexes.map(({ partition }, at) => ({
      partition,
      offset: ends[at] ?? 0,
      isUncommitted: true,
    }));
    this.#growth = this.#deps.watermarkWatcher.waitForAny(places, REFRESH_MS);
    await this.#growth.done;
    this.#growth = null;
  }

  async #check(table: Table): Promise<void> {
    const before = this.#lastEnds!;
    const ends = endsOf(table);
    const { indexes } = table;
    this.#lastEnds = { table, ends };
    const all = [...ends.keys()];
    const grown = before.table === table ? all.filter((at) => ends[at] !== before.ends[at]) : all;
    const scan = new KeyScan(this.#deps.scheduler);
    for (const [waiter, { resolve }] of this.#waiters) {
      const offsets = new Map(
        waiter.places.map(({ partition, place }) => [partition, place.offset]),
      );
      for (const partition of this.#unchecked.delete(waiter) ? all : grown) {
        if (indexes[partition]!.locationOf(waiter.key)?.offset !== offsets.get(partition)) {
          resolve();
          break;
        }
        const pause = scan.count(waiter.key);
        if (pause !== undefined) await pause;
      }
    }
  }
}

function endsOf({ indexes }: Table): number[] {
  return indexes.map(({ end }) => end);
}
