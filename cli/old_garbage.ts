/**
 * Makes V8 collect the old generation earlier.
 *
 * By default V8 lets the old generation grow to as much as four times the live data. With 10,000 partitions under load
 * that adds hundreds of MiB of garbage, including the buffers that dead objects reference. The V8 flag that limits this
 * growth works only on the runtime's command line, so this module triggers the collections itself.
 *
 * @module
 */

import { getHeapSpaceStatistics } from "node:v8";
import { type GarbageCollector, trimMalloc } from "./garbage_collector.ts";

const CHECK_INTERVAL_MS = 2000;
/**
 * Minimum growth of the old generation before a collection: both `bytes`, and `ratio` times its size. The ratio makes
 * collections of a large heap rarer, because their pauses are longer.
 */
const GROWTH = { bytes: 10 * 1024 * 1024, ratio: 1 / 8 } as const;
/** Minimum number of checks between two collections. */
const CHECKS_MIN = 3;

/** Decides when the old generation has grown enough to justify a GC pause. */
export class OldGenGcTrigger {
  /** Smallest size of the old generation since the last collection was requested. */
  #minBytes = Infinity;
  #checks = 0;

  /** Returns whether a collection is due. Call it periodically with the size of the old generation. */
  isDue(oldBytes: number): boolean {
    const minBytes = this.#minBytes = Math.min(this.#minBytes, oldBytes);
    const hasGrown = oldBytes - minBytes >= Math.max(GROWTH.bytes, GROWTH.ratio * minBytes);
    if (++this.#checks < CHECKS_MIN || !hasGrown) return false;
    this.#minBytes = oldBytes;
    this.#checks = 0;
    return true;
  }
}

/** Monitors the old generation until the process exits. The timer doesn't keep the process alive. */
export function monitorOldGeneration(collector: GarbageCollector): void {
  const trigger = new OldGenGcTrigger();
  let wasDue = false;
  Deno.unrefTimer(setInterval(() => {
    if (wasDue) trimMalloc();
    const old = getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space");
    wasDue = trigger.isDue(old?.space_used_size ?? 0);
    if (wasDue) collector.begin();
  }, CHECK_INTERVAL_MS));
}
