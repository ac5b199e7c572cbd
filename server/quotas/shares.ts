/**
 * A global limit that is divided into fair shares per user.
 *
 * A user without a quota may use up to {@link USAGE_RATIO_MAX} times the free capacity, which is
 * two thirds of what the other users have left. So no user can exhaust the resource, and the number
 * of users needn't be known. Network switches share buffers in this way (Choudhury and Hahne,
 * "Dynamic queue length thresholds", 1998).
 *
 * @module
 */

/** Maximum ratio of a user's usage to the free capacity. */
const USAGE_RATIO_MAX = 2;

/**
 * Tracks each owner's usage of one resource, such as partitions. It does no I/O, so the metadata
 * state can use it.
 */
export class Shares {
  /** The limit for all owners combined. */
  readonly max: number;
  readonly #used: Map<string, number> = new Map();
  #total = 0;

  constructor(max: number) {
    this.max = max;
  }

  /** The combined usage. It may exceed {@link max}, because lowering the limit revokes nothing. */
  get total(): number {
    return this.#total;
  }

  /** The owners that have any usage. */
  get owners(): string[] {
    return [...this.#used.keys()];
  }

  /** Returns one owner's usage. */
  usedBy(owner: string): number {
    return this.#used.get(owner) ?? 0;
  }

  /** Adds `amount` to the owner's usage. A negative amount releases capacity. */
  add(owner: string, amount: number): void {
    const used = this.usedBy(owner) + amount;
    this.#total += amount;
    if (used === 0) this.#used.delete(owner);
    else this.#used.set(owner, used);
  }

  /**
   * Returns how much more `owner` may use. It is negative if the owner is over its limit.
   *
   * @param quota The owner's explicit limit, which replaces its fair share.
   * @param max The combined limit of all owners. A node with little memory passes a lower one.
   */
  capacityFor(owner: string, quota: number | null = null, max: number = this.max): number {
    const used = this.usedBy(owner);
    if (quota !== null) return Math.min(max - this.#total, quota - used);
    return capacityIn({ max, total: this.#total, used });
  }

  /**
   * Returns the usage and the maximum of the limit that is closest to being reached, for alerts.
   * That is either the combined limit `max`, or the limit of one owner, who is then named in `by`.
   *
   * @param capacityOf Returns how much more an owner may use. Pass the function that admits
   * requests, so that the alert matches the rejections.
   */
  nearestLimit(
    capacityOf: (owner: string) => number = (owner) => this.capacityFor(owner),
    max: number = this.max,
  ): { used: number; max: number; by?: { user: string } } {
    let nearest: ReturnType<Shares["nearestLimit"]> = { used: this.#total, max };
    for (const [user, used] of this.#used) {
      const ownMax = Math.max(1, used + capacityOf(user));
      if (used / ownMax <= nearest.used / nearest.max) continue;
      nearest = { used, max: ownMax, ...user !== "" && { by: { user } } };
    }
    return nearest;
  }
}

/**
 * Returns the largest per-owner cap at which the total is at most `max` (max-min fairness). It is
 * for limits that are enforced by eviction: owners below the cap lose nothing. For example, amounts
 * of 10, 50 and 80 with a `max` of 100 give a cap of 45.
 */
export function fairCap(amounts: readonly number[], max: number): number {
  let left = max;
  let owners = amounts.length;
  for (const amount of amounts.toSorted((a, b) => a - b)) {
    if (amount * owners > left) return Math.floor(left / owners);
    left -= amount;
    owners--;
  }
  return Infinity;
}

/**
 * Returns the remaining fair share of an owner that uses `used`, when all owners use `total` of
 * `max`.
 */
export function capacityIn(
  { max, total, used }: { max: number; total: number; used: number },
  ratioMax: number = USAGE_RATIO_MAX,
): number {
  return Math.floor((ratioMax * (max - total) - used) / (ratioMax + 1));
}
