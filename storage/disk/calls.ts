/**
 * System calls that the real disks share. They go through the default export of `node:fs`, so that
 * `failed_calls_test.ts` can make each one fail.
 *
 * @module
 */

import fs from "node:fs";
import { diskErrorFrom } from "./disk_errors.ts";

/** Writes `bytes[start, end)` at `fileOffset`. Continues after a short write. Throws the system's error. */
export function writeWhole(
  fd: number,
  range: { bytes: Uint8Array; start: number; end: number; fileOffset: number },
): void {
  let { start, fileOffset } = range;
  while (start < range.end) {
    let wrote: number;
    try {
      wrote = fs.writeSync(fd, range.bytes, start, range.end - start, fileOffset);
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (code === "EINTR" || code === "EAGAIN") continue;
      throw error;
    }
    if (wrote === 0) throw Object.assign(new Error("a write moved nothing"), { code: "EIO" });
    start += wrote;
    fileOffset += wrote;
  }
}

/** Turns a call with a Node callback into a promise. */
export function settle(
  call: (done: (error: Error | null | undefined) => void) => void,
): Promise<void> {
  return new Promise((resolve, reject) => call((error) => error ? reject(error) : resolve()));
}

/** Opens a file. Only its owner may read a new one, whoever may look into the directory: it can hold secrets. */
export function openDescriptor(path: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) =>
    fs.open(path, flags, 0o600, (error, fd) => error ? reject(error) : resolve(fd))
  );
}

/**
 * Closes a descriptor, and ignores an error. Linux releases the descriptor in any case, so it must never be closed again.
 * The error can only concern writes that no sync has covered, and nothing relies on those.
 */
export function closeDescriptor(fd: number): void {
  try {
    fs.closeSync(fd);
  } catch {
    // See above.
  }
}

/** Makes the names in a directory durable. @throws {DiskError} `op: "sync"`, or the system's error if it can't be opened. */
export async function syncDirectory(path: string): Promise<void> {
  const fd = await openDescriptor(path, fs.constants.O_RDONLY);
  try {
    await settle((done) => fs.fsync(fd, done));
  } catch (error) {
    throw diskErrorFrom(error, "sync", "");
  } finally {
    closeDescriptor(fd);
  }
}
