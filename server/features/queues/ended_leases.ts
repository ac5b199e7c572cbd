/**
 * The outcomes of recent leases in one queue and partition. `QueueState` uses them to validate late
 * and duplicate acknowledgements. They exist only in the leader's memory. This module is pure.
 *
 * An accept within the lease is not recorded, so the common case uses no memory. A completed
 * message without an entry is therefore assumed to be accepted, unless it lies in a range that may
 * have been dead-lettered.
 *
 * @module
 */

import type { Span } from "./queue_types.ts";
import { type SpanAllowance, SPANS_MIN } from "./span_memory.ts";

/**
 * Maximum number of remembered ranges of ended leases, and likewise of dead-lettered messages. The
 * oldest range is evicted at this limit, or earlier if memory is low.
 */
const SPANS_MAX = 512;

/**
 * How a lease ended: by the holder's action, by expiry or session close (`lapse`), or by an
 * operator (`revoke`).
 */
export type LeaseEnding = "accept" | "release" | "return" | "reject" | "lapse" | "revoke";

/**
 * One lease holder's history for a range of messages. It is valid until {@link EndedLeases} next
 * changes.
 */
export interface LeaseHistory {
  /**
   * Returns how the holder's last lease on the message ended; `undefined` for a timely accept, or
   * if unknown.
   */
  endingOf(offset: number): LeaseEnding | undefined;
  mayBeDeadLettered(offset: number): boolean;
}

/**
 * Records the ended leases and dead-lettered messages of a queue. Its `QueueState` owns and calls
 * it.
 */
export class EndedLeases {
  /** The memory limit. `LeaderQueue` sets it. */
  allowance: SpanAllowance | null = null;
  /** Ended leases, oldest first. */
  readonly #spans: { first: number; end: number; holder: string; ending: LeaseEnding }[] = [];
  readonly #deadLettered: Span[] = [];
  /**
   * Messages before this offset may have been dead-lettered without an entry in `#deadLettered`.
   */
  #unknownBefore: number;
  /** No message at or after this offset is dead-lettered or has an entry. */
  #trackedEnd: number;

  /** @param unknownBefore An earlier leader may have dead-lettered messages before this offset. */
  constructor(unknownBefore: number) {
    this.#unknownBefore = unknownBefore;
    this.#trackedEnd = unknownBefore;
  }

  /** Records a timely accept, but only if an older entry for the message could contradict it. */
  accepted(span: Span, holder: string): void {
    if (span.first < this.#trackedEnd) this.add(span, { holder, ending: "accept" });
  }

  recordDeadLetter({ end, first }: Span): void {
    this.#trackedEnd = Math.max(this.#trackedEnd, end);
    const evicted = this.#push(this.#deadLettered, { first, end });
    this.#unknownBefore = Math.max(this.#unknownBefore, evicted?.end ?? 0);
  }

  add({ end, first }: Span, { ending, holder }: { holder: string; ending: LeaseEnding }): void {
    if (ending !== "accept") this.#trackedEnd = Math.max(this.#trackedEnd, end);
    const last = this.#spans.at(-1);
    if (last?.end === first && last.holder === holder && last.ending === ending) last.end = end;
    else this.#push(this.#spans, { first, end, holder, ending });
  }

  /** Appends an entry. Returns the evicted entry, if any. */
  #push<T>(list: T[], entry: T): T | undefined {
    const isFull = list.length >= SPANS_MAX || (list.length >= SPANS_MIN && this.#account() === 0);
    const evicted = isFull ? list.shift() : undefined;
    list.push(entry);
    this.#account();
    return evicted;
  }

  /** Reports the number of entries to the memory allowance. Returns how many more entries fit. */
  #account(): number {
    return this.allowance?.hold(this.#spans.length + this.#deadLettered.length) ?? Infinity;
  }

  /** Returns how the message's last failed attempt ended, if that is still known. */
  lastFailureOf(offset: number): LeaseEnding | undefined {
    return this.#spans.findLast(({ end, ending, first }) =>
      first <= offset && offset < end && (ending === "lapse" || ending === "release")
    )?.ending;
  }

  /** Indexes the entries for a span in one pass, so that each lookup takes constant time. */
  historyOf({ end, first }: Span, holder: string): LeaseHistory {
    const endings = new Array<LeaseEnding | undefined>(end - first);
    const dead = new Array<boolean>(end - first);
    const mark = <T>(marks: T[], span: Span, value: T) => {
      if (span.first >= end || span.end <= first) return;
      marks.fill(value, Math.max(0, span.first - first), span.end - first);
    };
    for (const span of this.#spans) if (span.holder === holder) mark(endings, span, span.ending);
    for (const span of this.#deadLettered) mark(dead, span, true);
    return {
      endingOf: (offset) => endings[offset - first],
      mayBeDeadLettered: (offset) => offset < this.#unknownBefore || dead[offset - first] === true,
    };
  }

  /**
   * Clears the lease history. Dead-lettered messages stay recorded, because they can still be
   * redriven.
   */
  clear(): void {
    this.#spans.length = 0;
    this.#account();
  }
}
