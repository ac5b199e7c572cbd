/**
 * A failing disk can lose an entire sector or file system block, which then reads as zeroes. Zeroes also mark the end
 * of the frames. The two cases are ambiguous only if the next frame would start on a sector boundary; anywhere else,
 * the end of the previous frame would also be lost. On a sector boundary, recovery therefore reads further before it
 * treats zeroes as the end.
 *
 * @module
 */

import { DiskError } from "../../world/mod.ts";

/** The smallest unit that a disk can lose. */
export const SECTOR_BYTES = 512;
/** The largest lost unit that recovery detects: one file system block. */
export const BLOCK_BYTES = 4096;
/**
 * Number of bytes to read where a lost sector could start. If all are zero, the frames end there. After a lost sector,
 * this range would contain the remainder of the lost frame or later frames.
 */
export const LOOK_AHEAD_BYTES: number = 2 * BLOCK_BYTES;

/** Returns whether a read failed with a media error. Adjacent data may still be readable. */
export function isLostSector(error: unknown): error is DiskError {
  return error instanceof DiskError && error.op === "read" && error.code === "Io";
}

/** Returns whether the offset is on a sector boundary, where a loss can start without affecting earlier bytes. */
export function isSectorStart(fileOffset: number): boolean {
  return fileOffset % SECTOR_BYTES === 0;
}
