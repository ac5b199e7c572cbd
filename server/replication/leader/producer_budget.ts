/**
 * Bounds the memory of a node's producer tables. A table is derived from its partition's log, so an idle table can be
 * evicted and reloaded on demand.
 *
 * It evicts whole tables, never single producers, because a producer that is evicted early could store a duplicate.
 * The limit is therefore soft: active tables are retained regardless of their size.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { counter, defineMetrics, highestUse, type Metrics } from "../../metrics/mod.ts";
import { PRODUCERS_MAX } from "../segment/producer_table.ts";

/** Minimum idle time before a table can be evicted, in milliseconds. It limits how often a table is reloaded. */
export const TABLE_IDLE_MS_MIN = 5000;
/** Maximum number of tables that one call scans. The next use of a table, or the periodic check, continues the scan. */
const SCANNED_MAX = 256;

/** The owner of a table. */
export interface TableOwner {
  /** Evicts the table if that is currently safe. Returns whether it did. */
  maybeDropTable(): boolean;
}

/** The size of a table. */
export interface TableSize {
  readonly memoryBytes: number;
  /** Number of producers. */
  readonly size: number;
}

interface Entry {
  memoryBytes: number;
  size: number;
  usedMs: number;
}

/** Tracks the loaded tables, and evicts the least recently used ones above the limit. Called by `BatchAppender`. */
export class ProducerBudget {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #bytesMax: number;
  /** Least recently used first. */
  readonly #entries: Map<TableOwner, Entry> = new Map();
  #usedBytes = 0;
  #evictions = 0;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_producer_state_evictions_total: counter(
        "Times that an idle partition's producer state was evicted from memory. It is reloaded on demand.",
        () => this.#evictions,
      ),
    }),
    {
      limit: "partition_producers",
      what: "idempotent producers per partition",
      advice:
        "At the limit, producers are evicted early and their retries can create duplicates. " +
        "Check for an application that creates a new producer for each message",
      max: PRODUCERS_MAX,
      use: () => highestUse(this.#entries.values().map(({ size }) => ({ used: size }))),
    },
  ];

  constructor(clock: Pick<Clock, "nowMs">, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** Estimated memory of all loaded tables. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Marks the owner's table as most recently used. May evict other tables. */
  markUsed(owner: TableOwner, table: TableSize): void {
    const entry = this.#entries.get(owner) ?? { memoryBytes: 0, size: 0, usedMs: 0 };
    this.#moveToEnd(owner, entry);
    this.updateSize(owner, table);
  }

  /** Records the size of the owner's table. May evict idle tables, including this one. */
  updateSize(owner: TableOwner, { memoryBytes, size }: TableSize): void {
    const entry = this.#entries.get(owner);
    if (entry === undefined) return;
    this.#usedBytes += memoryBytes - entry.memoryBytes;
    entry.memoryBytes = memoryBytes;
    entry.size = size;
    if (this.#usedBytes > this.#bytesMax) this.#evictIdle();
  }

  /** Stops tracking the owner's table. */
  remove(owner: TableOwner): void {
    this.#usedBytes -= this.#entries.get(owner)?.memoryBytes ?? 0;
    this.#entries.delete(owner);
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
