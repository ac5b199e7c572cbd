/**
 * Ensures that only one process uses a data directory. The kernel releases the locks when the
 * process exits.
 *
 * Both the file `LOCK` and the directory itself are locked. Operators sometimes delete a lock file
 * that they assume is stale, which would let another process lock a new one. Where directories
 * cannot be locked (Windows, some network file systems), only the file is locked.
 *
 * @module
 */

import fs from "node:fs";
import { setTimeout } from "../../world/real/timers.ts";
import { isMissing } from "./calls.ts";
import { type LockableFile, openLockable } from "./lockable_file.ts";

/** The process that uses the directory holds an exclusive lock on this file. */
export const LOCK_FILE = "LOCK";

/**
 * Maximum wait for the second lock, in milliseconds. A killed process does not release both locks
 * atomically.
 */
const LOCK_WAIT_MS_MAX = 500;
const LOCK_RETRY_MS = 10;

/** Holds the locks on a data directory until `release` is called. */
export class DirectoryLock {
  readonly #file: LockableFile | null;
  readonly #directory: LockableFile | null;

  private constructor(file: LockableFile | null, directory: LockableFile | null) {
    this.#file = file;
    this.#directory = directory;
  }

  /**
   * Locks the directory. Returns `null` if another process holds the lock.
   *
   * @throws the system error if the lock file cannot be created or locked.
   */
  static async acquire(
    path: string,
    { isReadOnly }: { isReadOnly: boolean },
  ): Promise<DirectoryLock | null> {
    const file = await openFile(`${path}/${LOCK_FILE}`, isReadOnly);
    try {
      const isFree = file === null || await file.tryLock(true);
      const directory = isFree ? await tryDirectory(path) : "taken";
      if (directory !== "taken") return new DirectoryLock(file, directory);
    } catch (error) {
      file?.close();
      throw error;
    }
    file?.close();
    return null;
  }

  /**
   * Throws unless `path` is still the directory that was locked. If it was replaced and another
   * process uses it, our writes by path would destroy that process's data. Where the directory
   * itself could not be locked, this checks its `LOCK` file instead.
   */
  assertLocked(path: string): void {
    const handle = (this.#directory ?? this.#file)?.statSync();
    const lockedPath = this.#directory === null ? `${path}/${LOCK_FILE}` : path;
    const current = fs.statSync(lockedPath, { throwIfNoEntry: false });
    if (current && current.ino === handle?.ino && current.dev === handle.dev) return;
    throw new Error(`${path} was emptied or replaced while this process was using it`);
  }

  /**
   * Unlocks explicitly before closing. Closing alone is not enough while this process forks a
   * child, because the child shares all open files and their locks until it calls exec. The lock
   * file is released last, because the next process locks it first and then needs the directory.
   */
  release(): void {
    for (const handle of [this.#directory, this.#file]) {
      handle?.unlockSync();
      handle?.close();
    }
  }
}

/**
 * Opens the lock file. Returns `null` in read-only mode if there is none, for example in a backup.
 */
async function openFile(path: string, isReadOnly: boolean): Promise<LockableFile | null> {
  try {
    return await openLockable(path, { isReadOnly });
  } catch (error) {
    if (isReadOnly && isMissing(error)) return null;
    throw error;
  }
}

/** Locks the directory. Returns `null` if the platform does not support that. */
async function tryDirectory(path: string): Promise<LockableFile | "taken" | null> {
  let directory: LockableFile | null = null;
  try {
    directory = await openLockable(path, { isReadOnly: true });
    for (let waitedMs = 0; waitedMs <= LOCK_WAIT_MS_MAX; waitedMs += LOCK_RETRY_MS) {
      if (await directory.tryLock(true)) return directory;
      await new Promise<void>((resolve) => setTimeout(resolve, LOCK_RETRY_MS));
    }
  } catch {
    directory?.close();
    return null;
  }
  directory.close();
  return "taken";
}
