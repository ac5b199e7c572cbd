/**
 * The units in which a failing disk loses data.
 *
 * @module
 */

import { DiskError } from "../../world/mod.ts";

/** The smallest unit that a disk can lose. */
export const SECTOR_BYTES = 512;
/** A file system block. If one of its sectors is unreadable, a read of any part fails. */
export const BLOCK_BYTES = 4096;

/** Returns whether a read failed with a media error. Adjacent data may still be readable. */
export function isLostSector(error: unknown): error is DiskError {
  return error instanceof DiskError && error.op === "read" && error.code === "Io";
}

/**
 * Returns whether the offset is on a sector boundary, where a loss can start without affecting
 * earlier bytes.
 */
export function isSectorStart(fileOffset: number): boolean {
  return fileOffset % SECTOR_BYTES === 0;
}
