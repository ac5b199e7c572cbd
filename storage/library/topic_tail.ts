/**
 * The index of a topic's newest entries, which are only in the intake.
 *
 * @module
 */

import { assert, getU32 } from "../../world/mod.ts";
import { RECORD_HEADER_BYTES, type RecordBatchBuilder } from "../common/mod.ts";

/** A tail without the methods that change it. */
export type ReadonlyTail = Readonly<Omit<TopicTail, "add" | "dropBefore">>;

/** Locates acknowledged entries in the intake's memory, until the topic's log has written them. */
export class TopicTail {
  /** One past the last entry. */
  endOffset = 0;
  /** For each entry: its buffer, and the start of its payload. */
  readonly #buffers: Uint8Array[] = [];
  readonly #starts: number[] = [];
  /** A running total of payload bytes before each entry, and after the last one. */
  readonly #totals: number[] = [0];

  /** It equals {@link endOffset} if there is no entry. */
  get firstOffset(): number {
    return this.endOffset - this.#starts.length;
  }

  get isEmpty(): boolean {
    return this.#starts.length === 0;
  }

  /** Adds the entries that are encoded in `buffer[start, end)`. */
  add(
    buffer: Uint8Array,
    { end, firstOffset, start }: { firstOffset: number; start: number; end: number },
  ): void {
    const totals = this.#totals;
    assert(totals.length === 1 || firstOffset === this.endOffset, "a tail has no gap");
    this.endOffset = firstOffset;
    for (let at = start; at < end; this.endOffset++) {
      const lengthBytes = getU32(buffer, at);
      at += RECORD_HEADER_BYTES;
      this.#buffers.push(buffer);
      this.#starts.push(at);
      totals.push(totals[totals.length - 1]! + lengthBytes);
      at += lengthBytes;
    }
  }

  /** Whether it has the entry with this offset. */
  has(offset: number): boolean {
    return offset < this.endOffset && offset >= this.firstOffset;
  }

  /** Returns the payload bytes from an offset on, or 0 if it lacks that offset. */
  payloadBytesFrom(offset: number): number {
    return this.has(offset) ? this.#totals.at(-1)! - this.#totals[offset - this.firstOffset]! : 0;
  }

  /**
   * Copies the entries from an offset on, while `into` stays within `maxBytes`, but at least one.
   */
  copy(offset: number, into: RecordBatchBuilder, maxBytes: number): void {
    const totals = this.#totals;
    for (let index = offset - this.firstOffset; index < this.#starts.length; index++) {
      const lengthBytes = totals[index + 1]! - totals[index]!;
      if (into.count > 0 && into.lengthBytes + RECORD_HEADER_BYTES + lengthBytes > maxBytes) return;
      const start = this.#starts[index]!;
      into.add(this.#buffers[index]!, start, start + lengthBytes);
    }
  }

  dropBefore(offset: number): void {
    const count = offset - this.firstOffset;
    for (const list of [this.#buffers, this.#starts, this.#totals]) list.splice(0, count);
  }
}
