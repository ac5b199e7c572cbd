/**
 * Lists and maps for request-scoped objects, designed to avoid promotion by V8's garbage collector.
 *
 * V8 treats a young object as live if any old object points to it, even a dead one. A container in
 * the old generation thus keeps its items alive until a full collection, and they are moved
 * (*promoted*) to the old generation too. With thousands of partitions, ordinary containers caused
 * 100 MB of promotions per second.
 *
 * @module
 */

/** An empty list for {@link withItem}. */
export const NO_ITEMS: readonly never[] = Object.freeze([]);

/**
 * Use this instead of an array literal. If a literal's arrays often survive a GC, V8 allocates them
 * in old space.
 */
export function listOf<Item>(...items: Item[]): Item[] {
  return items;
}

/**
 * Appends to a list that started as {@link NO_ITEMS}, and returns it. Pushing to `[]` would
 * allocate 17 slots.
 */
export function withItem<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return listOf(item);
  (list as Item[]).push(item);
  return list;
}

/** Minimum number of deletions before the entries are copied to a new map. */
const DELETIONS_MIN = 16;

/**
 * A map for entries that are added and removed at a high rate. A plain `Map` would keep removed
 * values alive. V8 replaces its hash table every few changes, and each discarded table retains its
 * values and points to the next. Once one table is in the old generation, the whole chain survives
 * until a full collection. This class breaks the chain by periodically copying to a new `Map`.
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

  /** ⚠ After a deletion, the iterator may continue over the entries as they were at that time. */
  [Symbol.iterator](): Iterator<[Key, Value]> {
    return this.#map.entries();
  }

  clear(): void {
    if (this.#map.size > 0) this.#map = new Map();
  }
}
