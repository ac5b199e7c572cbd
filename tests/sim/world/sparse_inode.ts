/**
 * A simulated file of any size that stores only the pages that were written. Other pages read as
 * zeroes, but count as used space until they are punched. Each write is durable immediately.
 *
 * @module
 */

import { SimInode } from "./sim_disk_inode.ts";

const PAGE_BYTES = 4096;

/** Holds the pre-existing segments of an aged cluster. `SimDrive.putInode()` adds it to a drive. */
export class SparseInode extends SimInode {
  #sizeBytes = 0;
  /** Written pages by page number. */
  #pages: Map<number, Uint8Array> | null = null;
  /** The initial bytes, until they are moved to `#pages`. Most files are never written again. */
  readonly #first: { offset: number; bytes: Uint8Array };
  /** Punched ranges of whole pages. They don't overlap. */
  #holes: [start: number, end: number][] = [];
  #holeBytes = 0;

  /** Creates a file that ends with `bytes`, which start at `offset`. */
  constructor(offset: number, bytes: Uint8Array) {
    super();
    this.#first = { offset, bytes };
    this.#sizeBytes = offset + bytes.length;
  }

  override get sizeBytes(): number {
    return this.#sizeBytes;
  }

  override get holeBytes(): number {
    return this.#holeBytes;
  }

  override holeBytesIn(offset: number, length: number): number {
    const [from, to] = [pageStart(offset), pageEnd(offset + length)];
    return this.#holes.reduce(
      (sum, [start, end]) => sum + Math.max(0, Math.min(end, to) - Math.max(start, from)),
      0,
    );
  }

  override punch(offset: number, length: number): void {
    for (const [number, page] of this.#allPages()) {
      const start = offset - number * PAGE_BYTES;
      page.fill(0, Math.max(0, start), Math.max(0, start + length));
    }
    const [from, to] = [pageEnd(offset), pageStart(offset + length)];
    if (from >= to) return;
    this.fill(from, to - from);
    this.#holes.push([from, to]);
    this.#holeBytes += to - from;
  }

  override fill(offset: number, length: number): void {
    const [from, to] = [pageStart(offset), pageEnd(offset + length)];
    this.#holeBytes -= this.holeBytesIn(offset, length);
    this.#holes = this.#holes
      .flatMap<[number, number]>(([start, end]) => [
        [start, Math.min(end, from)],
        [Math.max(start, to), end],
      ])
      .filter(([start, end]) => start < end);
  }

  override resize(size: number): void {
    if (size < this.#sizeBytes) {
      this.punch(size, this.#sizeBytes - size);
      this.fill(size, this.#sizeBytes - size);
    }
    this.#sizeBytes = size;
  }

  override write(offset: number, bytes: Uint8Array): void {
    const pages = this.#allPages();
    const end = offset + bytes.length;
    for (let start = pageStart(offset); start < end; start += PAGE_BYTES) {
      const page = pages.get(start / PAGE_BYTES) ?? new Uint8Array(PAGE_BYTES);
      pages.set(start / PAGE_BYTES, page);
      copyOverlap({ offset, bytes }, { offset: start, bytes: page });
    }
    this.#sizeBytes = Math.max(this.#sizeBytes, end);
  }

  override read(offset: number, into: Uint8Array): number {
    const bytes = into.subarray(0, Math.max(0, this.#sizeBytes - offset)).fill(0);
    if (this.#pages === null) copyOverlap(this.#first, { offset, bytes });
    for (let start = pageStart(offset); start < offset + bytes.length; start += PAGE_BYTES) {
      const page = this.#pages?.get(start / PAGE_BYTES);
      if (page) copyOverlap({ offset: start, bytes: page }, { offset, bytes });
    }
    return bytes.length;
  }

  #allPages(): Map<number, Uint8Array> {
    if (this.#pages !== null) return this.#pages;
    const pages = new Map();
    this.#pages = pages;
    this.write(this.#first.offset, this.#first.bytes);
    return pages;
  }
}

/** Bytes and their offset in a file. */
interface Placed {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

function copyOverlap(from: Placed, to: Placed): void {
  const start = Math.max(from.offset, to.offset);
  const end = Math.min(from.offset + from.bytes.length, to.offset + to.bytes.length);
  if (start >= end) return;
  to.bytes.set(from.bytes.subarray(start - from.offset, end - from.offset), start - to.offset);
}

function pageStart(offset: number): number {
  return Math.floor(offset / PAGE_BYTES) * PAGE_BYTES;
}

function pageEnd(offset: number): number {
  return Math.ceil(offset / PAGE_BYTES) * PAGE_BYTES;
}
