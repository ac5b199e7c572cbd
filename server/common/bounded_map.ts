/**
 * A map with a maximum size.
 *
 * @module
 */

/**
 * Evicts its oldest entry when it grows beyond `sizeMax`. Iteration goes from the oldest entry to
 * the newest.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  /** Updating an existing key does not change its position in the eviction order. */
  override set(key: Key, value: Value): this {
    super.set(key, value);
    if (this.size > this.#sizeMax) this.delete(this.keys().next().value!);
    return this;
  }

  /** Sets the entry and makes it the newest, for LRU eviction. */
  renew(key: Key, value: Value): void {
    this.delete(key);
    this.set(key, value);
  }
}
