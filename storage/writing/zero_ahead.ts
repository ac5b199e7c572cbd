/**
 * Zeroes ahead of small writes, where their extent will continue.
 *
 * Overwriting costs half as much as the first write to preallocated space, where the file system must mark the blocks as
 * written at every sync. Measured: 83 against 159 µs for a commit of 4.5 KB. Small commits share the cost of the zeroes. For
 * large ones it would double the work.
 *
 * @module
 */

import { assert, type DiskWrite } from "../../world/mod.ts";
import type { Extent } from "../layout/mod.ts";
import { alignBlock } from "./staging.ts";

/** The zeroes are so many times as long as their write. Longer ones are rarer, but the next commit waits for them. */
const ZEROES_PER_BYTE = 16;
/** A write is small if it is at most this part of the longest zeroes. */
const SMALL_SHARE = 1 / 4;

/**
 * Adds up to `bytesMax` zeroes to the extent's last write, if that reaches space which was never written. They are part of
 * it, since a commit with one write is cheaper. ⛔ Nothing behind the write may be needed, in its buffer or in the extent.
 */
export function zeroAhead(extent: Extent, write: DiskWrite, bytesMax: number): void {
  const { buffer, bufferOffset, fileOffset, length } = write;
  const endBytes = fileOffset + length - extent.start;
  if (endBytes <= extent.zeroedBytes || length > SMALL_SHARE * bytesMax) return;
  assert(
    write.file === extent.file.disk && endBytes <= extent.range.length,
    "it ends in the extent",
  );
  const wanted = alignBlock(endBytes + Math.min(bytesMax, ZEROES_PER_BYTE * length));
  const from = bufferOffset + length;
  const zeroes = Math.min(Math.min(wanted, extent.range.length) - endBytes, buffer.length - from);
  buffer.fill(0, from, from + zeroes);
  write.length += zeroes;
  extent.zeroedBytes = endBytes + zeroes;
}
