/**
 * Appends zeroes to small writes, so that the next commits overwrite written blocks.
 *
 * The file system marks preallocated blocks as unwritten. A sync after the first write to a block
 * must also store the change of that mark, and so takes up to twice as long as a sync after an
 * overwrite. A producer that awaits each small append would have this cost for every new block of 4
 * KiB.
 *
 * {@link zeroAhead} therefore lengthens a write that ends beyond `Extent.zeroedBytes`, the part of
 * the extent that has been written before. It adds zeroes of 16 times the write's length. For
 * example, a write of 4 KiB becomes one of 68 KiB. The commits that fill the next 64 KiB only
 * overwrite, so one sync changes marks instead of 17. There are two callers, with these default
 * limits:
 *
 * | Caller                 | Largest write that gets zeroes | Most zeroes |
 * | ---------------------- | ------------------------------ | ----------- |
 * | `journal.ts`           | 256 KiB                        | 1 MiB       |
 * | `single_log_writes.ts` | 32 KiB                         | 128 KiB     |
 *
 * ## Why `prefill.ts` exists too
 *
 * Both files avoid the same cost, for different commits:
 *
 * - Here, the zeroes are part of the commit's own write, and there are few. That needs no
 *   measurement, and a commit with one write still qualifies as an inline commit
 *   (`disk/native_disk.ts`). But it needs unused buffer space after the write, which only these two
 *   callers can guarantee.
 * - Prefilling adds separate writes from a buffer of zeroes, so it can serve several logs in one
 *   commit. Its fills are large enough to slow a disk down, so it measures whether they help. It
 *   does not cover the journal.
 *
 * `deno task benchmarks heuristics Both` lets each mechanism take over all the commits that it can.
 * On the modeled disks, both together have 1.3 to 1.6 times the rate of prefilling alone for
 * journaled appends, and 1.4 to 1.9 times the rate of zeroing ahead alone for one busy log. For
 * small appends to a single log, prefilling alone is as fast. It could therefore replace this file
 * only if it also covered the journal, which has not been tried.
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
 * Appends up to `bytesMax` zeroes to a small `write`, if it reaches blocks of the extent that were
 * never written. The next small commits then only overwrite blocks, which makes their syncs faster.
 * ⛔ The zeroes overwrite what follows the write, so neither the buffer nor the extent may have live
 * data there.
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
