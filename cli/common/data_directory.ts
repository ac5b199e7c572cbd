/**
 * Validates the data directory at node startup.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { basename, join, relative, resolve } from "node:path";
import { IDENTITY_FILES } from "../../server/mod.ts";
import { LOCK_FILE } from "../../storage/disk/directory_lock.ts";
import { hasIndex, makeDirectory } from "../../storage/disk/mod.ts";
import { TEMPORARY_SUFFIX } from "../../storage/disk/small_files.ts";
import { ownerOf } from "../../storage/library/directory_owner.ts";
import { ForeignDirectoryError, isStoreFile } from "../../storage/mod.ts";
import { FailureError } from "./exit.ts";
import { OWNER_SOCKET_NAME } from "./owner_socket.ts";
import { OWNER_TOKEN_NAME } from "./owner_token.ts";

/** The configured and the active mount tables. See fstab(5) and proc_pid_mountinfo(5). */
const MOUNT_TABLES = { configured: "/etc/fstab", mounted: "/proc/self/mountinfo" };

/**
 * Validates the data directory. If the node's logging output goes to a file inside it, also creates
 * it. A directory that no node has used yet is rejected if it contains unrelated files, or if its
 * disk is in `fstab` but not mounted.
 *
 * @throws {FailureError | ForeignDirectoryError}
 */
export async function prepareDataDirectory(
  dataDir: string,
  logFiles: readonly (string | null)[],
  mountTables: typeof MOUNT_TABLES = MOUNT_TABLES,
): Promise<void> {
  await rejectLibraryDirectory(dataDir);
  const unmountedPath = existsSync(join(dataDir, LOCK_FILE)) || await isUsed(dataDir)
    ? undefined
    : await findUnmounted(dataDir, mountTables);
  if (unmountedPath !== undefined) {
    throw new FailureError(
      `The data directory ${dataDir} is empty and its disk isn't mounted: ${unmountedPath} is listed in ${mountTables.configured}. ` +
        `Mount the disk, or choose another directory with --data-dir <path>.`,
    );
  }
  const logNames = logFiles.filter((path) => path !== null)
    .map((path) => relative(resolve(dataDir), resolve(path)));
  const unexpectedFile = await findUnexpectedFile(dataDir, logNames);
  if (unexpectedFile !== undefined) {
    const path = join(dataDir, unexpectedFile);
    if (await Deno.stat(join(path, IDENTITY_FILES[0]!)).then(() => true, () => false)) {
      throw new FailureError(
        `The data directory ${dataDir} contains the data of another node in ${path}. ` +
          `To start that node, specify --data-dir ${path} and its ports. For a new node, choose a new --data-dir.`,
      );
    }
    throw new FailureError(
      `The data directory ${dataDir} contains unrelated files (${unexpectedFile}) and no Walrus data. ` +
        `Choose an empty or new directory with --data-dir <path>.`,
    );
  }
  // Ignore a failure here. Opening the log store will also fail, and reports the reason.
  if (logNames.some((name) => !name.startsWith(".."))) await makeDirectory(dataDir).catch(() => {});
}

/**
 * ⛔ Rejects a directory of the embedded library. A restore would keep none of its entries.
 *
 * @throws {ForeignDirectoryError}
 */
export async function rejectLibraryDirectory(dataDir: string): Promise<void> {
  // If the directory is in use, the caller fails to lock it, and reports that.
  if (await ownerOf(dataDir).catch(() => null) !== "library") return;
  throw new ForeignDirectoryError(
    `${dataDir} contains a log of the embedded library, and no node's data. Nothing was changed. ` +
      "Open it with Walrus.open(), or print its entries with walrus dump. For a node, choose another directory",
  );
}

/**
 * After root has run a command in the data directory, changes the owner of the node's files to the
 * directory's owner, because the node runs as that user. ⛔ Other files keep their owner: the
 * directory may also contain root's keys or scripts.
 */
export async function chownToDirectoryOwner(dataDir: string): Promise<void> {
  if (Deno.uid() !== 0) return;
  const { lchown } = await import("node:fs/promises");
  const { gid, uid } = await Deno.stat(dataDir);
  for await (const { isFile, name } of Deno.readDir(dataDir)) {
    if (!isNodeFile(basename(name, TEMPORARY_SUFFIX))) continue;
    const path = join(dataDir, name);
    if (isFile && uid !== 0 && (await Deno.lstat(path)).uid === 0) await lchown(path, uid!, gid!);
  }
}

/** Returns whether the name is that of a file that a node creates. */
function isNodeFile(name: string): boolean {
  return isStoreFile(name) || IDENTITY_FILES.includes(name) || name === LOCK_FILE;
}

/**
 * Returns the name of a file in the data directory that doesn't belong to Walrus. Returns
 * `undefined` if there is none, or if a node has used the directory before.
 */
async function findUnexpectedFile(
  dataDir: string,
  logNames: readonly string[],
): Promise<string | undefined> {
  let names: string[];
  try {
    names = (await Array.fromAsync(Deno.readDir(dataDir))).map((entry) => entry.name);
  } catch {
    return undefined; // missing or unreadable; opening the log store reports the reason
  }
  const isExpectedFile = (name: string) =>
    name.startsWith(".") || name === "lost+found" || logNames.includes(name) ||
    isNodeFile(basename(name, TEMPORARY_SUFFIX)) ||
    // A first start that failed leaves these beside its lock file.
    (names.includes(LOCK_FILE) && [OWNER_SOCKET_NAME, OWNER_TOKEN_NAME].includes(name));
  const unexpectedFile = names.find((name) => !isExpectedFile(name));
  return unexpectedFile === undefined || await isUsed(dataDir) ? undefined : unexpectedFile;
}

/**
 * Returns whether a node has used the directory. `LOCK` is no proof: other programs have one too.
 */
async function isUsed(dataDir: string): Promise<boolean> {
  return await hasIndex(dataDir) || await ownerOf(dataDir) === "node";
}

/** Returns the configured mount point that contains the directory, if it is not mounted. */
async function findUnmounted(
  dataDir: string,
  tables: typeof MOUNT_TABLES,
): Promise<string | undefined> {
  const path = await Deno.realPath(dataDir).catch(() => resolve(dataDir));
  const mountInfo = await readMountTable(tables.mounted);
  const mounted = mountedDisks(mountInfo);
  return (await readMountTable(tables.configured))
    .filter((entry) => !isMountedSubvolume(entry, mountInfo))
    .flatMap(([source, point]) =>
      point?.startsWith("/") && point !== source ? [resolve(point)] : []
    )
    .find((point) =>
      point !== "/" && `${path}/`.startsWith(`${point}/`) && !mounted.includes(point)
    );
}

/**
 * Whether the Btrfs subvolume that this `fstab` entry names is mounted. The general check,
 * `mountedDisks`, ignores directories that are bind-mounted onto themselves. In `mountinfo`, a
 * nested subvolume, such as `@/var` below the root `@`, looks just like one.
 */
function isMountedSubvolume(
  [, point = "", , options = ""]: readonly string[],
  mountInfo: readonly string[][],
): boolean {
  const subvolume = /(?:^|,)subvol=([^,]+)/.exec(options)?.[1];
  return subvolume !== undefined &&
    mountInfo.some(([, , , root, at]) => root === resolve("/", subvolume) && at === resolve(point));
}

/**
 * Omits directories that are bound onto themselves. systemd's sandbox does that with the data
 * directory.
 */
function mountedDisks(mountInfo: readonly string[][]): string[] {
  const mounts = mountInfo.map(([id, parentId, device, root = "", point = ""]) => (
    { id, parentId, device, root, point }
  ));
  const byId = new Map(mounts.map((mount) => [mount.id, mount]));
  return mounts.filter(({ device, parentId, point, root }) => {
    const parent = byId.get(parentId);
    return !parent || parent.device !== device ||
      join(parent.root, relative(parent.point, point)) !== root;
  }).map(({ point }) => point);
}

/**
 * Returns the fields of each line, or no lines if the file doesn't exist. Spaces and tabs are
 * escaped in octal.
 */
async function readMountTable(table: string): Promise<string[][]> {
  const unescape = (field: string) =>
    field.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(parseInt(code, 8)));
  const text = await Deno.readTextFile(table).catch(() => "");
  return text.split("\n").map((line) => line.trim()).filter((line) => /^[^#]/.test(line))
    .map((line) => line.split(/\s+/).map(unescape));
}

/**
 * Returns the size and free space of the directory's file system, or `null` if they are
 * unavailable.
 */
export async function volumeOf(
  directory: string,
): Promise<{ sizeBytes: number; freeBytes: number } | null> {
  try {
    const { statfs } = await import("node:fs/promises");
    const { bavail, blocks, bsize } = await statfs(directory);
    return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize };
  } catch {
    return null; // The directory no longer exists. The log store reports that.
  }
}
