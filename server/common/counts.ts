/**
 * Counts by key.
 *
 * @module
 */

/** A count for each key. Keys with a count of 0 use no memory. */
export class Counts<Key> {
  readonly #counts: Map<Key, number> = new Map();

  of(key: Key): number {
    return this.#counts.get(key) ?? 0;
  }

  /** The largest count. */
  get max(): number {
    return Math.max(...this.#counts.values());
  }

  add(key: Key, count = 1): void {
    const total = this.of(key) + count;
    if (total === 0) this.#counts.delete(key);
    else this.#counts.set(key, total);
  }

  /** Returns a copy that the caller can modify to plan changes. */
  copy(): Counts<Key> {
    const copy = new Counts<Key>();
    for (const [key, count] of this.#counts) copy.add(key, count);
    return copy;
  }

  /** Subtracts `others` from these counts. */
  subtract(others: Counts<Key>): void {
    for (const [key, count] of others.#counts) this.add(key, -count);
  }
}
