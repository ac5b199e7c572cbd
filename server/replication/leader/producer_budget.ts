/**
 * Bounds the memory of all producer tables of a node. A table follows from its partition's log, so an idle one can be
 * dropped, and read again when it is needed.
 *
 * ⛔ It drops whole tables, never single producers: a producer that is forgotten early can store a batch twice. So the limit is
 * soft. Tables that are in use stay, whatever their size.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { counter, defineMetrics, highestUse, type Metrics } from "../../metrics/mod.ts";
import { PRODUCERS_MAX } from "../segment/producer_table.ts";

/** A table stays for at least this long after its last use, in milliseconds. It limits how often a table is read again. */
export const TABLE_IDLE_MS_MIN = 5000;
/** Tables that one call looks at. The next use of any table continues, and so does the regular check. */
const LOOKS_MAX = 256;

/** The owner of a table. */
export interface TableOwner {
  /** Drops the table, unless that is unsafe now. Returns whether it did. */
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

/** Counts the loaded tables, and drops the least recently used ones above the limit. `BatchAppender`s call it. */
export class ProducerBudget {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #bytesMax: number;
  /** Least recently used first. */
  readonly #entries: Map<TableOwner, Entry> = new Map();
  #usedBytes = 0;
  #droppedTables = 0;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_producer_state_evictions_total: counter(
        "Idle partitions whose producer state was evicted from memory. It is reloaded on demand.",
        () => this.#droppedTables,
      ),
    }),
    {
      limit: "partition_producers",
      what: "idempotent producers of one partition",
      advice: "At the limit it forgets some early, and their retries can be stored twice. " +
        "Look for an application that creates a producer for each message",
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

  /** Notes that the owner uses its table now. Other tables may be dropped. */
  markUsed(owner: TableOwner, table: TableSize): void {
    const entry = this.#entries.get(owner) ?? { memoryBytes: 0, size: 0, usedMs: 0 };
    this.#moveToEnd(owner, entry);
    this.updateSize(owner, table);
  }

  /** Notes the size of the owner's table. Idle tables may be dropped, this one included. */
  updateSize(owner: TableOwner, { memoryBytes, size }: TableSize): void {
    const entry = this.#entries.get(owner);
    if (entry === undefined) return;
    this.#usedBytes += memoryBytes - entry.memoryBytes;
    entry.memoryBytes = memoryBytes;
    entry.size = size;
    if (this.#usedBytes > this.#bytesMax) this.#dropIdle();
  }

  /** The owner has no table any more. */
  remove(owner: TableOwner): void {
    this.#usedBytes -= this.#entries.get(owner)?.memoryBytes ?? 0;
    this.#entries.delete(owner);
  }

  #moveToEnd(owner: TableOwner, entry: Entry): void {
    entry.usedMs = this.#clock.nowMs();
    this.#entries.delete(owner);
    this.#entries.set(owner, entry);
  }

  #dropIdle(): void {
    const idleBeforeMs = this.#clock.nowMs() - TABLE_IDLE_MS_MIN;
    let looks = 0;
    for (const [owner, entry] of this.#entries) {
      const isDone = this.#usedBytes <= this.#bytesMax || entry.usedMs > idleBeforeMs;
      if (isDone || ++looks > LOOKS_MAX) return;
      if (owner.maybeDropTable()) {
        this.remove(owner);
        this.#droppedTables++;
      } else this.#moveToEnd(owner, entry);
    }
  }
}
