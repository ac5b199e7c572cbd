/**
 * The bucket as a source for the read cache (`controller/cache/mod.ts`). It loads indexes,
 * manifests, and windows of adjacent blocks. No call blocks: each starts the request, and
 * {@link BucketSource.requireLoaded} throws `WouldBlockError` until the data has arrived.
 *
 * @module
 */

import type { ReadResult } from "../../../storage/mod.ts";
import { type Clock, sleep } from "../../../world/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { CachedRange, Priority, RangeCache, RangeKind } from "../../controller/cache/mod.ts";
import { WouldBlockError } from "../../replication/mod.ts";
import {
  type ObjectSource,
  readBlocks,
  readSegmentIndex,
  type SegmentIndex,
  type SegmentObject,
} from "./data_object.ts";
import { Manifest, type ManifestObject, readManifest } from "./manifest.ts";

/** Target size of a prefetched window, in bytes. The last block may exceed it. */
export const WINDOW_BYTES = 4 * 1024 * 1024;
/** Minimum size charged for a window, in bytes. This also bounds the number of windows. */
export const WINDOW_BYTES_MIN = 64 * 1024;
/** Estimated memory per index and per block in it, in bytes. */
const INDEX_BYTES = { each: 512, block: 224 } as const;
/** Maximum number of indexes and manifests in flight. */
const INDEX_LOADS_MAX = 64;
/** Time for which a failed request is cached before it is retried, in milliseconds. */
const FAILURE_CACHE_MS = 1000;
/** Backoff before a load is retried when the cache is full, in milliseconds. */
const SPACE_RETRY_MS = 50;

/** An object whose index has been loaded. */
export interface IndexedObject extends SegmentIndex {
  readonly name: string;
  /**
   * Prefix of the cache keys of the object's blocks. It includes the object's digest, because an
   * object that was overwritten under the same name may have other blocks.
   */
  readonly key: string;
}

/**
 * Adjacent blocks in one buffer. A view of the buffer is valid only for the current event loop
 * turn.
 */
export type Window = CachedRange<ReadResult[]>;

/** Cache kind for indexes and manifests, keyed by object name. */
const INDEXES: RangeKind<IndexedObject | Manifest> = {
  isRemote: true,
  failureMs: FAILURE_CACHE_MS,
  sizeOf: (index) =>
    INDEX_BYTES.each +
    (index instanceof Manifest ? index.lengthBytes : INDEX_BYTES.block * index.blocks.length),
};

/**
 * Loads object ranges into the cache for `bucket_reads.ts`. A method returns `null` if the load
 * cannot start yet.
 */
export class BucketSource {
  readonly #objects: ObjectSource;
  readonly #clock: Clock;
  readonly #cache: RangeCache;
  readonly #waitMsMax: number;
  /** Cache kind for windows, keyed by object key and block numbers. */
  readonly #windows: RangeKind<ReadResult[]> = {
    isRemote: true,
    failureMs: FAILURE_CACHE_MS,
    sizeOf: (blocks) =>
      Math.max(blocks.reduce((sum, { bytes }) => sum + bytes.length, 0), WINDOW_BYTES_MIN),
    // Free the buffer explicitly. Otherwise every 64 MiB read would trigger a full garbage
    // collection.
    free: ([first]) => this.#clock.soon(() => (first!.bytes.buffer as ArrayBuffer).transfer(0)),
  };
  #indexLoads = 0;
  #spaceRetry: Promise<void> | null = null;

  constructor(deps: ObjectSource & { clock: Clock; cache: RangeCache; waitMsMax: number }) {
    this.#objects = deps;
    this.#clock = deps.clock;
    this.#cache = deps.cache;
    this.#waitMsMax = deps.waitMsMax;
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
    // The cast is safe, because an object's name determines its type.
    const kind = INDEXES as RangeKind<Index>;
    const cached = this.#cache.find(kind, key);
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

  /** Returns the window that contains block `start`. Only a prefetch loads more than that block. */
  window({ blocks, key, name }: IndexedObject, start: number, priority: Priority): Window | null {
    const find = (block: number) => this.#cache.find(this.#windows, key, block);
    const cached = find(start);
    if (cached !== null) return cached;
    let end = start + 1;
    let bytes = blocks[start]!.lengthBytes;
    while (priority === "prefetch" && bytes < WINDOW_BYTES && end < blocks.length && !find(end)) {
      bytes += blocks[end++]!.lengthBytes;
    }
    const expectedBytes = Math.max(bytes, WINDOW_BYTES_MIN);
    const load = () => readBlocks(this.#objects, name, blocks.slice(start, end));
    return this.#cache.load(this.#windows, { key, start, end, expectedBytes, priority, load });
  }

  /**
   * Returns the data of a cache entry if it has arrived from the bucket. `range` is `null` if the
   * cache had no room to start the load.
   *
   * @throws {WouldBlockError} if the load is in flight or could not start.
   * @throws {UnavailableError} if the load has failed or timed out.
   */
  requireLoaded<Value>(range: CachedRange<Value> | null): Value {
    if (range === null) {
      this.#spaceRetry ??= sleep(this.#clock, SPACE_RETRY_MS).then(() => {
        this.#spaceRetry = null;
      });
      throw new WouldBlockError(this.#spaceRetry);
    }
    if (range.value !== null) return range.value;
    if (range.error !== null) throw new UnavailableError(range.error.message);
    if (this.#clock.nowMs() - range.usedMs < this.#waitMsMax) {
      throw new WouldBlockError(range.arrival);
    }
    throw new UnavailableError(`the request timed out after ${this.#waitMsMax} ms`);
  }
}
