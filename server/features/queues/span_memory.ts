/**
 * Limits the memory for the auxiliary offset ranges (spans) of a node's queues: gaps
 * (`gap_scanner.ts`) and ended leases (`ended_leases.ts`). A queue works without these spans, only
 * less precisely, so it tracks fewer of them when memory is low.
 *
 * @module
 */

import type { Shares } from "../../quotas/mod.ts";

/** Memory of one span, in bytes. */
export const SPAN_BYTES = 80;
/** Number of spans that each list is guaranteed, regardless of other queues. */
export const SPANS_MIN = 8;

/**
 * The spans that one queue holds in one partition. They are charged to its owner's fair share,
 * which counts spans.
 */
export class SpanAllowance {
  #shares: Shares | null;
  readonly #owner: string;
  #count = 0;

  constructor(shares: Shares, owner: string) {
    this.#shares = shares;
    this.#owner = owner;
  }

  /** Reports the number of spans that the queue holds. Returns how many more it may add. */
  hold(count: number): number {
    if (this.#shares === null) return 0;
    if (count !== this.#count) this.#shares.add(this.#owner, count - this.#count);
    this.#count = count;
    return Math.max(0, this.#shares.capacityFor(this.#owner));
  }

  /** Releases the spans. Later calls to {@link hold} have no effect. */
  close(): void {
    this.hold(0);
    this.#shares = null;
  }
}
