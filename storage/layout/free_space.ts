/**
 * Which bytes of one file are free: ascending ranges with gaps between them.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";

/** A range of bytes, without its file. */
export interface Span {
  readonly start: number;
  readonly length: number;
}

/** The free ranges of a file. It also serves as the set of a file's holes, and of its stale ranges. */
export class FreeSpace {
  /** Called whenever a range was added. */
  onFree: (() => void) | null = null;
  #starts: number[] = [];
  #ends: number[] = [];
  readonly #longBytesMin: number;
  #freeBytes = 0;
  #longBytes = 0;
  /** No range is longer. After a take it may be too high. Avoids searches that can't succeed. */
  #longestAtMost = 0;

  /** @param longBytesMin A range is long from this length on. */
  constructor(sizeBytes: number, longBytesMin = 0) {
    this.#longBytesMin = longBytesMin;
    if (sizeBytes > 0) this.give(0, sizeBytes);
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** The part of {@link freeBytes} that is in long ranges. */
  get longBytes(): number {
    return this.#longBytes;
  }

  /** Takes the first `length` free bytes in a row and returns their start; -1 if there are none. */
  take(length: number): number {
    if (length > this.#longestAtMost) return -1;
    let longest = 0;
    for (let index = 0; index < this.#starts.length; index++) {
      const start = this.#starts[index]!;
      const here = this.#ends[index]! - start;
      if (here >= length) {
        this.claim(start, start + length);
        return start;
      }
      longest = Math.max(longest, here);
    }
    this.#longestAtMost = longest;
    return -1;
  }

  /** The same within `[from, to)`. */
  takeWithin(length: number, { from, to }: { from: number; to: number }): number {
    if (length > this.#longestAtMost) return -1;
    for (let index = this.#firstEndingAfter(from); index < this.#starts.length; index++) {
      const start = Math.max(from, this.#starts[index]!);
      if (start + length > to) return -1;
      if (start + length > this.#ends[index]!) continue;
      this.claim(start, start + length);
      return start;
    }
    return -1;
  }

  /** Takes all free bytes in `[start, end)`. */
  claim(start: number, end: number): void {
    let index = this.#firstEndingAfter(start);
    while (index < this.#starts.length && this.#starts[index]! < end) {
      const [from, to] = [this.#starts[index]!, this.#ends[index]!];
      this.#freeBytes -= Math.min(to, end) - Math.max(from, start);
      this.#longBytes += this.#ifLong(start - from) + this.#ifLong(to - end) -
        this.#ifLong(to - from);
      const rest: [number, number][] = [];
      if (from < start) rest.push([from, start]);
      if (end < to) rest.push([end, to]);
      this.#starts.splice(index, 1, ...rest.map(([restFrom]) => restFrom));
      this.#ends.splice(index, 1, ...rest.map(([, restTo]) => restTo));
      index += rest.length;
    }
    // This frees the arrays' memory. Most files of a large store are full.
    if (this.#freeBytes === 0) this.#starts.length = this.#ends.length = 0;
  }

  /** Frees `[start, end)`. None of it may be free already. */
  give(start: number, end: number): void {
    if (start >= end) return;
    const index = this.#firstEndingAfter(start);
    assert(
      index === this.#starts.length || this.#starts[index]! >= end,
      "space is freed only once",
    );
    const joinsBefore = index > 0 && this.#ends[index - 1] === start;
    const joinsAfter = this.#starts[index] === end;
    const from = joinsBefore ? this.#starts[index - 1]! : start;
    const to = joinsAfter ? this.#ends[index]! : end;
    if (joinsBefore) this.#ends[index - 1] = to;
    else if (joinsAfter) this.#starts[index] = from;
    else this.#insert(index, from, to);
    if (joinsBefore && joinsAfter) this.#remove(index);
    this.#freeBytes += end - start;
    this.#longBytes += this.#ifLong(to - from) - this.#ifLong(start - from) -
      this.#ifLong(to - end);
    this.#longestAtMost = Math.max(this.#longestAtMost, to - from);
    this.onFree?.();
  }

  /** Adds `[start, end)`. Any part of it may be in the set already. */
  add(start: number, end: number): void {
    if (start >= end) return;
    this.claim(start, end);
    this.give(start, end);
  }

  /** Whether any byte of `[start, end)` is in the set. */
  overlaps(start: number, end: number): boolean {
    if (start >= end || this.#freeBytes === 0) return false;
    return (this.#starts[this.#firstEndingAfter(start)] ?? end) < end;
  }

  /** The parts of `[from, to)` that are in the set, ascending. ⚠ The set must not change during the iteration. */
  *within(from: number, to: number): Generator<Span> {
    for (let index = this.#firstEndingAfter(from); index < this.#starts.length; index++) {
      const start = Math.max(from, this.#starts[index]!);
      if (start >= to) return;
      yield { start, length: Math.min(to, this.#ends[index]!) - start };
    }
  }

  /** The ranges that are in both sets, ascending. ⚠ Neither may change during the iteration. */
  *shared(other: FreeSpace): Generator<Span> {
    if (other.#freeBytes === 0) return;
    for (const { start, length } of this.within(0, Infinity)) {
      yield* other.within(start, start + length);
    }
  }

  /** Without `splice`, which allocates: a start gives millions of ranges. */
  #insert(index: number, start: number, end: number): void {
    const starts = this.#starts, ends = this.#ends;
    if (starts.length === 0) {
      // An array that grows gets room for 17. Most files of a large store have one cold range.
      this.#starts = [start];
      this.#ends = [end];
      return;
    }
    for (let at = starts.length; at > index; at--) {
      starts[at] = starts[at - 1]!;
      ends[at] = ends[at - 1]!;
    }
    starts[index] = start;
    ends[index] = end;
  }

  #remove(index: number): void {
    const starts = this.#starts, ends = this.#ends;
    for (let at = index + 1; at < starts.length; at++) {
      starts[at - 1] = starts[at]!;
      ends[at - 1] = ends[at]!;
    }
    starts.pop();
    ends.pop();
  }

  #ifLong(length: number): number {
    return length >= this.#longBytesMin ? length : 0;
  }

  /** Index of the first range that ends after `place`. */
  #firstEndingAfter(place: number): number {
    let low = 0, high = this.#ends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#ends[middle]! <= place) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
