/**
 * Tracks which appends of an open segment are committed (durable on a majority of the replica set), and which can be
 * acknowledged. Pure.
 *
 * Replicas count positions, which include control records. Consumers and seals count offsets, which don't. Each append
 * therefore has both.
 *
 * The appends form a linked list. With thousands of active partitions, a segment typically has one append in flight,
 * and an array would be larger than that append. A completed append is unlinked immediately. Otherwise it would survive
 * young-generation collections, and cause a cache miss at the next append.
 *
 * @module
 */

import { majorityValue } from "../../../raft/mod.ts";
import { assert } from "../../../world/mod.ts";
import type { Control, TransactionSummary } from "../segment/mod.ts";

/** A boundary between two appends. */
export interface SegmentPoint {
  /** Number of log records before this point. */
  position: number;
  /** Number of messages before this point. */
  offset: number;
  /** Payload bytes before this point, including control records. */
  bytes: number;
  /** The state in the last control record before this point. */
  control: Control;
}

/** The end of an append. */
export interface AppendEnd<Append> extends SegmentPoint {
  /** The next append in the tracker's list. */
  next: Append | null;
}

/** Owns the commit position of one open segment. Called by its `SegmentWriter`. */
export class CommitTracker<Append extends AppendEnd<Append>> {
  /** The end of the committed records. */
  committedPosition: number;
  committedOffset: number;
  #committedBytes: number;
  #committedControl: Control;
  /** The transaction state in `#committedControl`. */
  committedTransactions: TransactionSummary;
  /** The end of the records that are both committed and written to the local log. */
  readablePosition: number;
  readableOffset: number;
  #writtenPosition: number;
  /** Head of the list: the first append that is not yet both committed and written locally. */
  waiting: Append | null = null;
  #uncommitted: Append | null = null;
  /** Tail of the list. */
  last: Append | null = null;
  #isFinal = false;
  readonly #replicas: readonly number[];
  /** Durable position of each replica, indexed like `#replicas`. `null` if there is only one replica. */
  readonly #durable: number[] | null;

  /** @param start The log end when the leader opens the segment. It is durable on every replica. */
  constructor(replicas: readonly number[], start: SegmentPoint) {
    this.#replicas = replicas;
    this.#durable = replicas.length === 1 ? null : replicas.map(() => start.position);
    this.committedPosition = this.readablePosition = this.#writtenPosition = start.position;
    this.committedOffset = this.readableOffset = start.offset;
    this.#committedBytes = start.bytes;
    this.#committedControl = start.control;
    this.committedTransactions = start.control.transactions;
  }

  /** The current end of the committed records. */
  get committed(): Readonly<SegmentPoint> {
    const { committedOffset: offset, committedPosition: position } = this;
    return { position, offset, bytes: this.#committedBytes, control: this.#committedControl };
  }

  /** The state in the last appended control record, whether committed or not. */
  get lastControl(): Control {
    return this.last === null ? this.#committedControl : this.last.control;
  }

  /** The last known durable position of a replica. */
  durableOn(replica: number): number {
    if (this.#durable === null) return this.committedPosition;
    return this.#durable[this.#replicas.indexOf(replica)] ?? 0;
  }

  /** Adds an append that the local log has accepted. */
  appended(append: Append): void {
    const { last } = this;
    assert(append.position > (last?.position ?? this.readablePosition), "appends are in order");
    if (last === null) this.waiting = append;
    else last.next = append;
    this.last = append;
    this.#uncommitted ??= append;
  }

  /** Removes all appends that end after `position`, because the log has rolled them back. */
  retract(position: number): void {
    assert(position >= this.committedPosition, "committed records are never rolled back");
    let last: Append | null = null;
    for (let next = this.waiting; next !== null && next.position <= position; next = next.next) {
      last = next;
    }
    if (last === null) this.waiting = null;
    else last.next = null;
    this.last = last;
    if ((this.#uncommitted?.position ?? 0) > position) this.#uncommitted = null;
  }

  /** Records that the local log has written this append and all earlier ones. */
  written(append: Append): void {
    this.#writtenPosition = append.position;
  }

  /** Records a replica's durable position. Ignores a stale, lower position. */
  acknowledge(replica: number, position: number): void {
    const index = this.#replicas.indexOf(replica);
    assert(index >= 0, "only replicas of the segment acknowledge");
    if (this.#isFinal) return;
    const durable = this.#durable;
    if (durable !== null) durable[index] = Math.max(durable[index]!, position);
    let next = this.#uncommitted;
    if (next === null || position < next.position) return; // can't advance the commit position
    const committed = durable === null ? position : majorityValue(durable);
    for (; next !== null && next.position <= committed; next = next.next) this.#commit(next);
    this.#uncommitted = next;
  }

  #commit({ bytes, control, offset, position }: Append): void {
    this.committedPosition = position;
    this.committedOffset = offset;
    this.#committedBytes = bytes;
    if (control === this.#committedControl) return;
    this.#committedControl = control;
    this.committedTransactions = control.transactions;
  }

  /** Removes and returns the next append that is committed and written locally, or `null` if there is none. */
  takeCompleted(): Append | null {
    const done = this.waiting;
    if (done === null || done.position > Math.min(this.committedPosition, this.#writtenPosition)) {
      return null;
    }
    this.readablePosition = done.position;
    this.readableOffset = done.offset;
    this.waiting = done.next;
    if (done.next === null) this.last = null;
    // Otherwise a dead old-generation object would keep all later appends alive until a full collection.
    done.next = null;
    return done;
  }

  /** Freezes the commit position. */
  finish(): void {
    this.#isFinal = true;
  }
}
