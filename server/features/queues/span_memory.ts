/**
 * Limits the memory for the auxiliary offset ranges (spans) of a node's queues: gaps (`gap_scanner.ts`) and ended
 * leases (`ended_leases.ts`). A queue works without these spans, only less precisely, so it tracks fewer of them when
 * memory is low.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";

/** Memory of one span, in bytes. */
const SPAN_BYTES = 80;
/** Number of spans that each list is guaranteed, regardless of other queues. */
export const SPANS_MIN = 8;

/** The part of a {@link SpanMemory} that one queue in one partition uses. */
export interface SpanAllowance {
  /** Reports the number of spans that the queue holds. Returns how many more it may add. */
  hold(count: number): number;
}

/** The default allowance, for a queue state that no leader manages. */
export const UNLIMITED_SPANS: SpanAllowance = { hold: () => Infinity };

/** Accounts for one kind of span on a node, with a fair share per queue owner. `PendingMessageMemory` owns it. */
export class SpanMemory {
  readonly #shares: Shares;

  constructor(bytesMax: number) {
    this.#shares = new Shares(Math.floor(bytesMax / SPAN_BYTES));
  }

  get usedBytes(): number {
    return this.#shares.total * SPAN_BYTES;
  }

  /** Returns an allowance. Close it when the queue is closed. */
  open(owner: string): OpenAllowance {
    return new OpenAllowance(this.#shares, owner);
  }
}

/** An allowance that is charged to the fair share of a queue's owner. */
export class OpenAllowance implements SpanAllowance {
  #shares: Shares | null;
  readonly #owner: string;
  #count = 0;

  constructor(shares: Shares, owner: string) {
    this.#shares = shares;
    this.#owner = owner;
  }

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
