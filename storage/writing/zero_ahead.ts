/**
 * Zero-fills the extent space ahead of small writes.
 *
 * The first write to preallocated space costs twice as much as an overwrite, because each sync must
 * also mark the blocks as written: a 4.5 KB commit was measured at 159 µs versus 83 µs. Small
 * commits amortize the cost of the zeroes. For large commits, zero-filling would double the I/O.
 *
 * @module
 */

import { assert, type DiskWrite } from "../../world/mod.ts";
import type { Extent } from "../layout/mod.ts";
import { alignBlock } from "./staging.ts";

/**
 * Zero-fill size as a multiple of the write's size. Larger fills are less frequent, but delay the
 * next commit more.
 */
const ZEROES_PER_BYTE = 16;
/** Maximum size of a write that triggers zero-filling, as a fraction of the maximum fill size. */
const SMALL_WRITE_FRACTION = 1 / 4;

/**
 * Extends the extent's last write by up to `bytesMax` zeroes if it reaches never-written space. A
 * single larger write is cheaper than two. ⛔ Neither the buffer nor the extent may contain live
 * data after the write.
 */
export function zeroAhead(extent: Extent, write: DiskWrite, bytesMax: number): void {
  const { buffer, bufferOffset, fileOffset, length } = write;
  const endBytes = fileOffset + length - extent.start;
  if (endBytes <= extent.zeroedBytes || length > SMALL_WRITE_FRACTION * bytesMax) return;
  assert(
    write.file === extent.file.disk && endBytes <= extent.range.length,
    "the write ends within the extent",
  );
  const wanted = alignBlock(endBytes + Math.min(bytesMax, ZEROES_PER_BYTE * length));
  const from = bufferOffset + length;
  const zeroes = Math.min(Math.min(wanted, extent.range.length) - endBytes, buffer.length - from);
  buffer.fill(0, from, from + zeroes);
  write.length += zeroes;
  extent.zeroedBytes = endBytes + zeroes;
  extent.prefilledBytes = extent.zeroedBytes;
}
