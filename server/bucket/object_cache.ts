/**
 * What a node keeps of segments' objects: their indexes, their manifests, and windows of adjacent blocks. Each is fetched once for all who read
 * there. Nothing here waits: a call begins the request, and throws a `NotYetError`.
 *
 * @module
 */

import type { ReadResult } from "../../storage/mod.ts";
import { type Clock, sleep } from "../../world/mod.ts";
import { type MemoryBudget, shareBytes, UnavailableError } from "../common/mod.ts";
import { NotYetError } from "../replication/mod.ts";
import {
  type ObjectSource,
  readBlocks,
  readSegmentIndex,
  type SegmentIndex,
  type SegmentObject,
} from "./data_object.ts";
import { Manifest, type ManifestObject, readManifest } from "./manifest.ts";

/** A window that is read ahead ends with the block that takes it to so many bytes. */
export const WINDOW_BYTES = 4 * 1024 * 1024;
/** The least that a window counts, bytes. It bounds their number, too. */
export const WINDOW_BYTES_MIN = 64 * 1024;
/** Part of the cache's memory that is for indexes. Windows have the rest. */
const INDEX_FRACTION = 1 / 5;
/** What an index counts, and each of its blocks, in bytes. */
const INDEX_BYTES = { each: 1024, block: 224 } as const;
/** Indexes that are on their way at the same time. */
const INDEX_LOADS_MAX = 64;
/** Readers get a request's failure for so long, before it is repeated, milliseconds. */
const FAILED_MS = 1000;
/** How long a reader waits before it looks for room again, milliseconds. */
const ROOM_RETRY_MS = 50;

/**
 * Who wants a window, and how much of the memory it may fill. To get room, it removes windows that were read to their end, and
 * others if nobody has used them for `idleMs`. ⛔ Otherwise a consumer of many partitions would push out what it is about to read.
 */
const CLAIMS = {
  patient: { fraction: 1, idleMs: 0 },
  impatient: { fraction: 1, idleMs: 10_000 },
  ahead: { fraction: 3 / 4, idleMs: 60_000 },
} as const;

/** See {@link CLAIMS}. */
export type Claim = keyof typeof CLAIMS;

/** One request to the bucket. */
class Load<T> {
  value: T | null = null;
  /** When it began, ended or was last used. */
  usedMs: number;
  readonly arrival: Promise<void>;
  #failure: Error | null = null;

  constructor(readonly clock: Clock, request: Promise<T>) {
    this.usedMs = clock.nowMs();
    this.arrival = request.then((value) => this.value = value, (error) => this.#failure = error)
      .then(() => void (this.usedMs = clock.nowMs()));
  }

  get isRunning(): boolean {
    return this.value === null && this.#failure === null;
  }

  /** It has failed, and may be repeated. */
  get isOver(): boolean {
    return this.#failure !== null && this.clock.nowMs() - this.usedMs >= FAILED_MS;
  }

  /** @throws {NotYetError | UnavailableError} the latter also if it has been on its way for `waitMsMax`. */
  take(waitMsMax: number): T {
    if (this.#failure !== null) throw new UnavailableError(this.#failure.message);
    const nowMs = this.clock.nowMs();
    if (this.value === null) {
      if (nowMs - this.usedMs < waitMsMax) throw new NotYetError(this.arrival);
      throw new UnavailableError(`no answer has come within ${waitMsMax} ms`);
    }
    this.usedMs = nowMs;
    return this.value;
  }
}

/** Adjacent blocks in one buffer. ⛔ A view of it is valid only in the turn of the event loop in which it was taken. */
export interface Window {
  readonly object: CachedObject;
  /** The number of its first block, and of the one behind it. */
  readonly first: number;
  readonly end: number;
  readonly heldBytes: number;
  readonly load: Load<ReadResult[]>;
  /** Somebody has read it to its end. */
  isSpent: boolean;
}

/** An object whose index is known. */
export interface CachedObject extends SegmentIndex {
  readonly name: string;
  /** By the numbers of their blocks. */
  readonly windows: Map<number, Window>;
}

type Index = CachedObject | Manifest;

/** One per node. */
export class ObjectCache {
  readonly #source: ObjectSource;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  /** Both are in the order of their last use. */
  readonly #indexes: Map<string, { load: Load<Index>; heldBytes: number }> = new Map();
  readonly #windows: Set<Window> = new Set();
  #indexBytes = 0;
  #indexLoads = 0;
  #windowBytes = 0;
  #roomWait: Promise<void> | null = null;

  constructor(source: ObjectSource, { clock, memory }: { clock: Clock; memory?: MemoryBudget }) {
    this.#bytesMax = shareBytes("bucketReads", memory?.totalBytes);
    memory?.observe("bucketReads", () => this.#indexBytes + this.#windowBytes);
    this.#source = source;
    this.#clock = clock;
  }

  /** The request for the object's index, which begins now if there is none. `null`: too many are on their way. */
  index({ name, sha256 }: SegmentObject): Load<CachedObject> | null {
    return this.#load(name, async (): Promise<CachedObject> => {
      const index = await readSegmentIndex(this.#source, { name, sha256 });
      return { ...index, name, windows: new Map() };
    });
  }

  /** The same for a segment manifest. It counts as an index. */
  manifest(object: ManifestObject): Load<Manifest> | null {
    return this.#load(object.name, () => readManifest(this.#source, object));
  }

  #load<T extends Index>(name: string, read: () => Promise<T>): Load<T> | null {
    if (this.#indexes.get(name)?.load.isOver) this.#dropIndex(name);
    const known = this.#indexes.get(name);
    if (known !== undefined) {
      this.#indexes.delete(name);
      this.#indexes.set(name, known);
      return known.load as Load<T>;
    }
    if (this.#indexLoads >= INDEX_LOADS_MAX) return null;
    this.#indexLoads++;
    const request = read().finally(() => this.#indexLoads--);
    const entry = { load: new Load(this.#clock, request), heldBytes: INDEX_BYTES.each };
    this.#indexes.set(name, entry);
    this.#indexBytes += entry.heldBytes;
    entry.load.arrival.then(() => {
      if (this.#indexes.get(name) !== entry) return;
      const index: Index | null = entry.load.value;
      const bytes = index instanceof Manifest
        ? index.lengthBytes
        : INDEX_BYTES.block * (index?.blocks.length ?? 0);
      entry.heldBytes += bytes;
      this.#indexBytes += bytes;
      for (const oldest of this.#indexes.keys()) {
        if (this.#indexBytes <= INDEX_FRACTION * this.#bytesMax || oldest === name) break;
        this.#dropIndex(oldest);
      }
    });
    return entry.load;
  }

  #dropIndex(name: string): void {
    const { heldBytes, load } = this.#indexes.get(name)!;
    this.#indexes.delete(name);
    this.#indexBytes -= heldBytes;
    if (load.value instanceof Manifest) return;
    for (const window of load.value?.windows.values() ?? []) window.isSpent = true;
  }

  /** The window with a block. If there is none, its request begins now. `null`: there is no room for it. */
  window(object: CachedObject, first: number, claim: Claim): Window | null {
    const { blocks, name, windows } = object;
    if (windows.get(first)?.load.isOver) this.#dropWindow(windows.get(first)!);
    const known = windows.get(first);
    if (known !== undefined) {
      if (claim !== "ahead" && this.#windows.delete(known)) this.#windows.add(known);
      return known;
    }
    let end = first + 1, bytes = blocks[first]!.lengthBytes;
    while (claim === "ahead" && bytes < WINDOW_BYTES && end < blocks.length && !windows.has(end)) {
      bytes += blocks[end++]!.lengthBytes;
    }
    const heldBytes = Math.max(bytes, WINDOW_BYTES_MIN);
    if (!this.#makeRoom(heldBytes, claim)) return null;
    const load = new Load(this.#clock, readBlocks(this.#source, name, blocks.slice(first, end)));
    const window = { object, first, end, heldBytes, load, isSpent: false };
    for (let block = first; block < end; block++) windows.set(block, window);
    this.#windows.add(window);
    this.#windowBytes += heldBytes;
    return window;
  }

  /** For a reader that has found no room. */
  noRoom(): NotYetError {
    return new NotYetError(this.#roomWait ??= this.#waitForRoom());
  }

  async #waitForRoom(): Promise<void> {
    await sleep(this.#clock, ROOM_RETRY_MS);
    this.#roomWait = null;
  }

  #makeRoom(bytes: number, claim: Claim): boolean {
    const { fraction, idleMs } = CLAIMS[claim];
    const bytesMax = fraction * (1 - INDEX_FRACTION) * this.#bytesMax;
    // One message may be longer than all that is allowed.
    const isRoom = () => this.#windowBytes + bytes <= bytesMax || this.#windows.size === 0;
    const idleBeforeMs = this.#clock.nowMs() - idleMs;
    for (const isSpentOnly of [true, false]) {
      for (const window of this.#windows) {
        if (isRoom()) return true;
        const { isSpent, load } = window;
        const mayGo = isSpent || load.isOver || (!isSpentOnly && load.usedMs <= idleBeforeMs);
        if (mayGo && !load.isRunning) this.#dropWindow(window);
      }
    }
    return isRoom();
  }

  #dropWindow(window: Window): void {
    const { end, first, heldBytes, load, object } = window;
    for (let block = first; block < end; block++) object.windows.delete(block);
    this.#windows.delete(window);
    this.#windowBytes -= heldBytes;
    // Otherwise the collector would go through the whole heap for each 64 MiB that are read.
    const buffer = load.value?.[0]?.bytes.buffer as ArrayBuffer | undefined;
    if (buffer !== undefined) this.#clock.soon(() => buffer.transfer(0));
  }
}
