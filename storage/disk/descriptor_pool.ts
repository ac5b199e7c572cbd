/**
 * Bounds the number of files that have descriptors. A node with 20 TB has 20,000 data files, and uses few of them.
 *
 * ⛔ A file keeps its descriptors until a sync has covered all its writes. The system reports a lost write only to
 * descriptors that were open before it, so a sync through a new one could succeed without the data.
 *
 * @module
 */

import { DiskError, type DiskFile, type DiskRead, type DiskWrite } from "../../world/mod.ts";
import { closeDescriptor } from "./calls.ts";
import { acquire, type Descriptors, type OpenFile, release } from "./open_file.ts";

/** Number of files that keep their two descriptors. Files that are in use, or not synced, may exceed it. */
export const OPEN_FILES_MAX = 256;

/** The files of one disk that have descriptors. */
export class DescriptorPool {
  readonly #reopen: (file: OpenFile) => Promise<Descriptors>;
  /** In the order in which they are considered for closing. */
  readonly #open = new Set<OpenFile>();
  readonly #opening = new Map<OpenFile, Promise<void>>();

  /** @param reopen Opens the descriptors of an idle file. Throws a `DiskError`. */
  constructor(reopen: (file: OpenFile) => Promise<Descriptors>) {
    this.#reopen = reopen;
  }

  /**
   * Counts an operation on each file, like `acquire`. Returns a promise only if some of them must be opened first. The
   * caller calls `release` afterwards, unless this throws or rejects.
   */
  acquire(
    transfers: readonly (DiskWrite | DiskRead)[],
    files: readonly DiskFile[],
  ): Promise<void> | undefined {
    acquire(transfers, files);
    let opening: Promise<void>[] | null = null;
    for (const { file } of transfers) {
      if ((file as OpenFile).isIdle) (opening ??= []).push(this.#wake(file as OpenFile));
    }
    for (const file of files as readonly OpenFile[]) {
      if (file.isIdle) (opening ??= []).push(this.#wake(file));
    }
    if (opening === null) return undefined;
    return Promise.allSettled(opening).then((results) => {
      const failed = results.find((result) => result.status === "rejected");
      if (failed === undefined) return;
      release(transfers, files);
      throw failed.reason;
    });
  }

  /** Adds a file that has got its descriptors. May close those of others. */
  add(file: OpenFile): void {
    this.#shrinkTo(OPEN_FILES_MAX - 1);
    this.#open.add(file);
  }

  /** Forgets a file that its owner closes. */
  remove(file: OpenFile): void {
    this.#open.delete(file);
  }

  /** Closes files until at most `count` are open, as far as they can be closed. */
  #shrinkTo(count: number): void {
    // Two rounds: the first one may only take away second chances.
    for (let left = 2 * this.#open.size; left > 0 && this.#open.size > count; left--) {
      const [oldest] = this.#open as Iterable<OpenFile>;
      this.#open.delete(oldest!);
      if (!this.#maybeClose(oldest!)) this.#open.add(oldest!);
    }
  }

  /** Connections may have taken all descriptors. That must not stop reads and commits, so another file is closed. */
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

  #wake(file: OpenFile): Promise<void> {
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
