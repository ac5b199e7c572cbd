/**
 * The number of open segments that each node leads. The counts are maintained incrementally, because scanning 10,000
 * partitions at each rollover would be too slow.
 *
 * @module
 */

/** Leader counts by node id, for one topic or for the cluster. */
export class LeaderCounts {
  readonly #counts: Map<number, number> = new Map();

  of(node: number): number {
    return this.#counts.get(node) ?? 0;
  }

  add(node: number, count = 1): void {
    const now = this.of(node) + count;
    if (now === 0) this.#counts.delete(node);
    else this.#counts.set(node, now);
  }

  /** Returns a copy that the caller can modify to plan changes. */
  copy(): LeaderCounts {
    const copy = new LeaderCounts();
    for (const [node, count] of this.#counts) copy.add(node, count);
    return copy;
  }

  /** Subtracts `others` from these counts. */
  subtract(others: LeaderCounts): void {
    for (const [node, count] of others.#counts) this.add(node, -count);
  }
}
