/**
 * Limits a node's memory for pending queue messages: those that are acquired, due, waiting to be
 * dead-lettered, or delayed and not yet moved to disk (`delay_lists.ts`).
 *
 * A queue stores consecutive messages in the same state as one range, called a run. The limit still
 * counts messages, because acknowledgements can split a run into single messages, and are never
 * rejected for lack of memory. So acquisition reserves memory for the worst case.
 *
 * @module
 */

import { Shares } from "../../quotas/mod.ts";
import { SPAN_BYTES } from "./span_memory.ts";

/**
 * Memory of a single-message run, including its lease and the copy of its last persisted state, in
 * bytes.
 */
export const PENDING_MESSAGE_BYTES = 200;

/**
 * Fraction of the memory that is reserved for offset gaps (`gap_scanner.ts`). Ended leases get the
 * same fraction.
 */
const SPANS_FRACTION = 1 / 14;

/**
 * Accounts for a node's pending messages and spans, with a fair share per user. `LeaderQueue` calls
 * it.
 */
export class PendingMessageMemory {
  /** The number of spans of each kind. See `SpanAllowance`. */
  readonly gaps: Shares;
  readonly endedLeases: Shares;
  readonly #shares: Shares;

  constructor(bytesMax: number) {
    const spansMax = Math.floor(SPANS_FRACTION * bytesMax / SPAN_BYTES);
    this.gaps = new Shares(spansMax);
    this.endedLeases = new Shares(spansMax);
    this.#shares = new Shares(
      Math.floor((1 - 2 * SPANS_FRACTION) * bytesMax / PENDING_MESSAGE_BYTES),
    );
  }

  get usedBytes(): number {
    const spans = this.gaps.total + this.endedLeases.total;
    return this.#shares.total * PENDING_MESSAGE_BYTES + spans * SPAN_BYTES;
  }

  /**
   * Adds to the number of in-memory messages of the owner's queues. A negative count releases
   * memory.
   */
  add(owner: string, messages: number): void {
    if (messages !== 0) this.#shares.add(owner, messages);
  }

  /**
   * Returns how many more messages a queue may keep in memory in a partition where it already has
   * `held`. A queue with no messages may always add one message, so that other partitions and
   * queues can't starve it (rule QS4 in docs/internals/queues.md).
   */
  capacityFor(owner: string, held: number): number {
    return Math.max(this.#shares.capacityFor(owner), held === 0 ? 1 : 0);
  }
}
