/**
 * The disk writes of one commit cycle.
 *
 * @module
 */

import type { DiskWrite } from "../../world/mod.ts";
import { emptyList } from "../common/mod.ts";
import type { DataFile } from "../layout/mod.ts";

/**
 * Collects and coalesces the disk writes of a cycle. One instance is reused for successive cycles.
 */
export class WriteList {
  readonly writes: DiskWrite[] = [];
  /**
   * The written files, without duplicates. This is an array, because a `Set` that is cleared in
   * each cycle would burden the garbage collector: V8 links a cleared set's old hash table to its
   * new one, so one table in the old generation keeps all later ones alive.
   */
  readonly touched: DataFile[] = [];
  /**
   * A unique token for the current cycle. A counter would be ambiguous, because a store has several
   * lists.
   */
  #cycle: object = {};

  /** Resets the list for a new cycle. */
  clear(): void {
    emptyList(this.writes);
    emptyList(this.touched);
    this.#cycle = {};
  }

  /**
   * Adds a write, or merges it into the last one if they are contiguous both in memory and on disk.
   */
  add(file: DataFile, location: Omit<DiskWrite, "file">): DiskWrite {
    const disk = file.disk!;
    if (file.listedIn !== this.#cycle) {
      file.listedIn = this.#cycle;
      this.touched.push(file);
    }
    const { throughCache = false } = location;
    const last = this.writes.at(-1);
    if (
      last !== undefined && last.file === disk && last.buffer === location.buffer &&
      last.bufferOffset + last.length === location.bufferOffset &&
      last.fileOffset + last.length === location.fileOffset &&
      last.throughCache === throughCache
    ) {
      last.length += location.length;
      return last;
    }
    const { buffer, bufferOffset, fileOffset, length } = location;
    const write = { file: disk, fileOffset, buffer, bufferOffset, length, throughCache };
    this.writes.push(write);
    return write;
  }

  /** Total bytes of all writes. */
  get lengthBytes(): number {
    let bytes = 0;
    for (const write of this.writes) bytes += write.length;
    return bytes;
  }
}
