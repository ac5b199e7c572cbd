/**
 * Bounds the memory of a node's producer tables. A table is derived from its partition's log, so an
 * idle table can be evicted and reloaded on demand.
 *
 * Active tables can't be evicted. They shrink when short-lived producers expire early
 * (`early_expiry.ts`). Other producers are retained regardless of their size, so the limit is soft.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { counter, defineMetrics, highestUse, type Metrics } from "../../metrics/mod.ts";
import { FULL_SWEEP_MS, type ProducerTable, TABLE_BYTES_MAX } from "../segment/producer_table.ts";
import { poolBytes } from "../../common/mod.ts";
import { EarlyExpiry, type Overuse, POOL_RATIO_MAX, RETAINED_POOL_RATIO } from "./early_expiry.ts";

/**
 * Minimum idle time before a table can be evicted, in milliseconds. It limits how often a table is
 * reloaded.
 */
export const TABLE_IDLE_MS_MIN = 5000;
/**
 * Maximum number of tables that one call scans. The next use of a table, or the periodic check,
 * continues the scan.
 */
const SCANNED_MAX = 256;

/**
 * An early expiry is due after `intervalMs`, or when the tables have grown by `growthRatio` of the
 * pool.
 */
const EARLY_EXPIRY = { intervalMs: 60_000, growthRatio: 0.25 };

/** The owner of a table. */
export interface TableOwner {
  readonly topicName: string;
  /** Evicts the table if that is currently safe. Returns whether it did. */
  maybeDropTable(): boolean;
}

/** The part of a table that the budget uses. */
export type BudgetedTable = Pick<
  ProducerTable,
  "expireEarly" | "ids" | "memoryBytes" | "shortLived"
>;

interface Entry {
  table: BudgetedTable;
  /** The table's size as of the last report. */
  memoryBytes: number;
  usedMs: number;
}

/**
 * Tracks the loaded tables, and evicts the least recently used ones above the limit. Called by
 * `BatchAppender`.
 */
export class ProducerBudget {
  /** As of the last early expiry. `null` if no user was above its share. */
  #overuse: { users: ReadonlyMap<number, Overuse>; atMs: number } | null = null;
  readonly #clock: Pick<Clock, "nowMs" | "scheduler">;
  readonly #bytesMax: number;
  /** Least recently used first. */
  readonly #entries: Map<TableOwner, Entry> = new Map();
  #usedBytes = 0;
  /** As of the last early expiry. */
  #shortLivedBytes = 0;
  #evictions = 0;
  /** The time and the usage at which the next early expiry is due. `null` while one is running. */
  #expiryDue: { atMs: number; atBytes: number } | null = { atMs: -Infinity, atBytes: 0 };
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_producer_state_evictions_total: counter(
        "Times that an idle partition's producer state was evicted from memory. It is reloaded on demand.",
        () => this.#evictions,
      ),
    }),
    {
      limit: "partition_producers",
      what: "memory for the idempotency keys and producers of one partition",
      advice: "At the limit, they expire after five minutes, and new ones are slowed down. " +
        "Add partitions, or send more messages with each key or producer",
      max: TABLE_BYTES_MAX,
      use: () => highestUse(this.#entries.values().map(({ memoryBytes: used }) => ({ used }))),
    },
    {
      limit: "short_lived_producers",
      what: "memory for idempotency keys and short-lived producers",
      advice: "At the limit, new ones are slowed down in the topics that have the most. " +
        "Increase --memory, or send fewer keys to fewer partitions",
      max: POOL_RATIO_MAX * poolBytes("producers"),
      use: () => ({
        used: Math.min(this.#shortLivedBytes, this.#usedBytes),
        max: POOL_RATIO_MAX * this.#bytesMax,
      }),
    },
  ];

  constructor(clock: Pick<Clock, "nowMs" | "scheduler">, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** Estimated memory of all loaded tables. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Admits a new producer, if it is within its user's share or due at its pace. */
  tryAdmit(owner: TableOwner, tag: number): boolean {
    const user = this.#overuse?.users.get(tag);
    if (user === undefined) return true;
    const nowMs = this.#clock.nowMs();
    // On an idle node, the last result runs out.
    if (nowMs - this.#overuse!.atMs >= EARLY_EXPIRY.intervalMs) return true;
    return !user.isRefused && (user.paces.get(owner.topicName)?.tryAdmit(nowMs) ?? true);
  }

  /** Marks the owner's table as most recently used. May evict other tables. */
  markUsed(owner: TableOwner, table: BudgetedTable): void {
    const entry = this.#entries.get(owner) ?? { table, memoryBytes: 0, usedMs: 0 };
    this.#moveToEnd(owner, entry);
    this.updateSize(owner, table);
  }

  /** Records the size of the owner's table. May evict idle tables, including this one. */
  updateSize(owner: TableOwner, table: BudgetedTable): void {
    const entry = this.#entries.get(owner);
    if (entry === undefined) return;
    entry.table = table;
    this.#recount(entry);
    if (this.#usedBytes > this.#bytesMax) this.#evictIdle();
    if (this.#isExpiryDue) void this.#expireEarly();
  }

  /** Stops tracking the owner's table. */
  remove(owner: TableOwner): void {
    this.#usedBytes -= this.#entries.get(owner)?.memoryBytes ?? 0;
    this.#entries.delete(owner);
  }

  #recount(entry: Entry): void {
    this.#usedBytes += entry.table.memoryBytes - entry.memoryBytes;
    entry.memoryBytes = entry.table.memoryBytes;
  }

  get #isExpiryDue(): boolean {
    const due = this.#expiryDue;
    const isLarge = this.#overuse !== null ||
      this.#usedBytes > RETAINED_POOL_RATIO * this.#bytesMax;
    return due !== null && isLarge &&
      (this.#usedBytes > due.atBytes || this.#clock.nowMs() >= due.atMs);
  }

  /** Measures the short-lived producers of all loaded tables, and expires the oldest ones. */
  async #expireEarly(): Promise<void> {
    const clock = this.#clock;
    const { scheduler } = clock;
    const expiry = new EarlyExpiry();
    this.#expiryDue = null;
    // The caller may be in the middle of an append.
    await scheduler.next("background");
    const nowMs = clock.nowMs();
    await scheduler.forEach(this.#producers(), ({ id, table, topic }) => {
      const producer = table.shortLived(id);
      if (producer !== null) expiry.add(producer, { nowMs, topic });
    });
    this.#shortLivedBytes = expiry.totalBytes;
    const now = { nowMs: clock.nowMs(), poolBytes: this.#bytesMax };
    const cutoffs = expiry.cutoffs(now);
    const users = expiry.overuse(now);
    this.#overuse = users.size === 0 ? null : { users, atMs: now.nowMs };
    if (cutoffs.size > 0) {
      await scheduler.forEach(this.#producers(), ({ id, table }) => table.expireEarly(id, cutoffs));
      for (const entry of this.#entries.values()) this.#recount(entry);
    }
    this.#expiryDue = {
      atMs: clock.nowMs() + (users.size > 0 ? FULL_SWEEP_MS : EARLY_EXPIRY.intervalMs),
      atBytes: this.#usedBytes + EARLY_EXPIRY.growthRatio * this.#bytesMax,
    };
  }

  *#producers(): Iterable<{ table: BudgetedTable; id: bigint; topic: string }> {
    // Copy the entries, because each use of a table moves it to the end.
    for (const [{ topicName: topic }, { table }] of [...this.#entries]) {
      for (const id of table.ids()) yield { table, id, topic };
    }
  }

  #moveToEnd(owner: TableOwner, entry: Entry): void {
    entry.usedMs = this.#clock.nowMs();
    this.#entries.delete(owner);
    this.#entries.set(owner, entry);
  }

  #evictIdle(): void {
    const idleBeforeMs = this.#clock.nowMs() - TABLE_IDLE_MS_MIN;
    let scanned = 0;
    for (const [owner, entry] of this.#entries) {
      const isDone = this.#usedBytes <= this.#bytesMax || entry.usedMs > idleBeforeMs;
      if (isDone || ++scanned > SCANNED_MAX) return;
      if (owner.maybeDropTable()) {
        this.remove(owner);
        this.#evictions++;
      } else this.#moveToEnd(owner, entry);
    }
  }
}
