/**
 * Evicts files from the kernel's page cache.
 *
 * @module
 */

import { openLibc } from "../../world/real/mod.ts";

const POSIX_FADV_DONTNEED = 4;

/**
 * Evicts the clean pages of open files from the page cache. Does nothing if libc is unavailable. Runs on another
 * thread, because it takes up to a second for a large store.
 */
export async function dropPageCache(descriptors: readonly number[]): Promise<void> {
  const libc = openLibc({
    posix_fadvise: {
      parameters: ["i32", "i64", "i64", "i32"],
      result: "i32",
      nonblocking: true,
    },
  });
  if (libc === null) return;
  try {
    for (const fd of descriptors) await libc.symbols.posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  } finally {
    libc.close();
  }
}
