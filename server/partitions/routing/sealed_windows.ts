/**
 * What this node's clients read of sealed segments that only other nodes hold.
 *
 * Consumers of a partition are mostly near each other, and what is sealed never changes: so each window of entries is
 * fetched once for all of them. While they take one, the next is on its way.
 *
 * The caller checks in metadata what may be read: a window can hold messages that were trimmed or deleted meanwhile.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import { READ_BYTES_MAX, shareBytes } from "../../common/mod.ts";
import type { ReplyMemory } from "../../rpc/mod.ts";
import type { PlacedEntries, ReadRequest } from "./messages.ts";
import type { ReadBuffers } from "./read_memory.ts";

/** The least that a window counts, bytes. It bounds their number, too. */
const WINDOW_BYTES_MIN = 64 * 1024;
/**
 * A client that reads on gets a window so many times longer than the one before, up to {@link READ_BYTES_MAX}. So one
 * that wants a single message doesn't cost a megabyte.
 */
const GROWTH = 8;

/** A sealed segment that other nodes hold. */
export interface SealedSource {
  /** Its number of entries. */
  readonly count: number;
  /** Reads entries from one of these nodes. A long reply arrives in `memory`. */
  readonly fetch: (request: ReadRequest, memory?: ReplyMemory) => Promise<PlacedEntries>;
}

/** Some entries of a sealed segment that another node holds. They are on their way, or here. */
class SealedWindow {
  /** Offset of its first entry; while that isn't known, the one that was asked for. */
  firstOffset: number;
  /** Offset after its last entry. */
  end: number;
  /** Resolves when the entries are here. */
  arrival: Promise<void> = Promise.resolve();
  /** What it counts in the bound for all windows. */
  heldBytes = 0;
  /** Reads that need it now, and its own fetch. */
  users = 0;
  /** Offset after what was read last; -1: nothing was read. The next read probably continues there. */
  readEnd = -1;
  /** Where that is in the bytes. */
  #readEndAt = 0;
  bytes: Uint8Array | null = null;

  /** @param continues Whether it begins where another window ends: then a client reads the segment in order. */
  constructor(offset: number, readonly continues: boolean) {
    this.firstOffset = offset;
    this.end = offset + 1;
  }

  /** Length of its records; 0 while they are on their way. */
  get lengthBytes(): number {
    return this.bytes?.length ?? 0;
  }

  has(offset: number): boolean {
    return this.firstOffset <= offset && offset < this.end;
  }

  fill({ bytes, count, firstOffset }: PlacedEntries): void {
    this.bytes = bytes;
    this.firstOffset = firstOffset;
    this.end = firstOffset + count;
  }

  /** A view of the records from an offset on that it has: at least one, otherwise within the limits. */
  read({ count, maxBytes, offset }: ReadRequest): PlacedEntries {
    const { end, firstOffset } = this;
    const bytes = this.bytes!;
    const endMax = offset + count;
    if (offset === firstOffset && end <= endMax && bytes.length <= maxBytes) {
      this.readEnd = end;
      this.#readEndAt = bytes.length;
      return { bytes, firstOffset, count: end - firstOffset };
    }
    const reader = new RecordReader(bytes);
    let next = firstOffset;
    if (this.readEnd >= 0 && this.readEnd <= offset) {
      reader.end = this.#readEndAt;
      next = this.readEnd;
    }
    let first = -1, startAt = 0, endAt = reader.end;
    while (reader.next()) {
      const after = next + reader.offsets;
      if (first < 0 && after > offset) {
        first = next;
        startAt = reader.recordStart;
      } else if (first >= 0 && (after > endMax || reader.end - startAt > maxBytes)) {
        break;
      }
      next = after;
      endAt = reader.end;
    }
    this.readEnd = next;
    this.#readEndAt = endAt;
    return { bytes: bytes.subarray(startAt, endAt), firstOffset: first, count: next - first };
  }
}

/** One per node. */
export class SealedWindows {
  readonly #buffers: ReadBuffers;
  /** The windows of all segments with the key of their segment, in the order of their last use. */
  readonly #windows: Map<SealedWindow, string> = new Map();
  readonly #segments: Map<string, Set<SealedWindow>> = new Map();
  readonly #bytesMax: number;
  readonly #otherBytes: () => number;
  #heldBytes = 0;

  /**
   * @param bytesMax Limit for all windows together.
   * @param options.otherBytes Memory of others that counts toward the same limit.
   */
  constructor(
    buffers: ReadBuffers,
    bytesMax: number = shareBytes("remoteReads"),
    { otherBytes = (): number => 0 } = {},
  ) {
    this.#otherBytes = otherBytes;
    this.#buffers = buffers;
    this.#bytesMax = bytesMax;
  }

  get usedBytes(): number {
    return this.#heldBytes;
  }

  /** Returns entries as `readReplica` does. They may be fewer than the limits allow. */
  async read(request: ReadRequest, source: SealedSource): Promise<PlacedEntries> {
    const segment = `${request.partition}/${request.segment}/${request.generation ?? 0}`;
    const window = this.#find(segment, request.offset) ??
      this.#fetch(segment, request, { source, isAhead: false });
    if (window === null) return await source.fetch(request);
    window.users++;
    try {
      await window.arrival;
      this.#windows.delete(window);
      this.#windows.set(window, segment);
      if (window.continues) this.#fetchAhead(segment, { ...request, offset: window.end }, source);
      const found = window.read(request);
      return { ...found, ...this.#buffers.copyOf(found.bytes) };
    } finally {
      this.#leave(window);
    }
  }

  #find(segment: string, offset: number): SealedWindow | undefined {
    return this.#segments.get(segment)?.values().find((window) => window.has(offset));
  }

  /** Fetches the next window, unless that would take the place of others that are still to be read. */
  #fetchAhead(segment: string, request: ReadRequest, source: SealedSource): void {
    const { offset } = request;
    if (offset >= source.count || this.#find(segment, offset) !== undefined) return;
    // A client that waits for it gets the error. Others fetch it again.
    this.#fetch(segment, request, { source, isAhead: true })?.arrival.catch(() => {});
  }

  /** Begins to fetch a window from the request's offset on. Returns `null` if there is no room for it. */
  #fetch(
    segment: string,
    request: ReadRequest,
    { source, isAhead }: { source: SealedSource; isAhead: boolean },
  ): SealedWindow | null {
    const { count, maxBytes, offset } = request;
    const all = this.#segments.get(segment) ?? new Set();
    const before = all.values().find(({ end, lengthBytes }) => end === offset && lengthBytes > 0);
    const beforeBytes = before?.lengthBytes ?? 0;
    const wanted = {
      ...request,
      count: before === undefined ? count : source.count - offset,
      maxBytes: Math.min(Math.max(maxBytes, GROWTH * beforeBytes), READ_BYTES_MAX),
    };
    // After a message that is longer than the limit there is probably another one.
    const expectedBytes = Math.max(wanted.maxBytes, beforeBytes);
    if (!this.#makeRoom(expectedBytes, { isAhead })) return null;
    const window = new SealedWindow(offset, before !== undefined);
    this.#segments.set(segment, all.add(window));
    this.#windows.set(window, segment);
    this.#count(window, expectedBytes);
    window.users++;
    window.arrival = this.#receive(
      window,
      source.fetch(wanted, (bytes) => this.#buffers.takeFor(bytes)),
    );
    return window;
  }

  async #receive(window: SealedWindow, fetched: Promise<PlacedEntries>): Promise<void> {
    try {
      const entries = await fetched;
      window.fill(entries);
      this.#count(window, entries.bytes.buffer.byteLength);
    } catch (error) {
      this.#remove(window);
      throw error;
    } finally {
      this.#leave(window);
    }
  }

  #leave(window: SealedWindow): void {
    window.users--;
    // A window may have become longer than expected.
    this.#makeRoom(0, { isAhead: false });
  }

  /**
   * Makes room for so many bytes, and returns whether there is enough. Removes windows that nobody needs now, the oldest
   * first: those that were read, and only for a client that waits also others.
   */
  #makeRoom(bytes: number, { isAhead }: { isAhead: boolean }): boolean {
    const bytesMax = this.#bytesMax - this.#otherBytes();
    for (const wasRead of isAhead ? [true] : [true, false]) {
      for (const window of this.#windows.keys()) {
        if (this.#heldBytes + bytes <= bytesMax) return true;
        if (window.users === 0 && window.readEnd >= 0 === wasRead) this.#remove(window);
      }
    }
    return this.#heldBytes + bytes <= bytesMax;
  }

  #count(window: SealedWindow, bytes: number): void {
    const heldBytes = Math.max(bytes, WINDOW_BYTES_MIN);
    this.#heldBytes += heldBytes - window.heldBytes;
    window.heldBytes = heldBytes;
  }

  #remove(window: SealedWindow): void {
    const segment = this.#windows.get(window)!;
    const all = this.#segments.get(segment)!;
    this.#windows.delete(window);
    this.#heldBytes -= window.heldBytes;
    all.delete(window);
    if (all.size === 0) this.#segments.delete(segment);
    if (window.bytes !== null) this.#buffers.give(new Uint8Array(window.bytes.buffer));
  }
}
