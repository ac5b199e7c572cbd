/**
 * An index of one segment's *chunks*: the ranges of it that were uploaded while it was open,
 * usually one per backup cycle. 10,000 busy partitions produce 14 million chunks per day, so each
 * chunk is stored as a row in a typed array.
 *
 * @module
 */

import type { Block } from "./data_object.ts";

/** The index of each field in a row. In the row of a span without a block, `lengthBytes` is 0. */
const FIELD = {
  rank: 0,
  from: 1,
  to: 2,
  offset: 3,
  messageCount: 4,
  at: 5,
  lengthBytes: 6,
  checksum: 7,
} as const;
/** Number of fields per row. */
const ROW = 8;

/**
 * A range of segment positions in one tail object. `block` is `null` if the object contains only
 * this range.
 */
export interface Span {
  /** The index of the object in write order. */
  readonly rank: number;
  readonly from: number;
  readonly to: number;
  readonly block: Block | null;
}

/** The spans of one segment, identified by row number. */
export class TailChunks {
  #numbers = new Float64Array(ROW);
  #length = 0;

  add({ block, from, rank, to }: Span): void {
    if (this.#length * ROW === this.#numbers.length) {
      const grown = new Float64Array(Math.ceil(1.25 * this.#length) * ROW);
      grown.set(this.#numbers);
      this.#numbers = grown;
    }
    const { at = 0, checksum = 0, messageCount = 0, lengthBytes = 0, offset = 0 } = block ?? {};
    // In the order of `FIELD`.
    const row = [rank, from, to, offset, messageCount, at, lengthBytes, checksum];
    this.#numbers.set(row, this.#length++ * ROW);
  }

  rankOf(row: number): number {
    return this.#numbers[row * ROW + FIELD.rank]!;
  }

  fromOf(row: number): number {
    return this.#numbers[row * ROW + FIELD.from]!;
  }

  toOf(row: number): number {
    return this.#numbers[row * ROW + FIELD.to]!;
  }

  spanOf(row: number): Span {
    const of = (field: number) => this.#numbers[row * ROW + field]!;
    const from = of(FIELD.from);
    const to = of(FIELD.to);
    const block = of(FIELD.lengthBytes) === 0 ? null : {
      position: from,
      count: to - from,
      offset: of(FIELD.offset),
      messageCount: of(FIELD.messageCount),
      at: of(FIELD.at),
      lengthBytes: of(FIELD.lengthBytes),
      checksum: of(FIELD.checksum),
      timestampMsMax: -1,
    };
    return { rank: of(FIELD.rank), from, to, block };
  }

  /** Returns the rows of usable objects, sorted by start position. */
  rows(isUsable: (rank: number) => boolean): number[] {
    return Array.from({ length: this.#length }, (_, row) => row)
      .filter((row) => isUsable(this.rankOf(row)))
      .sort((a, b) => this.fromOf(a) - this.fromOf(b));
  }

  /**
   * Returns a minimal sequence of rows that covers the range from `position` to `end`, or up to the
   * first gap.
   */
  cover(
    { end, position }: { position: number; end: number },
    isUsable: (rank: number) => boolean,
  ): number[] {
    const rows = this.rows(isUsable);
    const chosen: number[] = [];
    for (let at = 0; position < end; position = this.toOf(chosen.at(-1)!)) {
      let best = -1;
      for (; at < rows.length && this.fromOf(rows[at]!) <= position; at++) {
        if (this.toOf(rows[at]!) > (best < 0 ? position : this.toOf(best))) best = rows[at]!;
      }
      if (best < 0) break;
      chosen.push(best);
    }
    return chosen;
  }
}
