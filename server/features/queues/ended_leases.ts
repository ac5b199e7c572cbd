/**
 * How the latest leases of one queue in one partition have ended. `QueueState` answers late and repeated
 * acknowledgements from this. It is kept in the leader's memory only. Pure.
 *
 * An accept in time is not recorded, so the common case costs nothing: a finished job without an entry was accepted,
 * unless it may be dead.
 *
 * @module
 */

import type { Span } from "./queue_types.ts";
import { type SpanAllowance, SPANS_MIN, UNLIMITED_SPANS } from "./span_memory.ts";

/** Maximum number of spans of leases, and of dead jobs. The oldest is evicted, earlier if the node's memory is short. */
const SPANS_MAX = 512;

/** The holder's own action; or `lapse`: the lease expired or its session closed; or `revoke`: an operator ended it. */
export type LeaseEnding = "accept" | "release" | "return" | "reject" | "lapse" | "revoke";

/** What is known of the jobs in one span, for one holder. It is valid until the next change. */
export interface LeaseHistory {
  /** How the holder's latest lease of this job has ended; `undefined`: accepted in time, or unknown. */
  endingOf(offset: number): LeaseEnding | undefined;
  mayBeDead(offset: number): boolean;
}

/** The ended leases and dead jobs of one `QueueState`. */
export class EndedLeases {
  /** The queue's leader sets it. */
  allowance: SpanAllowance = UNLIMITED_SPANS;
  /** The oldest first. */
  readonly #spans: { first: number; end: number; holder: string; ending: LeaseEnding }[] = [];
  readonly #dead: Span[] = [];
  /** Jobs before this offset may be dead without an entry in `#dead`. */
  #unknownBefore: number;
  /** No job from this offset on is dead, or has an entry. */
  #knownBefore: number;

  /** @param unknownBefore Jobs before this offset may have died under an earlier leader. */
  constructor(unknownBefore: number) {
    this.#unknownBefore = this.#knownBefore = unknownBefore;
  }

  /** Records an accept in time, if the job may have an older entry that would contradict it. */
  accepted(span: Span, holder: string): void {
    if (span.first < this.#knownBefore) this.add(span, { holder, ending: "accept" });
  }

  died({ end, first }: Span): void {
    this.#knownBefore = Math.max(this.#knownBefore, end);
    const evicted = this.#push(this.#dead, { first, end });
    this.#unknownBefore = Math.max(this.#unknownBefore, evicted?.end ?? 0);
  }

  add({ end, first }: Span, { ending, holder }: { holder: string; ending: LeaseEnding }): void {
    if (ending !== "accept") this.#knownBefore = Math.max(this.#knownBefore, end);
    const last = this.#spans.at(-1);
    if (last?.end === first && last.holder === holder && last.ending === ending) last.end = end;
    else this.#push(this.#spans, { first, end, holder, ending });
  }

  /** Appends an entry. Returns the one that it has evicted. */
  #push<T>(list: T[], entry: T): T | undefined {
    const isFull = list.length >= SPANS_MAX || (list.length >= SPANS_MIN && this.#count() === 0);
    const evicted = isFull ? list.shift() : undefined;
    list.push(entry);
    this.#count();
    return evicted;
  }

  /** Reports the entries to the allowance. Returns how many more fit. */
  #count(): number {
    return this.allowance.hold(this.#spans.length + this.#dead.length);
  }

  /** Reads the entries once for a whole span, so that a lookup for each offset takes constant time. */
  historyOf({ end, first }: Span, holder: string): LeaseHistory {
    const endings = new Array<LeaseEnding | undefined>(end - first);
    const dead = new Array<boolean>(end - first);
    const mark = <T>(marks: T[], span: Span, value: T) => {
      if (span.first >= end || span.end <= first) return;
      marks.fill(value, Math.max(0, span.first - first), span.end - first);
    };
    for (const span of this.#spans) if (span.holder === holder) mark(endings, span, span.ending);
    for (const span of this.#dead) mark(dead, span, true);
    return {
      endingOf: (offset) => endings[offset - first],
      mayBeDead: (offset) => offset < this.#unknownBefore || dead[offset - first] === true,
    };
  }

  /** Forgets the leases. Dead letters remain, and can still be redriven. */
  clear(): void {
    this.#spans.length = 0;
    this.#count();
  }
}
