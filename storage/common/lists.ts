/**
 * Reusable lists for hot paths.
 *
 * @module
 */

/** Lists longer than this release their memory when they are emptied. */
const RETAINED_LENGTH_MAX = 64;

/**
 * Empties a list but retains its capacity. `length = 0` would free the memory, and the next push
 * would reallocate.
 */
export function emptyList(list: unknown[]): void {
  if (list.length > RETAINED_LENGTH_MAX) list.length = 0;
  while (list.length > 0) list.pop();
}

/** Maximum capacity that a {@link ReusedList} retains when it is cleared. */
const REUSED_LENGTH_MAX = 64 * 1024;

/**
 * A list that retains its capacity even for thousands of items. Regrowing an array allocates twice
 * its final size.
 */
export class ReusedList<Item> {
  length = 0;
  /** The backing array. Elements at or beyond `length` are `null`. */
  readonly items: (Item | null)[] = [null];

  push(item: Item): void {
    this.items[this.length++] = item;
  }

  clear(): void {
    const { items } = this;
    if (items.length > REUSED_LENGTH_MAX) {
      items.length = 0;
      this.length = 0;
    }
    while (this.length > 0) items[--this.length] = null;
  }
}
