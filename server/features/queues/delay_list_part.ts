/**
 * A part of a list of delayed messages (`delay_lists.ts`), as a control record holds it. Numbers are written as in
 * `queue_record.ts`. For each entry, in the order of {@link compareKeys}:
 *
 * | field | |
 * | ----- | - |
 * | date | when its messages are due: the distance from the entry before, for the first one from 0 |
 * | offset | of its first message |
 * | length | number of adjacent messages |
 * | attempts | that have ended |
 *
 * @module
 */

import { ByteReader, ByteWriter } from "../../../world/mod.ts";
import { readVarint, VARINT_BYTES_MAX, writeVarint } from "../../common/mod.ts";
import type { ListKey, Span } from "./queue_types.ts";

const ENTRY_BYTES_MAX = 4 * VARINT_BYTES_MAX;

/** Adjacent messages that are due at the same date. */
export interface ListEntry extends ListKey, Span {
  readonly attempts: number;
}

/** By date, then by offset. */
export function compareKeys(a: ListKey, b: ListKey): number {
  return a.dateMs - b.dateMs || a.first - b.first;
}

/** Stands on one entry of a part, and allocates nothing for the next one. */
export class PartReader implements ListEntry {
  dateMs = 0;
  first = 0;
  end = 0;
  attempts = 0;
  readonly #reader: ByteReader;

  constructor(part: Uint8Array) {
    this.#reader = new ByteReader(part);
  }

  /** Goes to the first message that isn't before the key. Returns false if the part has none. @throws {MalformedError} */
  seek(key: ListKey): boolean {
    while (this.first === this.end || compareKeys(this, key) < 0) {
      if (this.dateMs === key.dateMs && this.first < key.first && key.first < this.end) {
        this.first = key.first;
      } else if (!this.next()) return false;
    }
    return true;
  }

  /** Goes to the next entry. Returns false if there is none. @throws {MalformedError} */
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

/** Cuts entries into parts. */
export class PartsWriter {
  /** Those that are full. */
  readonly parts: Uint8Array[] = [];
  /** The first entry; `null`: there is none. */
  head: ListKey | null = null;
  lastMs = 0;
  lowestOffset = Infinity;
  readonly #partBytes: number;
  #writer = new ByteWriter();

  constructor(partBytes: number) {
    this.#partBytes = partBytes;
  }

  /** Call it in the order of {@link compareKeys}. */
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
  }

  /** Call it after the last entry. */
  endPart(): void {
    if (this.#writer.lengthBytes === 0) return;
    this.parts.push(this.#writer.view.slice());
    this.#writer = new ByteWriter();
  }
}
