/**
 * Bounds the spans of offsets that the queues of a node remember beside their jobs: gaps, and ended leases. A queue works
 * without them, only less exactly. So a queue that finds no room remembers fewer.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";

/** Memory of one span, in bytes. */
const SPAN_BYTES = 80;
/** Number of spans that each list may have in any case. Other queues can't take these away. */
export const SPANS_MIN = 8;

/** The part of a {@link SpanMemory} that one queue in one partition uses. */
export interface SpanAllowance {
  /** Reports the number of spans that the queue holds. Returns how many more it may add. */
  hold(count: number): number;
}

/** The allowance of a queue that no leader runs. */
export const UNLIMITED_SPANS: SpanAllowance = { hold: () => Infinity };

/** Counts one kind of spans for a node. Each user has a share for the queues that it owns. */
export class SpanMemory {
  readonly #shares: Shares;

  constructor(bytesMax: number) {
    this.#shares = new Shares(Math.floor(bytesMax / SPAN_BYTES));
  }

  get usedBytes(): number {
    return this.#shares.total * SPAN_BYTES;
  }

  /** Returns an allowance. Close it when the queue ends. */
  open(owner: string): OpenAllowance {
    return new OpenAllowance(this.#shares, owner);
  }
}

/** An allowance in the share of a queue's owner. */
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

  /** Returns the spans to the share. Later calls of {@link hold} count nothing. */
  close(): void {
    this.hold(0);
    this.#shares = null;
  }
}
