/**
 * Creates data files before they are needed, and deletes empty ones.
 *
 * @module
 */

import type { DataFile } from "../layout/mod.ts";
import type { StoreDeps } from "./store_parts.ts";

/**
 * The store creates its next data file in advance only once it is this many times `fileBytesMin` in
 * size. A smaller store may never need another file.
 */
const GROW_AHEAD_FILES_MIN = 4;

/**
 * Minimum size of a data file that is created in advance, in maximum-size extents. It applies while
 * several logs write directly to their extents. A commit must sync each file that it writes, and in
 * a large file, those logs' current extents are together for most of the time.
 */
const SHARED_FILE_EXTENTS_MIN = 16;

/**
 * Backoff after a failure to create a file in advance, in milliseconds. On a full disk, every
 * commit would retry.
 */
const GROW_AHEAD_RETRY_MS = 1000;

/** Runs that work in the background, one file after the other. Owned by `CheckpointManager`. */
export class FileUpkeep {
  readonly #store: StoreDeps;
  readonly #hasFailed: () => boolean;
  #background: Promise<void> = Promise.resolve();
  /** Earliest time to create a file in advance. `Infinity` while a creation is in progress. */
  #growAheadAtMs = -Infinity;
  /** Empty data files whose deletion failed. */
  readonly #failedRemovals: DataFile[] = [];

  /** @param hasFailed Whether the store has failed. It then deletes nothing. */
  constructor(store: StoreDeps, hasFailed: () => boolean) {
    this.#store = store;
    this.#hasFailed = hasFailed;
  }

  /** Resolves when the work so far has finished. */
  idle(): Promise<void> {
    return this.#background;
  }

  /** Deletes empty data files in the background. */
  deleteUnused(): void {
    const { files, logger } = this.#store;
    for (const file of files.takeUnused()) {
      const remove = async () => {
        if (!this.#hasFailed()) await files.remove(file);
      };
      this.#background = this.#background.then(remove).catch((error) => {
        this.#failedRemovals.push(file);
        logger.log("warn", "failed to delete an empty data file", {
          file: file.name,
          error: String(error),
        });
      });
    }
  }

  /**
   * Waits until the empty data files are deleted, and retries those that failed.
   * @throws {DiskError}
   */
  async finishRemovals(): Promise<void> {
    await this.#background;
    for (; this.#failedRemovals.length > 0; this.#failedRemovals.shift()) {
      await this.#store.files.remove(this.#failedRemovals[0]!);
    }
  }

  /**
   * Creates the next data file in advance, so that no cycle has to wait for it.
   *
   * @param bypassingCount The number of logs that bypass the journal.
   */
  maybeGrowAhead(bypassingCount: number): void {
    const { clock, files, limits } = this.#store;
    if (files.totalBytes < GROW_AHEAD_FILES_MIN * limits.fileBytesMin) return;
    const hasSpace = files.hasCapacityFor(2 * limits.extentBytesMax);
    if (hasSpace || clock.nowMs() < this.#growAheadAtMs) return;
    this.#growAheadAtMs = Infinity;
    // A commit syncs each file that it writes, so the next extents of all busy logs should share
    // one.
    const extents = Math.max(2 * bypassingCount, bypassingCount > 1 ? SHARED_FILE_EXTENTS_MIN : 0);
    const wantedBytes = extents * limits.extentBytesMax;
    const growing = files.grow(limits.extentBytesMax, { wantedBytes }).then(
      () => {
        this.#growAheadAtMs = -Infinity;
      },
      // If the disk is full, the append that needs the space reports it.
      () => {
        this.#growAheadAtMs = clock.nowMs() + GROW_AHEAD_RETRY_MS;
      },
    );
    this.#background = this.#background.then(() => growing);
  }
}
