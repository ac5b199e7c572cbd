/**
 * File locks for Deno and Node. ⛔ Both must use `flock`. On Linux, an `fcntl` lock does not
 * conflict with it, so a Node process and a Deno process could open the same directory.
 *
 * @module
 */

import fs from "node:fs";
import process from "node:process";
import { errnoName } from "../../ffi/mod.ts";
import { IS_NODE, loadNodeFfi } from "../../world/real/mod.ts";
import { closeDescriptor, openDescriptor } from "./calls.ts";

// Linux and macOS have the same values.
const LOCK_EX = 2;
const LOCK_NB = 4;
const LOCK_UN = 8;

/** An open file or directory. This is a subset of `Deno.FsFile`. */
export interface LockableFile {
  tryLock(isExclusive: true): Promise<boolean>;
  unlockSync(): void;
  statSync(): { dev: number; ino: number | null };
  close(): void;
}

/** @throws if this runtime can't lock files in any directory. */
export function mustSupportLocks(): void {
  if (!IS_NODE) return;
  if (process.platform === "win32") throw new Error("On Node, the log does not support Windows.");
  loadNodeFfi();
}

/**
 * Opens a file, and creates it unless `isReadOnly` is set. The mode is 0600: any user who can read
 * the file could lock it and prevent the next process from starting.
 */
export async function openLockable(
  path: string,
  { isReadOnly }: { isReadOnly: boolean },
): Promise<LockableFile> {
  if (IS_NODE) return await openOnNode(path, isReadOnly);
  return await Deno.open(
    path,
    isReadOnly ? { read: true } : { create: true, write: true, mode: 0o600 },
  );
}

async function openOnNode(path: string, isReadOnly: boolean): Promise<LockableFile> {
  const ffi = loadNodeFfi();
  const flock = ffi.load(null).func("flock", "int", ["int", "int"]);
  const { O_CREAT, O_RDONLY, O_WRONLY } = fs.constants;
  const fd = await openDescriptor(path, isReadOnly ? O_RDONLY : O_WRONLY | O_CREAT);
  return {
    tryLock() {
      if (flock(fd, LOCK_EX | LOCK_NB) === 0) return Promise.resolve(true);
      const code = errnoName(ffi.errno());
      if (code === "EAGAIN") return Promise.resolve(false);
      return Promise.reject(Object.assign(new Error(`flock failed with ${code}`), { code }));
    },
    unlockSync: () => {
      flock(fd, LOCK_UN);
    },
    statSync: () => fs.fstatSync(fd),
    close: () => closeDescriptor(fd),
  };
}
