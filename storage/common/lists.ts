/**
 * Lists that are filled and emptied all the time.
 *
 * @module
 */

/** Longer lists give their memory back. */
const RETAINED_LENGTH_MAX = 64;

/** Empties a list that is filled again soon. `length = 0` would free its memory, and the next element allocate it anew. */
export function emptyList(list: unknown[]): void {
  if (list.length > RETAINED_LENGTH_MAX) list.length = 0;
  while (list.length > 0) list.pop();
}

/** A {@link ReusedList} keeps room for so many items. */
const REUSED_LENGTH_MAX = 64 * 1024;

/** A list that keeps its memory also for thousands of items. An array that grows to that leaves twice its size as garbage. */
export class ReusedList<Item> {
  length = 0;
  /** Behind `length` they are `null`. */
  readonly items: (Item | null)[] = [null];

  push(item: Item): void {
    this.items[this.length++] = item;
  }

  clear(): void {
    const { items } = this;
    if (items.length > REUSED_LENGTH_MAX) items.length = this.length = 0;
    while (this.length > 0) items[--this.length] = null;
  }
}
