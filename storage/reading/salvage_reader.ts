/**
 * Reads as much as possible from a failing disk. Unreadable blocks are filled with bytes that
 * cannot form a valid frame, so that callers treat exactly those ranges as corrupt.
 *
 * @module
 */

import type { Disk, DiskRead } from "../../world/mod.ts";
import { BLOCK_BYTES, isLostSector } from "../layout/mod.ts";

/** The fill byte for unreadable blocks. It is nonzero, because zeroes mark the end of a log. */
const UNREADABLE_BYTE = 0xff;

/**
 * Wraps a disk and skips blocks that contain an unreadable sector. The kernel reads whole blocks.
 */
export class SalvageReader implements Pick<Disk, "read"> {
  /** The file offset of the first block that was unreadable, or Infinity. */
  firstUnreadableOffset = Infinity;
  readonly #disk: Pick<Disk, "read">;

  constructor(disk: Pick<Disk, "read">) {
    this.#disk = disk;
  }

  async read(reads: readonly DiskRead[]): Promise<void> {
    if (await this.#tryRead(reads)) return;
    for (const read of reads) await this.#readAround(read);
  }

  /** Bisects the range recursively to isolate the unreadable blocks. */
  async #readAround(read: DiskRead): Promise<void> {
    if (await this.#tryRead([read])) return;
    const { file, fileOffset, buffer, bufferOffset, length } = read;
    const middle = Math.floor((fileOffset + length / 2) / BLOCK_BYTES) * BLOCK_BYTES;
    const split = middle > fileOffset ? middle : middle + BLOCK_BYTES;
    if (split >= fileOffset + length) {
      this.firstUnreadableOffset = Math.min(this.firstUnreadableOffset, fileOffset);
      read.got = Math.min(length, file.sizeBytes - fileOffset);
      buffer.fill(UNREADABLE_BYTE, bufferOffset, bufferOffset + read.got);
      return;
    }
    const first = { ...read, length: split - fileOffset };
    const second = {
      ...read,
      fileOffset: split,
      bufferOffset: bufferOffset + first.length,
      length: length - first.length,
    };
    for (const half of [first, second]) await this.#readAround(half);
    read.got = first.got + second.got;
  }

  async #tryRead(reads: readonly DiskRead[]): Promise<boolean> {
    try {
      await this.#disk.read(reads);
      return true;
    } catch (error) {
      if (!isLostSector(error)) throw error;
      return false;
    }
  }
}
