/**
 * Temporary files without a name. The file system frees them when the process ends, however it
 * ends.
 *
 * @module
 */

import { closeSync, ftruncateSync, openSync, readSync, rmSync, writeSync } from "node:fs";
import type { Scratch, ScratchFile } from "../scratch.ts";
import { RealRandom } from "./random.ts";

/**
 * Provides temporary files in a directory that this process has locked. Each is created by its
 * first write.
 */
export function scratchIn(directory: string): Scratch {
  return {
    hashSeed: new RealRandom().nextU32(),
    newFile: () => unnamedFile(`${directory}/scratch.tmp`),
  };
}

function unnamedFile(path: string): ScratchFile {
  let descriptor: number | null = null;
  const transfer = (call: typeof readSync, bytes: Uint8Array, fileOffset: number) => {
    for (let at = 0; at < bytes.length;) {
      const count = call(descriptor!, bytes, at, bytes.length - at, fileOffset + at);
      if (count === 0) throw new Error(`${path} ends at byte ${fileOffset + at}`);
      at += count;
    }
  };
  return {
    read: (buffer, fileOffset) => transfer(readSync, buffer, fileOffset),
    write(bytes, fileOffset) {
      if (descriptor === null) {
        rmSync(path, { force: true });
        descriptor = openSync(path, "wx+", 0o600);
        rmSync(path);
      }
      transfer(writeSync as typeof readSync, bytes, fileOffset);
    },
    truncate(sizeBytes) {
      if (descriptor === null) return;
      if (sizeBytes > 0) return ftruncateSync(descriptor, sizeBytes);
      try {
        closeSync(descriptor);
      } catch {
        // The error is about discarded data. The descriptor is released anyway.
      }
      descriptor = null;
    },
  };
}
