/**
 * `walrus restore --from-dir`: makes a single-node cluster from what is left of data directories.
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { type Identity, readIdentity } from "../../server/cluster/membership/identity.ts";
import {
  type DirectoryPlan,
  planDirectoryRestore,
  restoreDirectory,
  RestoreError,
  type Survivor,
} from "../../server/features/backup/restore/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { StoreRemains, UnusableDirectoryError } from "../../storage/mod.ts";
import { type ReadableDisk, suggestCommand } from "../../world/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { bytesText } from "../../world/units.ts";
import {
  confirmAtTerminal,
  describeError,
  EXIT,
  FailureError,
  type Output,
  systemReason,
} from "../common/mod.ts";
import {
  chownToDirectoryOwner,
  prepareDataDirectory,
  rejectLibraryDirectory,
} from "../common/data_directory.ts";
import { describeDirectory } from "./directory_report.ts";
import { DirectorySwap } from "./directory_swap.ts";
import { withProgress } from "../common/progress.ts";
import { describePausedMirror } from "./opened_backup.ts";
import { freeSpaceOf } from "./restore_into_directory.ts";
import { oldFilesDirectoryAt } from "./start_remedy.ts";

/**
 * The restored directory is estimated to need this many times the size of its records, for frame
 * headers and preallocation. {@link SPACE_BYTES_MIN} is added for the journal and the reserved
 * space.
 */
const SPACE_FACTOR = 1.15;
const SPACE_BYTES_MIN = 64e6;

/** Flags of `walrus restore --from-dir`. */
export interface DirectoryRestoreFlags {
  fromDirs: readonly string[];
  /** The target. Default: the first of `fromDirs`. */
  dataDir?: string | undefined;
  /** Default: the id of the node that is restored in place, or else of the newest one. */
  nodeId?: number | undefined;
  dryRun?: boolean;
  yes?: boolean;
  allowAnonymous?: boolean;
}

/** A directory that is read. Its disk holds the lock. */
interface Source extends Omit<Survivor, "store"> {
  readonly disk: RealDisk;
  readonly isTarget: boolean;
}

interface Run extends DirectoryRestoreFlags {
  readonly dataDir: string;
  readonly sources: readonly Source[];
  readonly output: Output;
  /** `null` if the target is another directory. */
  readonly swap: DirectorySwap | null;
}

/** Runs the restore and returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreFromDirectory(
  flags: DirectoryRestoreFlags,
  output: Output,
): Promise<number> {
  const { fromDirs, dataDir = fromDirs[0]! } = flags;
  if (!flags.dryRun && /\/\.old-[^/]*$/.test(await Deno.realPath(dataDir).catch(() => ""))) {
    throw new FailureError(
      `${dataDir} has the old files of an earlier restore, which you will delete. Add --data-dir with a new directory.`,
    );
  }
  await using disks = new AsyncDisposableStack();
  const to = await Deno.stat(dataDir).catch(() => null);
  const byInode = new Map<string, Source>();
  for (const path of fromDirs) {
    const from = await Deno.stat(path).catch(() => null);
    if (!from?.isDirectory) throw new FailureError(`${path} is not a Walrus data directory.`);
    const inode = `${from.dev} ${from.ino}`;
    if (byInode.has(inode)) continue;
    const isTarget = from.dev === to?.dev && from.ino === to.ino;
    // ⛔ The operator later deletes the old directory, and would delete the new cluster with it.
    if (!isTarget && await isWithin(dataDir, from)) {
      throw new FailureError(
        `${dataDir} is inside ${path}. Choose a directory outside it, or omit --data-dir to restore in place.`,
      );
    }
    await rejectLibraryDirectory(path);
    const disk = await openDisk({ directory: path, isReadOnly: true });
    disks.defer(() => disk.close());
    byInode.set(inode, { path, disk, isTarget, identity: await identityOf(disk, path) });
  }
  const sources = [...byInode.values()];
  const swap = sources.some(({ isTarget }) => isTarget) ? new DirectorySwap(dataDir) : null;
  const run = { ...flags, dataDir, output, sources, swap };
  const interrupted = sources.find(({ identity }) => identity?.oldFilesDirectory !== undefined);
  if (interrupted === undefined) await planAndRestore(run);
  else if (interrupted.isTarget && !flags.dryRun) await finish(run, interrupted.identity!);
  else {
    const command = suggestCommand("walrus restore", [{ "--from-dir": interrupted.path }]);
    throw new FailureError(
      `A restore was interrupted. Finish it with ${command}`,
    );
  }
  return EXIT.ok;
}

async function identityOf(disk: RealDisk, path: string): Promise<Identity | null> {
  const identity = await readIdentity(disk).catch((error) => {
    if (UnusableDirectoryError.of(error) === null) throw error;
    return null;
  });
  if (identity?.restoring === undefined) return identity;
  throw new FailureError(`${path} is the target of an unfinished restore. Run that command again.`);
}

/** Whether a path is the directory or lies below it. The path may not exist yet. */
async function isWithin(path: string, directory: Deno.FileInfo): Promise<boolean> {
  const real = await Deno.realPath(path).catch(() => resolve(path));
  const found = await Deno.stat(real).catch(() => null);
  if (found?.dev === directory.dev && found.ino === directory.ino) return true;
  return dirname(real) !== real && await isWithin(dirname(real), directory);
}

async function planAndRestore(run: Run): Promise<void> {
  const { dataDir, output, sources, swap } = run;
  const paths = sources.map(({ path }) => path).join(", ");
  const deps = {
    clock: new RealClock(),
    crc32c: sources[0]!.disk.crc32c,
    isOpen: run.allowAnonymous === true,
  };
  const files = await Promise.all(sources.map(({ disk }) => disk.list()));
  const totalBytes = files.flat().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  output.error(`Reading up to ${bytesText(totalBytes)} in ${paths}\n`);
  const plan = await withProgress({ output, totalBytes }, async (onProgress) => {
    let readBytes = 0;
    const onRead = (lengthBytes: number) => {
      readBytes += lengthBytes;
      onProgress(Math.min(readBytes, totalBytes));
    };
    const survivors = await Array.fromAsync(
      sources,
      async (source) => ({ ...source, store: await openRemains(source, onRead) }),
    );
    return await planDirectoryRestore(survivors, deps);
  });
  // ⛔ This may be a directory of the library, whose topics are named only in its damaged journal.
  const hasNode = plan.survivors.some(({ identity, index }) => identity !== null || index > 0);
  if (!hasNode && plan.state.topics.size === 0) {
    throw new FailureError(`Found no data of a node in ${paths}. Nothing was changed.`);
  }
  const neededBytes = SPACE_FACTOR * plan.bytes + SPACE_BYTES_MIN;
  output.out(describeDirectory(plan));
  const needed = bytesText(neededBytes);
  output.out(
    `Undecided transactions are aborted. The restore needs about ${needed} of free space in ${dataDir}, and keeps the old files.\n`,
  );
  if (run.dryRun) return;
  const isConfirmed = run.yes ||
    (Deno.stdin.isTerminal() &&
      await confirmAtTerminal(output, "Create a new cluster from this data?"));
  if (!isConfirmed) {
    throw new FailureError("Nothing was changed. To restore without a prompt, add --yes.");
  }

  await (swap?.discard() ?? prepareDataDirectory(dataDir, []));
  const restored = await write(run, { plan, neededBytes }).catch(async (error) => {
    await swap?.discard();
    if (error instanceof RestoreError) throw error;
    const reason = describeError(error, { withStack: false }).replace(/\.$/, "");
    throw new FailureError(
      `${reason}. The files in ${paths} are unchanged. ` +
        "Run the command again, or restore to another disk with --data-dir <path>.",
      { cause: error },
    );
  });
  for (const { store } of plan.survivors) await store.close();
  const oldFilesDirectory = oldFilesDirectoryAt(deps.clock.wallMs());
  await swap?.begin(restored, oldFilesDirectory).catch(failInSwap);
  await finish(run, { ...restored, oldFilesDirectory });
}

async function openRemains(
  { disk, path }: Source,
  onRead: (lengthBytes: number) => void,
): Promise<StoreRemains> {
  const counting: ReadableDisk = {
    list: () => disk.list(),
    open: (name, options) => disk.open(name, options),
    closeFile: (file) => disk.closeFile(file),
    readSmall: (name) => disk.readSmall(name),
    read(reads) {
      for (const { length } of reads) onRead(length);
      return disk.read(reads);
    },
  };
  const store = await StoreRemains.open({
    disk: counting,
    clock: new RealClock(),
    crc: disk.crc32c,
  }).catch((error) => {
    if (UnusableDirectoryError.of(error) === null) throw error;
    return null;
  });
  if (store !== null) return store;
  throw new FailureError(
    `${path} has no readable index of its logs (checkpoint-a or checkpoint-b). Nothing was changed. ` +
      "Use only other nodes' directories, an offline copy, or walrus restore --bucket <url>. Without any of them, keep this directory, " +
      "and start with another --data-dir. That cluster has no data and no users.",
  );
}

/** Writes the new cluster, and returns its identity. */
async function write(
  run: Run,
  { neededBytes, plan }: { plan: DirectoryPlan; neededBytes: number },
): Promise<Identity> {
  const { identity } = run.sources.find(({ isTarget }) => isTarget) ?? plan.survivors[0]!;
  const { dataDir, nodeId = identity?.nodeId ?? 1, output, swap } = run;
  const disk = await openDisk({ directory: swap?.staging ?? dataDir });
  try {
    const freeBytes = await freeSpaceOf(dataDir, disk);
    if (freeBytes < neededBytes) {
      throw new FailureError(`Only ${bytesText(freeBytes)} is free in ${dataDir}`);
    }
    const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
    const { pausedMirrors } = await withProgress(
      { output, totalBytes: plan.bytes },
      (onProgress) => restoreDirectory(plan, world, { nodeId, onProgress }),
    );
    for (const name of pausedMirrors) output.out(describePausedMirror(name));
    return (await readIdentity(disk))!;
  } finally {
    await disk.close();
  }
}

async function finish(
  { dataDir, output, sources, swap }: Run,
  { nodeId, oldFilesDirectory }: Identity,
): Promise<void> {
  // After an interruption, the node must be able to read the mark, which names the remedy.
  await chownToDirectoryOwner(dataDir);
  await swap?.finish(oldFilesDirectory!).catch(failInSwap);
  await chownToDirectoryOwner(dataDir);
  const places = sources.map(({ isTarget, path }) =>
    isTarget ? join(path, oldFilesDirectory!) : path
  ).join(", ");
  const serve = suggestCommand("walrus serve", [{ "--node-id": nodeId, "--data-dir": dataDir }]);
  output.out(
    `Restored. The old files are in ${places}: delete them when you have checked the data.\n` +
      "Start this node with its usual flags, and restart its clients. Other nodes join it with new data directories:\n" +
      `  ${serve}\n`,
  );
}

function failInSwap(cause: unknown): never {
  const reason = systemReason(cause);
  throw new FailureError(
    `Can't move the files: ${reason}. No data was deleted. Run the same command again.`,
    { cause },
  );
}
