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
import { syncDirectory } from "./calls.ts";
import { removeLeftovers } from "./directory.ts";
import { DirectoryLock } from "./directory_lock.ts";
import { diskErrorFrom } from "./disk_errors.ts";
import { FileDisk } from "./file_disk.ts";
import { COMMIT_RING_ENTRIES, READ_RING_ENTRIES, UringDisk, type Watcher } from "./uring_disk.ts";

/** Options of {@link openDisk}. */
export interface OpenDiskOptions {
  /** Created, with its parents, if it does not exist. Only one process at a time can use it. */
  directory: string;
  /** Use positional file calls even if io_uring is available (`WALRUS_DISABLE_IO_URING`). */
  disableUring?: boolean;
  /** Only read: nothing is written or created, so the directory may be mounted read-only. */
  isReadOnly?: boolean;
  /** The path of a prebuilt shim. Default: see `openShim`. */
  shimPath?: string;
  /** The process's reactor, if it has one: then short commits need no other thread. */
  watcher?: Watcher | null;
}

/** A disk of this machine. */
export interface RealDisk extends Disk {
  /** The fastest checksum on this machine. Use it only while the disk is open. */
  readonly crc32c: Crc32c;
}

/**
 * Opens the disk of a directory. Uses io_uring if it is available, and positional file calls otherwise;
 * `reason` says why.
 *
 * @throws {DiskError} `Locked`: another process uses the directory, or this one has it open already. `Denied`:
 * it can't be written.
 */
export async function openDisk(options: OpenDiskOptions): Promise<RealDisk> {
  const { disableUring = false, isReadOnly = false, shimPath, watcher = null } = options;
  // Make the path absolute: the program may change its working directory before it creates more files.
  const directory = resolve(options.directory);
  const lock = await takeDirectory(directory, isReadOnly);
  try {
    if (!isReadOnly) await removeLeftovers(directory);
    const opened = await openShim(shimPath === undefined ? {} : { path: shimPath });
    const shim = opened.ok ? opened.shim : null;
    const rings = disableUring
      ? { ok: false as const, reason: "io_uring is switched off" }
      : opened.ok
      ? openRings(opened.shim)
      : opened;
    const own = { directory, isReadOnly, lock };
    if (!rings.ok) return new FileDisk({ ...own, shim, reason: rings.reason });
    const reason = "its library is loaded, and the kernel allows it";
    return new UringDisk({ ...own, reason, shim: shim!, watcher, ...rings });
  } catch (error) {
    lock.release();
    throw diskErrorFrom(error, "open", "");
  }
}

/** Creates the directory if needed, checks that it can be used, and locks it. */
async function takeDirectory(directory: string, isReadOnly: boolean): Promise<DirectoryLock> {
  let lock: DirectoryLock | null;
  try {
    if (!isReadOnly) await makeDirectory(directory);
    lock = await DirectoryLock.take(directory, { isReadOnly });
  } catch (error) {
    const { code } = diskErrorFrom(error, "open", "");
    throw new DiskError(
      "open",
      code,
      "",
      `Can't use ${directory} as data directory: ${detail(error)}. ` +
        `Choose a directory that this user can ${isReadOnly ? "read" : "write"}.`,
      { cause: error },
    );
  }
  if (lock !== null) return lock;
  throw new DiskError(
    "open",
    "Locked",
    "",
    `The data directory ${directory} is in use by another process, or open in this one already. ` +
      `Stop or close that one, or choose another directory.`,
  );
}

/**
 * Creates the directory and its parents, durably: otherwise synced files in it could vanish with its name. Only its owner
 * may look into it: it holds everybody's messages, and what proves the passwords of users.
 */
export async function makeDirectory(directory: string, { mode = 0o700 } = {}): Promise<void> {
  const parent = dirname(directory);
  if (parent === directory || await isThere(directory)) return;
  await makeDirectory(parent, { mode: 0o777 });
  // Before a name is created in it: the next start would find the name, and take the directory for durable.
  await syncDirectory(parent);
  await fs.promises.mkdir(directory, { recursive: true, mode });
  await syncDirectory(parent);
}

async function isThere(path: string): Promise<boolean> {
  try {
    await Deno.stat(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

function openRings(
  shim: Shim,
): { ok: true; commitRing: Ring; readRing: Ring } | { ok: false; reason: string } {
  const commit = shim.openRing(COMMIT_RING_ENTRIES);
  if (!commit.ok) return commit;
  const read = shim.openRing(READ_RING_ENTRIES);
  if (read.ok) return { ok: true, commitRing: commit.ring, readRing: read.ring };
  commit.ring.close();
  return read;
}

/** The first clause of Deno's message. It says what is wrong; the rest is about the call. */
function detail(error: unknown): string {
  return errorMessage(error).split(/ ?\(os error|: (?:open|mkdir) '/)[0]!;
}
