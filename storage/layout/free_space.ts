/**
 * A set of byte ranges in one file, stored as sorted, disjoint, non-adjacent intervals.
 *
 * @module
 */

import { assert, bisect } from "../../world/mod.ts";

/** A byte range, independent of any file. */
export interface Span {
  readonly start: number;
  readonly length: number;
}

/** The free ranges of a file. Also used for a file's sets of holes and stale ranges. */
export class FreeSpace {
  /** Called after a range is added. */
  onFree: (() => void) | null = null;
  #starts: number[] = [];
  #ends: number[] = [];
  readonly #largeRangeBytesMin: number;
  #freeBytes = 0;
  #largeRangeBytes = 0;
  /** Upper bound of the largest range's length. Avoids searches that cannot succeed. */
  #longestRangeBound = 0;

  /** @param largeRangeBytesMin Minimum length of a range that counts as large. */
  constructor(sizeBytes: number, largeRangeBytesMin = 0) {
    this.#largeRangeBytesMin = largeRangeBytesMin;
    if (sizeBytes > 0) this.release(0, sizeBytes);
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** The part of {@link freeBytes} that is in large ranges. */
  get largeRangeBytes(): number {
    return this.#largeRangeBytes;
  }

  /**
   * Allocates `length` contiguous bytes (first fit). Returns their start, or -1 if no range is
   * large enough.
   */
  allocate(length: number): number {
    if (length > this.#longestRangeBound) return -1;
    let longest = 0;
    for (let index = 0; index < this.#starts.length; index++) {
      const start = this.#starts[index]!;
      const availableBytes = this.#ends[index]! - start;
      if (availableBytes >= length) {
        this.remove(start, start + length);
        return start;
      }
      longest = Math.max(longest, availableBytes);
    }
    this.#longestRangeBound = longest;
    return -1;
  }

  /** Like {@link allocate}, but only within `[from, to)`. */
  allocateWithin(length: number, { from, to }: { from: number; to: number }): number {
    if (length > this.#longestRangeBound) return -1;
    for (let index = this.#firstEndingAfter(from); index < this.#starts.length; index++) {
      const start = Math.max(from, this.#starts[index]!);
      if (start + length > to) return -1;
      if (start + length > this.#ends[index]!) continue;
      this.remove(start, start + length);
      return start;
    }
    return -1;
  }

  /** Removes `[start, end)` from the set. Parts of it may already be absent. */
  remove(start: number, end: number): void {
    let index = this.#firstEndingAfter(start);
    while (index < this.#starts.length && this.#starts[index]! < end) {
      const [from, to] = [this.#starts[index]!, this.#ends[index]!];
      this.#freeBytes -= Math.min(to, end) - Math.max(from, start);
      this.#largeRangeBytes += this.#largeBytesOf(start - from) + this.#largeBytesOf(to - end) -
        this.#largeBytesOf(to - from);
      const rest: [number, number][] = [];
      if (from < start) rest.push([from, start]);
      if (end < to) rest.push([end, to]);
      this.#starts.splice(index, 1, ...rest.map(([restFrom]) => restFrom));
      this.#ends.splice(index, 1, ...rest.map(([, restTo]) => restTo));
      index += rest.length;
    }
    // Release the arrays' memory, because most files of a large store are full.
    if (this.#freeBytes === 0) {
      this.#starts.length = 0;
      this.#ends.length = 0;
    }
  }

  /** Frees `[start, end)`. No part of it may already be free. */
  release(start: number, end: number): void {
    if (start >= end) return;
    const index = this.#firstEndingAfter(start);
    assert(
      index === this.#starts.length || this.#starts[index]! >= end,
      "space must not be freed twice",
    );
    const joinsBefore = index > 0 && this.#ends[index - 1] === start;
    const joinsAfter = this.#starts[index] === end;
    const from = joinsBefore ? this.#starts[index - 1]! : start;
    const to = joinsAfter ? this.#ends[index]! : end;
    if (joinsBefore) this.#ends[index - 1] = to;
    else if (joinsAfter) this.#starts[index] = from;
    else this.#insertAt(index, from, to);
    if (joinsBefore && joinsAfter) this.#removeAt(index);
    this.#freeBytes += end - start;
    this.#largeRangeBytes += this.#largeBytesOf(to - from) - this.#largeBytesOf(start - from) -
      this.#largeBytesOf(to - end);
    this.#longestRangeBound = Math.max(this.#longestRangeBound, to - from);
    this.onFree?.();
  }

  /** Adds `[start, end)` to the set. Parts of it may already be present. */
  add(start: number, end: number): void {
    if (start >= end) return;
    this.remove(start, end);
    this.release(start, end);
  }

  /** Whether any byte of `[start, end)` is in the set. */
  overlaps(start: number, end: number): boolean {
    if (start >= end || this.#freeBytes === 0) return false;
    return (this.#starts[this.#firstEndingAfter(start)] ?? end) < end;
  }

  /** Whether every byte of `[start, end)` is in the set. */
  contains(start: number, end: number): boolean {
    if (start >= end) return true;
    const index = this.#firstEndingAfter(start);
    return index < this.#starts.length && this.#starts[index]! <= start &&
      end <= this.#ends[index]!;
  }

  /**
   * Yields the set's ranges within `[from, to)`, in ascending order. ⚠ Do not modify the set while
   * iterating.
   */
  *within(from: number, to: number): Generator<Span> {
    for (let index = this.#firstEndingAfter(from); index < this.#starts.length; index++) {
      const start = Math.max(from, this.#starts[index]!);
      if (start >= to) return;
      yield { start, length: Math.min(to, this.#ends[index]!) - start };
    }
  }

  /**
   * Yields the intersection of both sets, in ascending order. ⚠ Do not modify either while
   * iterating.
   */
  *intersection(other: FreeSpace): Generator<Span> {
    if (other.#freeBytes === 0) return;
    for (const { start, length } of this.within(0, Infinity)) {
      yield* other.within(start, start + length);
    }
  }

  /** Avoids `splice`, which allocates, because startup inserts millions of ranges. */
  #insertAt(index: number, start: number, end: number): void {
    const starts = this.#starts;
    const ends = this.#ends;
    if (starts.length === 0) {
      // Growing an empty array allocates 17 slots, but the sets of most files hold only one range.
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

  #removeAt(index: number): void {
    const starts = this.#starts;
    const ends = this.#ends;
    for (let at = index + 1; at < starts.length; at++) {
      starts[at - 1] = starts[at]!;
      ends[at - 1] = ends[at]!;
    }
    starts.pop();
    ends.pop();
  }

  #largeBytesOf(length: number): number {
    return length >= this.#largeRangeBytesMin ? length : 0;
  }

  /** Returns the index of the first range that ends after the given byte offset. */
  #firstEndingAfter(location: number): number {
    return bisect(this.#ends.length, (index) => this.#ends[index]! <= location);
  }
}
