/**
 * Follows the appends of an open segment: which ones are committed, that is durable on a majority of its replica set, and
 * which ones can be answered. Pure.
 *
 * Replicas count positions, which include control records. Readers and seals count offsets, which don't. So each append
 * knows both.
 *
 * They are a linked list: with a message for each of thousands of partitions, every segment has one append at a time, and
 * an array for that would be larger than the append. No append stays once it is answered: it would outlive collections of
 * young garbage, and be in no cache when the next one comes.
 *
 * @module
 */

import { majorityValue } from "../../../raft/mod.ts";
import { assert } from "../../../world/mod.ts";
import type { Control, TransactionSummary } from "../segment/mod.ts";

/** A place between two appends. */
export interface SegmentPoint {
  /** Records before it. */
  position: number;
  /** Entries before it. */
  offset: number;
  /** Payload bytes before it, of both kinds of records. */
  bytes: number;
  /** What the last control record before it says. */
  control: Control;
}

/** Where an append ends. */
export interface AppendEnd<Append> extends SegmentPoint {
  /** For the tracker: the append behind it. */
  next: Append | null;
}

/** One per segment, on its leader. */
export class CommitTracker<Append extends AppendEnd<Append>> {
  /** The end of what is committed. */
  committedPosition: number;
  committedOffset: number;
  #committedBytes: number;
  #committedControl: Control;
  /** What that control record says of them. */
  committedTransactions: TransactionSummary;
  /** The end of what is committed and written to the leader's own log. */
  donePosition: number;
  doneOffset: number;
  #writtenPosition: number;
  /** The first append behind that end: it and the next ones wait for their answers. */
  waiting: Append | null = null;
  #uncommitted: Append | null = null;
  /** The last of those that wait. */
  last: Append | null = null;
  #isFinal = false;
  readonly #replicas: readonly number[];
  /** How much is durable on each of them, by the same index. `null`: there is only one, so that is what is committed. */
  readonly #durable: number[] | null;

  /** `start`: what is committed, on every replica, when the leader opens the segment. */
  constructor(replicas: readonly number[], start: SegmentPoint) {
    this.#replicas = replicas;
    this.#durable = replicas.length === 1 ? null : replicas.map(() => start.position);
    this.committedPosition = this.donePosition = this.#writtenPosition = start.position;
    this.committedOffset = this.doneOffset = start.offset;
    this.#committedBytes = start.bytes;
    this.#committedControl = start.control;
    this.committedTransactions = start.control.transactions;
  }

  /** The end of what is committed now. */
  get committed(): Readonly<SegmentPoint> {
    const { committedOffset: offset, committedPosition: position } = this;
    return { position, offset, bytes: this.#committedBytes, control: this.#committedControl };
  }

  /** What the last control record of all appends says. */
  get lastControl(): Control {
    return this.last === null ? this.#committedControl : this.last.control;
  }

  /** One past the last record that is known to be durable on a replica. */
  durableOn(replica: number): number {
    if (this.#durable === null) return this.committedPosition;
    return this.#durable[this.#replicas.indexOf(replica)] ?? 0;
  }

  /** The leader's log has taken an append. */
  appended(append: Append): void {
    const { last } = this;
    assert(append.position > (last?.position ?? this.donePosition), "appends are in order");
    if (last === null) this.waiting = append;
    else last.next = append;
    this.last = append;
    this.#uncommitted ??= append;
  }

  /** Removes all appends that end after `position`: they failed, and the log has taken them back. */
  retract(position: number): void {
    assert(position >= this.committedPosition, "committed records stay");
    let last: Append | null = null;
    for (let next = this.waiting; next !== null && next.position <= position; next = next.next) {
      last = next;
    }
    if (last === null) this.waiting = null;
    else last.next = null;
    this.last = last;
    if ((this.#uncommitted?.position ?? 0) > position) this.#uncommitted = null;
  }

  /** The leader's own log has written an append, and all before it. */
  written(append: Append): void {
    this.#writtenPosition = append.position;
  }

  /** Everything before `position` is durable on a replica. A late answer with a lower position changes nothing. */
  acknowledge(replica: number, position: number): void {
    const index = this.#replicas.indexOf(replica);
    assert(index >= 0, "only replicas of the segment acknowledge");
    if (this.#isFinal) return;
    const durable = this.#durable;
    if (durable !== null) durable[index] = Math.max(durable[index]!, position);
    let next = this.#uncommitted;
    if (next === null || position < next.position) return; // the others were faster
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

  /** Returns the next append that is committed and written here, each one once. `null`: there is none now. */
  takeDone(): Append | null {
    const done = this.waiting;
    if (done === null || done.position > Math.min(this.committedPosition, this.#writtenPosition)) {
      return null;
    }
    this.donePosition = done.position;
    this.doneOffset = done.offset;
    this.waiting = done.next;
    if (done.next === null) this.last = null;
    // Otherwise old garbage would keep all later appends alive until a full collection.
    done.next = null;
    return done;
  }

  /** Nothing more is committed from here on. */
  finish(): void {
    this.#isFinal = true;
  }
}
