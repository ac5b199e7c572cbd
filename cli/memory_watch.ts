/**
 * Keeps garbage inside the memory budget.
 *
 * The shares bound what is alive. V8 collects by the size of its own heap, frees buffers only then, and glibc keeps what
 * is freed. Neither knows the budget. So this watches the resident size of the whole process, with its worker threads.
 *
 * @module
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Logger } from "../world/mod.ts";
import { beginCollection, trimMalloc } from "./old_garbage.ts";

const MIB = 1024 * 1024;
/** Parts of the budget above which V8 starts to mark in steps, and above which it must collect at once. */
const THRESHOLDS = { incremental: 0.65, full: 0.8 } as const;
/** Part of the budget by which the process must grow before the same kind of collection is repeated. */
const GROWTH_MIN = 0.06;
/** The fastest growth that was measured, in bytes per millisecond. */
const BYTES_PER_MS = 2 * MIB;
const INTERVAL_MS = { min: 10, max: 2000 } as const;
/** Minimum time between two warnings, in milliseconds. */
const WARNING_INTERVAL_MS = 600_000;

/** What to do after a measurement. */
export type Collection = keyof typeof THRESHOLDS | null;

/** Decides when to collect. Live data above a threshold must not cause one collection after the other. */
export class MemoryPressure {
  readonly #budgetBytes: number;
  /** The lowest resident size since the last collection of each kind. */
  readonly #lowestBytes = { incremental: 0, full: 0 };

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes;
  }

  /** Takes a measurement of the resident size. */
  collectionFor(residentBytes: number): Collection {
    let due: Collection = null;
    for (const kind of ["incremental", "full"] as const) {
      const lowest = this.#lowestBytes[kind] = Math.min(this.#lowestBytes[kind], residentBytes);
      const hasGrown = residentBytes - lowest >= GROWTH_MIN * this.#budgetBytes;
      if (!hasGrown || residentBytes < THRESHOLDS[kind] * this.#budgetBytes) continue;
      this.#lowestBytes[kind] = residentBytes;
      due = kind;
    }
    return due;
  }

  /** Time until the next measurement, in milliseconds: before the process can reach the first threshold. */
  intervalMs(residentBytes: number): number {
    const freeBytes = THRESHOLDS.incremental * this.#budgetBytes - residentBytes;
    return Math.max(INTERVAL_MS.min, Math.min(INTERVAL_MS.max, freeBytes / BYTES_PER_MS));
  }
}

/** Runs until the process ends, and doesn't keep it from ending. */
export function watchMemory(budgetBytes: number, logger: Logger): void {
  const pressure = new MemoryPressure(budgetBytes);
  let collect: (() => void) | undefined;
  let trims = 0, warnedMs = -Infinity;
  const measure = () => {
    // V8 frees buffers in the background, so their memory can be returned only a little later.
    if (trims > 0 && --trims % 4 === 0) trimMalloc();
    const { rss } = Deno.memoryUsage();
    const collection = pressure.collectionFor(rss);
    if (collection === "incremental") beginCollection();
    if (collection === "full") {
      (collect ??= exposeCollector())();
      trimMalloc();
    }
    if (collection !== null) trims = 5;
    if (rss > budgetBytes && performance.now() - warnedMs >= WARNING_INTERVAL_MS) {
      warnedMs = performance.now();
      logger.log("warn", "this node uses more memory than its budget: raise --memory", {
        residentMib: Math.ceil(rss / MIB),
        budgetMib: Math.floor(budgetBytes / MIB),
      });
    }
    Deno.unrefTimer(setTimeout(measure, trims > 0 ? INTERVAL_MS.min : pressure.intervalMs(rss)));
  };
  measure();
}

/** Returns a function that collects all garbage at once. The flag applies only to contexts that are created afterwards. */
export function exposeCollector(): () => void {
  setFlagsFromString("--expose-gc");
  return runInNewContext("gc");
}
