/**
 * Tracks which appends of an open segment are committed (durable on a majority of the replica set),
 * and which can be acknowledged. Pure.
 *
 * Replicas count positions, which include control records. Consumers and seals count offsets, which
 * don't. Each append therefore has both.
 *
 * @module
 */

import { majorityValue } from "../../../raft/mod.ts";
import { assert } from "../../../world/mod.ts";
import type { Control } from "../segment/mod.ts";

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

/**
 * Owns the commit position of one open segment. Called by its `SegmentWriter`. An append is
 * identified by its end.
 */
export class CommitTracker<Append extends SegmentPoint> {
  /** The end of the committed records. */
  committed: Readonly<SegmentPoint>;
  /** The end of the records that are both committed and written to the local log. */
  readable: Readonly<SegmentPoint>;
  /** The appends after {@link readable}, in order. */
  waiting: Append[] = [];
  #writtenPosition: number;
  #isFinal = false;
  readonly #replicas: readonly number[];
  /** Durable position of each replica, indexed like `#replicas`. */
  readonly #durable: number[];

  /** @param start The log end when the leader opens the segment. It is durable on every replica. */
  constructor(replicas: readonly number[], start: SegmentPoint) {
    this.#replicas = replicas;
    this.#durable = replicas.map(() => start.position);
    this.#writtenPosition = start.position;
    this.committed = start;
    this.readable = start;
  }

  /** The end of the last append, whether committed or not. */
  get last(): Readonly<SegmentPoint> {
    return this.waiting.at(-1) ?? this.readable;
  }

  /** The last known durable position of a replica. */
  durableOn(replica: number): number {
    return this.#durable[this.#replicas.indexOf(replica)] ?? 0;
  }

  /** Number of replicas on which all records before `position` are durable. */
  copiesOf(position: number): number {
    let copies = 0;
    for (let index = 0; index < this.#durable.length; index++) {
      if (this.#durable[index]! >= position) copies++;
    }
    return copies;
  }

  /** Adds an append that the local log has accepted. */
  appended(append: Append): void {
    assert(append.position > this.last.position, "appends are in order");
    this.waiting.push(append);
  }

  /** Removes all appends that end after `position`, because the log has rolled them back. */
  retract(position: number): void {
    assert(position >= this.committed.position, "committed records are never rolled back");
    this.waiting = this.waiting.filter((append) => append.position <= position);
  }

  /** Records that the local log has written this append and all earlier ones. */
  written(append: Append): void {
    this.#writtenPosition = append.position;
  }

  /** Records a replica's durable position. Ignores a stale, lower position. */
  acknowledge(replica: number, position: number): void {
    const durable = this.#durable;
    const index = this.#replicas.indexOf(replica);
    assert(index >= 0, "only replicas of the segment acknowledge");
    if (this.#isFinal) return;
    durable[index] = Math.max(durable[index]!, position);
    const quorumPosition = majorityValue(durable);
    for (const append of this.waiting) {
      if (append.position > quorumPosition) break;
      this.committed = append;
    }
  }

  /**
   * Removes and returns the next append that is committed and written locally, or `null` if there
   * is none.
   */
  takeCompleted(): Append | null {
    const end = Math.min(this.committed.position, this.#writtenPosition);
    if ((this.waiting[0]?.position ?? Infinity) > end) return null;
    const append = this.waiting.shift()!;
    this.readable = append;
    return append;
  }

  /** Freezes the commit position. */
  finish(): void {
    this.#isFinal = true;
  }
}
