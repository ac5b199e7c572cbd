/**
 * What this node knows of open segments that other nodes lead, beyond what their replication streams have told it.
 *
 * A stream tells the high watermark only with the next append, or after a pause. A consumer at the end of a partition can't
 * wait for that. So the node keeps the high watermarks from the leaders' responses, and reads up to them in its own replica.
 *
 * @module
 */

import { openSegmentOf, type PartitionInfo } from "../../metadata/mod.ts";
import { lastStableOffsetOf, type PartitionView } from "./watermarks.ts";
import type { Watermarks } from "./messages.ts";

/** The state for one open segment. */
export class FollowedSegment {
  readonly number: number;
  /** Calls in flight that ask the leader to confirm the end. */
  pendingCalls = 0;
  /** When the first and the last of the calls failed, since the leader last confirmed an end. `null`: none has. */
  #failures: { firstMs: number; lastMs: number } | null = null;
  /** ⛔ The end and its transactions come from one response: they are valid only together. */
  #committed: Watermarks | null = null;
  /** The committed offset that the local replica lacked last, and since when reads wait for it. */
  #lag = { offset: -1, sinceMs: 0 };

  constructor(number: number) {
    this.number = number;
  }

  /** The latest high watermark that the leader has told; `null`: none. */
  get committed(): Watermarks | null {
    return this.#committed;
  }

  /** For how long all attempts to confirm the end have failed, milliseconds. One failure counts as 0. */
  get unconfirmedMs(): number {
    return this.#failures === null ? 0 : this.#failures.lastMs - this.#failures.firstMs;
  }

  /** The leader has told its end, with a lease and an open writer. */
  onConfirmed(committed: Watermarks): void {
    this.#failures = null;
    this.learn(committed);
  }

  /** The leader has not answered, or can't tell its end. */
  onUnconfirmed(nowMs: number): void {
    this.#failures = { firstMs: this.#failures?.firstMs ?? nowMs, lastMs: nowMs };
  }

  /** Takes a high watermark from the segment's leader. An older one changes nothing. */
  learn({ highWatermark, transactions }: Watermarks): void {
    const told = { highWatermark, transactions };
    if (this.#committed === null || !isBefore(told, this.#committed)) this.#committed = told;
  }

  /** Returns the view with the latest high watermark that is known. The local replica may end before it. */
  extend(view: PartitionView): PartitionView {
    const told = this.#committed;
    return told === null || isBefore(told, view) ? view : { ...view, ...told };
  }

  /**
   * A read has not found a committed offset in the local replica, which ends at `localEnd`. Returns for how long the
   * replica has been behind, milliseconds. The time starts again when the replica has what it lacked last.
   */
  lagMs({ localEnd, nowMs, offset }: { offset: number; localEnd: number; nowMs: number }): number {
    if (Math.min(offset, localEnd) > this.#lag.offset) this.#lag = { offset, sinceMs: nowMs };
    return nowMs - this.#lag.sinceMs;
  }
}

/** Owns this node's state for follower reads: at most one entry for each partition. */
export class FollowedSegments {
  readonly #byPartition: WeakMap<PartitionInfo, FollowedSegment> = new WeakMap();

  /**
   * The state for the partition's present open segment. ⛔ Get it before a call to the leader, and give it the response:
   * the segment may be sealed meanwhile, and its transactions say nothing about the next one.
   */
  of(partition: PartitionInfo): FollowedSegment {
    const { number } = openSegmentOf(partition);
    const known = this.#byPartition.get(partition);
    if (known?.number === number) return known;
    const followed = new FollowedSegment(number);
    this.#byPartition.set(partition, followed);
    return followed;
  }
}

/** The last stable offset can move while the high watermark stays. */
function isBefore(a: Watermarks, b: Watermarks): boolean {
  return a.highWatermark === b.highWatermark
    ? lastStableOffsetOf(a) < lastStableOffsetOf(b)
    : a.highWatermark < b.highWatermark;
}
