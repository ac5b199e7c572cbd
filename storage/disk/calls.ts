/**
 * System calls shared by the real disk backends. They use the default export of `node:fs`, so that
 * `failed_calls_test.ts` can inject a failure into each.
 *
 * @module
 */

import fs from "node:fs";
import { diskErrorFrom } from "./disk_errors.ts";

/**
 * Writes `bytes[start, end)` at `fileOffset`, continuing after short writes. Throws the unwrapped
 * system error.
 */
export function writeFully(
  fd: number,
  range: { bytes: Uint8Array; start: number; end: number; fileOffset: number },
): void {
  let { start, fileOffset } = range;
  while (start < range.end) {
    let written: number;
    try {
      written = fs.writeSync(fd, range.bytes, start, range.end - start, fileOffset);
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (code === "EINTR" || code === "EAGAIN") continue;
      throw error;
    }
    if (written === 0) throw Object.assign(new Error("write returned 0 bytes"), { code: "EIO" });
    start += written;
    fileOffset += written;
  }
}

/** Whether a system call failed because the file does not exist. */
export function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "ENOENT";
}

/** Reads a whole file. The result is not a `Buffer`, whose `slice` would not copy. */
export async function readFile(path: string): Promise<Uint8Array> {
  const { buffer, byteOffset, length } = await fs.promises.readFile(path);
  return new Uint8Array(buffer, byteOffset, length);
}

/** Promisifies a call that takes a Node-style callback. */
export function settle(
  call: (done: (error: Error | null | undefined) => void) => void,
): Promise<void> {
  return new Promise((resolve, reject) => call((error) => error ? reject(error) : resolve()));
}

/**
 * Opens a file. New files get mode 0600 regardless of the directory's permissions, because they may
 * hold secrets.
 */
export function openDescriptor(path: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) =>
    fs.open(path, flags, 0o600, (error, fd) => error ? reject(error) : resolve(fd))
  );
}

/**
 * Closes a descriptor and ignores errors. Linux releases the descriptor even on error, so the call
 * must not be retried. An error can only concern unsynced writes, and nothing relies on those.
 */
export function closeDescriptor(fd: number): void {
  try {
    fs.closeSync(fd);
  } catch {
    // Safe to ignore, as explained in the doc comment.
  }
}

/**
 * Makes a directory's entries durable.
 * @throws {DiskError} `op: "sync"`, or the system error if the open fails.
 */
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
