/**
 * Lists and maps for what lives as long as a request.
 *
 * V8 takes a young object for alive if an old one points to it, even a dead one. So one container in the old generation makes
 * all its items stay until a full collection. With thousands of partitions that was a hundred megabytes a second.
 *
 * @module
 */

/** An empty list for {@link withItem}. */
export const NO_ITEMS: readonly never[] = Object.freeze([]);

/** In place of a literal. If the arrays of a literal often outlive a collection, V8 puts all later ones into the old generation. */
export function listOf<Item>(...items: Item[]): Item[] {
  return items;
}

/** Adds an item to a list that began as {@link NO_ITEMS}, and returns the list. An empty array would grow to seventeen items. */
export function withItem<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return listOf(item);
  (list as Item[]).push(item);
  return list;
}

/** It takes at least so many deletions until the entries are copied. */
const DELETIONS_MIN = 16;

/**
 * A map whose entries come and go. V8 replaces the table of such a `Map` every few changes, and the old table keeps its values
 * and points to the new one. So this begins with another `Map` now and then.
 */
export class ShortLivedMap<Key, Value> {
  #map: Map<Key, Value> = new Map();
  #deletions = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    this.#map.delete(key);
    if (++this.#deletions < DELETIONS_MIN + 4 * this.#map.size) return;
    this.#map = new Map(this.#map);
    this.#deletions = 0;
  }

  /** ⚠ After a deletion it may go on with the entries as they were then. */
  [Symbol.iterator](): Iterator<[Key, Value]> {
    return this.#map.entries();
  }

  clear(): void {
    if (this.#map.size > 0) this.#map = new Map();
  }
}
