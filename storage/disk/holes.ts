/**
 * Punches and fills holes in files through libc. Deno has no API for this, and it must also work without the shim.
 *
 * @module
 */

import { errnoName } from "../../ffi/mod.ts";
import { openLibc } from "../../world/real/mod.ts";
import type { DiskRange } from "../../world/mod.ts";

const FALLOC_FL_KEEP_SIZE = 1;
const FALLOC_FL_PUNCH_HOLE = 2;

const SYMBOLS = {
  fallocate: { parameters: ["i32", "i32", "i64", "i64"], result: "i32", nonblocking: true },
  posix_fallocate: { parameters: ["i32", "i64", "i64"], result: "i32", nonblocking: true },
} as const;

/**
 * Deallocates a range, and returns whether it succeeded. The cause of a failure is unavailable, because `errno` is set
 * on another thread. The caller then overwrites the range instead, and that write reports any disk error.
 */
export async function punchHole({ file, fileOffset, length }: DiskRange): Promise<boolean> {
  const libc = openLibc(SYMBOLS);
  if (libc === null) return false;
  try {
    const mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    const { fallocate } = libc.symbols;
    return await fallocate(file.handle, mode, BigInt(fileOffset), BigInt(length)) === 0;
  } finally {
    libc.close();
  }
}

/** Allocates a range. Returns false if the platform does not support it. Throws the unwrapped system error. */
export async function allocateRange({ file, fileOffset, length }: DiskRange): Promise<boolean> {
  const libc = openLibc(SYMBOLS);
  if (libc === null) return false;
  try {
    for (;;) {
      const { posix_fallocate: allocate } = libc.symbols;
      const errno = await allocate(file.handle, BigInt(fileOffset), BigInt(length));
      if (errno === 0) return true;
      const code = errnoName(errno);
      if (code === "EINTR") continue;
      // ZFS on older systems reports EINVAL.
      if (code === "ENOTSUP" || code === "EINVAL") return false;
      throw Object.assign(new Error(`posix_fallocate failed with ${code}`), { code });
    }
  } finally {
    libc.close();
  }
}
