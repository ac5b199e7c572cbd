/**
 * The encoding of a delay list, which is an on-disk index of a queue's delayed messages
 * (`delay_lists.ts`). A list is split into parts, and each part is one control record. Numbers are
 * varints, as in `queue_record.ts`. Entries are sorted by {@link compareKeys}, and each has these
 * fields:
 *
 * | field | meaning |
 * | ----- | ------- |
 * | due time | delta from the previous entry; absolute in the first entry |
 * | offset | offset of the first message |
 * | length | number of consecutive messages |
 * | attempts | number of completed delivery attempts |
 *
 * @module
 */

import { ByteReader, ByteWriter } from "../../../world/mod.ts";
import { readVarint, VARINT_BYTES_MAX, writeVarint } from "../../common/mod.ts";
import type { ListKey, Span } from "./queue_types.ts";

const ENTRY_BYTES_MAX = 4 * VARINT_BYTES_MAX;

/** Consecutive messages with the same due time. */
export interface ListEntry extends ListKey, Span {
  readonly attempts: number;
}

/** Orders by due time, then by offset. */
export function compareKeys(a: ListKey, b: ListKey): number {
  return a.dateMs - b.dateMs || a.first - b.first;
}

/** An allocation-free cursor over the entries of a part. Its fields describe the current entry. */
export class PartReader implements ListEntry {
  dateMs = 0;
  first = 0;
  end = 0;
  attempts = 0;
  readonly #reader: ByteReader;

  constructor(part: Uint8Array) {
    this.#reader = new ByteReader(part);
  }

  /**
   * Advances to the first message at or after `key`. Returns false if there is none.
   * @throws {MalformedError}
   */
  seek(key: ListKey): boolean {
    while (this.first === this.end || compareKeys(this, key) < 0) {
      if (this.dateMs === key.dateMs && this.first < key.first && key.first < this.end) {
        this.first = key.first;
      } else if (!this.next()) return false;
    }
    return true;
  }

  /** Advances to the next entry. Returns false if there is none. @throws {MalformedError} */
  next(): boolean {
    const reader = this.#reader;
    this.first = this.end;
    if (reader.remainingBytes === 0) return false;
    this.dateMs += readVarint(reader);
    this.first = readVarint(reader);
    this.end = this.first + readVarint(reader);
    this.attempts = readVarint(reader);
    return true;
  }
}

/** Encodes the entries of a delay list, and splits them into parts of bounded size. */
export class PartsWriter {
  /** The completed parts. */
  readonly parts: Uint8Array[] = [];
  /** The key of the first entry, or `null` if none was added. */
  head: ListKey | null = null;
  lastMs = 0;
  lowestOffset = Infinity;
  endOffset = 0;
  readonly #partBytes: number;
  #writer = new ByteWriter();

  constructor(partBytes: number) {
    this.#partBytes = partBytes;
  }

  /** Adds an entry. Entries must be added in the order of {@link compareKeys}. */
  add({ attempts, dateMs, end, first }: ListEntry): void {
    if (this.#writer.lengthBytes + ENTRY_BYTES_MAX > this.#partBytes) this.endPart();
    const writer = this.#writer;
    writeVarint(writer, writer.lengthBytes === 0 ? dateMs : dateMs - this.lastMs);
    writeVarint(writer, first);
    writeVarint(writer, end - first);
    writeVarint(writer, attempts);
    this.head ??= { dateMs, first };
    this.lastMs = dateMs;
    this.lowestOffset = Math.min(this.lowestOffset, first);
    this.endOffset = Math.max(this.endOffset, end);
  }

  /** Completes the current part. Call it after the last entry. */
  endPart(): void {
    if (this.#writer.lengthBytes === 0) return;
    this.parts.push(this.#writer.view.slice());
    this.#writer = new ByteWriter();
  }
}
