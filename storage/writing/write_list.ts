/**
 * The disk writes of one commit cycle.
 *
 * @module
 */

import type { DiskWrite } from "../../world/mod.ts";
import { emptyList } from "../common/mod.ts";
import type { DataFile } from "../layout/mod.ts";

/** The disk writes of one cycle after the other. */
export class WriteList {
  readonly writes: DiskWrite[] = [];
  /**
   * The files that are written, each once. (Not a set: V8's old table of a cleared set points to its new one.
   * Once one of them is in the old generation, the garbage collector keeps all that follow.)
   */
  readonly touched: DataFile[] = [];
  /** An object for each cycle: a store has several lists. */
  #cycle: object = {};

  /** Starts a cycle. */
  clear(): void {
    emptyList(this.writes);
    emptyList(this.touched);
    this.#cycle = {};
  }

  /** Adds a write. Extends the last one if the new one follows it in memory and on disk. */
  add(file: DataFile, place: Omit<DiskWrite, "file">): DiskWrite {
    const disk = file.disk!;
    if (file.listedIn !== this.#cycle) {
      file.listedIn = this.#cycle;
      this.touched.push(file);
    }
    const { throughCache = false } = place;
    const last = this.writes.at(-1);
    if (
      last !== undefined && last.file === disk && last.buffer === place.buffer &&
      last.bufferOffset + last.length === place.bufferOffset &&
      last.fileOffset + last.length === place.fileOffset &&
      last.throughCache === throughCache
    ) {
      last.length += place.length;
      return last;
    }
    const { buffer, bufferOffset, fileOffset, length } = place;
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
