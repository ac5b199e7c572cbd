/**
 * Brings objects into the processor's cache before a loop works on them.
 *
 * With thousands of partitions, those of the next append are in no cache. Each takes 150 ns to arrive, and only then is the
 * address of the next one known. But a short loop that reads the objects of many appends waits for a dozen at the same time.
 *
 * @module
 */

import { assertLocal } from "./assert.ts";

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

/**
 * Calls `prefetch(depth)` of `items[start, end)`, and returns the bits of all results. Each list has such a loop of its own. V8
 * inlines a call only where it has seen few classes, and a loop with real calls waits for few items at the same time.
 */
export type PrefetchLoop<Item> = (
  items: readonly Item[],
  block: { start: number; end: number; depth: number },
) => number;

/** Returns a function for each index of a loop. Now and then it prefetches the next items, down to `depthMax`. */
export function prefetcher<Item>(
  depthMax: number,
  loop: PrefetchLoop<Item>,
): (items: readonly Item[], index: number, length?: number) => void {
  return (items, start, length = items.length) => {
    if (start % PREFETCHED_ITEMS !== 0 || length < ITEMS_MIN) return;
    const end = Math.min(start + PREFETCHED_ITEMS, length);
    let bits = 0;
    for (let depth = 0; depth <= depthMax; depth++) bits |= loop(items, { start, end, depth });
    // The compiler would remove reads whose result nobody uses.
    assertLocal(
      bits >>> 1 !== 2 ** 31 - 1 || bits < 0,
      "a number with the highest bit is negative",
    );
  };
}
