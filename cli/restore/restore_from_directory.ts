/**
 * `walrus restore --from-dir`: makes a single-node cluster from what is left of a data directory.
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
} from "../../server/features/backup/restore/mod.ts";
import { openDisk, type RealDisk } from "../../storage/disk/mod.ts";
import { StoreRemains, UnusableDirectoryError } from "../../storage/mod.ts";
import type { ReadableDisk } from "../../world/mod.ts";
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
import { chownToDirectoryOwner, prepareDataDirectory } from "../common/data_directory.ts";
import { describeDirectory } from "./directory_report.ts";
import { DirectorySwap } from "./directory_swap.ts";
import { withProgress } from "./download_progress.ts";
import { describePausedMirror } from "./opened_backup.ts";
import { freeSpaceOf } from "./restore_into_directory.ts";
import { oldFilesDirectoryAt, shellWord } from "./start_remedy.ts";

/** The estimate of the new store's size: a factor for frames and preallocation, plus the journal and the reserve. */
const SPACE_FACTOR = 1.15;
const SPACE_BYTES_MIN = 64e6;

/** Flags of `walrus restore --from-dir`. */
export interface DirectoryRestoreFlags {
  fromDir: string;
  /** The target. Default: `fromDir`. */
  dataDir?: string | undefined;
  /** Default: the id of the old node. */
  nodeId?: number | undefined;
  dryRun?: boolean;
  yes?: boolean;
}

interface Run extends DirectoryRestoreFlags {
  readonly dataDir: string;
  /** The source. It holds the directory's lock. */
  readonly disk: RealDisk;
  readonly output: Output;
  /** `null` if the target is another directory. */
  readonly swap: DirectorySwap | null;
}

/** Runs the restore and returns the exit code. @throws {FailureError | RestoreError | DiskError} */
export async function restoreFromDirectory(
  flags: DirectoryRestoreFlags,
  output: Output,
): Promise<number> {
  const { fromDir, dataDir = fromDir } = flags;
  const [from, to] = await Promise.all(
    [fromDir, dataDir].map((path) => Deno.stat(path).catch(() => null)),
  );
  if (!from?.isDirectory) throw new FailureError(`${fromDir} is not a Walrus data directory.`);
  const swap = from.dev === to?.dev && from.ino === to.ino ? new DirectorySwap(dataDir) : null;
  // ⛔ The operator later deletes the old directory, and would delete the new cluster with it.
  if (swap === null && await isWithin(dataDir, from)) {
    throw new FailureError(
      `${dataDir} is inside ${fromDir}. Choose a directory outside it, or omit --data-dir to restore in place.`,
    );
  }
  const disk = await openDisk({ directory: fromDir, isReadOnly: true });
  const run = { ...flags, dataDir, disk, output, swap };
  try {
    const identity = await readIdentity(disk).catch((error) => {
      if (UnusableDirectoryError.of(error) === null) throw error;
      return null;
    });
    if (identity?.restoring !== undefined) {
      throw new FailureError(
        `${fromDir} is the target of an unfinished restore. Run that command again.`,
      );
    }
    if (identity?.oldFilesDirectory === undefined) await planAndRestore(run, identity);
    else if (swap !== null && !flags.dryRun) await finish(run, identity);
    else {throw new FailureError(
        `A restore was interrupted. Finish it with walrus restore --from-dir ${shellWord(fromDir)}`,
      );}
    return EXIT.ok;
  } finally {
    await disk.close();
  }
}

/** Whether a path is the directory or lies below it. The path may not exist yet. */
async function isWithin(path: string, directory: Deno.FileInfo): Promise<boolean> {
  const real = await Deno.realPath(path).catch(() => resolve(path));
  const found = await Deno.stat(real).catch(() => null);
  if (found?.dev === directory.dev && found.ino === directory.ino) return true;
  return dirname(real) !== real && await isWithin(dirname(real), directory);
}

async function planAndRestore(run: Run, identity: Identity | null): Promise<void> {
  const { dataDir, disk, fromDir, output, swap } = run;
  const deps = { identity, clock: new RealClock(), random: new RealRandom() };
  const totalBytes = (await disk.list()).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  output.error(`Reading up to ${bytesText(totalBytes)} in ${fromDir}\n`);
  const { plan, store } = await withProgress({ output, totalBytes }, async (onProgress) => {
    const store = await openRemains(run, (bytes) => onProgress(Math.min(bytes, totalBytes)));
    return { store, plan: await planDirectoryRestore({ store, crc32c: disk.crc32c }, deps) };
  });
  const neededBytes = SPACE_FACTOR * plan.bytes + SPACE_BYTES_MIN;
  output.out(describeDirectory(plan, store));
  output.out(
    `Undecided transactions are aborted. The restore needs about ${
      bytesText(neededBytes)
    } of free space in ${dataDir}, and keeps the old files.\n`,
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
    throw new FailureError(
      `${
        describeError(error, { withStack: false }).replace(/\.$/, "")
      }. The files in ${fromDir} are unchanged. ` +
        "Run the command again, or restore to another disk with --data-dir <path>.",
      { cause: error },
    );
  });
  await store.close();
  const oldFilesDirectory = oldFilesDirectoryAt(deps.clock.wallMs());
  await swap?.begin(restored, oldFilesDirectory).catch(failInSwap);
  await finish(run, { ...restored, oldFilesDirectory });
}

async function openRemains(
  { disk, fromDir }: Run,
  onRead: (totalBytes: number) => void,
): Promise<StoreRemains> {
  let totalBytes = 0;
  const counting: ReadableDisk = {
    list: () => disk.list(),
    open: (name, options) => disk.open(name, options),
    closeFile: (file) => disk.closeFile(file),
    readSmall: (name) => disk.readSmall(name),
    read(reads) {
      for (const { length } of reads) totalBytes += length;
      onRead(totalBytes);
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
    `${fromDir} has no readable index of its logs (checkpoint-a or checkpoint-b). Nothing was changed. ` +
      "Use another node's directory, an offline copy, or walrus restore --bucket <url>. Without any of them, keep this directory, " +
      "and start with an empty --data-dir. That cluster has no data and no users.",
  );
}

/** Writes the new cluster, and returns its identity. */
async function write(
  run: Run,
  { neededBytes, plan }: { plan: DirectoryPlan; neededBytes: number },
): Promise<Identity> {
  const { dataDir, nodeId = plan.identity?.nodeId ?? 1, output, swap } = run;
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
  { dataDir, fromDir, output, swap }: Run,
  { nodeId, oldFilesDirectory }: Identity,
): Promise<void> {
  // After an interruption, the node must be able to read the mark, which names the remedy.
  await chownToDirectoryOwner(dataDir);
  await swap?.finish(oldFilesDirectory!).catch(failInSwap);
  await chownToDirectoryOwner(dataDir);
  output.out(
    `Restored. The old files are in ${
      swap ? join(dataDir, oldFilesDirectory!) : fromDir
    }: delete them when you have checked the data.\n` +
      "Start this node with its usual flags, and restart its clients. Other nodes join it with empty disks:\n" +
      `  walrus serve --node-id ${nodeId} --data-dir ${shellWord(dataDir)}\n`,
  );
}

function failInSwap(cause: unknown): never {
  throw new FailureError(
    `Can't move the files: ${
      systemReason(cause)
    }. No data was deleted. Run the same command again.`,
    { cause },
  );
}
