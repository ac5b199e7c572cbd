/**
 * File operations through libc: punching and filling holes, and evicting cached pages. Deno has no
 * API for them, and they must also work without the shim.
 *
 * @module
 */

import { errnoName } from "../../ffi/mod.ts";
import { openLibc } from "../../world/real/mod.ts";
import type { DiskRange } from "../../world/mod.ts";

const FALLOC_FL_KEEP_SIZE = 1;
const FALLOC_FL_PUNCH_HOLE = 2;
const POSIX_FADV_DONTNEED = 4;
const SIGXFSZ = 25;
const SIG_IGN = 1n;

const SYMBOLS = {
  fallocate: { parameters: ["i32", "i32", "i64", "i64"], result: "i32", nonblocking: true },
  posix_fallocate: { parameters: ["i32", "i64", "i64"], result: "i32", nonblocking: true },
  posix_fadvise: { parameters: ["i32", "i64", "i64", "i32"], result: "i32", nonblocking: true },
} as const;

/**
 * Deallocates a range, and returns whether it succeeded. The cause of a failure is unavailable,
 * because `errno` is set on another thread. The caller then overwrites the range instead, and that
 * write reports any disk error.
 */
export function punchHole({ file, fileOffset, length }: DiskRange): Promise<boolean> {
  const mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
  return withLibc(async ({ fallocate }) =>
    await fallocate(file.handle, mode, BigInt(fileOffset), BigInt(length)) === 0
  );
}

/**
 * Allocates a range. Returns false if the platform does not support it. Throws the unwrapped system
 * error.
 */
export function allocateRange({ file, fileOffset, length }: DiskRange): Promise<boolean> {
  return withLibc(async ({ posix_fallocate: allocate }) => {
    for (;;) {
      const errno = await allocate(file.handle, BigInt(fileOffset), BigInt(length));
      if (errno === 0) return true;
      const code = errnoName(errno);
      if (code === "EINTR") continue;
      // ZFS on older systems reports EINVAL.
      if (code === "ENOTSUP" || code === "EINVAL") return false;
      throw Object.assign(new Error(`posix_fallocate failed with ${code}`), { code });
    }
  });
}

/**
 * Evicts the clean pages of open files from the page cache. Does nothing if libc is unavailable.
 * Runs on another thread, because it takes up to a second for a large store.
 */
export async function dropPageCache(descriptors: readonly number[]): Promise<void> {
  await withLibc(async ({ posix_fadvise: advise }) => {
    for (const fd of descriptors) await advise(fd, 0n, 0n, POSIX_FADV_DONTNEED);
  });
}

/**
 * Makes writes beyond `ulimit -f` fail with EFBIG instead of killing the process. Returns false
 * without libc.
 */
export function ignoreSizeLimitSignal(): boolean {
  const libc = openLibc({ signal: { parameters: ["i32", "i64"], result: "i64" } });
  libc?.symbols.signal(SIGXFSZ, SIG_IGN);
  libc?.close();
  return libc !== null;
}

/** Returns the result of `work`, or false if libc is unavailable. */
async function withLibc<T>(
  work: (symbols: Deno.DynamicLibrary<typeof SYMBOLS>["symbols"]) => Promise<T>,
): Promise<T | false> {
  const libc = openLibc(SYMBOLS);
  return libc !== null && await work(libc.symbols).finally(() => libc.close());
}
