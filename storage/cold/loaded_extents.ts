/**
 * An LRU cache of the extents of cold logs, bounded by `coldExtentsMax`. A cold log is a sealed log
 * whose extent list is stored on disk, and is loaded only when it is needed
 * (docs/internals/storage.md).
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import { Extent, type LogImage } from "../layout/mod.ts";
import { type LogState, type StoreDeps, UNLOADED_EXTENTS } from "../writing/mod.ts";

/** Loads and evicts the extents of cold logs. Owned by `ColdLogs`. */
export class LoadedExtents {
  readonly #store: Pick<StoreDeps, "files" | "indexes" | "limits">;
  readonly #read: (log: LogState) => Promise<LogImage>;
  /** The number of extents of each cached log, least recently used first. */
  readonly #logs = new Map<LogState, number>();
  readonly #loading = new Map<LogState, Promise<void>>();
  #extents = 0;

  /** @param read Reads a log's record from the cold list. */
  constructor(
    store: Pick<StoreDeps, "files" | "indexes" | "limits">,
    read: (log: LogState) => Promise<LogImage>,
  ) {
    this.#store = store;
    this.#read = read;
  }

  /**
   * Ensures that a cold log's extents are loaded. Returns a promise only if they must be read from
   * disk. ⛔ Increment `log.users` first, which keeps the cache from evicting the extents. Decrement
   * it only when they are no longer needed.
   */
  load(log: LogState): Promise<void> | undefined {
    assert(log.users > 0, "a log is pinned before its extents are loaded");
    if (!log.isUnloaded) {
      this.add(log);
      return;
    }
    let loading = this.#loading.get(log);
    if (loading === undefined) {
      loading = this.#load(log).finally(() => this.#loading.delete(log));
      this.#loading.set(log, loading);
    }
    return loading;
  }

  /**
   * Marks a loaded cold log as recently used. May evict any log that has no read or change in
   * flight.
   */
  add(log: LogState): void {
    this.remove(log);
    // Add 1, so that empty logs also count toward the limit.
    this.#logs.set(log, log.extents.length + 1);
    this.#extents += log.extents.length + 1;
    for (const oldest of this.#logs.keys()) {
      if (this.#extents <= this.#store.limits.coldExtentsMax) return;
      if (oldest.users === 0) this.#unload(oldest);
    }
  }

  /** Removes a log from the cache without unloading its extents. */
  remove(log: LogState): void {
    this.#extents -= this.#logs.get(log) ?? 0;
    this.#logs.delete(log);
  }

  async #load(log: LogState): Promise<void> {
    const { files, indexes } = this.#store;
    log.extents = (await this.#read(log)).extents.map((image) =>
      indexes.takeUnloaded(image) ?? new Extent({ ...image, file: files.get(image.fileNumber) })
    );
    log.isUnloaded = false;
    this.add(log);
  }

  #unload(log: LogState): void {
    assert(log.cold !== null, "only extents that a cold record lists are unloaded");
    this.remove(log);
    for (const extent of log.extents) this.#store.indexes.trackUnloaded(extent);
    log.extents = UNLOADED_EXTENTS as Extent[];
    log.isUnloaded = true;
  }
}
