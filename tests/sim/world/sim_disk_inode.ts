/**
 * The content of one simulated file: what readers see, what is durable, and the unsynced writes.
 *
 * @module
 */

import { assert } from "../../../world/assert.ts";
import type { Random } from "../../../world/random.ts";

/** A power loss keeps or loses each sector independently. */
export const SECTOR_BYTES = 512;
/** The page cache reads and drops whole pages. */
const PAGE_BYTES = 4096;

/** The effect of a power loss on unsynced writes. */
export type CrashMode =
  /** All of them are lost. */
  | "lost"
  /** All of them were already written to the disk. */
  | "kept"
  /** Each sector keeps any of its versions, or a version that is torn at any byte. */
  | "sectors"
  /** A prefix of the writes is kept, the next write is torn, and the remainder is lost. */
  | "prefix"
  /**
   * Each write is kept or lost independently, so a later one may survive without an earlier one.
   */
  | "subset";

interface PendingWrite {
  offset: number;
  bytes: Uint8Array;
}

/** A file descriptor. It tracks which write errors have been reported to it. */
export interface SimDescriptor {
  lossesTold: number;
}

/**
 * A growable buffer. Bytes beyond its length are always zero, so an extended file reads as zeroes
 * there.
 */
class Content {
  bytes = new Uint8Array(0);
  size = 0;

  resize(size: number): void {
    if (size > this.bytes.length) {
      const grown = new Uint8Array(Math.max(size, this.bytes.length * 2));
      grown.set(this.bytes);
      this.bytes = grown;
    }
    if (size < this.size) this.bytes.fill(0, size, this.size);
    this.size = size;
  }

  write(offset: number, bytes: Uint8Array): void {
    if (offset + bytes.length > this.size) this.resize(offset + bytes.length);
    this.bytes.set(bytes, offset);
  }

  copyFrom(other: Content): void {
    this.bytes = other.bytes.slice();
    this.size = other.size;
  }
}

/** One simulated file, independent of its name. */
export class SimInode {
  /** The page cache, which readers see. */
  readonly #cached = new Content();
  /** The content that is guaranteed to be on the disk. */
  readonly #durable = new Content();
  /** Writes since the last sync, in order. */
  #pending: PendingWrite[] = [];
  /** File lengths since the last sync, in order. */
  #pendingSizes: number[] = [];
  /** Number of writes that are no longer pending. */
  #settled = 0;
  /** A sync has failed, so the cache may contain bytes that will never reach the disk. */
  isUnbacked = false;
  /**
   * Pages whose writes no longer reach the disk, until the cache drops them. ext4 fails to mark a
   * block as written if its first write fails and the next one succeeds.
   */
  readonly #deadPages = new Set<number>();
  /** Whether the file was reloaded from disk since writes were lost. */
  #isReloaded = false;
  /** Number of writeback errors, and whether the last one was reported to any descriptor. */
  #losses = 0;
  #isLossTold = true;
  /** Pages without allocated blocks. Unlike their content, this state is durable immediately. */
  readonly #holes = new Set<number>();

  get holeBytes(): number {
    return this.#holes.size * PAGE_BYTES;
  }

  /** Returns the size of the holes that a range overlaps, in bytes. */
  holeBytesIn(offset: number, length: number): number {
    if (this.#holes.size === 0) return 0;
    let bytes = 0;
    for (let page = Math.floor(offset / PAGE_BYTES); page * PAGE_BYTES < offset + length; page++) {
      if (this.#holes.has(page)) bytes += PAGE_BYTES;
    }
    return bytes;
  }

  /** Zeroes a range like an unsynced write, and frees the pages that it covers completely. */
  punch(offset: number, length: number): void {
    assert(offset + length <= this.sizeBytes, "a hole is inside its file");
    this.write(offset, new Uint8Array(length));
    const end = Math.floor((offset + length) / PAGE_BYTES);
    for (let page = Math.ceil(offset / PAGE_BYTES); page < end; page++) this.#holes.add(page);
  }

  /** Allocates the pages that a range overlaps. */
  fill(offset: number, length: number): void {
    for (let page = Math.floor(offset / PAGE_BYTES); page * PAGE_BYTES < offset + length; page++) {
      this.#holes.delete(page);
    }
  }

  get sizeBytes(): number {
    return this.#cached.size;
  }

  /**
   * Follows Linux (lib/errseq.c): each descriptor reports a writeback error since its open once. A
   * descriptor that is opened later reports the error only if no other descriptor has.
   */
  openDescriptor(): SimDescriptor {
    return { lossesTold: this.#isLossTold ? this.#losses : this.#losses - 1 };
  }

  /** Whether a sync through this descriptor reports lost writes. If so, the next one doesn't. */
  tellsOfLoss(descriptor: SimDescriptor): boolean {
    if (descriptor.lossesTold === this.#losses) return false;
    descriptor.lossesTold = this.#losses;
    this.#isLossTold = true;
    return true;
  }

  /** Whether a power loss now would lose nothing. */
  get isSynced(): boolean {
    return this.#pending.length === 0 && this.#pendingSizes.length === 0;
  }

  /** The inode keeps `bytes`, so the caller must not change it. */
  write(offset: number, bytes: Uint8Array): void {
    const before = this.#cached.size;
    this.#cached.write(offset, bytes);
    this.#pending.push({ offset, bytes });
    if (this.#cached.size !== before) this.#pendingSizes.push(this.#cached.size);
  }

  resize(size: number): void {
    if (size < this.#cached.size) {
      this.#pending = this.#pending.filter(({ offset }) => offset < size)
        .map(({ offset, bytes }) => ({ offset, bytes: bytes.subarray(0, size - offset) }));
    }
    this.fill(size, this.#cached.size - size);
    this.#cached.resize(size);
    this.#pendingSizes.push(size);
  }

  /** Fills a prefix of `into` and returns its length. */
  read(offset: number, into: Uint8Array): number {
    const end = Math.min(this.#cached.size, offset + into.length);
    if (end <= offset) return 0;
    into.set(this.#cached.bytes.subarray(offset, end));
    return end - offset;
  }

  sync(): void {
    for (const { offset, bytes } of this.#pending) this.#persist(offset, bytes);
    if (this.#pendingSizes.length > 0) this.#durable.resize(this.#cached.size);
    this.#forgetPending();
  }

  /** Number of all writes so far. */
  get writes(): number {
    return this.#settled + this.#pending.length;
  }

  /**
   * Makes only the first `writes` writes durable, because a sync need not cover writes that follow
   * its start.
   */
  syncFirst(writes: number): void {
    const synced = this.#pending.splice(0, Math.max(0, writes - this.#settled));
    for (const { offset, bytes } of synced) this.#persist(offset, bytes);
    this.#settled += synced.length;
  }

  /**
   * Simulates a writeback error as on Linux. An arbitrary subset of the unsynced writes reaches the
   * disk, and the cache marks all of them as clean. A later sync does not retry them, although
   * readers still see them. The file's length survives, because it is in the file system's journal.
   */
  failSync(random: Random): void {
    const pages = pagesOf(this.#pending);
    this.#persistWrites("sectors", random);
    this.#durable.resize(this.#cached.size);
    this.#forgetPending();
    for (const page of pages) if (random.below(2) === 0) this.#deadPages.add(page);
    this.isUnbacked = true;
    this.#isReloaded = false;
    this.#losses++;
    this.#isLossTold = false;
  }

  /** Reloads random clean pages from the disk. Returns whether readers see a change. */
  dropCleanPages(random: Random): boolean {
    if (!this.isUnbacked || this.#pendingSizes.length > 0) return false;
    const dirty = pagesOf(this.#pending);
    return this.#dropPages((page) => !dirty.has(page) && random.below(2) > 0);
  }

  /** Returns whether readers see a change. */
  #dropPages(isDropped: (page: number) => boolean): boolean {
    let isChanged = false;
    for (let page = 0; page * PAGE_BYTES < this.#cached.size; page++) {
      if (!isDropped(page)) continue;
      this.#deadPages.delete(page);
      const start = page * PAGE_BYTES;
      const end = Math.min(start + PAGE_BYTES, this.#cached.size, this.#durable.size);
      for (let at = start; at < end; at++) {
        if (this.#cached.bytes[at] === this.#durable.bytes[at]) continue;
        this.#cached.bytes.set(this.#durable.bytes.subarray(start, end), start);
        isChanged = true;
        break;
      }
    }
    return isChanged;
  }

  /**
   * Syncs, and then drops nearly all cached pages. The kernel keeps a page that another program is
   * reading, which no program does every time. There is no defense if that is a dead page, so that
   * case isn't simulated.
   */
  reload(random: Random): void {
    this.sync();
    if (!this.isUnbacked) return;
    this.isUnbacked = false;
    this.#dropPages((page) => {
      const isDropped = this.#isReloaded || this.#deadPages.has(page) || random.below(4) === 0;
      if (!isDropped) this.isUnbacked = true;
      return isDropped;
    });
    this.#isReloaded = true;
  }

  /** Simulates a power loss. */
  crash(mode: CrashMode, random: Random): void {
    this.#persistSome(mode, random);
    this.#forgetPending();
    this.#forgetCache();
    this.#isLossTold = true;
  }

  #forgetCache(): void {
    this.#cached.copyFrom(this.#durable);
    this.isUnbacked = false;
    this.#deadPages.clear();
  }

  /** Writes to the disk, except for dead pages. */
  #persist(offset: number, bytes: Uint8Array): void {
    if (this.#deadPages.size === 0) return this.#durable.write(offset, bytes);
    for (let at = 0; at < bytes.length;) {
      const page = Math.floor((offset + at) / PAGE_BYTES);
      const end = Math.min(bytes.length, (page + 1) * PAGE_BYTES - offset);
      if (!this.#deadPages.has(page)) this.#durable.write(offset + at, bytes.subarray(at, end));
      at = end;
    }
  }

  /** Corrupts one bit, both in the cache and on the disk. */
  flipBit(byteOffset: number, bit: number): void {
    assert(byteOffset < this.#cached.size, "a flipped bit is inside its file");
    for (const content of [this.#cached, this.#durable]) {
      if (byteOffset < content.size) content.bytes[byteOffset]! ^= 1 << bit;
    }
    for (const { offset, bytes } of this.#pending) {
      const at = byteOffset - offset;
      if (at >= 0 && at < bytes.length) bytes[at]! ^= 1 << bit;
    }
  }

  /** The content that readers see. */
  copy(): Uint8Array {
    return this.#cached.bytes.slice(0, this.#cached.size);
  }

  /** Replaces the entire content durably. */
  replace(bytes: Uint8Array): void {
    this.#forgetPending();
    this.#holes.clear();
    this.#cached.resize(0);
    this.#cached.write(0, bytes);
    this.#durable.copyFrom(this.#cached);
  }

  #forgetPending(): void {
    this.#settled += this.#pending.length;
    this.#pending = [];
    this.#pendingSizes = [];
  }

  #persistSome(mode: CrashMode, random: Random): void {
    const sizes = [this.#durable.size, ...this.#pendingSizes];
    const size = mode === "lost"
      ? sizes[0]!
      : mode === "kept"
      ? sizes.at(-1)!
      : sizes[random.below(sizes.length)]!;
    this.#persistWrites(mode, random);
    this.#durable.resize(size);
  }

  #persistWrites(mode: CrashMode, random: Random): void {
    const pending = this.#pending;
    switch (mode) {
      case "lost":
        return;
      case "kept":
        for (const { offset, bytes } of pending) this.#persist(offset, bytes);
        return;
      case "subset":
        for (const { offset, bytes } of pending) {
          if (random.below(2) === 0) this.#persist(offset, bytes);
        }
        return;
      case "prefix": {
        const whole = random.below(pending.length + 1);
        for (const { offset, bytes } of pending.slice(0, whole)) this.#persist(offset, bytes);
        const torn = pending[whole];
        if (torn) {
          const length = random.below(torn.bytes.length + 1);
          this.#persist(torn.offset, torn.bytes.subarray(0, length));
        }
        return;
      }
      case "sectors":
        for (const versions of slicesBySector(pending).values()) {
          const whole = random.below(versions.length + 1);
          for (const { offset, bytes } of versions.slice(0, whole)) {
            this.#persist(offset, bytes);
          }
          const torn = versions[whole];
          if (torn && random.below(8) === 0) {
            const length = random.below(torn.bytes.length + 1);
            this.#persist(torn.offset, torn.bytes.subarray(0, length));
          }
        }
    }
  }
}

function pagesOf(writes: readonly PendingWrite[]): Set<number> {
  const pages = new Set<number>();
  for (const { offset, bytes } of writes) {
    const last = Math.floor((offset + bytes.length - 1) / PAGE_BYTES);
    for (let page = Math.floor(offset / PAGE_BYTES); page <= last; page++) pages.add(page);
  }
  return pages;
}

/** Splits writes at sector boundaries. Returns each sector's slices in order. */
function slicesBySector(writes: PendingWrite[]): Map<number, PendingWrite[]> {
  const sectors = new Map<number, PendingWrite[]>();
  for (const { offset, bytes } of writes) {
    let at = 0;
    while (at < bytes.length) {
      const sector = Math.floor((offset + at) / SECTOR_BYTES);
      const end = Math.min(bytes.length, (sector + 1) * SECTOR_BYTES - offset);
      let pieces = sectors.get(sector);
      if (!pieces) {
        pieces = [];
        sectors.set(sector, pieces);
      }
      pieces.push({ offset: offset + at, bytes: bytes.subarray(at, end) });
      at = end;
    }
  }
  return sectors;
}
