/**
 * Opens a data directory as a disk: locks it and chooses the backend.
 *
 * @module
 */

import * as fs from "node:fs";
import { dirname, resolve } from "node:path";
import { openShim, type Ring, type Shim } from "../../ffi/mod.ts";
import { type Disk, DiskError, errorMessage } from "../../world/mod.ts";
import type { Crc32c } from "../common/mod.ts";
import { isMissing, syncDirectory } from "./calls.ts";
import { removeLeftovers } from "./directory.ts";
import { DirectoryLock } from "./directory_lock.ts";
import { diskErrorFrom } from "./disk_errors.ts";
import { FileDisk } from "./file_disk.ts";
import { mustSupportLocks } from "./lockable_file.ts";
import { COMMIT_RING_ENTRIES, NativeDisk, READ_RING_ENTRIES, type Watcher } from "./native_disk.ts";

/** Options of {@link openDisk}. */
export interface OpenDiskOptions {
  /** Created, with its parents, if it does not exist. Only one process can use it at a time. */
  directory: string;
  /** Use the fallback backend even if io_uring is available (`WALRUS_DISABLE_IO_URING`). */
  disableUring?: boolean;
  /**
   * Read and write only through the runtime, so that no native commit can outlive a terminated
   * Worker.
   */
  disableNativeIo?: boolean;
  /** Never write or create anything, so that the directory can be mounted read-only. */
  isReadOnly?: boolean;
  /**
   * Write commits that do not sync through the page cache, even large ones. They then do not wait
   * for the device.
   */
  prefersPageCache?: boolean;
  /** The path of a prebuilt shim. Default: see `openShim`. */
  shimPath?: string;
  /** The process's reactor, if any. With it, inline commits need no extra thread. */
  watcher?: Watcher | null;
}

/** A disk that is backed by the host's file system. */
export interface RealDisk extends Disk {
  /** The fastest checksum implementation on this host. Valid only while the disk is open. */
  readonly crc32c: Crc32c;
}

/**
 * Opens a directory as a disk. Uses io_uring if available, and positional reads and writes
 * otherwise. The disk's `reason` explains the choice.
 *
 * @throws {DiskError} `Locked` if this or another process has the directory open. `Denied` if it is
 * not writable.
 */
export async function openDisk(options: OpenDiskOptions): Promise<RealDisk> {
  const { disableUring = false, isReadOnly = false, shimPath, watcher = null } = options;
  // Make the path absolute, because the program may change its working directory later.
  const directory = resolve(options.directory);
  const lock = await lockDirectory(directory, isReadOnly);
  try {
    if (!isReadOnly) await removeLeftovers(directory);
    const opened = await openShim(shimPath === undefined ? {} : { path: shimPath });
    const diskOptions = { directory, isReadOnly, lock };
    const disabled = "io_uring is disabled";
    if (!opened.ok) {
      return new FileDisk({
        ...diskOptions,
        shim: null,
        reason: disableUring ? disabled : opened.reason,
      });
    }
    const { shim } = opened;
    const { prefersPageCache = false } = options;
    if (options.disableNativeIo) return new FileDisk({ ...diskOptions, shim, reason: disabled });
    const native = { ...diskOptions, prefersPageCache, shim, watcher };
    const rings = disableUring
      ? { ok: false as const, reason: disabled }
      : openRings(shim, { isPlain: false });
    if (rings.ok) {
      const reason = "the native shim is loaded, and the kernel supports io_uring";
      return new NativeDisk({ ...native, ...rings, backend: "io_uring", reason });
    }
    const plain = openRings(shim, { isPlain: true });
    if (!plain.ok) throw new Error(plain.reason);
    return new NativeDisk({ ...native, ...plain, backend: "file", reason: rings.reason });
  } catch (error) {
    lock.release();
    throw diskErrorFrom(error, "open", "");
  }
}

/** Creates the directory if necessary, checks that it is usable, and locks it. */
async function lockDirectory(directory: string, isReadOnly: boolean): Promise<DirectoryLock> {
  mustSupportLocks();
  let lock: DirectoryLock | null;
  try {
    if (!isReadOnly) await makeDirectory(directory);
    lock = await DirectoryLock.acquire(directory, { isReadOnly });
  } catch (error) {
    const { code } = diskErrorFrom(error, "open", "");
    throw new DiskError(
      "open",
      code,
      "",
      `Can't use ${directory} as data directory: ${errorSummary(error)}. ` +
        `Choose a directory that this user can ${isReadOnly ? "read" : "write"}.`,
      { cause: error },
    );
  }
  if (lock !== null) return lock;
  throw new DiskError(
    "open",
    "Locked",
    "",
    `The data directory ${directory} is in use by another process, or is already open in this one. ` +
      `Stop or close the other instance, or choose another directory.`,
  );
}

/**
 * Durably creates the directory and its parents. Otherwise a crash could lose the directory with
 * its synced files. The default mode is 0700, because the directory holds all messages and the
 * users' credentials.
 */
export async function makeDirectory(directory: string, { mode = 0o700 } = {}): Promise<void> {
  const parent = dirname(directory);
  if (parent === directory || await exists(directory)) return;
  await makeDirectory(parent, { mode: 0o777 });
  // Test that the parent can be synced before creating the directory. If only the sync after mkdir
  // failed, the next start would find the directory, and wrongly assume that it is durable.
  await syncDirectory(parent);
  await fs.promises.mkdir(directory, { recursive: true, mode });
  await syncDirectory(parent);
}

async function exists(path: string): Promise<boolean> {
  try {
    await fs.promises.stat(path);
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

function openRings(
  shim: Shim,
  options: { isPlain: boolean },
): { ok: true; commitRing: Ring; readRing: Ring } | { ok: false; reason: string } {
  const commit = shim.openRing(COMMIT_RING_ENTRIES, options);
  if (!commit.ok) return commit;
  const read = shim.openRing(READ_RING_ENTRIES, options);
  if (read.ok) return { ok: true, commitRing: commit.ring, readRing: read.ring };
  commit.ring.close();
  return read;
}

/** Returns the first clause of the runtime's error message, without the details of the call. */
function errorSummary(error: unknown): string {
  return errorMessage(error).split(/ ?\(os error|[:,] (?:open|mkdir|stat) '/)[0]!;
}
