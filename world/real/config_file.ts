/**
 * Reads a configuration file whose path comes from a request.
 *
 * @module
 */

import { constants, open, stat } from "node:fs/promises";
import { isAbsolute } from "node:path";

/** Maximum size of a file, in bytes. A bundle of all public CAs has a quarter of it. */
const FILE_BYTES_MAX = 1024 * 1024;
const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "no such file",
  EACCES: "permission denied",
};

/**
 * Returns the text of a small regular file. ⛔ Its errors contain neither the path nor the content.
 */
export async function readConfigFile(path: string): Promise<string> {
  if (!isAbsolute(path)) throw new Error("the path is not absolute");
  // Check before opening, because opening a device can have effects.
  const info = await stat(path).catch(throwReason);
  if (!info.isFile()) throw new Error("not a regular file");
  if (info.size > FILE_BYTES_MAX) throw new Error(`larger than ${FILE_BYTES_MAX} bytes`);
  return new TextDecoder().decode(await readPrefix(path, info.size).catch(throwReason));
}

/**
 * Reads at most `lengthBytes` from the start of a file. The caller passes the size from `stat`, so
 * nothing is read from the files in `/proc`, whose size is 0. It doesn't block if a FIFO has
 * replaced the file since the `stat`.
 */
async function readPrefix(path: string, lengthBytes: number): Promise<Uint8Array> {
  // Node.js 20 lacks `await using`.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const bytes = new Uint8Array(lengthBytes);
    const { bytesRead } = await file.read(bytes, 0, lengthBytes, 0);
    return bytes.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

function throwReason({ code = "I/O error" }: NodeJS.ErrnoException): never {
  throw new Error(REASONS[code] ?? code);
}
