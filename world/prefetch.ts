/**
 * Brings objects into the processor's cache before a loop works on them.
 *
 * With thousands of partitions, those of the next append are in no cache. Each takes 150 ns to arrive, and only then is the
 * address of the next one known. But a short loop that reads the objects of many appends waits for a dozen at the same time.
 *
 * @module
 */

import { assert } from "./assert.ts";

/** So many items are prefetched together. */
export const PREFETCHED_ITEMS = 64;
/** A shorter list is left alone. */
const ITEMS_MIN = 16;

/** Something that a loop is about to use. */
export interface Prefetched {
  /**
   * Reads one number of every eight fields that the loop needs, and returns the sum. Depth 0: its own; 1: those of the objects
   * that it points to; and so on. ⛔ It changes nothing.
   */
  prefetch?(depth: number): number;
}

/** Call it for each index of a loop. Now and then it prefetches the next items, down to `depthMax`. */
export function prefetchAt(items: readonly Prefetched[], index: number, depthMax: number): void {
  if (index % PREFETCHED_ITEMS === 0 && items.length >= ITEMS_MIN) {
    prefetchBlock(items, index, depthMax);
  }
}

function prefetchBlock(items: readonly Prefetched[], start: number, depthMax: number): void {
  const end = Math.min(start + PREFETCHED_ITEMS, items.length);
  let bits = 0;
  for (let depth = 0; depth <= depthMax; depth++) {
    for (let index = start; index < end; index++) bits |= items[index]!.prefetch?.(depth) ?? 0;
  }
  // The compiler would remove reads whose result nobody uses.
  assert(bits >>> 1 !== 2 ** 31 - 1 || bits < 0, "a number with the highest bit is negative");
}
