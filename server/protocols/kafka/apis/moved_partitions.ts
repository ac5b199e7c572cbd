/**
 * Remembers the partitions that a consumer has fetched while this node led them. See
 * `redirect_rules.ts`.
 *
 * @module
 */

/** Maximum number of partition names that one connection remembers. */
const PARTITIONS_MAX = 128;
/**
 * Duration of a redirect, in milliseconds. A metadata refresh may wait 500 ms behind a long poll.
 */
const REDIRECT_MS = 750;
/**
 * Time after which a redirect may be forgotten, in milliseconds. It exceeds the clients' metadata
 * refresh interval.
 */
const REMEMBER_MS = 900_000;

/** Owns the leader moves that one connection has seen. `Redirects` calls it. */
export class MovedPartitions {
  /** `all` replaces a set that is too large. */
  #ledHere: Set<string> | "all" = new Set();
  /** The start times of the redirects of moved partitions, oldest first. */
  readonly #redirects: Map<string, number> = new Map();

  wasLedHere(partition: string): boolean {
    return this.#ledHere === "all" || this.#ledHere.has(partition);
  }

  addLedHere(partition: string): void {
    if (this.#ledHere !== "all" && this.#ledHere.size < PARTITIONS_MAX) {
      this.#ledHere.add(partition);
    } else this.#ledHere = "all";
  }

  /** A move is also `old` if there is no room to remember its redirect. */
  ageOfMove(partition: string, nowMs: number): "new" | "old" {
    const startMs = this.#redirects.get(partition);
    if (startMs !== undefined) return nowMs - startMs < REDIRECT_MS ? "new" : "old";
    if (this.#redirects.size < PARTITIONS_MAX) return "new";
    return nowMs - this.#redirects.values().next().value! < REMEMBER_MS ? "old" : "new";
  }

  onRedirected(partition: string, nowMs: number): void {
    this.#redirects.getOrInsert(partition, nowMs);
    if (this.#redirects.size > PARTITIONS_MAX) {
      this.#redirects.delete(this.#redirects.keys().next().value!);
    }
  }

  /** Called while this node leads the partition. Its next move is new. */
  forgetMove(partition: string): void {
    this.#redirects.delete(partition);
  }
}
