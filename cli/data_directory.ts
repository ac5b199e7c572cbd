/**
 * Checks a data directory when a node starts.
 *
 * @module
 */

import { join, relative, resolve } from "node:path";
import { IDENTITY_FILES } from "../server/mod.ts";
import { LOCK_FILE } from "../storage/disk/directory_lock.ts";
import { hasIndex, makeDirectory } from "../storage/disk/mod.ts";
import { isStoreFile } from "../storage/mod.ts";
import type { Logger } from "../world/mod.ts";
import { FailureError } from "./common/mod.ts";

/** The parts of a file's mode: what its owner may do, and what the group and all others may. */
const MODE_OF_OWNER = 0o700;
const MODE_OF_OTHERS = 0o077;

/** Where the system says what is to be mounted, and what is. Each line begins with a device and its mount point. */
const MOUNT_TABLES = { wanted: "/etc/fstab", mounted: "/proc/self/mounts" };

/**
 * Refuses a directory that holds other files, so that ours don't mix with them, and an empty one whose disk isn't mounted:
 * a node without its data would begin anew. Creates the directory if a log file is to be in it.
 *
 * @throws {FailureError}
 */
export async function prepareDataDirectory(
  dataDir: string,
  logFiles: readonly (string | null)[],
  mountTables: typeof MOUNT_TABLES = MOUNT_TABLES,
): Promise<void> {
  const absent = await isUsed(dataDir) ? undefined : await findUnmounted(dataDir, mountTables);
  if (absent !== undefined) {
    throw new FailureError(
      `The data directory ${dataDir} is empty, and its disk isn't mounted: ${absent} is in ${mountTables.wanted}. ` +
        `Mount it, or choose another directory with --data-dir <path>.`,
    );
  }
  const logNames = logFiles.filter((path) => path !== null)
    .map((path) => relative(resolve(dataDir), resolve(path)));
  const strange = await findUnexpectedFile(dataDir, logNames);
  if (strange !== undefined) {
    throw new FailureError(
      `The data directory ${dataDir} has no Walrus data in it, but other files (${strange}). ` +
        `Choose an empty or new directory with --data-dir <path>.`,
    );
  }
  // If this fails, opening the store fails too, and says why.
  if (logNames.some((name) => !name.startsWith(".."))) await makeDirectory(dataDir).catch(() => {});
}

/**
 * Makes a node's files readable by their owner only, as new ones are. They hold everybody's messages, and what proves the
 * passwords of users. Older versions left them to all users of the machine, if the directory was open to them.
 */
export async function restrictPermissions(dataDir: string, logger: Logger): Promise<void> {
  let files = 0;
  try {
    for await (const { name } of Deno.readDir(dataDir)) {
      if (!isNodeFile(name)) continue;
      const path = join(dataDir, name);
      const mode = modeOf(path);
      if (mode === null || (mode & MODE_OF_OTHERS) === 0) continue;
      await Deno.chmod(path, mode & MODE_OF_OWNER);
      files++;
    }
  } catch (error) {
    const reason = (error as Error).message;
    logger.log("warn", "others on this machine may be able to read the data", { dataDir, reason });
  }
  if (files > 0) {
    const text = "others on this machine could read the data: now only the files' owner can";
    logger.log("warn", text, { dataDir, files });
  }
}

/** `null`: the system has no modes, or this is a link that leads nowhere. Synchronous: there may be 20,000 files. */
function modeOf(path: string): number | null {
  try {
    return Deno.statSync(path).mode;
  } catch {
    return null;
  }
}

/** Whether a node may have created a file of that name. */
function isNodeFile(name: string): boolean {
  return isStoreFile(name) || IDENTITY_FILES.includes(name) || name === LOCK_FILE;
}

/**
 * Finds a file that is not ours in a directory that no node has used. A used directory may hold other files. It may lack
 * the lock file: that is empty, and some backup tools leave it out.
 */
async function findUnexpectedFile(
  dataDir: string,
  logNames: readonly string[],
): Promise<string | undefined> {
  let names: string[];
  try {
    names = (await Array.fromAsync(Deno.readDir(dataDir))).map((entry) => entry.name);
  } catch {
    return undefined; // missing or not readable: opening the store says why
  }
  const mayBeOurs = (name: string) =>
    name.startsWith(".") || name === "lost+found" || logNames.includes(name) || isNodeFile(name);
  const strange = names.find((name) => !mayBeOurs(name));
  return strange === undefined || await isUsed(dataDir) ? undefined : strange;
}

/** Whether a node has used the directory. */
async function isUsed(dataDir: string): Promise<boolean> {
  return await Deno.stat(join(dataDir, LOCK_FILE)).then(() => true, () => hasIndex(dataDir));
}

/** The mount point that a directory is, or is in, if nothing is mounted there. */
async function findUnmounted(
  dataDir: string,
  tables: typeof MOUNT_TABLES,
): Promise<string | undefined> {
  const path = await Deno.realPath(dataDir).catch(() => resolve(dataDir));
  const [wanted, mounted] = await Promise.all([tables.wanted, tables.mounted].map(mountPointsIn));
  const around = wanted!.filter((point) => point !== "/" && `${path}/`.startsWith(`${point}/`));
  return around.find((point) => !mounted!.includes(point));
}

/** The mount points in such a table. There are none if the system has no such file. */
async function mountPointsIn(table: string): Promise<string[]> {
  const text = await Deno.readTextFile(table).catch(() => "");
  return text.split("\n").filter((line) => !line.trimStart().startsWith("#"))
    .map((line) => line.trim().split(/\s+/)[1] ?? "")
    .filter((point) => point.startsWith("/"))
    // Spaces and tabs are written as octal numbers.
    .map((point) =>
      point.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(parseInt(code, 8)))
    )
    .map((point) => resolve(point));
}

/** The file system that the directory is on; `null` if the system doesn't tell. */
export async function volumeOf(
  directory: string,
): Promise<{ sizeBytes: number; freeBytes: number } | null> {
  try {
    const { statfs } = await import("node:fs/promises");
    const { bavail, blocks, bsize } = await statfs(directory);
    return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize };
  } catch {
    return null; // The directory is gone. The node's storage reports that.
  }
}
