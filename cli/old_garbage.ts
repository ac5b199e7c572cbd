/**
 * Makes V8 collect the old generation earlier.
 *
 * By default V8 lets the old generation grow to as much as four times the live data. With 10,000 partitions under load
 * that adds hundreds of MiB, including referenced buffers. V8's flag for this works only on the runtime's command line.
 *
 * @module
 */

import { getHeapSpaceStatistics } from "node:v8";
import { type GarbageCollector, trimMalloc } from "./garbage_collector.ts";

const CHECK_INTERVAL_MS = 2000;
/** The old generation must grow by both amounts before a collection, because the pause grows with the heap size. */
const GROWTH = { bytes: 10 * 1024 * 1024, share: 1 / 8 } as const;
/** Minimum number of checks between two collections. */
const CHECKS_MIN = 3;

/** Decides when a collection is worth its pause. */
export class GarbageWatch {
  /** Smallest size of the old generation since the last collection was requested. */
  #leastBytes = Infinity;
  #checks = 0;

  /** Returns whether a collection is due. Call it periodically with the size of the old generation. */
  isDue(oldBytes: number): boolean {
    const least = this.#leastBytes = Math.min(this.#leastBytes, oldBytes);
    const hasGrown = oldBytes - least >= Math.max(GROWTH.bytes, GROWTH.share * least);
    if (++this.#checks < CHECKS_MIN || !hasGrown) return false;
    this.#leastBytes = oldBytes;
    this.#checks = 0;
    return true;
  }
}

/** Monitors the old generation until the process exits. The timer doesn't keep the process alive. */
export function watchOldGarbage(collector: GarbageCollector): void {
  const watch = new GarbageWatch();
  let wasDue = false;
  Deno.unrefTimer(setInterval(() => {
    if (wasDue) trimMalloc();
    const old = getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space");
    wasDue = watch.isDue(old?.space_used_size ?? 0);
    if (wasDue) collector.begin();
  }, CHECK_INTERVAL_MS));
}
