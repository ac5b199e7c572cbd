/**
 * The bucket as a source of the read cache (`partitions/cache/mod.ts`): indexes, manifests, and windows of adjacent blocks.
 * Nothing here waits: a call begins the request, and {@link BucketSource.mustHave} throws a `WouldBlockError`.
 *
 * @module
 */

import type { ReadResult } from "../../../storage/mod.ts";
import { type Clock, sleep } from "../../../world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { CachedRange, Priority, RangeCache, RangeKind } from "../../partitions/cache/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import {
  type ObjectSource,
  readBlocks,
  readSegmentIndex,
  type SegmentIndex,
  type SegmentObject,
} from "./data_object.ts";
import { Manifest, type ManifestObject, readManifest } from "./manifest.ts";

/** A prefetched window ends with the block that takes it to this size, in bytes. */
export const WINDOW_BYTES = 4 * 1024 * 1024;
/** Minimum that a window counts, in bytes. It bounds their number, too. */
export const WINDOW_BYTES_MIN = 64 * 1024;
/** Memory of an index, and of each of its blocks, in bytes. */
const INDEX_BYTES = { each: 512, block: 224 } as const;
/** Maximum number of indexes and manifests in flight. */
const INDEX_LOADS_MAX = 64;
/** Readers get a request's failure for this time, before it is repeated, in milliseconds. */
const FAILURE_MS = 1000;
/** How long a reader waits before it asks the cache for space again, in milliseconds. */
const SPACE_RETRY_MS = 50;

/** An object whose index is known. */
export interface IndexedObject extends SegmentIndex {
  readonly name: string;
  /** The key of its windows. It has the digest, since an overwritten object may have other blocks. */
  readonly key: string;
}

/** Adjacent blocks in one buffer. ⛔ A view of it is valid only in the turn of the event loop in which it was taken. */
export type Window = CachedRange<ReadResult[]>;

/** By the object's name. */
const INDEXES: RangeKind<IndexedObject | Manifest> = {
  isRemote: true,
  failureMs: FAILURE_MS,
  sizeOf: (index) =>
    INDEX_BYTES.each +
    (index instanceof Manifest ? index.lengthBytes : INDEX_BYTES.block * index.blocks.length),
};

/** Loads parts of objects into the cache, for `bucket_reads.ts`. A method returns `null` if the load can't begin now. */
export class BucketSource {
  readonly #objects: ObjectSource;
  readonly #clock: Clock;
  readonly #cache: RangeCache;
  readonly #waitMsMax: number;
  /** By the object's key and block numbers. */
  readonly #windows: RangeKind<ReadResult[]> = {
    isRemote: true,
    failureMs: FAILURE_MS,
    sizeOf: (blocks) =>
      Math.max(blocks.reduce((sum, { bytes }) => sum + bytes.length, 0), WINDOW_BYTES_MIN),
    // Otherwise the collector would go through the whole heap for each 64 MiB that are read.
    free: ([first]) => this.#clock.soon(() => (first!.bytes.buffer as ArrayBuffer).transfer(0)),
  };
  #indexLoads = 0;
  #spaceRetry: Promise<void> | null = null;

  constructor(parts: ObjectSource & { clock: Clock; cache: RangeCache; waitMsMax: number }) {
    this.#objects = parts;
    this.#clock = parts.clock;
    this.#cache = parts.cache;
    this.#waitMsMax = parts.waitMsMax;
  }

  index({ name, sha256 }: SegmentObject): CachedRange<IndexedObject> | null {
    return this.#findOrLoadIndex(name, async () => {
      const index = await readSegmentIndex(this.#objects, { name, sha256 });
      return { ...index, name, key: `${name} ${index.sha256}` };
    });
  }

  manifest(object: ManifestObject): CachedRange<Manifest> | null {
    return this.#findOrLoadIndex(object.name, () => readManifest(this.#objects, object));
  }

  #findOrLoadIndex<Index extends IndexedObject | Manifest>(
    key: string,
    read: () => Promise<Index>,
  ): CachedRange<Index> | null {
    // An object's name says which of the two it is.
    const kind = INDEXES as RangeKind<Index>, cached = this.#cache.find(kind, key);
    if (cached?.value) this.#cache.touch(cached);
    if (cached !== null || this.#indexLoads >= INDEX_LOADS_MAX) return cached;
    const load = () => {
      this.#indexLoads++;
      return read().finally(() => this.#indexLoads--);
    };
    return this.#cache.load(kind, {
      key,
      expectedBytes: INDEX_BYTES.each,
      priority: "blocking",
      load,
    });
  }

  /** The window with the block `start`. Only a prefetch loads more than that block. */
  window({ blocks, key, name }: IndexedObject, start: number, priority: Priority): Window | null {
    const find = (block: number) => this.#cache.find(this.#windows, key, block);
    const cached = find(start);
    if (cached !== null) return cached;
    let end = start + 1, bytes = blocks[start]!.lengthBytes;
    while (priority === "prefetch" && bytes < WINDOW_BYTES && end < blocks.length && !find(end)) {
      bytes += blocks[end++]!.lengthBytes;
    }
    const expectedBytes = Math.max(bytes, WINDOW_BYTES_MIN);
    const load = () => readBlocks(this.#objects, name, blocks.slice(start, end));
    return this.#cache.load(this.#windows, { key, start, end, expectedBytes, priority, load });
  }

  /**
   * Returns the value of what one of the other methods has returned.
   *
   * @throws {WouldBlockError} if it is in flight, or its load could not begin.
   * @throws {UnavailableError} if the load has failed, or takes too long.
   */
  mustHave<Value>(range: CachedRange<Value> | null): Value {
    if (range === null) {
      this.#spaceRetry ??= sleep(this.#clock, SPACE_RETRY_MS).then(() =>
        void (this.#spaceRetry = null)
      );
      throw new WouldBlockError(this.#spaceRetry);
    }
    if (range.value !== null) return range.value;
    if (range.error !== null) throw new UnavailableError(range.error.message);
    if (this.#clock.nowMs() - range.usedMs < this.#waitMsMax) {
      throw new WouldBlockError(range.arrival);
    }
    throw new UnavailableError(`no answer has come within ${this.#waitMsMax} ms`);
  }
}
