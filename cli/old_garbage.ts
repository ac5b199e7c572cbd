/**
 * Makes V8 collect old garbage sooner.
 *
 * By itself it waits until the old generation is up to four times as large as what is alive. With 10,000 partitions under load
 * that adds hundreds of MiB, also in buffers that the garbage holds. The flag for this works only on the runtime's command line.
 *
 * @module
 */

import { getHeapSpaceStatistics } from "node:v8";
import { type GarbageCollector, trimMalloc } from "./garbage_collector.ts";

const LOOK_EVERY_MS = 2000;
/** A collection stops the node for a time that grows with the heap. So the old generation may grow by both of these. */
const GROWTH = { bytes: 10 * 1024 * 1024, share: 1 / 8 } as const;
/** And so many looks pass between two. */
const LOOKS_MIN = 3;

/** Decides when a collection is worth its pause. */
export class GarbageWatch {
  /** The least that the old generation had since the last collection was asked for. */
  #leastBytes = Infinity;
  #looks = 0;

  /** Call it regularly with the size of the old generation. */
  isDue(oldBytes: number): boolean {
    const least = this.#leastBytes = Math.min(this.#leastBytes, oldBytes);
    const hasGrown = oldBytes - least >= Math.max(GROWTH.bytes, GROWTH.share * least);
    if (++this.#looks < LOOKS_MIN || !hasGrown) return false;
    this.#leastBytes = oldBytes;
    this.#looks = 0;
    return true;
  }
}

/** Runs until the process ends, and doesn't keep it from ending. */
export function watchOldGarbage(collector: GarbageCollector): void {
  const watch = new GarbageWatch();
  let wasDue = false;
  Deno.unrefTimer(setInterval(() => {
    if (wasDue) trimMalloc();
    const old = getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space");
    wasDue = watch.isDue(old?.space_used_size ?? 0);
    if (wasDue) collector.begin();
  }, LOOK_EVERY_MS));
}
