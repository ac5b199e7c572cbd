/**
 * Keeps the extents of recently used cold logs in memory, up to `coldExtentsMax`.
 *
 * @module
 */

import { Extent, type LogImage } from "../layout/mod.ts";
import type { LogState, StoreParts } from "../writing/mod.ts";

/** The loaded cold logs of one store. */
export class LoadedExtents {
  readonly #store: Pick<StoreParts, "files" | "indexes" | "limits">;
  readonly #read: (log: LogState) => Promise<LogImage>;
  /** Each log with the number of its extents. The least recently used one is the first. */
  readonly #logs = new Map<LogState, number>();
  readonly #loading = new Map<LogState, Promise<void>>();
  #extents = 0;

  /** @param read Reads a log's record from the cold list. */
  constructor(
    store: Pick<StoreParts, "files" | "indexes" | "limits">,
    read: (log: LogState) => Promise<LogImage>,
  ) {
    this.#store = store;
    this.#read = read;
  }

  /**
   * Makes sure that a cold log has its extents. Returns a promise only if it must read them. ⛔ Count the caller in
   * `log.users` first, and until it is done with them.
   */
  load(log: LogState): Promise<void> | undefined {
    if (!log.isUnloaded) return void this.add(log);
    let loading = this.#loading.get(log);
    if (loading === undefined) {
      loading = this.#load(log).finally(() => this.#loading.delete(log));
      this.#loading.set(log, loading);
    }
    return loading;
  }

  /** Notes the use of a cold log that has its extents. May unload any log without users. */
  add(log: LogState): void {
    this.remove(log);
    // An empty log counts, too.
    this.#logs.set(log, log.extents.length + 1);
    this.#extents += log.extents.length + 1;
    for (const oldest of this.#logs.keys()) {
      if (this.#extents <= this.#store.limits.coldExtentsMax) return;
      if (oldest.users === 0) this.#unload(oldest);
    }
  }

  /** Stops counting a log. It keeps its extents. */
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
    this.remove(log);
    for (const extent of log.extents) this.#store.indexes.trackUnloaded(extent);
    log.extents = [];
    log.isUnloaded = true;
  }
}
