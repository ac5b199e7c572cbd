/**
 * One bound for what all users need, and inside it a share for each of them.
 *
 * Without a quota, a user may have up to {@link PER_FREE} times what is free after that: two thirds of what the others have
 * left. So nobody can leave nothing for them, and nobody has to know how many users there will be. Switches share their
 * buffers among their ports like this (Choudhury and Hahne, "Dynamic queue length thresholds", 1998).
 *
 * @module
 */

/** A user with more than this, times what is free, gets nothing more. */
const PER_FREE = 2;

/** What the owners have of one thing, such as partitions. Pure: metadata uses it, too. */
export class Shares {
  /** The most that all of them can have together. */
  readonly max: number;
  readonly #used: Map<string, number> = new Map();
  #total = 0;

  constructor(max: number) {
    this.max = max;
  }

  /** What all owners have together. It may be more than {@link max}: nothing is taken away if the bound was higher. */
  get total(): number {
    return this.#total;
  }

  /** What one owner has. */
  usedBy(owner: string): number {
    return this.#used.get(owner) ?? 0;
  }

  /** The owner has so much more now; less, if it is negative. */
  add(owner: string, amount: number): void {
    const used = this.usedBy(owner) + amount;
    this.#total += amount;
    if (used === 0) this.#used.delete(owner);
    else this.#used.set(owner, used);
  }

  /** How much more the owner may have; less than 0: it has too much. `quota`: its share, if an operator has set one. */
  capacityFor(owner: string, quota: number | null = null): number {
    const free = this.max - this.#total;
    const used = this.usedBy(owner);
    if (quota !== null) return Math.min(free, quota - used);
    return capacityIn({ max: this.max, total: this.#total, used });
  }
}

/**
 * For a limit that evicts: the largest amount that each owner may keep, so that all together have at most `max`. Owners with
 * less lose nothing (max-min fairness).
 */
export function fairCap(amounts: readonly number[], max: number): number {
  let left = max, owners = amounts.length;
  for (const amount of amounts.toSorted((a, b) => a - b)) {
    if (amount * owners > left) return Math.floor(left / owners);
    left -= amount;
    owners--;
  }
  return Infinity;
}

/** How much more an owner may have of `max`, if it has `used`, and all owners together have `total`. */
export function capacityIn(
  { max, total, used }: { max: number; total: number; used: number },
): number {
  return Math.floor((PER_FREE * (max - total) - used) / (PER_FREE + 1));
}
