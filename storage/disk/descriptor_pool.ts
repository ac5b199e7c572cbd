/**
 * Bounds the number of open file descriptors. A node with 20 TB has 20,000 data files, but uses
 * only a few at a time.
 *
 * ⛔ A file keeps its descriptors until all its writes are synced. The kernel reports a writeback
 * error only to descriptors that were open before the error, so a sync on a new descriptor could
 * succeed although data was lost.
 *
 * @module
 */

import { DiskError, type DiskFile, type DiskRead, type DiskWrite } from "../../world/mod.ts";
import { closeDescriptor } from "./calls.ts";
import { acquire, type Descriptors, type OpenFile, release } from "./open_file.ts";

/**
 * Target number of open files, each with two descriptors. Files that are in use or unsynced may
 * exceed it.
 */
export const OPEN_FILES_MAX = 256;

/**
 * Tracks the open files of one disk. Evicts descriptors with the second-chance algorithm, and
 * reopens on demand.
 */
export class DescriptorPool {
  readonly #reopen: (file: OpenFile) => Promise<Descriptors>;
  /** Open files in eviction order. */
  readonly #open = new Set<OpenFile>();
  readonly #opening = new Map<OpenFile, Promise<void>>();

  /** @param reopen Opens the descriptors of an idle file. Throws a `DiskError`. */
  constructor(reopen: (file: OpenFile) => Promise<Descriptors>) {
    this.#reopen = reopen;
  }

  /**
   * Keeps each file's descriptors open for an operation, and reopens files whose descriptors were
   * evicted. Returns a promise only if a file must be reopened. The caller must call `release`
   * afterwards, unless this throws or rejects.
   */
  acquire(
    transfers: readonly (DiskWrite | DiskRead)[],
    files: readonly DiskFile[],
  ): Promise<void> | undefined {
    acquire(transfers, files);
    let opening: Promise<void>[] | null = null;
    for (const { file } of transfers) {
      if ((file as OpenFile).isIdle) (opening ??= []).push(this.#reopenIdle(file as OpenFile));
    }
    for (const file of files as readonly OpenFile[]) {
      if (file.isIdle) (opening ??= []).push(this.#reopenIdle(file));
    }
    if (opening === null) return undefined;
    return Promise.allSettled(opening).then((results) => {
      const failed = results.find((result) => result.status === "rejected");
      if (failed === undefined) return;
      release(transfers, files);
      throw failed.reason;
    });
  }

  /** Adds a newly opened file. May evict other files. */
  add(file: OpenFile): void {
    this.#shrinkTo(OPEN_FILES_MAX - 1);
    this.#open.add(file);
  }

  /** Removes a file that its owner is closing. */
  remove(file: OpenFile): void {
    this.#open.delete(file);
  }

  /** Evicts files until at most `count` are open, or no more can be evicted. */
  #shrinkTo(count: number): void {
    // Make two passes, because the first may only clear the `wasUsed` flags.
    for (let left = 2 * this.#open.size; left > 0 && this.#open.size > count; left--) {
      const [oldest] = this.#open as Iterable<OpenFile>;
      this.#open.delete(oldest!);
      if (!this.#maybeClose(oldest!)) this.#open.add(oldest!);
    }
  }

  /**
   * Reopens a file. If connections have exhausted the descriptors, evicts another file so that disk
   * I/O can go on.
   */
  async #reopenOrReplace(file: OpenFile): Promise<Descriptors> {
    try {
      return await this.#reopen(file);
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "NoSpace")) throw error;
      this.#shrinkTo(Math.max(0, this.#open.size - 1));
      return await this.#reopen(file);
    }
  }

  #maybeClose(file: OpenFile): boolean {
    const { wasUsed } = file;
    file.wasUsed = false;
    if (wasUsed || file.users > 0 || file.syncedChanges !== file.changes) return false;
    closeDescriptor(file.handle);
    if (file.syncFd !== null) closeDescriptor(file.syncFd);
    file.setDescriptors(null);
    return true;
  }

  #reopenIdle(file: OpenFile): Promise<void> {
    let opening = this.#opening.get(file);
    if (opening === undefined) {
      opening = this.#reopenOrReplace(file).then((descriptors) => {
        file.setDescriptors(descriptors);
        this.add(file);
      }).finally(() => this.#opening.delete(file));
      this.#opening.set(file, opening);
    }
    return opening;
  }
}
